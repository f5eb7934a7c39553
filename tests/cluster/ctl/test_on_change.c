/* Tests tallyctl on-change: for which revisions it runs its command, and what it prints. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* A script that prints "held", and then waits until the test removes the file "hold". */
#define HOLD "echo held; while [ -e hold ]; do sleep 0.02; done"

static struct cluster *c;
static int pid;
static char said[8192];
static size_t seen;

#define shell(...)                                                                                 \
	do {                                                                                       \
		struct run_result r_;                                                              \
		run_shell(&r_, "cd %s && %s", c->nodes[0].mount, path(__VA_ARGS__));               \
		assert_int_equal(r_.status, 0);                                                    \
		run_done(&r_);                                                                     \
	} while (0)

static bool has_said(void *text)
{
	return file_read(path("%s/said", c->dir), said, sizeof(said)) > 0 &&
	       strstr(said + seen, text);
}

/* Waits until on-change prints `text`. No run may be reported before that text. */
static void await(const char *text)
{
	char wanted[200];
	snprintf(wanted, sizeof(wanted), "%s", text);
	if (!wait_until(has_said, wanted, CLUSTER_WAIT_MS))
		cluster_fail("on-change does not say %s, but: %s", wanted, said + seen);
	const char *found = strstr(said + seen, wanted),
		   *run = strstr(said + seen, "{\"revision\"");
	if (run && run < found)
		cluster_fail("a run too many before %s: %s", wanted, said + seen);
	seen = (size_t)(found - said) + strlen(wanted);
}

static long long revision(void)
{
	return (long long)node_number(c, 0, "revision");
}

static void await_run(long long rev, const char *event, int status)
{
	await(path("{\"revision\":%lld,\"event\":\"%s\",\"status\":%d}\n", rev, event, status));
}

/* Starts a node and on-change. `test` and `script` run in the cluster's directory, where "conf" is
 * a link to the watched directory. */
static void start(const char *timeout, const char *settle, const char *test, const char *script)
{
	c = cluster_up(1, "publish_idle=0");
	shell("mkdir -p etc/conf && ln -s $PWD/etc/conf %s/conf && touch %s/hold", c->dir, c->dir);
	const char *const argv[] = {tallyctl_binary(),
				    "--endpoints",
				    c->nodes[0].data,
				    "--timeout",
				    timeout,
				    "--output=json",
				    "on-change",
				    "etc/conf/",
				    "--settle",
				    settle,
				    test ? path("--test=cd %s; %s", c->dir, test) : "--",
				    "sh",
				    "-c",
				    path("cd %s; %s", c->dir, script),
				    NULL};
	seen = 0;
	pid = run_spawn(argv, path("%s/said", c->dir));
	await("watching etc/conf/\n");
}

static void let_go(void)
{
	assert_int_equal(unlink(path("%s/hold", c->dir)), 0);
}

static void end(void)
{
	int status;
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(run_wait(pid, CLUSTER_WAIT_MS, &status));
	pid = 0;
	assert_int_equal(status, 0);
	assert_false(has_said("\"status\":0"));
}

/* Makes one change and returns its revision, while the command or --test for it waits in HOLD. */
static long long change_and_hold(void)
{
	shell("echo 1 > etc/conf/first");
	await("held\n");
	return revision();
}

static void an_rsync_during_the_command_gives_one_more_run_with_the_whole_tree(void **state)
{
	(void)state;
	start("30s", "50ms", NULL, "echo files: $(ls conf/ | wc -l); " HOLD);
	long long first = change_and_hold();
	shell("cd %s && mkdir new && for i in $(seq 40); do echo $i > new/$i; done && rsync -a "
	      "new/ conf/ && echo > conf/last",
	      c->dir);
	long long last = revision();
	shell("echo other > etc/config");
	let_go();
	await_run(first, "ran", 0);
	await("files: 42\n");
	await_run(last, "ran", 0);
	shell("%s --endpoints %s --timeout 30s rollback etc %lld", tallyctl_binary(),
	      c->nodes[0].data, first);
	await("files: 1\n");
	await_run(revision(), "ran", 0);
	shell("mv etc gone");
	await_run(revision(), "ran", 0);
	shell("mv gone etc");
	await_run(revision(), "ran", 0);
	end();
}

/* A slow machine only delays the run, so it cannot fail this test. */
static void each_change_begins_the_settling_anew(void **state)
{
	(void)state;
	start("30s", "500ms", NULL, "true");
	double began = now_seconds(), last;
	do {
		last = now_seconds();
		shell("echo 1 > etc/conf/app");
	} while (now_seconds() - began < 0.2);
	char run[40];
	snprintf(run, sizeof(run), "{\"revision\":%lld,", revision());
	assert_true(wait_until(has_said, run, CLUSTER_WAIT_MS));
	assert_true(now_seconds() - last >= 0.5);
	seen = strlen(said);
	end();
}

static void the_command_runs_only_on_what_the_test_has_accepted(void **state)
{
	(void)state;
	start("30s", "0", "test ! -e conf/bad || exit 4; " HOLD, "echo run >> runs; exit 7");
	change_and_hold();
	shell("echo 1 > etc/conf/bad");
	let_go();
	await_run(revision(), "test_failed", 4);
	shell("rm etc/conf/bad");
	await_run(revision(), "ran", 7);
	shell("chmod 700 etc/conf");
	await_run(revision(), "ran", 7);
	end();
	assert_true(file_is(path("%s/runs", c->dir), "run\nrun\n"));
}

static void ctl(const char *a, const char *b, const char *file, const char *data)
{
	struct run_result r;
	tallyctl(c, 0, &r, a, b, file, data, NULL);
	assert_int_equal(r.status, 0);
	run_done(&r);
}

