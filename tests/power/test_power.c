/* Tests that a power cut loses nothing that was acknowledged.
 *
 * A real daemon is recorded while it works, is killed and restarts. Then a power cut is simulated
 * after each event of interest. Each cut yields several disk images, which keep different parts of
 * the unsynced data. A node must start on every image and have all acknowledged changes. A
 * mirror must have all changes that its readers have seen.
 *
 * POWER_CUTS (cut points), POWER_IMAGES (per cut), POWER_OPS (per worker) and POWER_SEED lengthen
 * or vary the run. tests/README.md has an example. POWER_KEEP=1 keeps the directory of a failed
 * image.
 *
 * The "journal" is the record of a daemon's writes, syncs and renames. A "load" runs workers on the
 * mount, and marks in the journal what they were acknowledged. A "trial" builds the images from the
 * journal, and checks each one. "Cut" means a power cut here, and not a deletion of history. */
#include "raft/wal/wal.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"
#include "tests/power/mirror_load.h"
#include "tests/power/trial.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define WORKERS 3u
#define PUBLISHES 7u
#define TRIM_WAIT_MS 20000 /* The longest wait for background work, such as trimming the log. */
#define BALLAST_MIB 72u    /* A database file shrinks only if 64 MiB of it are free. */

struct recording {
	struct cluster *cluster;
	int node;       /* The index of the recorded node. */
	char root[160]; /* The recorded directory, which contains DATA. */
	char log[160];
	char gate[160];
	struct load load;
	struct journal journal;
	unsigned long segment; /* The test waits until this segment of the log is trimmed. */
};

/* Returns the number in an environment variable, or `normal` if it is unset or empty. */
static uint32_t setting(const char *name, uint32_t normal)
{
	const char *text = getenv(name);
	return text && *text ? (uint32_t)strtoul(text, NULL, 10) : normal;
}

