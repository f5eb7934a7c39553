/* Tests what a leader with a wrong clock can do, and what the other nodes can do meanwhile. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/wall_clock.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define MONTH_S 2592000

static const char *at(const struct cluster *c, int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

/* Starts three nodes, each with a clock that the test can set. */
static struct cluster *start_with_settable_clocks(void)
{
	cluster_require();
	struct cluster *c = cluster_new(3, NULL);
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
	return node_field(a->c, a->node, a->field, text, sizeof(text)) && strstr(text, a->part);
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

static void leader_with_a_wrong_clock_refuses_only_its_own_writes(void **state)
{
	(void)state;
	struct cluster *c = start_with_settable_clocks();
	int leader = cluster_leader(c), other = (leader + 1) % 3;
	assert_int_equal(file_write(at(c, leader, "f"), "before"), 0);

	wall_clock_set(c, leader, MONTH_S);
	await_status(c, leader, "health", "2592000 s ahead of a majority");
	await_status(c, other, "clock_offsets", path("n%d=+25", leader + 1));
	assert_int_equal(file_write(at(c, leader, "new"), "x"), -EIO);
	assert_int_equal(file_write(at(c, leader, "f"), "x"), -EIO);
	assert_int_equal(mkdir(at(c, leader, "d"), 0755), -1);
	assert_int_equal(errno, EIO);
	assert_true(file_is(at(c, leader, "f"), "before"));

	/* The other nodes can still write through this leader. */
	assert_int_equal(file_write(at(c, other, "f"), "after"), 0);
	assert_true(is_dated_now(at(c, other, "f")));
	assert_true(file_is(at(c, leader, "f"), "after"));

	wall_clock_set(c, leader, 0);
	await_status(c, leader, "health", "ok");
	assert_int_equal(file_write(at(c, leader, "f"), "again"), 0);
	assert_true(is_dated_now(at(c, other, "f")));
	assert_true(file_is(at(c, other, "f@-2"), "before"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(leader_with_a_wrong_clock_refuses_only_its_own_writes,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
