/* Networks that fail in part: no majority, late frames, slow lines and single broken links. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/netns.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* So many calls take far longer than CLUSTER_WAIT_MS if each waits for timeout=. */
#define CALLS 60

static const char *file_on(const struct cluster *c, int node)
{
	return path("%s/f", c->nodes[node].mount);
}

static bool can_write(void *name)
{
	return file_write(name, "again") == 0;
}

/* Reads and changes fail on the first node, and do not wait one after the other. */
static void expect_calls_to_fail_at_once(const struct cluster *c, int read_error)
{
	double begin = now_seconds();
	for (int i = 0; i < CALLS; i++) {
		assert_int_equal(try_open(file_on(c, 0), O_RDONLY), read_error);
		assert_int_equal(mkdir(path("%s/d%d", c->nodes[0].mount, i), 0755) < 0 ? errno : 0, ETIMEDOUT);
		if (now_seconds() - begin > CLUSTER_WAIT_MS / 1000)
			cluster_fail("only %d calls have ended: each of them waits", 2 * i);
	}
}

static void calls_fail_at_once_when_the_majority_was_silent_for_the_timeout(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=2s");
	assert_int_equal(file_write(file_on(c, 0), "one"), 0);
	node_kill(c, 1);
	node_kill(c, 2);
	expect_calls_to_fail_at_once(c, -ETIMEDOUT);

	/* A node that starts alone counts from its start. With degraded=serial it goes on reading. */
	assert_int_equal(node_end(c, 0), 0);
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "degraded=serial");
	node_start(c, 0);
	expect_calls_to_fail_at_once(c, 0);

	node_start(c, 1);
	assert_true(wait_until(can_write, (void *)file_on(c, 0), CLUSTER_WAIT_MS));
}

static void calls_fail_at_once_on_a_new_node_whose_cluster_never_began(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(5, "timeout=1s");
	node_spawn(c, 1);
	node_start(c, 0);
	expect_calls_to_fail_at_once(c, -ETIMEDOUT);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(calls_fail_at_once_when_the_majority_was_silent_for_the_timeout),
		STORY(calls_fail_at_once_on_a_new_node_whose_cluster_never_began),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
