/* Tests nodes that are cut off (stopped, but not dead). They answer late or not at all, and never
 * with data that has since been overwritten.
 *
 * - In scripts, $d1 is the data directory of node n1.
 * - assert_script_prints requires success and exactly the given output.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - node_pause sends SIGSTOP.
 * - cluster_leader also waits for an election.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing.
 * - scaled_count reduces a count in slow builds. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* The indexes of the nodes. */

#define NODES 3
#define READERS 4
#define STATUS_SIZE 400
/* The time beyond timeout= that a call may take on a busy machine. */
#define SLACK_S 1.0

struct pending_read {
	char name[160];
	char text[64];
	ssize_t got;
};

static void *read_now(void *arg)
{
	struct pending_read *p = arg;
	p->got = file_read(p->name, p->text, sizeof(p->text));
	return NULL;
}

/* Stops the leader and lets the other nodes overwrite f. Then starts reads on the old leader's
 * mount, and continues the old leader. Each read must return the new text or time out. Returns how
 * many were answered. */
static int assert_deposed_leader_reads_fresh(struct cluster *c, int round)
{
	pthread_t threads[READERS];
	struct pending_read reads[READERS];
	char fresh[32];
	int old = cluster_leader(c);
	snprintf(fresh, sizeof(fresh), "new-%d", round);
	assert_int_equal(file_write(path("%s/f", c->nodes[old].mount), path("old-%d", round)), 0);
	assert_true(file_is(path("%s/f", c->nodes[old].mount), path("old-%d", round)));
	node_pause(c, old);
	int leader = cluster_leader(c);
	assert_int_not_equal(leader, old);
	assert_int_equal(file_write(path("%s/f", c->nodes[leader].mount), fresh), 0);
	for (int i = 0; i < READERS; i++) {
		snprintf(reads[i].name, sizeof(reads[i].name), "%s/f", c->nodes[old].mount);
		assert_int_equal(pthread_create(&threads[i], NULL, read_now, &reads[i]), 0);
	}
	/* The requests must be in the old leader's queue when it continues. An open takes far less
	 * than this pause. */
	const struct timespec moment = {.tv_nsec = 20000000};
	nanosleep(&moment, NULL);
	node_resume(c, old);
	struct pending_read at_once;
	snprintf(at_once.name, sizeof(at_once.name), "%s/f", c->nodes[old].mount);
	read_now(&at_once);
	for (int i = 0; i < READERS; i++)
		pthread_join(threads[i], NULL);
	int answered = 0;
	for (int i = -1; i < READERS; i++) {
		const struct pending_read *p = i < 0 ? &at_once : &reads[i];
		if (p->got >= 0 && strcmp(p->text, fresh) != 0)
			cluster_fail("round %d: the old leader answered %s after %s was written",
				     round, p->text, fresh);
		if (p->got < 0 && p->got != -ETIMEDOUT)
			cluster_fail("round %d: the old leader's read said %s", round,
				     strerror((int)-p->got));
		answered += p->got >= 0;
	}
	return answered;
}

/* degraded=serial allows stale reads only after about two seconds without a quorum. The old leader
 * reaches the others as soon as it resumes, so that must not apply. */
static void a_deposed_leader_never_answers_a_stale_linearizable_read(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, "degraded=serial");
	int count = scaled_count(20);
	int answered = 0;
	for (int round = 0; round < count; round++)
		answered += assert_deposed_leader_reads_fresh(c, round);
	note("deposed leader: %d reads answered with the new value in %d rounds, none stale",
	     answered, count);
	assert_true(answered > 0);
}

/* The read begins before the new write, so either value is correct. A later read must see the new
 * one. */
static void read_on_a_paused_leader_returns_a_written_value_or_times_out(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	for (int round = 0; round < scaled_count(5); round++) {
		pthread_t thread;
		struct pending_read p;
		int old = cluster_leader(c);
		assert_int_equal(
			file_write(path("%s/f", c->nodes[old].mount), path("old-%d", round)), 0);
		node_pause(c, old);
		snprintf(p.name, sizeof(p.name), "%s/f", c->nodes[old].mount);
		assert_int_equal(pthread_create(&thread, NULL, read_now, &p), 0);
		int leader = cluster_leader(c);
		assert_int_equal(
			file_write(path("%s/f", c->nodes[leader].mount), path("new-%d", round)), 0);
		node_resume(c, old);
		pthread_join(thread, NULL);
		if (p.got >= 0)
			assert_true(strcmp(p.text, path("old-%d", round)) == 0 ||
				    strcmp(p.text, path("new-%d", round)) == 0);
		else
			assert_int_equal(p.got, -ETIMEDOUT);
		assert_true(file_is(p.name, path("new-%d", round)));
	}
}

