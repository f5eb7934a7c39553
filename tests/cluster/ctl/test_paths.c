/* Tests how tallyctl finds its node, and what its paths, times and mistyped words mean.
 *
 * The shell functions are in test_paths.sh. There, `tallyctl` has no --endpoints, and `isolated`
 * runs a script that sees only this test's mounts. assert_fails takes the exit status and a part of
 * the message.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl, and ${ctl%ctl}fs that of the daemon.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - node_pause sends SIGSTOP.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
 * - 4711 is the uid of an ordinary user. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdio.h>
#include <stdlib.h>

enum { N1 }; /* Node indexes. */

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

static void tallyctl_resolves_paths_and_symlinks_like_the_shell(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("cd $m1; tallyctl log ..", /*status=*/1, "not in a tallyfs mount");
	assert_fails("ln -s loop loop; tallyctl log $PWD/loop", /*status=*/1, "Too many levels");
	assert_fails(
		"mkdir -m 1777 tmp; ln -s $m1/web tmp/trap; chown -h 4711 tmp/trap; tallyctl log "
		"$PWD/tmp/trap",
		/*status=*/1, "Permission denied");

	/* The path and even the working directory may be gone. */
	assert_script_prints(c, "assert_deleted_paths_resolve", "");
	assert_prints("isolated assert_bind_mounts_resolve", "");
}

/* The script has published the local directory "new" as site. A relative path that could be either
 * a key or a way into the mount is refused for writing. */
static void a_relative_path_can_lead_into_a_mount(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	/* Somebody else's link in the working directory does not redirect a key. */
	assert_prints(
		"ln -s $m1/site link; echo 2 >new/f; tallyctl publish new --to link >/dev/null; "
		"cat $m1/site/f "
		"$m1/link/f",
		"1\n2\n");
	assert_fails("tallyctl publish new --to $(basename $m1)", /*status=*/1,
		     "give the full path");
	/* A bare KEY stays a key, and a PATH that could be one is not written to. */
	assert_prints("m=$(basename $m1); tallyctl put $m/k 3 >/dev/null; cat $m1/$m/k; tallyctl "
		      "get $m/k",
		      "33");
	assert_fails("tallyctl publish new --to $(basename $m1)/site", /*status=*/1,
		     "give the full path");
	assert_prints("tallyctl put site@2026-11-22 4 >/dev/null; cat $m1/site/f", "1\n");
}

/* The script has written a, b and c to d/f, in the revisions 2 to 4. */
static void only_commands_that_read_accept_the_path_of_an_old_version(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("ctl1 get d/f@-9", /*status=*/1, "no version -9");
	assert_fails("ctl1 get d/f@-1 --rev 2", /*status=*/2, "leave out --rev");
	assert_fails("ctl1 diff x@-1 d/f", /*status=*/2, "one path");
	assert_fails("ctl1 rollback d/f@-1", /*status=*/2, "tallyctl rollback d/f -1");
	assert_fails("ctl1 undo d/f@-1", /*status=*/1, "tallyctl rollback d/f -1");
	assert_fails("ctl1 del d/f@2", /*status=*/1, "old version");
	assert_fails("ctl1 put d/f@1s x", /*status=*/1, "old version");
	assert_prints("cd $m1; rm d/f; tallyctl get d/f@-1; tallyctl get d/f@-2; cat d/f@-1 d/f@-2",
		      "c\nb\nc\nb\n");
}

/* Starts two nodes with these options. Each is a cluster of its own. */
static void start_two_clusters(const char *first, const char *second)
{
	skip_unless_mounts_work();
	c = cluster_new(2, MOUNT_OPTIONS);
	for (int i = 0; i < 2; i++) {
		snprintf(c->nodes[i].cluster, sizeof(c->nodes[i].cluster), "n%d=127.0.0.1:%d",
			 i + 1, c->nodes[i].port);
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "%s",
			 i ? second : first);
		node_start(c, i);
	}
}

/* Two separate clusters each have a file f, which contains the node's number. Later n1 is paused
 * and then killed: commands for it must time out, and n2 must be unaffected. */
