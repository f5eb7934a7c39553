/* Tests consistency=leased: reads need no round trip, and are never stale. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define NODES 3
#define READS 10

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

static bool reads_alone(void *ctx)
{
	int node = *(int *)ctx;
	long before = leased_reads(node);
	for (int i = 0; i < READS; i++)
		assert_int_equal(try_open(file_on(node), O_RDONLY), 0);
	return leased_reads(node) >= before + READS;
}

static bool has_no_lease(void *ctx)
{
	char text[16];
	return node_field(c, *(int *)ctx, "read_lease", text, sizeof(text)) &&
	       strcmp(text, "none") == 0;
}

static void await_lease(int node)
{
	assert_true(wait_until(reads_alone, &node, CLUSTER_WAIT_MS));
}

static void start_with_leases(int nodes, const char *timeout)
{
	char text[16];
	c = cluster_up(nodes, path("consistency=leased,timeout=%s", timeout));
	assert_true(node_field(c, 0, "consistency", text, sizeof(text)));
	assert_string_equal(text, "leased");
	assert_int_equal(file_write(file_on(0), "first"), 0);
	for (int node = 0; node < nodes; node++)
		await_lease(node);
}

static void expect(int node, const char *text)
{
	struct stat st;
	assert_int_equal(stat(file_on(node), &st), 0);
	assert_int_equal(st.st_size, strlen(text));
	assert_true(file_is(file_on(node), text));
}

static void one_node_reads_under_its_own_lease(void **state)
{
	(void)state;
	start_with_leases(1, "30s");
	expect(0, "first");
	struct run_result r;
	tallyctl(c, 0, &r, "endpoint", "status", NULL);
	assert_non_null(strstr(r.out, "consistency: leased\n"));
	run_done(&r);
}

static void every_node_shows_a_save_at_once(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int i = 0; i < 90; i++) {
		const char *text = path("%0*d", i + 2, i);
		assert_int_equal(file_write(file_on(i % NODES), text), 0);
		expect((i + 1) % NODES, text);
		expect((i + 2) % NODES, text);
	}
}

static void a_holder_that_stood_still_shows_what_was_saved_meanwhile(void **state)
{
	(void)state;
	start_with_leases(NODES, "30s");
	for (int behind_leader = 0; behind_leader < 2; behind_leader++) {
		const char *text = behind_leader ? "without a follower" : "without the old leader";
		int node = (cluster_leader(c) + behind_leader) % NODES;
		await_lease(node);
		node_stop(c, node);
		assert_int_equal(file_write(file_on(cluster_leader(c)), text), 0);
		node_continue(c, node);
		expect(node, text);
	}
}

static void without_a_majority_the_lease_ends_and_reads_fail(void **state)
{
	(void)state;
	start_with_leases(NODES, "5s");
	int node = cluster_leader(c);
	node_kill(c, (node + 1) % NODES);
	node_kill(c, (node + 2) % NODES);
	assert_true(wait_until(has_no_lease, &node, CLUSTER_WAIT_MS));
	assert_int_equal(try_open(file_on(node), O_RDONLY), -ETIMEDOUT);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(one_node_reads_under_its_own_lease),
		STORY(every_node_shows_a_save_at_once),
		STORY(a_holder_that_stood_still_shows_what_was_saved_meanwhile),
		STORY(without_a_majority_the_lease_ends_and_reads_fail),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