/* All appends must succeed, and the log must have as many lines, none of them twice. */
static void a_write_that_outlives_its_leader_takes_effect_exactly_once(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, DEFAULT_OPTIONS);
	int acked = 0;
	for (int round = 0; round < scaled_count(5); round++) {
		int old = cluster_leader(c);
		int writer = (old + 1) % NODES;
		node_pause(c, old);
		/* The append is forwarded to a leader that does not answer. The next leader must
		 * apply it exactly once. */
		acked += file_append(path("%s/log", c->nodes[writer].mount),
				     formatted("line %d\n", round)) == 0;
		node_resume(c, old);
		cluster_leader(c);
	}
	char text[4096];
	int lines = 0;
	assert_true(file_read(path("%s/log", c->nodes[N1].mount), text, sizeof(text)) >= 0);
	for (char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1, lines++) {
		*end = '\0';
		for (char *other = end + 1, *stop; (stop = strchr(other, '\n')) != NULL;
		     other = stop + 1)
			assert_false(strncmp(line, other, (size_t)(stop - other)) == 0 &&
				     strlen(line) == (size_t)(stop - other));
	}
	assert_int_equal(acked, scaled_count(5));
	assert_int_equal(lines, acked);
}

/* An operation has to end with ETIMEDOUT within timeout=, which is one second. */
static void assert_timeout(const char *what, int error, double seconds)
{
	if (error != -ETIMEDOUT || seconds > 1 + SLACK_S)
		cluster_fail("%s: %s after %.2f s", what, error ? strerror(-error) : "done",
			     seconds);
}

static void stop_all_but(struct cluster *c, int node)
{
	for (int i = 0; i < c->count; i++)
		if (i != node)
			node_pause(c, i);
}

static void continue_all(struct cluster *c)
{
	for (int i = 0; i < c->count; i++)
		if (c->nodes[i].stopped)
			node_resume(c, i);
	cluster_leader(c);
}

/* On a node without a quorum, open, stat and mkdir must time out in bounded time, while @status
 * answers immediately. */
static void assert_calls_time_out(struct cluster *c, int node)
{
	struct stat st;
	const char *m = c->nodes[node].mount;
	double begin = now_seconds();
	int error = try_open(path("%s/f", m), O_RDONLY);
	assert_timeout("linearizable open", error, now_seconds() - begin);
	begin = now_seconds();
	error = stat(path("%s/f", m), &st) < 0 ? -errno : 0;
	assert_timeout("linearizable stat", error, now_seconds() - begin);
	begin = now_seconds();
	error = mkdir(path("%s/newdir", m), 0755) < 0 ? -errno : 0;
	if (error != -ETIMEDOUT || now_seconds() - begin > 2 + 2 * SLACK_S)
		cluster_fail("mkdir: %s after %.2f s", strerror(-error), now_seconds() - begin);
	begin = now_seconds();
	char role[32];
	assert_true(node_status_field(c, node, "role", role, sizeof(role)));
	assert_true(now_seconds() - begin < 0.5);
}

/* n1 loses its quorum after a write. Both fsyncs wait for the outcome of the same command, and time
 * out. Once the quorum is back, the line must be there exactly once. */
static void fsync_fails_until_the_line_is_known_to_be_appended(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(NODES, "timeout=1s");
	cluster_start(c);
	const char *f = path("%s/log", c->nodes[N1].mount);
	assert_int_equal(file_write(f, "one\n"), 0);
	int fd = open(f, O_WRONLY | O_APPEND | O_CLOEXEC);
	assert_true(fd >= 0);
	stop_all_but(c, N1);
	assert_int_equal(write(fd, "two\n", 4), 4);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(fsync(fd), -1);
		assert_int_equal(errno, ETIMEDOUT);
	}
	continue_all(c);
	assert_int_equal(fsync(fd), 0);
	assert_int_equal(close(fd), 0);
	assert_true(file_is(f, "one\ntwo\n"));
}

