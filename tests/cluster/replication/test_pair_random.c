/* Tests a pair with `handover` under random faults. No acknowledged write may be lost, the history
 * must be linearizable, and both members must vote again after each outage, without a command.
 *
 * An outage consists of several faults, which may overlap. One member, chosen per outage, may get
 * `member down --force` after each of them. Slow syncs and a slow network stretch hand-overs and
 * promotions, so that faults can interrupt them.
 *
 * PAIR_OUTAGES=n sets the number of outages per test. SEED=n starts with the outage that has this
 * seed. The random choices repeat, but the timing does not.
 *
 * With handover, a member that stops cleanly gives up its vote, and is promoted again when it
 * returns. `member down --force` makes a member the only voter. pair.story lists the events so far,
 * for failure messages.
 *
 * node_pause sends SIGSTOP. keep_mount= keeps the mount while its daemon restarts. scaled_count
 * reduces a count in slow builds. */
#include "ext/keep_mount/keeper.h"
#include "tests/lib/disks.h"
#include "tests/lib/fault_run.h"
#include "tests/lib/files.h"
#include "tests/lib/leased_reads.h"
#include "tests/lib/run.h"
#include "tests/lib/wire.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FAULTS_PER_OUTAGE 3
#define DISK_MEGABYTES 1024
#define NETWORK_MS_MAX 40
#define SYNC_MS_MAX 60
#define BETWEEN_FAULTS_MS_MAX 600
/* A change of the voters takes about this many steps, each with a message and a sync. */
#define CHANGE_STEPS 6
#define PROGRESS_WRITES 12
#define POLL_MS 30
/* More descriptors than the main thread ever has open at once. */
#define MAIN_DESCRIPTORS 32

enum { N1, N2, NOBODY };

static struct pair {
	struct fault_run run;
	struct cluster *cluster;
	struct mixed_load *load; /* NULL unless its threads run. */
	bool writing;            /* The load's writers have begun. */
	unsigned random;
	int step_ms;      /* The delay of one message and one sync. */
	bool stopping[2]; /* The daemon has got SIGTERM, and was not reaped yet. */
	const char *story;
	int power_cuts, downs, refusals;
} pair;

static int draw(int below)
{
	return rand_r(&pair.random) % below;
}

static int partner(int node)
{
	return node == N1 ? N2 : N1;
}

static void pass_time(int ms)
{
	poll(NULL, 0, ms);
}

static void record(const char *event, int node)
{
	pair.story = formatted("%s, %s n%d", pair.story, event, node + 1);
}

/* --- repairs --- */

static void resume(int node)
{
	if (pair.cluster->nodes[node].stopped)
		node_resume(pair.cluster, node);
}

/* Waits for a daemon that is stopping. Any other daemon must not have exited. */
static void reap(int node)
{
	struct cluster_node *n = &pair.cluster->nodes[node];
	const bool stopping = pair.stopping[node];
	int status = -1;

	if (n->pid == 0 ||
	    (!await_child_exit(n->pid, stopping ? CLUSTER_WAIT_MS : 0, &status) && !stopping))
		return;
	if (status < 0)
		cluster_fail("%s: %s does not stop", pair.story, n->name);
	n->pid = 0;
	pair.stopping[node] = false;
	/* A daemon that has only just started has no signal handler yet. */
	if (!stopping || (status != 0 && status != 128 + SIGTERM))
		cluster_fail("%s: %s exited with status %d", pair.story, n->name, status);
}

/* Makes sure that the node's daemon runs: resumes it, or starts it again. */
static void bring_up(int node)
{
	resume(node);
	reap(node);
	if (pair.cluster->nodes[node].pid > 0)
		return;
	record("start", node);
	mixed_node_restarted(pair.load, node);
	node_spawn(pair.cluster, node);
}