/* Prepares a recording. The daemon creates DATA itself. */
static void recording_new(struct recording *r, const char *name)
{
	struct cluster *c = r->cluster;
	snprintf(r->root, sizeof(r->root), "%s/%s", c->dir, name);
	snprintf(r->log, sizeof(r->log), "%s/%s.journal", c->dir, name);
	snprintf(r->gate, sizeof(r->gate), "%s/%s.gate", c->dir, name);
	snprintf(c->nodes[r->node].data, sizeof(c->nodes[r->node].data), "%s",
		 path("%s/data", r->root));
	assert_int_equal(mkdir(r->root, 0700), 0);
	r->load.mount = c->nodes[r->node].mount;
	r->load.log_fd = open(r->log, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	assert_true(r->load.log_fd >= 0);
}

/* Starts the node with record.so preloaded, and waits for its mount. The gate is a lock that keeps
 * a kill from falling between a call and its journal record. */
static void start_recorded(struct recording *r)
{
	char library[PATH_MAX];
	const char *binary = tallyfs_binary(), *slash = strrchr(binary, '/');
	assert_non_null(slash);
	assert_non_null(realpath(path("%.*s/tests/power/record.so", (int)(slash - binary), binary),
				 library));
	gate_free(r->load.gate);
	r->load.gate = gate_new(r->gate);
	setenv(RECORD_ENV_GATE, r->gate, 1);
	setenv(RECORD_ENV_ROOT, r->root, 1);
	setenv(RECORD_ENV_LOG, r->log, 1);
	const char *others = getenv("LD_PRELOAD");
	setenv("LD_PRELOAD", preload_list(library), 1);
	node_spawn(r->cluster, r->node);
	setenv("LD_PRELOAD", others ? others : "", 1);
	node_await_mount(r->cluster, r->node);
	cluster_leader(r->cluster);
}

/* Returns a pidfd of the daemon's only child, tally-guard. */
static int open_guard(int daemon)
{
	struct run_result children;

	run_shell(&children, "pgrep -x -P %d tally-guard", daemon);
	int fd = (int)syscall(SYS_pidfd_open, strtol(children.out, NULL, 10), 0);
	run_result_free(&children);
	assert_true(fd >= 0);
	return fd;
}

/* Kills the daemon between two recorded calls, and checks that its guard process exits too. */
static void kill_recorded(struct recording *r)
{
	int daemon = r->cluster->nodes[r->node].pid;
	struct pollfd guard = {.fd = open_guard(daemon), .events = POLLIN};

	gate_kill(r->load.gate, daemon);
	node_kill(r->cluster, r->node);
	/* DATA now blocks each call, as a hung disk does. The guard must not need it. */
	assert_int_equal(poll(&guard, 1, CLUSTER_END_MS), 1);
	close(guard.fd);
}

/* Runs `ops` operations per worker, and kills the daemon when half of them are done. */
static void run_killed(struct recording *r, uint32_t ops)
{
	r->load.kill_pid = r->cluster->nodes[r->node].pid;
	r->load.kill_after = WORKERS * ops / 2;
	uint32_t done = load_run(&r->load, WORKERS, ops);
	r->load.kill_pid = 0;
	assert_in_range(done, WORKERS * ops / 2, WORKERS * ops - 1);
	node_kill(r->cluster, r->node);
}

enum log_end { OLDEST, NEWEST };

/* Returns the number of the log's newest or oldest segment. */
static unsigned long segment_number(const struct recording *r, enum log_end end)
{
	glob_t found;
	const char *pattern = path("%s/wal/[0-9]*-*", r->cluster->nodes[r->node].data);
	assert_int_equal(glob(pattern, 0, NULL, &found), 0);
	const char *name = found.gl_pathv[end == NEWEST ? found.gl_pathc - 1 : 0];
	unsigned long number = strtoul(strrchr(name, '/') + 1, NULL, 16);
	globfree(&found);
	return number;
}

static bool segment_is_gone(void *ctx)
{
	const struct recording *r = ctx;
	return segment_number(r, OLDEST) > r->segment;
}

static void wait_until_trimmed(struct recording *r, unsigned long segment)
{
	r->segment = segment;
	if (!wait_until(segment_is_gone, r, TRIM_WAIT_MS))
		cluster_fail("the log was not trimmed");
}

static void recording_end(struct recording *r)
{
	journal_load(&r->journal, r->log);
	close(r->load.log_fd);
	gate_free(r->load.gate);
	r->load.gate = NULL; /* The next recording reuses the workload. */
}

/* Checks the images of all cuts. `what` names the trial in the note. At least one image must keep
 * only a part of the unsynced data. */
static void run_trial(const struct trial *t, const char *what)
{
	struct trial_result result;
	double begin = now_seconds();
	trial_run(t, &result);
	note("%s: %u events recorded, %u cuts, %u images (%u in part), %u failed, %.1f s", what,
	     t->journal->count, result.cuts, result.images, result.partial, result.failures,
	     now_seconds() - begin);
	if (result.failures > 0)
		cluster_fail("%u of %u images failed; %s", result.failures, result.images,
			     result.first);
	assert_true(result.images > 0 && result.partial > 0);
}

/* The first test leaves its recording here, for the second to start from. */
static struct recording recorded;
static const struct progress nothing = {.load = &recorded.load};
static struct trial whole_life;

/* Records a first start, a kill under load and a restart. Then follow a WAL segment switch, the
 * trim of the first segment, a clean stop and another start. */
static void record_whole_life(struct recording *r)
{
	uint32_t ops = setting("POWER_OPS", 56);
	r->load.large_every = 7;
	start_recorded(r);
	run_killed(r, 2 * ops);
	start_recorded(r);
	assert_int_equal(load_run(&r->load, WORKERS, ops), WORKERS * ops);
	wait_until_trimmed(r, /*segment=*/1);
	assert_int_equal(node_terminate(r->cluster, r->node), 0);
	start_recorded(r);
	assert_int_equal(load_run(&r->load, WORKERS, /*ops=*/8), WORKERS * 8);
	kill_recorded(r);
	recording_end(r);
}

static void a_power_cut_at_any_moment_loses_nothing_that_was_acknowledged(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	recorded.cluster = cluster_new(1, DEFAULT_OPTIONS);
	recording_new(&recorded, "disk");
	record_whole_life(&recorded);
	whole_life = (struct trial){.journal = &recorded.journal,
				    .data = "data",
				    .start = &nothing,
				    .cuts_max = setting("POWER_CUTS", 260),
				    .images = setting("POWER_IMAGES", 1),
				    .seed = setting("POWER_SEED", 1)};
	run_trial(&whole_life, "a node's life");
}

/* The recovery from one power cut is recorded, and then cut again. The first cut is at 60% of the
 * previous test's journal. */
static void a_power_cut_during_the_recovery_from_another_loses_nothing(void **state)
{
	(void)state;
	struct recording again = {.load = recorded.load};
	struct progress at;

	skip_unless_mounts_work();
	assert_non_null(recorded.journal.events);
	again.cluster = cluster_new(1, DEFAULT_OPTIONS);
	recording_new(&again, "again");
	trial_image(&whole_life, /*percent=*/60, again.root, &at);
	struct trial t = whole_life;
	t.journal = &again.journal;
	t.base = disk_new(again.root);
	t.start = &at;
	t.cuts_max /= 2;
	start_recorded(&again);
	assert_int_equal(load_run(&again.load, /*workers=*/1, /*ops=*/12), 12);
	kill_recorded(&again);
	recording_end(&again);
	at.load = &again.load;
	run_trial(&t, "recovery");
	disk_free(t.base);
	journal_free(&again.journal);
}

static bool file_has_shrunk(void *ctx)
{
	const struct recording *r = ctx;
	return node_status_number(r->cluster, r->node, "db_bytes") < (BALLAST_MIB / 2) << 20;
}

/* Adds history that no worker needs. Zeros take little room in the journal and the images. */
static void write_ballast(const struct recording *r, unsigned mib)
{
	assert_script_prints(
		r->cluster,
		formatted("for i in $(seq %u); do head -c 1M /dev/zero >$m1/z; rm $m1/z; done",
			  mib),
		"");
}

/* Records writes before and after the switch to the smaller file. It ends once the log is trimmed
 * beyond the switch, because until then the old file would be as good as the new one. */
static void record_shrinking(struct recording *r)
{
	start_recorded(r);
	assert_int_equal(load_run(&r->load, WORKERS, /*ops=*/8), WORKERS * 8);
	assert_false(file_has_shrunk(r));
	uint64_t revision = node_status_number(r->cluster, r->node, "revision");
	assert_script_succeeds(r->cluster, formatted("ctl1 compact %d", (int)revision));
	if (!wait_until(file_has_shrunk, r, TRIM_WAIT_MS))
		cluster_fail("the database file did not shrink");
	assert_int_equal(load_run(&r->load, WORKERS, /*ops=*/8), WORKERS * 8);
	unsigned long segment = segment_number(r, NEWEST);
	write_ballast(r, (WAL_SEGMENT_BYTES >> 20) + 1);
	wait_until_trimmed(r, segment);
	assert_int_equal(load_run(&r->load, WORKERS, /*ops=*/8), WORKERS * 8);
	/* A clean stop waits for the sync of the trim, so the last cut finds it on the disk. */
	assert_int_equal(node_terminate(r->cluster, r->node), 0);
	recording_end(r);
}

/* An unrecorded run first fills the store with history. Its compaction then makes the daemon copy
 * the database to a smaller file. */
static void a_power_cut_while_the_database_file_shrinks_loses_nothing(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct recording r = {.cluster = cluster_new(1, DEFAULT_OPTIONS)};
	recording_new(&r, "shrinks");
	node_start(r.cluster, r.node);
	write_ballast(&r, BALLAST_MIB);
	assert_int_equal(node_terminate(r.cluster, r.node), 0);
	const struct trial t = {.journal = &r.journal,
				.base = disk_new(r.root),
				.data = "data",
				.start = &(struct progress){.load = &r.load},
				.cuts_max = setting("POWER_CUTS", 260) / 4,
				.images = setting("POWER_IMAGES", 1),
				.seed = setting("POWER_SEED", 1)};
	record_shrinking(&r);
	run_trial(&t, "shrinking");
	disk_free(t.base);
	journal_free(&r.journal);
	load_free(&r.load);
}

/* True if the store has packed the similar versions of a file, as its size shows. */
static bool is_packed(const struct recording *r)
{
	const uint64_t used = node_status_number(r->cluster, r->node, "used_bytes");
	/* Each worker leaves 40 KB of current data, and 600 KB of history before packing. */
	return used > r->load.workers_count * 40000 &&
	       used < 100000 + r->load.workers_count * 200000;
}

/* Records commits with their packing, and a compaction that ends within the chains. */
static void record_packing(struct recording *r)
{
	r->load.edits = true;
	start_recorded(r);
	for (int round = 0; round < 3; round++) {
		assert_int_equal(load_run(&r->load, /*workers=*/1, /*ops=*/21), 21);
		uint64_t revision = node_status_number(r->cluster, r->node, "revision");
		if (round == 1)
			assert_script_succeeds(r->cluster,
					       formatted("ctl1 compact %d", (int)revision - 10));
		assert_int_equal(node_terminate(r->cluster, r->node), 0);
		start_recorded(r);
		assert_true(is_packed(r));
	}
	kill_recorded(r);
	recording_end(r);
}

static void a_power_cut_while_history_is_packed_loses_no_version(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct recording r = {.cluster = cluster_new(1, DEFAULT_OPTIONS)};
	recording_new(&r, "packs");
	record_packing(&r);
	const struct trial t = {.journal = &r.journal,
				.data = "data",
				.start = &(struct progress){.load = &r.load},
				.cuts_max = setting("POWER_CUTS", 260) / 2,
				.images = setting("POWER_IMAGES", 1),
				.seed = setting("POWER_SEED", 1)};
	run_trial(&t, "packing");
	journal_free(&r.journal);
	load_free(&r.load);
}

static bool file_has_first_save(const struct load *l, uint32_t worker)
{
	const struct load_file first = {.seed = l->workers[worker]->ops[1].seed};
	return verify_file_has(l->erases_through, &first);
}

static bool last_worker_is_erased(void *ctx)
{
	const struct load *l = ctx;
	return !file_has_first_save(l, l->workers_count - 1);
}

/* Records erasures of history, their sweeps and the copies of the LMDB file, with a restart in
 * between. Every second worker erases nothing. */
static void record_erasures(struct recording *r)
{
	r->load.edits = true;
	r->load.erases_through = r->cluster->nodes[r->node].data;
	for (int round = 0; round < 2; round++) {
		start_recorded(r);
		assert_int_equal(load_run(&r->load, /*workers=*/2, /*ops=*/17), 2 * 17);
		if (!wait_until(last_worker_is_erased, &r->load, TRIM_WAIT_MS))
			cluster_fail("the erased save is still in the database file");
		assert_int_equal(node_terminate(r->cluster, r->node), 0);
	}
	assert_true(file_has_first_save(&r->load, 0)); /* So the search can find an old save. */
	recording_end(r);
}

/* The first trial prefers cuts near changes of names, as when the copied file is renamed. The
 * second spreads them evenly. */
static void a_power_cut_during_an_erasure_loses_no_other_version(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct recording r = {.cluster = cluster_new(1, DEFAULT_OPTIONS)};
	recording_new(&r, "erases");
	record_erasures(&r);
	struct trial t = {.journal = &r.journal,
			  .data = "data",
			  .start = &(struct progress){.load = &r.load},
			  .cuts_max = setting("POWER_CUTS", 260) / 4,
			  .images = setting("POWER_IMAGES", 1),
			  .seed = setting("POWER_SEED", 1)};
	run_trial(&t, "an erasure's copy");
	t.evenly = true;
	run_trial(&t, "cuts and sweeps");
	journal_free(&r.journal);
	load_free(&r.load);
}

/* Records publishes with a restart after each. A clean stop commits the publish to LMDB in one
 * transaction, and a kill leaves that to the replay of the log. */
static void record_publishes(struct recording *r)
{
	const char *checkout = path("%s/checkout", r->cluster->dir);

	for (uint32_t i = 0; i < PUBLISHES; i++) {
		start_recorded(r);
		assert_true(load_publish(&r->load, checkout, r->cluster->nodes[r->node].data));
		if (i % 3 == 0 && i > 0)
			kill_recorded(r);
		else
			assert_int_equal(node_terminate(r->cluster, r->node), 0);
	}
	recording_end(r);
}

static void a_power_cut_keeps_each_acknowledged_publish_whole_and_once(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct recording r = {.cluster = cluster_new(1, DEFAULT_OPTIONS)};
	recording_new(&r, "publishes");
	record_publishes(&r);
	const struct trial t = {.journal = &r.journal,
				.data = "data",
				.start = &(struct progress){.load = &r.load},
				.cuts_max = setting("POWER_CUTS", 260) / 2,
				.evenly = true,
				.images = setting("POWER_IMAGES", 1),
				.seed = setting("POWER_SEED", 1)};
	run_trial(&t, "publishes");
	journal_free(&r.journal);
}

static struct mirror_load followed;

/* Records a first copy, single revisions, a kill, and several revisions at once. Then follow a
 * clean stop, a jump over compacted history, and more revisions. */
static void record_mirror_life(struct recording *r, struct mirror_load *l)
{
	mirror_load_run(l, 1, WITHOUT_WAITING);
	start_recorded(r);
	mirror_load_start_reader(l);
	mirror_load_run(l, 7, AWAIT_MIRROR_AFTER_EACH);
	mirror_load_end_reader(l);
	kill_recorded(r);
	mirror_load_run(l, 3, WITHOUT_WAITING);
	start_recorded(r);
	mirror_load_start_reader(l);
	mirror_sync(r->cluster, r->node);
	mirror_load_end_reader(l);
	assert_int_equal(node_terminate(r->cluster, r->node), 0);
	mirror_load_run(l, 2, WITHOUT_WAITING);
	assert_script_succeeds(r->cluster, formatted("ctl1 compact %d", (int)l->revision));
	start_recorded(r);
	mirror_load_start_reader(l);
	mirror_sync(r->cluster, r->node);
	mirror_load_run(l, 6, AWAIT_MIRROR_AFTER_EACH);
	mirror_load_end_reader(l);
	assert_int_equal(node_status_number(r->cluster, r->node, "jumps"), 1);
	kill_recorded(r);
	recording_end(r);
}

/* Starts a member, and prepares the recording of its mirror. Returns a trial for the journal. */
static struct trial mirror_recording_new(struct recording *r, const char *name)
{
	static const struct progress start = {.mirror = &followed};
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);
	const char *key_file = mirror_key_file(c, /*node=*/0, "web --only " MIRROR_LOAD_PATH);

	*r = (struct recording){
		.cluster = c, .node = mirror_add(c, key_file, /*upstreams=*/"1", DEFAULT_OPTIONS)};
	recording_new(r, name);
	followed =
		(struct mirror_load){.cluster = c, .key_file = key_file, .log_fd = r->load.log_fd};
	return (struct trial){.journal = &r->journal,
			      .data = "data",
			      .start = &start,
			      .cuts_max = setting("POWER_CUTS", 260) / 2,
			      .images = setting("POWER_IMAGES", 1),
			      .seed = setting("POWER_SEED", 1)};
}

