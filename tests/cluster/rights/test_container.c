/* Tests a daemon in its own PID namespace, as in a container. The kernel reports process ID 0 for
 * every caller outside that namespace. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

static void spawn_in_container(struct cluster *c, int i)
{
	int own = open("/proc/self/ns/pid", O_RDONLY | O_CLOEXEC);

	assert_int_equal(unshare(CLONE_NEWPID), 0);
	node_spawn(c, i);
	assert_int_equal(setns(own, CLONE_NEWPID), 0);
	close(own);
}

static void a_read_from_outside_needs_a_majority(void **state)
{
	char text[8];

	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(2, "timeout=3s");
	spawn_in_container(c, 0);
	node_spawn(c, 1);
	node_wait(c, 0);
	node_wait(c, 1);
	cluster_leader(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[1].mount), "1"), 0);
	cluster_agree(c);
	assert_true(file_is(path("%s/f", c->nodes[0].mount), "1"));
	node_kill(c, 1);
	assert_int_equal(file_read(path("%s/f", c->nodes[0].mount), text, sizeof(text)),
			 -ETIMEDOUT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_read_from_outside_needs_a_majority, cluster_teardown)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