/* Delays each message and each sync of both nodes. This also ends a partition. */
static void set_delays(int network_ms, int sync_ms)
{
	pair.step_ms = network_ms + sync_ms;
	for (int i = N1; i <= N2; i++) {
		wire_delay(i, partner(i), network_ms);
		disk_delay_syncs(pair.cluster, i, sync_ms);
	}
}

static void repair_everything(void)
{
	pair.story = formatted("%s, repair", pair.story);
	set_delays(0, 0);
	resume(N2);
	bring_up(N1);
	bring_up(N2);
}

static bool has_progressed(void *ctx)
{
	const struct mixed_result *before = ctx;
	return mixed_reads(pair.load) > before->reads &&
	       (!pair.writing || mixed_acknowledged(pair.load) >= before->writes + PROGRESS_WRITES);
}

static void assert_load_progresses(void)
{
	struct mixed_result before = {.writes = mixed_acknowledged(pair.load),
				      .reads = mixed_reads(pair.load)};
	if (!wait_until(has_progressed, &before, CLUSTER_WAIT_MS))
		cluster_fail("%s: reads or writes do not resume", pair.story);
}

static bool both_vote(void *ctx)
{
	char role[32], health[320];
	(void)ctx;
	pass_time(POLL_MS);
	for (int i = N1; i <= N2; i++) {
		reap(i);
		if (!node_status_field(pair.cluster, i, "role", role, sizeof(role)) ||
		    !node_status_field(pair.cluster, i, "health", health, sizeof(health)) ||
		    strcmp(role, "learner") == 0 || strncmp(health, "ok", 2) != 0)
			return false;
	}
	return true;
}

static void assert_heals(void)
{
	repair_everything();
	if (!wait_until(both_vote, NULL, CLUSTER_WAIT_MS))
		cluster_fail("%s: the pair does not heal", pair.story);
	assert_load_progresses();
}

/* --- faults --- */

static void slow_down(void)
{
	const int network_ms = 1 + draw(NETWORK_MS_MAX);
	set_delays(network_ms, draw(SYNC_MS_MAX));
}

static void stop_cleanly(int node)
{
	bring_up(node);
	record("stop", node);
	kill(pair.cluster->nodes[node].pid, SIGTERM);
	pair.stopping[node] = true;
}

static void crash(int node)
{
	record("kill", node);
	node_kill(pair.cluster, node);
	pair.stopping[node] = false;
}

static void cut_off(int node)
{
	record("cut off", node);
	wire_delay(node, partner(node), WIRE_CUT);
	wire_delay(partner(node), node, WIRE_CUT);
}

static void mute(int node)
{
	record("mute", node);
	wire_delay(node, partner(node), WIRE_CUT);
}

/* The network goes first, because a machine without power closes no connection. */
static void cut_power(int node)
{
	cut_off(node);
	crash(node);
	record("power off", node);
	keeper_end(pair.cluster->nodes[node].data);
	faults_lose_unsynced(pair.cluster, node);
	pair.power_cuts++;
}

static void cut_all_power(int node)
{
	crash(partner(node));
	cut_power(node);
	cut_power(partner(node));
}

/* node_pause would wait in vain for a daemon that is just exiting. */
static void freeze(int node)
{
	struct cluster_node *n = &pair.cluster->nodes[node];
	record("pause", node);
	n->stopped = n->pid > 0 && kill(n->pid, SIGSTOP) == 0;
}

/* Applies one random fault to the node. Crashes and power cuts are twice as likely as the
 * others. */
static void strike(int node)
{
	static void (*const faults[])(int) = {stop_cleanly, crash,     crash,
					      cut_off,      mute,      freeze,
					      cut_power,    cut_power, cut_all_power};
	faults[draw(sizeof(faults) / sizeof(*faults))](node);
}

/* Strikes either node at a random step of the change of voters that has just begun. */
static void interrupt_change(void)
{
	pass_time(draw(CHANGE_STEPS * pair.step_ms));
	strike(draw(2));
}

static void interrupt_hand_over(int node)
{
	assert_heals();
	slow_down();
	stop_cleanly(node);
	interrupt_change();
}

