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

enum { N1, N2 }; /* The indexes of the nodes. */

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
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(2, options);
	spawn_in_container(c, N1);
	node_spawn(c, N2);
	node_await_mount(c, N1);
	node_await_mount(c, N2);
	cluster_leader(c);
	return c;
}

/* A caller without a process ID must still pass the read barrier. So once N2 is dead, a read on N1
 * times out rather than return the cached file. */
static void read_from_outside_the_pid_namespace_needs_a_majority(void **state)
{
	struct cluster *c = cluster_with_container("timeout=3s");
	char text[8];

	(void)state;
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "1"), 0);
	cluster_settle(c);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "1"));
	node_kill(c, N2);
	assert_int_equal(file_read(path("%s/f", c->nodes[N1].mount), text, sizeof(text)),
			 -ETIMEDOUT);
}

/* The daemon can't tell whether such a caller is a server. */
static void a_caller_outside_the_pid_namespace_gets_no_old_version(void **state)
{
	struct cluster *c = cluster_with_container(DEFAULT_OPTIONS);
	char text[8];

	(void)state;
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "1"), 0);
	assert_int_equal(file_write(path("%s/f", c->nodes[N2].mount), "2"), 0);
	assert_true(file_is(path("%s/f@-1", c->nodes[N2].mount), "1"));
	assert_int_equal(file_read(path("%s/f@-1", c->nodes[N1].mount), text, sizeof(text)),
			 -EACCES);
}

static bool mkdir_succeeds(void *dir)
{
	return mkdirat(*(int *)dir, "new", 0700) == 0;
}

/* Alice may write d only through her supplementary group STAFF. The daemon can't read her groups
 * from /proc, so it may refuse her just after the chown, but not for good. */
static void supplementary_group_counts_from_outside_the_pid_namespace(void **state)
{
	struct cluster *c = cluster_with_container("allow_other,timeout=30s");

	(void)state;
	posix_start();
	expect_ok(mkdir(path("%s/d", c->nodes[N2].mount), 0770));
	int dir = (int)expect_ok(open(path("%s/d", c->nodes[N1].mount), O_RDONLY));
	expect_ok(chown(path("%s/d", c->nodes[N2].mount), 0, STAFF));
	posix_as(ALICE, ALICE, STAFF);
	expect_true(wait_until(mkdir_succeeds, &dir, CLUSTER_WAIT_MS));
	close(dir);
	posix_finish();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(read_from_outside_the_pid_namespace_needs_a_majority,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_caller_outside_the_pid_namespace_gets_no_old_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(supplementary_group_counts_from_outside_the_pid_namespace,
					  posix_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
