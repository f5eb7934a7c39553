/* Tests that root's tools refuse the directories and names that another user controls.
 *
 * The shell functions are in test_planted.sh. `try_node DATA [,OPTIONS]` starts a daemon and stops
 * it again.
 *
 * - In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
 * - 4711 is the uid of an ordinary user. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <limits.h>
#include <stdlib.h>

#define MOUNT_OPTIONS "timeout=30s,writeback_idle=0"

static struct cluster *c;

static void assert_prints(const char *script, const char *out)
{
	assert_script_prints(c, script, out);
}

static void assert_fails(const char *script, int status, const char *words)
{
	assert_script_fails(c, script, status, words);
}

static void create_test_directory(void)
{
	skip_unless_mounts_work();
	c = cluster_new(1, DEFAULT_OPTIONS);
}

/* In the sticky directory tmp, the user owns the directory a, the lock file in open, and the link
 * l. The user can also replace what is in home, via (a link to it) and all. */
static void a_data_directory_that_another_user_controls_is_refused(void **state)
{
	(void)state;
	create_test_directory();
	assert_prints("create_directories_and_symlinks_of_user_4711", "");
	assert_fails("try_node tmp/a", /*status=*/1, "user 4711");
	assert_fails("try_node tmp/open", /*status=*/1, "user 4711");
	assert_fails("try_node tmp/l", /*status=*/1, "user 4711");
	/* An unsafe parent directory causes only a warning. */
	assert_prints(
		"for d in home via all; do try_node $d/d 2>&1 | grep -c 'could mislead root'; done",
		"1\n1\n1\n");
	assert_fails("touch tmp/a/node; $ctl recover tmp/a", /*status=*/1, "user 4711");
	assert_prints("save_a_snapshot", "");
	assert_fails("$ctl snapshot restore snap home/r", /*status=*/1, "user 4711");
	assert_prints("assert_safe_directories_are_accepted", "");
}

/* The user could replace the cluster's key or etcd's certificates by known ones. */
static void the_daemon_refuses_key_files_in_another_users_directory(void **state)
{
	(void)state;
	create_test_directory();
	assert_fails("seq 20 > known; chmod 600 known; mkdir u; ln -s ../known u/key; chown_4711 u "
		     "u/key;"
		     "try_node d ,secret=u/key",
		     /*status=*/1, "user 4711");
	assert_fails(
		"touch u/ca.crt u/server.crt u/server.key; try_node d ,etcd=127.0.0.1:1,etcd_tls=u",
		/*status=*/1, "user 4711");
}

/* The user owns conf, home, and the link home/m. "-o wrong" keeps a daemon from starting if a check
 * is missing. */
static void init_refuses_config_data_and_mount_paths_of_another_user(void **state)
{
	(void)state;
	create_test_directory();
	assert_prints(
		"mkdir conf home vault; touch vault/f; ln -s ../vault home/m; chown_4711 conf home "
		"home/m;"
		"printf 'DATA=%s\\nMOUNTPOINT=%s\\nOPTIONS=planted\\n' $PWD/d $PWD/m > conf/m.conf",
		"");
#define INIT "$ctl init --no-service --address 127.0.0.1:1 -o wrong "
	assert_fails(INIT "m --config conf --data d", /*status=*/1, "user 4711");
	assert_fails(INIT "m --config etc --data home/d", /*status=*/1, "user 4711");
	assert_fails(INIT "home/m --config etc --data d", /*status=*/1, "symlink of another user");
}

static void an_endpoint_may_be_a_directory_of_the_user_who_called_sudo(void **state)
{
	(void)state;
	create_test_directory();
	assert_prints(
		"mkdir d; chown_4711 d; export SUDO_UID=4711; tallyfs d -o nomount 2> /dev/null\n"
		"$ctl --timeout 30s --endpoints d member list > /dev/null && echo found; stop_node "
		"d",
		"found\n");
}

/* Each refusal must name a way out: run as that user, write ./ before the name, or remove the
 * member from another node. */
static void refusing_an_untrusted_directory_suggests_an_alternative(void **state)
{
	(void)state;
	create_test_directory();
	assert_fails("mkdir u; chown_4711 u; touch u/node; $ctl recover u", /*status=*/1,
		     "as that user");
	assert_fails("$ctl --endpoints u status", /*status=*/2, "./");
	assert_fails("mkdir -m 775 open; mkdir open/d; $ctl --endpoints open/d leave", /*status=*/1,
		     "member remove");
}

/* The user owns the shared directory u, and the local link home/conf. */
static void adopt_refuses_paths_that_another_user_can_replace(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("mkdir etc home vault $m1/u $m1/u/x; touch etc/f vault/f $m1/u/x/f;"
		      "ln -s ../vault home/conf; chown_4711 home home/conf $m1/u",
		      "");
	assert_fails("ctl1 adopt etc --name u/etc", /*status=*/1, "users other than root");
	assert_prints(
		"ctl1 adopt missing --name u/x >out 2>&1 || grep -c 'users other than root' out; "
		"test ! -e missing",
		"1\n");
	assert_fails("ctl1 adopt home/conf", /*status=*/1, "is a link to");
	assert_fails("ctl1 adopt home/conf/f", /*status=*/1, "symlink of another user");
	/* A control character in the path is not echoed. */
	assert_prints("e=$(printf 'a\\033b'); mkdir $e; ctl1 adopt $e 2>&1 | grep -cF $e || :",
		      "0\n");
}

static void tallyctl_does_not_follow_a_users_symlink_that_vanishes_in_a_race(void **state)
{
	(void)state;
	skip_unless_preload_works();
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
}

static void recover_writes_the_node_file_with_mode_600_despite_the_umask(void **state)
{
	(void)state;
	create_test_directory();
	assert_prints("try_node d; umask 0; $ctl recover d > /dev/null 2>&1; stat -c %a d/node",
		      "600\n");
}

/* Runs the shell function of this name, with the path of the systemd helper in $service. */
static void snapshot_rotation_does_not_count_another_users_files(void **state)
{
	char service[PATH_MAX];

	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_non_null(realpath("cmd/packaging/system/service", service));
	assert_prints(formatted("service=%s; %s", service, __func__), "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_data_directory_that_another_user_controls_is_refused),
		STORY(the_daemon_refuses_key_files_in_another_users_directory),
		STORY(init_refuses_config_data_and_mount_paths_of_another_user),
		STORY(an_endpoint_may_be_a_directory_of_the_user_who_called_sudo),
		STORY(refusing_an_untrusted_directory_suggests_an_alternative),
		STORY(adopt_refuses_paths_that_another_user_can_replace),
		STORY(tallyctl_does_not_follow_a_users_symlink_that_vanishes_in_a_race),
		STORY(recover_writes_the_node_file_with_mode_600_despite_the_umask),
		STORY(snapshot_rotation_does_not_count_another_users_files),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
