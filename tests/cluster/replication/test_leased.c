/* Tests consistency=leased: a burst of reads needs no round trip, and is never stale.
 *
 * A node takes a read lease when reads follow each other within BURST_GAP_NS, and then reads
 * without a barrier. A lease is safe only while the node's clock runs. A paused virtual machine
 * breaks that, so a thread or connection that is new since the lease began must not use it.
 *
 * node_pause sends SIGSTOP. */
#include "base/burst.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/wall_clock.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define THE_LEADER 0
#define A_FOLLOWER 1

enum { N1 }; /* The index of the first node. */

#define NODES 3
#define READS 100

static const struct timespec gap = {.tv_nsec = 2 * BURST_GAP_NS};
static struct cluster *c;

static const char *file_on(int node)
{
	return path("%s/f", c->nodes[node].mount);
}

static long leased_reads(int node)
{
	static const char name[] = "\ntallyfs_leased_reads_total ";
	static char text[256 << 10];
	assert_true(file_read(path("%s/@metrics", c->nodes[node].mount), text, sizeof(text)) > 0);
	assert_non_null(strstr(text, "consistency=\"leased\""));
	assert_non_null(strstr(text, name));
	return strtol(strstr(text, name) + strlen(name), NULL, 10);
}

/* Reads in a burst, and returns true if at least a third of the reads have used a lease. */
static bool reads_alone(void *ctx)
{
	int node = *(int *)ctx;
	long before = leased_reads(node);
	for (int i = 0; i < 3 * READS; i++)
		assert_int_equal(try_open(file_on(node), O_RDONLY), 0);
	return leased_reads(node) >= before + READS;
}

static bool has_no_lease(void *ctx)
{
	char text[16];
	nanosleep(&gap, NULL); /* The questions must not form a burst. */
	return node_status_field(c, *(int *)ctx, "read_lease", text, sizeof(text)) &&
	       strcmp(text, "none") == 0;
}

static void await_lease(int node)
{
	assert_true(wait_until(reads_alone, &node, CLUSTER_WAIT_MS));
}

/* Starts the nodes, writes "first" to f, and waits until each node has read under a lease. */
static void start_with_leases(int nodes, const char *timeout)
{
	char text[16];
	c = cluster_up(nodes, formatted("consistency=leased,timeout=%s", timeout));
	assert_true(node_status_field(c, N1, "consistency", text, sizeof(text)));
	assert_string_equal(text, "leased");
	assert_int_equal(file_write(file_on(N1), "first"), 0);
	for (int node = 0; node < nodes; node++)
		await_lease(node);
}

static void assert_node_reads(int node, const char *text)
{
	struct stat st;
	assert_int_equal(stat(file_on(node), &st), 0);
	assert_int_equal(st.st_size, strlen(text));
	assert_true(file_is(file_on(node), text));
}

/* A thread that reads the file in an endless burst. Each save makes the file longer. */
static struct busy_reader {
	pthread_t thread;
	char file[160];
	atomic_bool runs;
	atomic_int old_reads;
	long leased_before;
} readers[NODES];
static atomic_int saved_size;

static void *read_busily(void *ctx)
{
	struct busy_reader *r = ctx;
	char text[256];
	while (r->runs) {
		int least = saved_size;
		ssize_t size = file_read(r->file, text, sizeof(text));
		r->old_reads += size >= 0 && size < least;
		nanosleep(&(struct timespec){.tv_nsec = 200000}, NULL);
	}
	return NULL;
}

static void start_reader(int node)
{
	struct busy_reader *r = &readers[node];
	snprintf(r->file, sizeof(r->file), "%s", file_on(node));
	r->old_reads = 0;
	r->runs = true;
	assert_int_equal(pthread_create(&r->thread, NULL, read_busily, r), 0);
}

static void stop_reader(int node)
{
	if (atomic_exchange(&readers[node].runs, false))
		pthread_join(readers[node].thread, NULL);
}

static bool reader_uses_lease(void *ctx)
{
	int node = *(int *)ctx;
	return leased_reads(node) > readers[node].leased_before;
}