static void tallyctl_picks_the_node_by_path_then_cwd_then_the_only_mount(void **state)
{
	(void)state;
	start_two_clusters("allow_other", "fsname=x");
	assert_prints("echo 1 > $m1/f; echo 2 > $m2/f; cd $m1; tallyctl get f; tallyctl get $m2/f; "
		      "cd $m2; tallyctl get f",
		      "1\n2\n2\n");
	assert_fails("isolated 'tallyctl get f'", /*status=*/2, "has 2 nodes");
	assert_prints("isolated 'umount -l $m1; tallyctl get f'", "2\n");
	assert_fails("isolated 'umount -l $m1 $m2; tallyctl get f'", /*status=*/2, "runs no node");
	assert_fails("cd $m2; ctl1 rollback f 1", /*status=*/1, "another cluster");
	assert_fails("chmod 755 .; cp $ctl copy; cd $m1; setpriv --reuid 4711 ../copy get f",
		     /*status=*/1, c->nodes[N1].data);

	/* Only a path below the top makes tallyctl look into the mount. */
	assert_prints("mkdir -p $m1/d/e", "");
	node_pause(c, N1);
	assert_fails("$ctl --timeout 100ms undo $m1/x/f", /*status=*/3,
		     "the mount does not answer");
	assert_fails("$ctl --timeout 100ms log $m1/x/f", /*status=*/3, "no answer");
	assert_fails("$ctl --timeout 100ms --endpoints $m1 get f", /*status=*/3, "no answer");
	assert_prints("tallyctl get $m2/f", "2\n");
	node_kill(c, N1);
	assert_fails("$ctl --timeout 100ms log $m1/x/f", /*status=*/3, c->nodes[N1].data);
}

/* A daemon outlives its mount, and the kernel gives the device number to the next mount. */
static void tallyctl_ignores_a_daemon_with_a_stale_device_number(void **state)
{
	(void)state;
	start_two_clusters("allow_other", "fsname=/x");
	SCRIPT_OF_THIS_TEST(c);
	node_kill(c, N1);
	assert_fails("$ctl --timeout 100ms --endpoints $m1 get f", /*status=*/3, c->nodes[N1].data);
}

/* fsname= hides the data directory from the mount table, so tallyctl finds the daemon by the device
 * number in its lock file. The test then makes both claim the same mount. */
static void tallyctl_does_not_guess_between_daemons_with_the_same_fsname(void **state)
{
	(void)state;
	start_two_clusters("fsname=x", "fsname=x");
	assert_prints("echo 1 >$m1/f; echo 2 >$m2/f; tallyctl get $m1/f; tallyctl get $m2/f",
		      "1\n2\n");
	assert_fails("copy_device_number $d1 $d2; tallyctl get $m1/f", /*status=*/2,
		     "fsname= hides the data directory");
}

/* Runs the shell function of this name, with the path of tallyfs in $daemon. */
static void tallyctl_finds_a_node_without_a_mount(void **state)
{
	(void)state;
	skip_unless_mounts_work();
	c = cluster_new(1, MOUNT_OPTIONS);
	assert_prints(formatted("daemon=%s; %s", realpath(tallyfs_binary(), (char[PATH_MAX]){0}),
				__func__),
		      "");
}

/* in_fake_mount runs a script in $fake, a user's FUSE mount that poses as tallyfs. No way of naming
 * it may be accepted, and it does not count as a running node. */
static void tallyctl_does_not_trust_another_users_fuse_mount(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_fails("in_fake_mount 'tallyctl put k v'", /*status=*/1, "mounted by user 4711");
	assert_fails("in_fake_mount 'cd /; tallyctl put $fake/d/k v'", /*status=*/1,
		     "mounted by user 4711");
	assert_fails("in_fake_mount 'cd /; tallyctl --endpoints $fake put k v'", /*status=*/1,
		     "mounted by user 4711");
	assert_fails("in_fake_mount 'cd /; tallyctl --endpoints h:1 log $fake/k'", /*status=*/1,
		     "mounted by user 4711");
	assert_fails("in_fake_mount 'cd /; umount -l $m1; tallyctl put k v'", /*status=*/2,
		     "runs no node");
	assert_prints("in_fake_mount 'cd /; tallyctl put k v'", "revision 2\n");
}