static void restart_compaction_and_restore_hide_no_change(void **state)
{
	(void)state;
	start("3s", "0", NULL, HOLD);
	ctl("snapshot", "save", path("%s/snap", c->dir), NULL);
	long long first = change_and_hold();
	shell("echo 2 > etc/conf/first");
	ctl("compact", path("%lld", revision()), NULL, NULL);
	assert_int_equal(node_end(c, 0), 0);
	assert_int_equal(rename(c->nodes[0].data, path("%s/away", c->dir)), 0);
	let_go();
	await_run(first, "ran", 0);
	await("no such data directory");
	assert_int_equal(rename(path("%s/away", c->dir), c->nodes[0].data), 0);
	node_start(c, 0);
	await("compacted");
	await_run(revision(), "ran", 0);
	assert_int_equal(node_end(c, 0), 0);
	dir_remove(c->nodes[0].data);
	ctl("snapshot", "restore", path("%s/snap", c->dir), c->nodes[0].data);
	node_start(c, 0);
	await("restored");
	await_run(revision(), "ran", 0);
	end();
}

static void a_new_cluster_with_the_same_files_counts_as_a_change(void **state)
{
	(void)state;
	start("3s", "0", NULL, "true");
	assert_int_equal(node_end(c, 0), 0);
	ctl("recover", c->nodes[0].data, NULL, NULL);
	node_start(c, 0);
	await("restored");
	await_run(revision(), "ran", 0);
	end();
}

static void a_run_that_loses_the_mount_is_repeated_when_it_is_back(void **state)
{
	(void)state;
	start("3s", "0", NULL, HOLD "; test -e conf/first");
	long long first = change_and_hold();
	/* This descriptor keeps the daemon alive after the unmount, so its endpoint still
	 * answers. */
	int keeper = open(c->nodes[0].mount, O_PATH | O_CLOEXEC);
	assert_true(keeper >= 0);
	assert_int_equal(umount2(c->nodes[0].mount, MNT_DETACH), 0);
	let_go();
	await_run(first, "ran", 1);
	await("waiting for the mount");
	assert_int_equal(node_end(c, 0), 0);
	close(keeper);
	node_start(c, 0);
	await_run(first, "ran", 0);
	end();
}

static void a_signal_reaches_all_of_the_command(void **state)
{
	(void)state;
	start("30s", "0", NULL, "trap : TERM; (" HOLD "); echo child: $?; exit 9");
	long long first = change_and_hold();
	end();
	await("child: 143\n");
	await_run(first, "ran", 9);
}

static void a_command_that_ignores_the_signal_is_killed(void **state)
{
	(void)state;
	start("3s", "0", NULL, "trap '' TERM; " HOLD);
	long long first = change_and_hold();
	end();
	await_run(first, "ran", 137);
}

/* Starts on-change as tallyfs-on-change@.service does, with the recipe for local copies. */
static void start_as_unit(const char *watched)
{
	const char *script =
		path("cd %s; mkdir -p bin; ln -sf %s bin; sed \"s|@PREFIX@|$PWD|\" "
		     "$OLDPWD/cmd/packaging/system/service >service; WATCH=%s/%s "
		     "COMMAND='rsync -rlc --delay-updates %s/conf/ local/' "
		     "OPTIONS='--json --settle 0 --timeout 30s --exclude .git --exclude *.bak' "
		     "exec sh service on-change test",
		     c->dir, realpath(tallyctl_binary(), (char[PATH_MAX]){0}), c->nodes[0].mount,
		     watched, c->nodes[0].mount);

	seen = 0;
	unlink(path("%s/said", c->dir));
	pid = run_spawn((const char *[]){"sh", "-c", script, NULL}, path("%s/said", c->dir));
}

static void the_unit_runs_at_its_start_and_not_for_temporary_files(void **state)
{
	(void)state;
	c = cluster_up(1, "publish_idle=0");
	shell("mkdir conf; echo early >conf/a");
	start_as_unit("conf");
	await_run(revision(), "ran", 0);
	shell("grep -qx early %s/local/a", c->dir);
	shell("cd conf; for f in .a.swp 4913 '#a#' a.bak; do echo x >$f; rm $f; done; "
	      "mkdir .git; echo x >.git/HEAD; echo new >a.tmp");
	shell("mv conf/a.tmp conf/a");
	await_run(revision(), "ran", 0);
	shell("grep -qx new %s/local/a", c->dir);
	shell("mkdir conf/d.tmp; ln -s ../a conf/d.tmp/link");
	await_run(revision(), "ran", 0);
	end();

	start_as_unit("conf/b.tmp");
	await_run(revision(), "ran", 0);
	shell("ln -s a conf/b.tmp");
	await_run(revision(), "ran", 0);
	end();
}

static int teardown(void **state)
{
	if (pid > 0 && kill(pid, SIGKILL) == 0)
		waitpid(pid, NULL, 0);
	pid = 0;
	return cluster_teardown(state);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, teardown)
	const struct CMUnitTest tests[] = {
		STORY(an_rsync_during_the_command_gives_one_more_run_with_the_whole_tree),
		STORY(each_change_begins_the_settling_anew),
		STORY(the_command_runs_only_on_what_the_test_has_accepted),
		STORY(restart_compaction_and_restore_hide_no_change),
		STORY(a_new_cluster_with_the_same_files_counts_as_a_change),
		STORY(a_run_that_loses_the_mount_is_repeated_when_it_is_back),
		STORY(the_unit_runs_at_its_start_and_not_for_temporary_files),
		STORY(a_signal_reaches_all_of_the_command),
		STORY(a_command_that_ignores_the_signal_is_killed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