static void await_reader(int node)
{
	readers[node].leased_before = leased_reads(node);
	assert_true(wait_until(reader_uses_lease, &node, CLUSTER_WAIT_MS));
}

static int teardown(void **state)
{
	for (int node = 0; node < NODES; node++) {
		if (readers[node].runs && c->nodes[node].stopped)
			node_resume(c, node);
		stop_reader(node);
	}
	saved_size = 0;
	return cluster_teardown(state);
}

static void one_node_reads_under_its_own_lease(void **state)
{
	(void)state;
	start_with_leases(1, "30s");
	assert_node_reads(N1, "first");
	struct run_result r;
	tallyctl(c, N1, &r, "status", "--raw", NULL);
	assert_non_null(strstr(r.out, "consistency: leased\n"));
	run_result_free(&r);
}

static void leased_read_sees_a_save_on_another_node_immediately(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int i = 0; i < 90; i++) {
		const char *text = formatted("%0*d", i + 2, i);
		assert_int_equal(file_write(file_on(i % NODES), text), 0);
		assert_node_reads((i + 1) % NODES, text);
		assert_node_reads((i + 2) % NODES, text);
	}
}

/* Each node has a reader that uses its lease. f is replaced and appended to by turns, and has 10 +
 * i bytes after save i. No later read may return fewer. */
static void busy_readers_see_each_save_under_their_leases(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int node = 0; node < NODES; node++)
		start_reader(node);
	for (int i = 0; i < 21; i++) {
		const char *next = path("%s.new", file_on(i % NODES));
		for (int node = 0; node < NODES; node++)
			await_reader(node);
		if (i % 2 == 0) {
			assert_int_equal(file_write(next, formatted("%0*d", 10 + i, i)), 0);
			assert_int_equal(rename(next, file_on(i % NODES)), 0);
		} else {
			assert_int_equal(file_append(file_on(i % NODES), "x"), 0);
		}
		saved_size = 10 + i;
	}
	for (int node = 0; node < NODES; node++)
		assert_int_equal(readers[node].old_reads, 0);
}

/* First the leader, and then a follower, is frozen with a lease while the others save f. */
static void paused_lease_holder_reads_nothing_stale_when_it_resumes(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int behind_leader = 0; behind_leader < 2; behind_leader++) {
		const char *text =
			behind_leader ? "without one of the followers" : "without the old leader";
		int node = (cluster_leader(c) + behind_leader) % NODES;
		start_reader(node);
		await_reader(node);
		node_pause(c, node);
		assert_int_equal(file_write(file_on(cluster_leader(c)), text), 0);
		saved_size = (int)strlen(text);
		node_resume(c, node);
		assert_node_reads(node, text);
		await_reader(node);
		stop_reader(node);
		assert_int_equal(readers[node].old_reads, 0);
	}
}

static void lease_expires_and_reads_fail_without_a_majority(void **state)
{
	(void)state;
	start_with_leases(NODES, "5s");
	int node = cluster_leader(c);
	start_reader(node);
	await_reader(node);
	node_kill(c, (node + 1) % NODES);
	node_kill(c, (node + 2) % NODES);
	assert_true(wait_until(has_no_lease, &node, CLUSTER_WAIT_MS));
	assert_int_equal(try_open(file_on(node), O_RDONLY), -ETIMEDOUT);
}

/* Each read comes after a gap, so the reads never form a burst. */
static void a_member_with_only_rare_reads_takes_no_lease(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int node = 0; node < NODES; node++) {
		assert_true(wait_until(has_no_lease, &node, CLUSTER_WAIT_MS));
		nanosleep(&gap, NULL);
		long before = leased_reads(node);
		for (unsigned i = 0; i < 3 * BURST_READS; i++) {
			nanosleep(&gap, NULL);
			assert_true(file_is(file_on(node), "first"));
		}
		assert_true(has_no_lease(&node));
		assert_int_equal(leased_reads(node), before);
	}
}

/* Counts in old_reads the opens that do not time out. */
static void *count_opens(void *ctx)
{
	struct busy_reader *r = ctx;
	for (int i = 0; i < READS; i++)
		r->old_reads += try_open(r->file, O_RDONLY) != -ETIMEDOUT;
	return NULL;
}