/* First the linearizable n1 is left alone, and then the serial n3. A write needs a quorum on
 * either. */
static void without_a_quorum_linearizable_times_out_and_serial_answers(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(NODES, "timeout=1s");
	snprintf(c->nodes[N3].options, sizeof(c->nodes[N3].options), "consistency=serial");
	cluster_start(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "value"), 0);
	cluster_settle(c);

	stop_all_but(c, N1);
	assert_calls_time_out(c, N1);
	continue_all(c);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "value"));

	cluster_settle(c);
	stop_all_but(c, N3);
	for (int i = 0; i < 100; i++) {
		double begin = now_seconds();
		assert_true(file_is(path("%s/f", c->nodes[N3].mount), "value"));
		assert_true(now_seconds() - begin < 0.5);
	}
	double begin = now_seconds();
	int error = file_write(path("%s/f", c->nodes[N3].mount), "lost or late");
	assert_timeout("write on a serial mount", error, now_seconds() - begin);
	continue_all(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "after"), 0);
	cluster_settle(c);
	for (int i = 0; i < NODES; i++)
		assert_true(file_is(path("%s/f", c->nodes[i].mount), "after"));
}

/* LMDB has none of these saves yet, and no leader can say that they are committed. A new cluster
 * commits to LMDB at unpredictable times, so the test puts back the store from before the saves. */
static void a_serial_mount_restarts_alone_with_its_recent_saves(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(NODES, "timeout=1s,consistency=serial");
	const char *mount = c->nodes[N1].mount;
	cluster_start(c);
	cluster_settle(c);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "cp -a $d1/store store.before", "");
	node_start(c, N1);
	cluster_leader(c);
	for (int i = 0; i <= 200; i++)
		assert_int_equal(file_write(path("%s/f", mount), formatted("%d", i)), 0);
	/* Each write to the log records the commit of the entries that were durable before it. */
	for (int i = 0; i < 20; i++)
		assert_int_equal(file_write(path("%s/later", mount), formatted("%d", i)), 0);
	for (int i = 0; i < NODES; i++)
		node_kill(c, i);
	assert_script_prints(c, "rm -r $d1/store && mv store.before $d1/store", "");
	node_start(c, N1);
	assert_true(file_is(path("%s/f", mount), "200"));
}

static void *write_now(void *arg)
{
	struct pending_read *p = arg;
	double begin = now_seconds();
	p->got = file_write(p->name, "lost or late");
	snprintf(p->text, sizeof(p->text), "%.2f", now_seconds() - begin);
	return NULL;
}

static bool is_healthy(void *ctx)
{
	char health[STATUS_SIZE];
	return node_status_field(ctx, N1, "health", health, sizeof(health)) &&
	       strcmp(health, "ok") == 0;
}

static struct cluster *hosts_up(void)
{
	struct cluster *c = netns_cluster(NODES, "timeout=3s");
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options), "degraded=serial");
	cluster_start(c);
	return c;
}

/* Only the first read may have to wait to find out that no other node is reachable. Later reads on
 * n1 must be fast, although a write is timing out. Once its link is back, its reads must be
 * linearizable again. */
static void isolated_host_serves_old_data_with_degraded_serial(void **state)
{
	(void)state;
	struct cluster *c = hosts_up();
	const char *m = c->nodes[N1].mount;
	struct pending_read late;
	pthread_t writer;
	char text[STATUS_SIZE];
	assert_true(node_status_field(c, N1, "degraded", text, sizeof(text)));
	assert_string_equal(text, "serial");
	assert_true(node_status_field(c, N2, "degraded", text, sizeof(text)));
	assert_string_equal(text, "fail");
	assert_int_equal(file_write(path("%s/f", m), "old"), 0);
	netns_link(N1, LINK_DOWN);
	double begin = now_seconds();
	assert_true(file_is(path("%s/f", m), "old"));
	note("the first read without a quorum took %.2f s", now_seconds() - begin);
	assert_true(node_status_field(c, N1, "health", text, sizeof(text)));
	assert_non_null(strstr(text, "this node's own state"));
	snprintf(late.name, sizeof(late.name), "%s/g", m);
	assert_int_equal(pthread_create(&writer, NULL, write_now, &late), 0);
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "new"), 0);
	for (int i = 0; i < 50; i++) {
		begin = now_seconds();
		assert_true(file_is(path("%s/f", m), "old"));
		assert_true(now_seconds() - begin < 0.5);
	}
	pthread_join(writer, NULL);
	assert_int_equal(late.got, -ETIMEDOUT);
	netns_link(N1, LINK_UP);
	begin = now_seconds();
	assert_true(wait_until(is_healthy, c, CLUSTER_WAIT_MS));
	note("it heard the others again after %.2f s", now_seconds() - begin);
	for (int i = 0; i < 10; i++) {
		assert_true(file_is(path("%s/f", m), i ? formatted("%d", i - 1) : "new"));
		assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), formatted("%d", i)),
				 0);
	}
}