static void stop_both(int node)
{
	assert_heals();
	slow_down();
	stop_cleanly(node);
	pass_time(draw(pair.step_ms));
	stop_cleanly(partner(node));
}

struct log_position {
	const char *file;
	struct stat before;
};

/* The log shows this sooner than the mount, which a starting daemon may not serve yet. */
static bool has_found_leader(void *ctx)
{
	const struct log_position *p = ctx;
	size_t size;
	char *log = file_load(p->file, &size);
	const bool found = log && strstr(log + p->before.st_size, ", leader n");
	free(log);
	return found;
}

static void interrupt_promotion(int node)
{
	struct log_position log = {.file = pair.cluster->nodes[node].log};
	assert_heals();
	stop_cleanly(node);
	reap(node);
	assert_int_equal(stat(log.file, &log.before), 0);
	slow_down();
	bring_up(node);
	if (!wait_until(has_found_leader, &log, CLUSTER_WAIT_MS))
		cluster_fail("%s: n%d finds no leader", pair.story, node + 1);
	interrupt_change();
}

/* --- outages --- */

static bool answers(void *node)
{
	struct run_result r;
	pass_time(POLL_MS);
	tallyctl(pair.cluster, *(int *)node, &r, "--timeout=1s", "status", NULL);
	const bool answered = r.out_size > 0;
	run_result_free(&r);
	return answered;
}

/* The node may refuse, because its partner works or had the only vote. */
static void continue_alone(int node)
{
	struct run_result r;
	bring_up(node);
	if (!wait_until(answers, &node, CLUSTER_WAIT_MS))
		cluster_fail("%s: n%d takes no commands", pair.story, node + 1);
	tallyctl(pair.cluster, node, &r, "member", "down", pair.cluster->nodes[partner(node)].name,
		 "--force", NULL);
	const bool accepted = r.status == 0;
	if (!accepted && !strstr(r.err, "still works") && !strstr(r.err, "had the only vote"))
		cluster_fail("%s: member down fails on n%d: %s", pair.story, node + 1, r.err);
	run_result_free(&r);
	record(accepted ? "force" : "refused on", node);
	pair.downs += accepted;
	pair.refusals += !accepted;
	if (accepted)
		assert_load_progresses();
}

static void start_writers_except(int node)
{
	mixed_start_writers(pair.load, node);
	pair.writing = true;
}

/* Keeps the load off the numbers that the main thread will use in its own table of descriptors.
 * ThreadSanitizer knows only one table, and reports a race if both tables use the same number. */
static void occupy_low_descriptors(void)
{
	for (int i = 0; i < MAIN_DESCRIPTORS; i++)
		assert_true(open("/dev/null", O_RDONLY | O_CLOEXEC) >= 0);
}

static void begin_outage(int seed)
{
	noise_fill(&pair.random, sizeof(pair.random), (uint64_t)seed);
	pair.story = formatted("SEED=%d", seed);
	pair.run.load.seed = (uint32_t)seed;
	occupy_low_descriptors();
	pair.load = mixed_begin(pair.cluster, &pair.run.load, pair.run.rounds);
	/* Leave the table of descriptors to the load, before its writers begin. Otherwise each new
	 * process would close their files, and so wait for a daemon that is paused or down. */
	assert_int_equal(close_range(STDERR_FILENO + 1, ~0u, CLOSE_RANGE_UNSHARE), 0);
}

static void assert_no_split_reported(int node)
{
	size_t size;
	char *log = file_load(pair.cluster->nodes[node].log, &size);
	assert_non_null(log);
	const bool reported = strstr(log, "split brain");
	free(log);
	if (reported)
		cluster_fail("%s: n%d has reported a split brain", pair.story, node + 1);
}

static void end_outage(void)
{
	struct mixed_load *load = pair.load;
	assert_heals();
	pair.load = NULL;
	pair.writing = false;
	mixed_stop(load);
	fault_run_check(&pair.run, load, pair.story);
	assert_no_split_reported(N1);
	assert_no_split_reported(N2);
}

