/* Tests a node that was down for so long that the log no longer has the entries it needs. It gets a
 * snapshot while the other nodes continue, whichever node dies meanwhile.
 *
 * cluster_settle waits until all nodes have applied everything and are idle. node_pause sends
 * SIGSTOP. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LARGE_BYTES (4u << 20)
#define LARGE_FILES 30 /* 120 MiB in all, while the log retains 64 MiB */
#define WAIT_MS 60000

/* Returns content that differs from file to file and from offset to offset. */
static char *large_content(unsigned number)
{
	uint32_t *content = malloc(LARGE_BYTES);
	uint32_t x = number * 2654435761u + 1;
	for (size_t i = 0; i < LARGE_BYTES / sizeof(*content); i++) {
		x ^= x << 13;
		x ^= x >> 17;
		x ^= x << 5;
		content[i] = x;
	}
	return (char *)content;
}

static void write_large(const struct cluster *c, int node, unsigned from, unsigned count)
{
	for (unsigned n = from; n < from + count; n++) {
		char *content = large_content(n);
		int rc = file_put(path("%s/large%u", c->nodes[node].mount, n), O_TRUNC, content,
				  LARGE_BYTES);
		if (rc < 0)
			cluster_fail("large%u: %s", n, strerror(-rc));
		free(content);
	}
}

static void assert_has_large_files(const struct cluster *c, int node, unsigned count)
{
	for (unsigned n = 0; n < count; n++) {
		size_t size;
		char *wanted = large_content(n);
		char *got = file_load(path("%s/large%u", c->nodes[node].mount, n), &size);
		if (!got || size != LARGE_BYTES || memcmp(got, wanted, size) != 0)
			cluster_fail("large%u differs on n%d", n, node + 1);
		free(got);
		free(wanted);
	}
}

static bool log_says(const struct cluster *c, int node, const char *what)
{
	size_t size;
	char *log = file_load(c->nodes[node].log, &size);
	bool found = log && strstr(log, what);
	free(log);
	return found;
}

struct asked {
	const struct cluster *c;
	int node;
	const char *what;
};

static bool says(void *ctx)
{
	const struct asked *a = ctx;
	return log_says(a->c, a->node, a->what);
}

static void wait_for_log(struct cluster *c, int node, const char *what)
{
	struct asked a = {c, node, what};
	if (!wait_until(says, &a, WAIT_MS))
		cluster_fail("n%d did not say \"%s\"", node + 1, what);
}

/* The log is trimmed by whole segments, so it may keep somewhat more than the 64 MiB that it
 * retains. */
static bool log_is_short(void *ctx)
{
	const struct asked *a = ctx;
	return node_status_number(a->c, a->node, "wal_bytes") <= 112u << 20;
}

/* Writes so much that the log is trimmed beyond the position of any node that is down now. */
static void outgrow_log(struct cluster *c, int writer)
{
	write_large(c, writer, 0, LARGE_FILES);
	struct asked a = {c, writer, NULL};
	if (!wait_until(log_is_short, &a, WAIT_MS))
		cluster_fail("the log was not trimmed");
}

/* Kills node `away`, and then writes until it needs a snapshot. */
static void kill_and_outgrow_its_log(struct cluster *c, int away, int writer)
{
	cluster_settle(c);
	node_kill(c, away);
	outgrow_log(c, writer);
}

static bool has_part(void *ctx)
{
	const struct asked *a = ctx;
	struct stat st;
	return stat(path("%s/store.new/data.mdb", a->c->nodes[a->node].data), &st) == 0 &&
	       st.st_size > 24 << 20;
}

/* Waits until the node has received about a fifth of the snapshot. */
static void wait_for_partial_snapshot(struct cluster *c, int node)
{
	struct asked a = {c, node, NULL};
	if (!wait_until(has_part, &a, WAIT_MS))
		cluster_fail("no snapshot came to n%d", node + 1);
	assert_false(log_says(c, node, "installed a snapshot"));
}

/* Returns the offset at which the last snapshot transfer resumed, according to the daemon's log. */
static unsigned long long resumed_from(const struct cluster *c, int node)
{
	size_t size;
	unsigned long long from = 0;
	char *log = file_load(c->nodes[node].log, &size);
	for (char *at = log; at && (at = strstr(at, "receiving a snapshot")); at++)
		sscanf(at,
		       "receiving a snapshot as of entry %*u, about %*u bytes, from offset %llu",
		       &from);
	free(log);
	return from;
}

struct writing {
	const char *mount;
	atomic_bool over;
	atomic_int done;
	double worst;
};