struct no_leader {
	struct cluster *c;
	int node;
};

static bool knows_no_leader(void *ctx)
{
	const struct no_leader *w = ctx;
	char leader[64];
	return node_status_field(w->c, w->node, "leader", leader, sizeof(leader)) &&
	       strcmp(leader, "none") == 0;
}

static double seconds_to_read(const char *name, const char *expected)
{
	char text[65536];
	double begin = now_seconds();
	ssize_t size = file_read(name, text, sizeof(text));
	if (size <= 0 || !strstr(text, expected))
		cluster_fail("%s: %s", name, size < 0 ? strerror((int)-size) : "not as expected");
	return now_seconds() - begin;
}

static void assert_control_files_answer_quickly(struct cluster *c, int node)
{
	static const char *const files[][2] = {
		{"@status", "health: "}, {"@members", "voter"}, {"@metrics", "# TYPE"}};
	const char *m = c->nodes[node].mount;
	for (size_t i = 0; i < 3; i++) {
		double seconds = seconds_to_read(path("%s/%s", m, files[i][0]), files[i][1]);
		if (seconds > 0.5)
			cluster_fail("%s took %.2f s", files[i][0], seconds);
	}
}

static void control_files_never_wait_for_the_cluster(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, "timeout=1s");
	const char *m = c->nodes[N2].mount;
	struct stat st;
	assert_int_equal(file_write(path("%s/f", m), "value"), 0);
	cluster_settle(c);
	stop_all_but(c, N2);
	assert_control_files_answer_quickly(c, N2);
	/* The control files also answer once the node knows that there is no leader. */
	struct no_leader w = {c, 1};
	assert_true(wait_until(knows_no_leader, &w, CLUSTER_WAIT_MS));
	assert_control_files_answer_quickly(c, N2);
	/* stat(2) of the root needs no quorum either, but its listing and its files do. */
	double begin = now_seconds();
	assert_int_equal(stat(m, &st), 0);
	assert_true(now_seconds() - begin < 0.5);
	assert_int_equal(try_open(m, O_RDONLY | O_DIRECTORY), -ETIMEDOUT);
	assert_int_equal(try_open(path("%s/f", m), O_RDONLY), -ETIMEDOUT);
	continue_all(c);
	assert_true(file_is(path("%s/f", m), "value"));
}

/* The leader's calls time out while both followers are stopped. */
static void cluster_recovers_after_both_followers_restart(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, "timeout=1s");
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "value"), 0);
	int stays = cluster_leader(c);
	assert_true(file_is(path("%s/f", c->nodes[stays].mount), "value"));
	for (int i = 0; i < NODES; i++)
		if (i != stays)
			assert_int_equal(node_terminate(c, i), 0);
	assert_calls_time_out(c, stays);
	for (int i = 0; i < NODES; i++)
		if (i != stays)
			node_start(c, i);
	cluster_leader(c);
	for (int i = 0; i < NODES; i++)
		assert_true(file_is(path("%s/f", c->nodes[i].mount), "value"));
	assert_int_equal(file_write(path("%s/f", c->nodes[stays].mount), "after"), 0);
	cluster_settle(c);
}

static bool is_gone(void *ctx)
{
	struct stat st;
	return stat(ctx, &st) != 0;
}

/* The kernel looks a directory's name up again after ten seconds. An error would make it unmount
 * whatever is mounted below. A path with several such names is one call, and must wait only
 * once. */