/* Applies the faults of one seed under load. Only the node `forced` may continue alone, because
 * forcing both would split the brain. */
static void assert_survives_outage(int seed)
{
	static void (*const faults[])(int) = {strike,
					      strike,
					      strike,
					      stop_both,
					      interrupt_hand_over,
					      interrupt_hand_over,
					      interrupt_promotion,
					      interrupt_promotion};
	begin_outage(seed);
	const int forced = draw(2);
	/* No node takes a read lease beside steady writers, so they begin after the first fault. */
	if (pair.run.leased)
		assert_true(leased_reads_await(pair.cluster, partner(forced)));
	else
		start_writers_except(NOBODY);
	assert_load_progresses();
	slow_down();
	for (int i = 0; i < FAULTS_PER_OUTAGE; i++) {
		const int node = draw(2);
		pass_time(draw(BETWEEN_FAULTS_MS_MAX));
		faults[draw(sizeof(faults) / sizeof(*faults))](node);
		if (pair.run.leased)
			start_writers_except(i == 0 ? partner(forced) : NOBODY);
		if (draw(2))
			continue_alone(forced);
	}
	pass_time(draw(BETWEEN_FAULTS_MS_MAX));
	end_outage();
}

static int number_from(const char *variable, int otherwise)
{
	const char *given = getenv(variable);
	return given ? (int)strtol(given, NULL, 10) : otherwise;
}

static void start_pair(const char *options)
{
	struct cluster *c = wire_cluster(2, formatted("handover,timeout=3s,%s", options));
	const char *why = faults_disks(c, DISK_MEGABYTES);
	if (why) {
		printf("# skip: %s\n", why);
		skip();
	}
	pair = (struct pair){.cluster = c,
			     .run = {.cluster = c,
				     .load = {.threads_per_node = 3,
					      .writes_per_second = 90,
					      .bursts = true,
					      .burst_pause_ms = 50}}};
	disks_allow_delays(c);
	cluster_start(c);
}

static void assert_survives_outages(int default_seed)
{
	const int seed = number_from("SEED", default_seed);
	const int outages = number_from("PAIR_OUTAGES", scaled_count(4));
	for (int i = 0; i < outages; i++)
		assert_survives_outage(seed + i);
	note("%d faults, %d power cuts; member down: %d accepted, %d refused; %" PRIu64
	     " writes, %" PRIu64 " reads",
	     outages * FAULTS_PER_OUTAGE, pair.power_cuts, pair.downs, pair.refusals,
	     pair.run.writes, pair.run.reads);
}

/* The argument of assert_survives_outages is the first seed. */
static void a_pair_survives_random_faults(void **state)
{
	(void)state;
	start_pair("consistency=linearizable");
	assert_survives_outages(1000);
}

static void a_pair_with_leased_reads_survives_random_faults(void **state)
{
	(void)state;
	start_pair("consistency=leased");
	pair.run.leased = 1u << N1 | 1u << N2;
	pair.run.load.burst_pause_ms = 0; /* A pause would end the use of the lease. */
	assert_survives_outages(2000);
}

static void a_pair_with_kept_mounts_survives_random_faults(void **state)
{
	(void)state;
	start_pair("keep_mount=30s");
	assert_survives_outages(3000);
}

/* After a failure, the load's threads may still wait in a mount. */
static int teardown(void **state)
{
	for (int i = N1; pair.load && i <= N2; i++) {
		node_kill(pair.cluster, i);
		keeper_end(pair.cluster->nodes[i].data);
	}
	if (pair.load)
		mixed_stop(pair.load);
	pair.load = NULL;
	return cluster_teardown(state);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_pair_survives_random_faults),
		STORY(a_pair_with_leased_reads_survives_random_faults),
		STORY(a_pair_with_kept_mounts_survives_random_faults),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