static void *keep_writing(void *arg)
{
	struct writing *w = arg;
	for (int n = 0; !atomic_load(&w->over); n++) {
		double began = now_seconds();
		if (file_write(path("%s/small%d", w->mount, n % 100), formatted("%d", n)) < 0)
			break;
		double took = now_seconds() - began;
		w->worst = took > w->worst ? took : w->worst;
		atomic_fetch_add(&w->done, 1);
	}
	return NULL;
}

/* A thread writes small files on the leader during the transfer, and at least ten must succeed. The
 * node must then have all files, survive a restart, and keep no temporary store. */
static void lagging_node_gets_a_snapshot_without_blocking_writes(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), away = (leader + 1) % 3;
	pthread_t thread;
	assert_int_equal(file_write(path("%s/old", c->nodes[leader].mount), "old"), 0);
	kill_and_outgrow_its_log(c, away, leader);
	struct writing w = {.mount = c->nodes[leader].mount};
	assert_int_equal(pthread_create(&thread, NULL, keep_writing, &w), 0);
	double began = now_seconds();
	node_start(c, away);
	wait_for_log(c, away, "installed a snapshot");
	double took = now_seconds() - began;
	int done = atomic_load(&w.done);
	atomic_store(&w.over, true);
	pthread_join(thread, NULL);
	if (done < 10)
		cluster_fail("only %d small files were written meanwhile", done);
	cluster_settle(c);
	assert_has_large_files(c, away, LARGE_FILES);
	assert_true(file_is(path("%s/old", c->nodes[away].mount), "old"));
	assert_int_equal(file_write(path("%s/new", c->nodes[away].mount), "new"), 0);
	assert_int_equal(node_terminate(c, away), 0);
	node_start(c, away);
	cluster_settle(c);
	assert_true(file_is(path("%s/new", c->nodes[away].mount), "new"));
	assert_int_equal(access(path("%s/store.old", c->nodes[away].data), F_OK), -1);
	assert_int_equal(access(path("%s/store.new", c->nodes[away].data), F_OK), -1);
	note("%u MiB behind: in place after %.1f s; %d small files were written meanwhile, the "
	     "slowest in %.0f ms",
	     LARGE_FILES * 4, took, done, w.worst * 1000);
}

/* The second transfer must begin at an offset above 0. */
static void snapshot_transfer_resumes_after_the_receiver_is_killed(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), away = (leader + 1) % 3;
	kill_and_outgrow_its_log(c, away, leader);
	node_spawn(c, away); /* Its mount may appear only once it has the files. */
	wait_for_partial_snapshot(c, away);
	node_kill(c, away);
	node_start(c, away);
	wait_for_log(c, away, "installed a snapshot");
	unsigned long long from = resumed_from(c, away);
	if (from == 0)
		cluster_fail("it began anew");
	note("goes on from byte %llu", from);
	cluster_settle(c);
	assert_has_large_files(c, away, LARGE_FILES);
}

static void snapshot_transfer_completes_after_the_leader_is_killed(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	int leader = cluster_leader(c), away = (leader + 1) % 3;
	kill_and_outgrow_its_log(c, away, leader);
	node_spawn(c, away);
	wait_for_partial_snapshot(c, away);
	node_kill(c, leader);
	node_start(c, leader);
	node_await_mount(c, away);
	wait_for_log(c, away, "installed a snapshot");
	cluster_settle(c);
	assert_has_large_files(c, away, LARGE_FILES);
}

/* The node's kernel caches attributes and never looks up the root. The changes that it should be
 * notified of are compacted. So only the installation of the snapshot can tell the kernel about the
 * chmod. */
static void installed_snapshot_invalidates_the_cached_mode_of_the_root(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	struct run_result r;
	struct stat st;
	int leader = cluster_leader(c), away = (leader + 1) % 3;
	assert_int_equal(stat(c->nodes[away].mount, &st), 0);
	write_large(c, leader, 0, LARGE_FILES);
	cluster_settle(c);
	node_pause(c, away);
	assert_int_equal(chmod(c->nodes[leader].mount, 0700), 0);
	tallyctl(c, leader, &r, "compact",
		 formatted("%llu", (unsigned long long)node_status_number(c, leader, "revision")),
		 NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
	/* Add and remove no name in the root, because that would cause a notification. */
	outgrow_log(c, leader);
	node_resume(c, away);
	wait_for_log(c, away, "installed a snapshot");
	cluster_settle(c);
	assert_int_equal(stat(c->nodes[away].mount, &st), 0);
	if ((st.st_mode & 07777) != 0700)
		cluster_fail("n%d shows the mode that its root had before", away + 1);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(lagging_node_gets_a_snapshot_without_blocking_writes),
		STORY(snapshot_transfer_resumes_after_the_receiver_is_killed),
		STORY(snapshot_transfer_completes_after_the_leader_is_killed),
		STORY(installed_snapshot_invalidates_the_cached_mode_of_the_root),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