static void history_paths_and_the_rev_option_accept_the_same_times(void **state)
{
	(void)state;
	c = cluster_up(1, "allow_other," MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	assert_fails("ctl1 get f --rev soon", /*status=*/2, "--rev");
}

static void a_mistyped_command_or_option_gets_a_suggestion(void **state)
{
	(void)state;
	c = cluster_new(1, DEFAULT_OPTIONS);
	assert_prints("tallyctl help | head -1; tallyctl help put | head -1; tallyctl version | "
		      "cut -c1-9; tallyctl version --json | "
		      "cut -c1-11",
		      "usage: tallyctl [OPTION...] COMMAND [ARG...]\nusage: tallyctl put KEY "
		      "[VALUE | -] [--if-unchanged REV]\n"
		      "tallyctl \n{\"version\":\n");
	assert_fails("tallyctl stauts", /*status=*/2, "did you mean status?");
	assert_fails("tallyctl help rolback", /*status=*/2, "did you mean rollback?");
	assert_prints("tallyctl help promote | head -1 | cut -d' ' -f1-3; tallyctl help promote | "
		      "grep -c 'promote NAME'",
		      "usage: tallyctl member\n1\n");
	assert_fails("tallyctl remove n3", /*status=*/2,
		     "remove: no such command: did you mean member remove?");
	assert_fails("tallyctl revoke", /*status=*/2,
		     "did you mean token revoke or mirror revoke or lease revoke?");
	assert_fails("tallyctl help frobnicate", /*status=*/2,
		     "not in the manual: try tallyctl help all");
	assert_prints("tallyctl help status | head -1",
		      "usage: tallyctl status [--watch] [--health] [--hash] [--raw] [--verbose]\n");
	assert_prints("${ctl%ctl}fs --help | grep -A1 '^options' | cut -c1-21",
		      "options in common use\n  consistency=lineari\n");
	assert_fails("tallyctl rollback a 1 --dryrun", /*status=*/2,
		     "--dryrun: unknown option: did you mean --dry-run?");
	assert_fails("tallyctl log -since=1h", /*status=*/2, "did you mean --since?");
	assert_fails("tallyctl undo a -1", /*status=*/2,
		     "read NAME@-1, or give rollback a path and -1");
	assert_fails("tallyctl status -o json", /*status=*/2,
		     "-o: unknown option: did you mean --json?");
	assert_fails("tallyctl -w json member list", /*status=*/2,
		     "-w: unknown option: did you mean --json?");
	assert_fails("tallyctl leave --force", /*status=*/2, "--force: unknown option: ");
	assert_fails("tallyctl put a b --ttl", /*status=*/2,
		     "--ttl: unknown option: see the usage in tallyctl help put");
	assert_fails("tallyctl history --oneline", /*status=*/2, "use tallyctl log");
	assert_fails("tallyctl log -3", /*status=*/2, "tallyctl log -n 3");
	assert_fails("tallyctl log --author root", /*status=*/2, "did you mean --user?");
	assert_fails("tallyctl endpoint health", /*status=*/2,
		     "use status --health, --hash or --raw");
	assert_fails("tallyctl lslocks", /*status=*/2, "use tallyctl locks");
	assert_fails("tallyctl uninit", /*status=*/2, "help leave");
	assert_fails("tallyctl revert", /*status=*/2, "use undo");
	assert_fails("tallyctl restore app", /*status=*/2, "use undo, rollback");
	assert_fails("tallyctl restore backup.snap", /*status=*/2, "init --from FILE");
	assert_fails("tallyctl status -w", /*status=*/2, "did you mean --watch?");
	assert_fails("tallyctl join --mirror", /*status=*/2, "tallyctl token --mirror LABEL");
	assert_fails("tallyctl stop", /*status=*/2, "use systemctl stop");
	assert_fails("tallyctl two", /*status=*/2, "did you mean help two-machines?");
	assert_fails("tallyctl member", /*status=*/2,
		     "usage: tallyctl member list|add|update|promote|remove|down;");
	assert_fails("tallyctl snapshot restore", /*status=*/2,
		     "usage: tallyctl snapshot restore FILE DATA;");
	assert_fails("tallyctl frobnicate", /*status=*/2, "try tallyctl help all");
	assert_fails("${ctl%ctl}fs $d1 $m1 -o alow_other", /*status=*/1,
		     "did you mean 'allow_other'?");
}

/* The link 127.0.0.1:1 leads to the data directory. It works while it is root's. Once it is a
 * user's, the name means the address, where nothing listens. */
static void another_users_symlink_named_like_a_host_is_not_an_endpoint(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	assert_prints("ln -s $d1 127.0.0.1:1; tallyctl --endpoints 127.0.0.1:1 put own 1", NULL);
	assert_prints("chown -h 4711 127.0.0.1:1\n"
		      "$ctl --timeout 1s --endpoints 127.0.0.1:1 put caught 1 > /dev/null 2>&1 || "
		      ":; ls $m1",
		      "own\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(only_commands_that_read_accept_the_path_of_an_old_version,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_relative_path_can_lead_into_a_mount, cluster_teardown),
		STORY(tallyctl_resolves_paths_and_symlinks_like_the_shell),
		STORY(tallyctl_picks_the_node_by_path_then_cwd_then_the_only_mount),
		STORY(tallyctl_ignores_a_daemon_with_a_stale_device_number),
		STORY(tallyctl_does_not_guess_between_daemons_with_the_same_fsname),
		STORY(tallyctl_finds_a_node_without_a_mount),
		STORY(tallyctl_does_not_trust_another_users_fuse_mount),
		STORY(history_paths_and_the_rev_option_accept_the_same_times),
		STORY(a_mistyped_command_or_option_gets_a_suggestion),
		STORY(another_users_symlink_named_like_a_host_is_not_an_endpoint),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
