/* Tests a daemon in its own PID namespace, as in a container. The kernel reports process ID 0 for
 * every caller outside that namespace. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#define STAFF 61000
#define ALICE 61001

static void spawn_in_container(struct cluster *c, int i)
{
	int own = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);

	assert_int_equal(unshare(CLONE_NEWPID), 0);
	node_spawn(c, i);
	assert_int_equal(setns(own, CLONE_NEWPID), 0);
	close(own);
}

/* Starts two nodes, the first of them in a container. */
static struct cluster *cluster_with_container(const char *options)
{
	cluster_require();
	struct cluster *c = cluster_new(2, options);
	spawn_in_container(c, 0);
	node_spawn(c, 1);
	node_wait(c, 0);
	node_wait(c, 1);
	cluster_leader(c);
	return c;
}

static void a_read_from_outside_needs_a_majority(void **state)
{
	struct cluster *c = cluster_with_container("timeout=3s");
	char text[8];

	(void)state;
	assert_int_equal(file_write(path("%s/f", c->nodes[1].mount), "1"), 0);
	cluster_settle(c);
	assert_true(file_is(path("%s/f", c->nodes[0].mount), "1"));
	node_kill(c, 1);
	assert_int_equal(file_read(path("%s/f", c->nodes[0].mount), text, sizeof(text)),
			 -ETIMEDOUT);
}

static bool makes_a_name(void *dir)
{
	return mkdirat(*(int *)dir, "new", 0700) == 0;
}

static void a_group_that_only_the_kernel_knows_counts_after_a_change(void **state)
{
	struct cluster *c = cluster_with_container("allow_other,timeout=30s");

	(void)state;
	posix_start();
	works(mkdir(path("%s/d", c->nodes[1].mount), 0770));
	int dir = (int)works(open(path("%s/d", c->nodes[0].mount), O_RDONLY));
	works(chown(path("%s/d", c->nodes[1].mount), 0, STAFF));
	posix_as(ALICE, ALICE, STAFF);
	holds(wait_until(makes_a_name, &dir, CLUSTER_WAIT_MS));
	close(dir);
	posix_finish();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_read_from_outside_needs_a_majority, cluster_teardown),
		cmocka_unit_test_teardown(a_group_that_only_the_kernel_knows_counts_after_a_change,
					  posix_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