static bool holds_lease_after_reads(void *ctx)
{
	for (int i = 0; i < READS; i++)
		try_open(file_on(*(int *)ctx), O_RDONLY);
	return !has_no_lease(ctx);
}

/* The node's clock stands still, so its lease never ends. But the majority is gone. So each read of
 * a new thread must time out. `behind_leader` is THE_LEADER or A_FOLLOWER. */
static void assert_new_thread_ignores_lease_of_paused(int behind_leader)
{
	skip_unless_mounts_work();
	c = cluster_new(NODES, "consistency=leased,timeout=5s");
	wall_clocks(c);
	cluster_start(c);
	assert_int_equal(file_write(file_on(N1), "first"), 0);
	int node = (cluster_leader(c) + behind_leader) % NODES;
	assert_int_equal(file_write(path("%s/clock%d", c->dir, node), "paused"), 0);
	assert_true(wait_until(holds_lease_after_reads, &node, CLUSTER_WAIT_MS));
	node_kill(c, (node + 1) % NODES);
	node_kill(c, (node + 2) % NODES);

	struct busy_reader fresh = {0};
	snprintf(fresh.file, sizeof(fresh.file), "%s", file_on(node));
	assert_int_equal(pthread_create(&fresh.thread, NULL, count_opens, &fresh), 0);
	pthread_join(fresh.thread, NULL);
	assert_int_equal(fresh.old_reads, 0);
	assert_false(has_no_lease(&node));
}

static void a_new_thread_on_a_paused_follower_uses_no_old_lease(void **state)
{
	(void)state;
	assert_new_thread_ignores_lease_of_paused(A_FOLLOWER);
}

static void a_new_thread_on_a_paused_leader_uses_no_old_lease(void **state)
{
	(void)state;
	assert_new_thread_ignores_lease_of_paused(THE_LEADER);
}

/* Sends READS gets over one new connection. Returns how many reads have used a lease, or -1. */
static long leased_gets(int port)
{
	struct run_result r;
	nanosleep(&gap, NULL);
	long before = leased_reads(N1);
	run_shell(&r,
		  "curl -sf --fail-early --noproxy '*' -d '{\"key\":\"Zg==\"}' "
		  "$(yes http://127.0.0.1:%d/v3/kv/range | head -n %d)",
		  port, READS);
	int status = r.status;
	run_result_free(&r);
	return status == 0 ? leased_reads(N1) - before : -1;
}

static bool gets_use_lease(void *port)
{
	return leased_gets(*(int *)port) > (long)BURST_READS;
}

/* Writing "paused" to clock0 stops the clock of n1, so its lease never ends. A new connection must
 * not use it. */
static void new_etcd_connection_uses_no_lease_from_before_a_pause(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	int node = 0, port = free_port();
	c = cluster_new(NODES, "consistency=leased,timeout=30s");
	snprintf(c->nodes[N1].options, sizeof(c->nodes[N1].options),
		 "etcd=127.0.0.1:%d,etcd_tls=off", port);
	wall_clocks(c);
	cluster_start(c);
	assert_int_equal(file_write(file_on(N1), "first"), 0);
	assert_true(wait_until(gets_use_lease, &port, CLUSTER_WAIT_MS));
	assert_int_equal(file_write(path("%s/clock0", c->dir), "paused"), 0);
	assert_true(wait_until(holds_lease_after_reads, &node, CLUSTER_WAIT_MS));
	assert_int_equal(leased_gets(port), 0);
	assert_false(has_no_lease(&node));
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(one_node_reads_under_its_own_lease),
		STORY(leased_read_sees_a_save_on_another_node_immediately),
		STORY(busy_readers_see_each_save_under_their_leases),
		STORY(a_member_with_only_rare_reads_takes_no_lease),
		STORY(a_new_thread_on_a_paused_follower_uses_no_old_lease),
		STORY(a_new_thread_on_a_paused_leader_uses_no_old_lease),
		STORY(new_etcd_connection_uses_no_lease_from_before_a_pause),
		STORY(paused_lease_holder_reads_nothing_stale_when_it_resumes),
		STORY(lease_expires_and_reads_fail_without_a_majority),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