static void a_power_cut_takes_nothing_back_that_a_mirror_has_shown(void **state)
{
	struct recording r;
	struct trial t = mirror_recording_new(&r, "mirror");

	(void)state;
	record_mirror_life(&r, &followed);
	run_trial(&t, "a mirror's jumps");
	t.evenly = true;
	run_trial(&t, "a mirror's life");
	journal_free(&r.journal);
}

/* A mirror flushes its store after every 4 MiB, so it commits blocks of these files of 4.4 MB
 * before their revision. It then packs the current blocks against blocks that nobody can see. */
static void a_power_cut_while_a_mirror_packs_keeps_its_current_files(void **state)
{
	struct recording r;
	struct trial t = mirror_recording_new(&r, "mirror-packs");

	(void)state;
	mirror_load_change(&followed, "mkdir web; seq 1 650000 >web/big");
	start_recorded(&r);
	mirror_load_start_reader(&followed);
	mirror_sync(r.cluster, r.node);
	mirror_load_change(&followed, "seq 2 650000 >web/big");
	mirror_sync(r.cluster, r.node);
	mirror_load_change(&followed, "seq 3 650000 >web/new; mv web/new web/big");
	mirror_sync(r.cluster, r.node);
	mirror_load_end_reader(&followed);
	assert_int_equal(node_terminate(r.cluster, r.node), 0);
	recording_end(&r);
	run_trial(&t, "a mirror's packing");
	journal_free(&r.journal);
}

static int mirror_teardown(void **state)
{
	mirror_load_end_reader(&followed);
	return cluster_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			a_power_cut_at_any_moment_loses_nothing_that_was_acknowledged,
			cluster_teardown),
		cmocka_unit_test_teardown(
			a_power_cut_during_the_recovery_from_another_loses_nothing,
			cluster_teardown),
		cmocka_unit_test_teardown(a_power_cut_while_the_database_file_shrinks_loses_nothing,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_power_cut_while_history_is_packed_loses_no_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_power_cut_during_an_erasure_loses_no_other_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_power_cut_keeps_each_acknowledged_publish_whole_and_once,
			cluster_teardown),
		cmocka_unit_test_teardown(a_power_cut_takes_nothing_back_that_a_mirror_has_shown,
					  mirror_teardown),
		cmocka_unit_test_teardown(a_power_cut_while_a_mirror_packs_keeps_its_current_files,
					  mirror_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
