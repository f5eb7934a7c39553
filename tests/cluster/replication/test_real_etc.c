/* Tests the main job on real input: three members take a copy of this machine's /etc through cp -a,
 * while the leader is killed or its disk hangs. */
#include "tests/lib/disks.h"
#include "tests/lib/files.h"
#include "tests/lib/script.h"

/* The fault begins at this revision. Even the /etc of a minimal system makes hundreds more. */
#define FAULT_REVISION 50
#define COPY_LIMIT_MS (8 * CLUSTER_WAIT_MS)

/* A shell function that prints the attributes and the checksum of each file in a tree. */
#define DESCRIBE                                                                                   \
	"describe() (cd $1; find . -type f -exec sha256sum {} + | sort\n"                          \
	"  find . -type d -printf '%p %m %U:%G %T@\\n' -o \\\n"                                    \
	"    -printf '%p %y %m %U:%G %T@ %n %l\\n' | sort)\n"

static bool copy_has_begun(void *cluster)
{
	return node_number(cluster, 0, "revision") >= FAULT_REVISION;
}

/* Starts cp -a on the node `writer`, and returns its pid once it has copied the first files. */
static int begin_copy(struct cluster *c, int writer)
{
	/* The real /etc could change during the test, so a local copy is the original. */
	script_says(c, "cp -a /etc original", "");
	const char *const cp[] = {"cp", "-a", path("%s/original", c->dir),
				  path("%s/etc", c->nodes[writer].mount), NULL};
	const int pid = run_spawn(cp, path("%s/cp.log", c->dir));

	assert_true(wait_until(copy_has_begun, c, CLUSTER_WAIT_MS));
	return pid;
}

static void assert_copy_still_runs_and_succeeds(struct cluster *c, int pid)
{
	int status;

	assert_false(run_wait(pid, 0, &status));
	assert_true(run_wait(pid, COPY_LIMIT_MS, &status));
	assert_int_equal(status, 0);
	assert_true(file_is(path("%s/cp.log", c->dir), ""));
}

static void assert_all_members_have_the_original(struct cluster *c)
{
	cluster_settle(c);
	for (int n = 1; n <= 3; n++)
		script_says(
			c,
			path("%s describe original >expected; describe $m%d/etc | diff expected -",
			     DESCRIBE, n),
			"");
	/* All members show the same history, which names each file and can be read. */
	script_says(c,
		    "ctl1 log etc --all >history\n"
		    "for n in 2 3; do ctl$n log etc --all | diff history -; done\n"
		    "ctl1 log etc --json >saves; cd original\n"
		    "find . -type f -printf 'etc/%P\\n' | grep -x '[A-Za-z0-9/._-]*' >../files\n"
		    "cd ..; tr '\"' '\\n' <saves | grep -vxFf - files || true\n"
		    "first=$(ctl1 log etc/passwd --all | awk 'END { print $1 }')\n"
		    "for m in $m1 $m2 $m3; do cmp $m/etc/passwd@$first original/passwd; done",
		    "");
	note("%d revisions", (int)node_number(c, 0, "revision"));
}

static void a_real_etc_survives_the_death_of_the_leader(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "timeout=30s,acl");
	const int leader = cluster_leader(c);
	const int pid = begin_copy(c, (leader + 1) % 3);

	node_kill(c, leader);
	assert_copy_still_runs_and_succeeds(c, pid);
	node_start(c, leader);
	assert_all_members_have_the_original(c);
}

static void a_real_etc_survives_a_hang_of_the_leaders_disk(void **state)
{
	(void)state;
	cluster_require();
	struct cluster *c = cluster_new(3, "timeout=30s,acl");
	disks_allow_delays(c);
	cluster_start(c);
	const int leader = cluster_leader(c);
	const int pid = begin_copy(c, (leader + 1) % 3);

	disk_delay_syncs(c, leader, DISK_HANGS_MS);
	assert_copy_still_runs_and_succeeds(c, pid);
	node_await_health(c, leader, "disk has stalled");
	disk_delay_syncs(c, leader, 0);
	assert_all_members_have_the_original(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_real_etc_survives_the_death_of_the_leader,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_real_etc_survives_a_hang_of_the_leaders_disk,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
