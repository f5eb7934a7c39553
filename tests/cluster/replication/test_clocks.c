/* Tests what a leader with a wrong clock can do, and what the other nodes can do meanwhile.
 *
 * - In scripts, ctl1 runs tallyctl on node n1.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - mirror_sync waits until a mirror has every write. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"
#include "tests/lib/wall_clock.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define MONTH_S 2592000

enum { N1 };

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Starts three nodes, each with a clock that the test can set. */
static struct cluster *start_with_settable_clocks(void)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(3, DEFAULT_OPTIONS);
	wall_clocks(c);
	cluster_start(c);
	return c;
}

struct awaited {
	const struct cluster *c;
	int node;
	const char *field;
	const char *part;
};

static bool status_says(void *ctx)
{
	const struct awaited *a = ctx;
	char text[400];
	return node_status_field(a->c, a->node, a->field, text, sizeof(text)) &&
	       strstr(text, a->part);
}

static void await_status(const struct cluster *c, int node, const char *field, const char *part)
{
	struct awaited a = {c, node, field, part};
	if (!wait_until(status_says, &a, CLUSTER_WAIT_MS))
		cluster_fail("%s of n%d does not say: %s", field, node + 1, part);
}

static bool is_dated_now(const char *name)
{
	struct stat st;
	assert_int_equal(stat(name, &st), 0);
	return labs((long)(st.st_mtim.tv_sec - time(NULL))) < 60;
}

/* A write gets its time from the node that submits it. The leader's clock jumps a month ahead, so
 * its own writes fail with EIO, until the clock is right again. */
static void leader_with_a_wrong_clock_refuses_only_its_own_writes(void **state)
{
	(void)state;
	struct cluster *c = start_with_settable_clocks();
	int leader = cluster_leader(c), other = (leader + 1) % 3;
	assert_int_equal(file_write(at(c, leader, "f"), "before"), 0);

	wall_clock_set(c, leader, MONTH_S);
	await_status(c, leader, "health", "2592000 s ahead of a majority");
	await_status(c, other, "clock_offsets", formatted("n%d=+25", leader + 1));
	assert_int_equal(file_write(at(c, leader, "new"), "x"), -EIO);
	assert_int_equal(file_write(at(c, leader, "f"), "x"), -EIO);
	assert_int_equal(mkdir(at(c, leader, "d"), 0755), -1);
	assert_int_equal(errno, EIO);
	assert_true(file_is(at(c, leader, "f"), "before"));

	/* The other nodes can still write through this leader. */
	assert_int_equal(file_write(at(c, other, "f"), "after"), 0);
	assert_true(is_dated_now(at(c, other, "f")));
	assert_true(file_is(at(c, leader, "f"), "after"));

	wall_clock_set(c, leader, /*ahead_s=*/0);
	await_status(c, leader, "health", "ok");
	assert_int_equal(file_write(at(c, leader, "f"), "again"), 0);
	assert_true(is_dated_now(at(c, other, "f")));
	assert_true(file_is(at(c, other, "f@-2"), "before"));
}

/* Starts one member with a clock that the test can set, and writes revisions 2 and 3. */
static struct cluster *start_with_history(const char *options)
{
	struct cluster *c = mirrors_cluster(/*members=*/1, options);
	assert_int_equal(node_terminate(c, N1), 0);
	wall_clocks(c);
	node_start(c, N1);
	assert_script_prints(c, "ctl1 put f one >out; ctl1 put f two >out", "");
	return c;
}

/* The member's clock jumps a month ahead before it writes g. The mirror then compacts up to
 * revision 4, the last of the old ones, while the member still has revision 2. */
static void by_default_a_member_keeps_a_month_of_history_but_its_mirror_does_not(void **state)
{
	(void)state;
	struct cluster *c = start_with_history(DEFAULT_OPTIONS);
	int mirror =
		mirror_up(c, mirror_key_file(c, N1, "web"), /*upstreams=*/"1", DEFAULT_OPTIONS);
	assert_script_prints(c, "ctl1 put f three >out", "");
	mirror_sync(c, mirror);
	wall_clock_set(c, N1, MONTH_S);
	assert_int_equal(file_write(at(c, N1, "g"), "new"), 0);
	await_status(c, mirror, "compact_revision", "4");
	assert_true(file_is(at(c, N1, "f@2"), "one"));
}

/* After a month, retain=7d compacts up to revision 3. The note appears only where the question
 * reaches back that far. */
static void log_and_blame_say_where_an_explicit_retention_has_cut_the_history(void **state)
{
	(void)state;
	struct cluster *c = start_with_history("retain=7d");
	assert_script_prints(c, "ctl1 log f 2>&1 >out", "");
	wall_clock_set(c, N1, MONTH_S);
	await_status(c, N1, "compact_revision", "3");
	const char *note =
		"tallyctl: the history begins after revision 3: older changes are not kept\n";
	assert_script_prints(c, "ctl1 log f 2>&1", note);
	assert_script_prints(c, "ctl1 log --since 3 2>&1", note);
	assert_script_prints(c, "ctl1 blame f 2>&1 >out", note);
	assert_script_prints(c, "ctl1 log --since 4 2>&1", "");
	assert_script_prints(c, "! ctl1 log typo 2>out; grep -c 'no changes to this path' out",
			     "1\n");
	assert_script_prints(c, "ctl1 put g 1 >out; ctl1 log f 2>&1 | grep -c 'revision 3, at 2'",
			     "1\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(leader_with_a_wrong_clock_refuses_only_its_own_writes,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			by_default_a_member_keeps_a_month_of_history_but_its_mirror_does_not,
			cluster_teardown),
		cmocka_unit_test_teardown(
			log_and_blame_say_where_an_explicit_retention_has_cut_the_history,
			cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