static void submount_survives_and_path_walk_waits_once_without_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(NODES, "timeout=1s");
	char deep[PATH_MAX];
	snprintf(deep, sizeof(deep), "%s/1/2/3/4/5", c->nodes[N1].mount);
	for (char *end = deep + strlen(c->nodes[N1].mount); (end = strchr(end + 1, '/'));
	     *end = '/') {
		*end = '\0';
		assert_int_equal(mkdir(deep, 0755), 0);
	}
	const char *d = path("%s/d", c->nodes[N1].mount), *inside = path("%s/inside", d);
	assert_int_equal(mkdir(d, 0755), 0);
	assert_int_equal(mount("none", d, "tmpfs", 0, NULL), 0);
	assert_int_equal(file_write(inside, "x"), 0);
	stop_all_but(c, N1);
	bool gone = wait_until(is_gone, (void *)(uintptr_t)inside, /*limit_ms=*/12000);
	umount2(d, MNT_DETACH);
	double begin = now_seconds();
	int error = try_open(deep, O_RDONLY);
	assert_timeout("open at the end of a long path", error, now_seconds() - begin);
	/* A lookup of another name is a separate call, with its own timeout. */
	for (int i = 0; i < 2; i++) {
		begin = now_seconds();
		error = try_open(path("%s/none%d", c->nodes[N1].mount, i), O_RDONLY);
		assert_timeout("open of a name that is not known", error, now_seconds() - begin);
	}
	continue_all(c);
	assert_false(gone);
}

struct member {
	struct cluster *c;
	int node;
};

static bool has_no_leader(void *ctx)
{
	const struct member *m = ctx;
	char leader[STATUS_SIZE];
	return node_status_field(m->c, m->node, "leader", leader, sizeof(leader)) &&
	       strcmp(leader, "none") == 0;
}

static bool has_held_save(void *name)
{
	return file_is(name, "held");
}

static bool has_later_save(void *name)
{
	return file_is(name, "later");
}

/* The other nodes publish a held save of a node that is cut off, and overwrite it. The writer's
 * commit of that save expires, but its close must not send the data again. */
static void an_expired_fsync_does_not_repeat_a_published_save(void **state)
{
	(void)state;
	struct cluster *c = netns_cluster(NODES, "timeout=2s,writeback_idle=0");
	char here[PATH_MAX], there[PATH_MAX];
	cluster_start(c);
	int cut = (cluster_leader(c) + 1) % NODES;
	snprintf(here, sizeof(here), "%s/f", c->nodes[cut].mount);
	snprintf(there, sizeof(there), "%s/f", c->nodes[(cut + 1) % NODES].mount);
	assert_int_equal(file_write(here, "old"), 0);
	int fd = open(here, O_WRONLY | O_TRUNC | O_CLOEXEC);
	assert_true(close(dup(fd)) == 0 && write(fd, "held", 4) == 4 && close(dup(fd)) == 0);
	netns_link(cut, LINK_DOWN);
	assert_true(wait_until(has_held_save, there, CLUSTER_WAIT_MS));
	assert_int_equal(file_write(there, "later"), 0);
	/* Without a leader, the command is never sent, so it can't arrive late either. */
	assert_true(wait_until(has_no_leader, &(struct member){c, cut}, CLUSTER_WAIT_MS));
	assert_int_equal(fsync(fd) < 0 ? errno : 0, ETIMEDOUT);
	/* The command expires after 1.5 times timeout=. Only a majority can confirm that. */
	assert_true(wait_until(time_has_passed, &(double){now_seconds() + 3}, CLUSTER_WAIT_MS));
	netns_link(cut, LINK_UP);
	assert_true(wait_until(has_later_save, here, CLUSTER_WAIT_MS));
	cluster_settle(c);
	assert_int_equal(close(fd), 0);
	cluster_settle(c);
	assert_true(file_is(there, "later"));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_deposed_leader_never_answers_a_stale_linearizable_read),
		STORY(read_on_a_paused_leader_returns_a_written_value_or_times_out),
		STORY(a_write_that_outlives_its_leader_takes_effect_exactly_once),
		STORY(fsync_fails_until_the_line_is_known_to_be_appended),
		STORY(an_expired_fsync_does_not_repeat_a_published_save),
		STORY(without_a_quorum_linearizable_times_out_and_serial_answers),
		STORY(a_serial_mount_restarts_alone_with_its_recent_saves),
		STORY(isolated_host_serves_old_data_with_degraded_serial),
		STORY(control_files_never_wait_for_the_cluster),
		STORY(cluster_recovers_after_both_followers_restart),
		STORY(submount_survives_and_path_walk_waits_once_without_a_quorum),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
