/* Tests tallyctl on-change: for which revisions it runs its command, and what it prints.
 *
 * on-change waits until changes have paused for --settle, runs --test if there is one, and then the
 * command. It prints a line of JSON for each run. `said` holds its output, of which `seen` bytes
 * have been checked.
 *
 * writeback_idle=0 keeps a slow machine from splitting a save into two revisions. */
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

enum { N1 }; /* Node indexes. */

/* A script that prints "held", and then waits until the test removes the file "hold". */
#define BLOCK "echo held; while [ -e hold ]; do sleep 0.02; done"

static struct cluster *c;
static int pid;
static char said[8192];
static size_t seen;

#define run_in_mount(...)                                                                          \
	do {                                                                                       \
		struct run_result r_;                                                              \
		run_shell(&r_, "cd %s && %s", c->nodes[N1].mount, path(__VA_ARGS__));              \
		assert_int_equal(r_.status, 0);                                                    \
		run_result_free(&r_);                                                              \
	} while (0)

static bool has_said(void *text)
{
	return file_read(path("%s/said", c->dir), said, sizeof(said)) > 0 &&
	       strstr(said + seen, text);
}

/* Waits until on-change prints `text`. No run may be reported before that text. */
static void await_output(const char *text)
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
	return (long long)node_status_number(c, N1, "revision");
}

/* Waits for the report of a run for revision `rev`, whose command or test has ended with
 * `status`. */
static void await_run(long long rev, const char *event, int status)
{
	await_output(formatted("{\"revision\":%lld,\"event\":\"%s\",\"exit_status\":%d}\n", rev,
			       event, status));
}

struct options {
	const char *timeout;
	const char *settle;
	const char *test; /* May be NULL. */
	const char *command;
};

/* Starts a node and on-change. `test` and `command` run in the cluster's directory, where "conf" is
 * a link to the watched directory. */
static void start_on_change(struct options o)
{
	c = cluster_up(1, "writeback_idle=0");
	run_in_mount("mkdir -p etc/conf && ln -s $PWD/etc/conf %s/conf && touch %s/hold", c->dir,
		     c->dir);
	const char *const argv[] = {tallyctl_binary(),
				    "--endpoints",
				    c->nodes[N1].data,
				    "--timeout",
				    o.timeout,
				    "--output=json",
				    "on-change",
				    "etc/conf/",
				    "--settle",
				    o.settle,
				    o.test ? formatted("--test=cd %s; %s", c->dir, o.test) : "--",
				    "sh",
				    "-c",
				    formatted("cd %s; %s", c->dir, o.command),
				    NULL};
	seen = 0;
	pid = run_spawn(argv, path("%s/said", c->dir));
	await_output("watching etc/conf/\n");
}

static void unblock_command(void)
{
	assert_int_equal(unlink(path("%s/hold", c->dir)), 0);
}

/* Stops on-change, which must exit with 0, and must have made no successful run that the test has
 * not awaited. */
static void terminate_on_change(void)
{
	int status;
	assert_int_equal(kill(pid, SIGTERM), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	pid = 0;
	assert_int_equal(status, 0);
	assert_false(has_said("\"exit_status\":0"));
}

/* Makes one change and returns its revision, while the command or --test for it waits in BLOCK. */
static long long write_and_await_blocked_command(void)
{
	run_in_mount("echo 1 > etc/conf/first");
	await_output("held\n");
	return revision();
}

static void changes_during_the_command_cause_exactly_one_more_run(void **state)
{
	(void)state;
	start_on_change((struct options){.timeout = "30s",
					 .settle = "50ms",
					 .command = "echo files: $(ls conf/ | wc -l); " BLOCK});
	long long first = write_and_await_blocked_command();
	run_in_mount(
		"cd %s && mkdir new && for i in $(seq 40); do echo $i > new/$i; done && rsync -a "
		"new/ conf/ && echo > conf/last",
		c->dir);
	long long last = revision();
	/* This is outside the watched directory etc/conf. */
	run_in_mount("echo other > etc/config");
	unblock_command();
	await_run(first, "ran", EXIT_SUCCESS);
	/* The 40 copied files, "first" and "last". */
	await_output("files: 42\n");
	await_run(last, "ran", EXIT_SUCCESS);
	/* A rollback and a move of the parent directory each cause a run too. */
	run_in_mount("%s --endpoints %s --timeout 30s rollback etc %lld", tallyctl_binary(),
		     c->nodes[N1].data, first);
	await_output("files: 1\n");
	await_run(revision(), "ran", EXIT_SUCCESS);
	run_in_mount("mv etc gone");
	await_run(revision(), "ran", EXIT_SUCCESS);
	run_in_mount("mv gone etc");
	await_run(revision(), "ran", EXIT_SUCCESS);
	terminate_on_change();
}

/* Changes keep coming for 0.2 s, and the run must come no sooner than 0.5 s after the last. A slow
 * machine only delays the run, so it cannot fail this test. */
static void each_change_restarts_the_settle_delay(void **state)
{
	(void)state;
	start_on_change((struct options){.timeout = "30s", .settle = "500ms", .command = "true"});
	double began = now_seconds(), last;
	do {
		last = now_seconds();
		run_in_mount("echo 1 > etc/conf/app");
	} while (now_seconds() - began < 0.2);
	char run[40];
	snprintf(run, sizeof(run), "{\"revision\":%lld,", revision());
	assert_true(wait_until(has_said, run, CLUSTER_WAIT_MS));
	assert_true(now_seconds() - last >= 0.5);
	seen = strlen(said);
	terminate_on_change();
}

/* The test exits with 4 while conf/bad exists, and the command always with 7, so the reports show
 * which one ran. */
static void on_change_runs_the_command_only_if_the_latest_files_pass_the_test(void **state)
{
	(void)state;
	start_on_change((struct options){.timeout = "30s",
					 .settle = "0",
					 .test = "test ! -e conf/bad || exit 4; " BLOCK,
					 .command = "echo run >> runs; exit 7"});
	write_and_await_blocked_command();
	/* The file arrives while a test that will pass is still running. */
	run_in_mount("echo 1 > etc/conf/bad");
	unblock_command();
	await_run(revision(), "test_failed", /*status=*/4);
	run_in_mount("rm etc/conf/bad");
	await_run(revision(), "ran", /*status=*/7);
	run_in_mount("chmod 700 etc/conf");
	await_run(revision(), "ran", /*status=*/7);
	terminate_on_change();
	assert_true(file_is(path("%s/runs", c->dir), "run\nrun\n"));
}

/* Runs tallyctl on n1 with up to four arguments, of which the last may be NULL. It must succeed. */
static void ctl(const char *a, const char *b, const char *file, const char *data)
{
	struct run_result r;
	tallyctl(c, N1, &r, a, b, file, data, NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

/* on-change can't learn which files have changed in either case, so it must say why, and run. */
static void on_change_runs_for_changes_missed_in_a_compaction_or_restore(void **state)
{
	(void)state;
	start_on_change((struct options){.timeout = "3s", .settle = "0", .command = BLOCK});
	ctl("snapshot", "save", path("%s/snap", c->dir), NULL);
	long long first = write_and_await_blocked_command();
	/* While the command is blocked, a change is compacted and the node disappears. */
	run_in_mount("echo 2 > etc/conf/first");
	ctl("compact", formatted("%lld", revision()), NULL, NULL);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_int_equal(rename(c->nodes[N1].data, path("%s/away", c->dir)), 0);
	unblock_command();
	await_run(first, "ran", EXIT_SUCCESS);
	await_output("no such data directory");
	assert_int_equal(rename(path("%s/away", c->dir), c->nodes[N1].data), 0);
	node_start(c, N1);
	await_output("compacted");
	await_run(revision(), "ran", EXIT_SUCCESS);
	assert_int_equal(node_terminate(c, N1), 0);
	dir_remove(c->nodes[N1].data);
	ctl("snapshot", "restore", path("%s/snap", c->dir), c->nodes[N1].data);
	node_start(c, N1);
	await_output("restored");
	await_run(revision(), "ran", EXIT_SUCCESS);
	terminate_on_change();
}

/* `tallyctl recover` makes a new cluster from the data, which on-change must treat like a
 * restore. */
static void on_change_runs_after_a_recover_even_if_no_file_changed(void **state)
{
	(void)state;
	start_on_change((struct options){.timeout = "3s", .settle = "0", .command = "true"});
	assert_int_equal(node_terminate(c, N1), 0);
	ctl("recover", c->nodes[N1].data, NULL, NULL);
	node_start(c, N1);
	await_output("restored");
	await_run(revision(), "ran", EXIT_SUCCESS);
	terminate_on_change();
}

/* The mount is detached while the command is blocked, so the command misses its file and fails. It
 * must run again for the same revision once the mount is back. */
static void on_change_repeats_a_run_that_lost_the_mount(void **state)
{
	(void)state;
	start_on_change((struct options){
		.timeout = "3s", .settle = "0", .command = BLOCK "; test -e conf/first"});
	long long first = write_and_await_blocked_command();
	/* This descriptor keeps the daemon alive after the unmount, so its endpoint still
	 * answers. */
	int keeper = open(c->nodes[N1].mount, O_PATH | O_CLOEXEC);
	assert_true(keeper >= 0);
	assert_int_equal(umount2(c->nodes[N1].mount, MNT_DETACH), 0);
	unblock_command();
	await_run(first, "ran", /*status=*/1);
	await_output("waiting for the mount");
	assert_int_equal(node_terminate(c, N1), 0);
	close(keeper);
	node_start(c, N1);
	await_run(first, "ran", EXIT_SUCCESS);
	terminate_on_change();
}

/* The command's shell survives SIGTERM, and reports how its blocked child has ended. */
static void on_change_forwards_sigterm_to_the_children_of_the_command(void **state)
{
	(void)state;
	start_on_change(
		(struct options){.timeout = "30s",
				 .settle = "0",
				 .command = "trap : TERM; (" BLOCK "); echo child: $?; exit 9"});
	long long first = write_and_await_blocked_command();
	terminate_on_change();
	/* 143 is 128 + SIGTERM. */
	await_output("child: 143\n");
	await_run(first, "ran", /*status=*/9);
}

static void on_change_kills_a_command_that_ignores_sigterm(void **state)
{
	(void)state;
	start_on_change((struct options){
		.timeout = "3s", .settle = "0", .command = "trap '' TERM; " BLOCK});
	long long first = write_and_await_blocked_command();
	terminate_on_change();
	await_run(first, "ran", 128 + SIGKILL);
}

/* Starts on-change as tallyfs-on-change@.service does, with the recipe for local copies. */
static void start_as_unit(const char *watched)
{
	const char *script = formatted(
		"cd %s; mkdir -p bin; ln -sf %s bin; sed \"s|@PREFIX@|$PWD|\" "
		"$OLDPWD/cmd/packaging/system/service >service; WATCH=%s/%s "
		"COMMAND='rsync -rlc --delay-updates %s/conf/ local/' "
		"OPTIONS='--json --settle 0 --timeout 30s --exclude .git --exclude *.bak' "
		"exec sh service on-change test",
		c->dir, realpath(tallyctl_binary(), (char[PATH_MAX]){0}), c->nodes[N1].mount,
		watched, c->nodes[N1].mount);

	seen = 0;
	unlink(path("%s/said", c->dir));
	pid = run_spawn((const char *[]){"sh", "-c", script, NULL}, path("%s/said", c->dir));
}

/* The service copies conf to "local". Editors' files and the patterns in OPTIONS must cause no run;
 * await_run would notice one. */
static void the_on_change_service_runs_at_start_and_ignores_temporary_files(void **state)
{
	(void)state;
	c = cluster_up(1, "writeback_idle=0");
	run_in_mount("mkdir conf; echo early >conf/a");
	start_as_unit("conf");
	await_run(revision(), "ran", EXIT_SUCCESS);
	run_in_mount("grep -qx early %s/local/a", c->dir);
	run_in_mount("cd conf; for f in .a.swp 4913 '#a#' a.bak; do echo x >$f; rm $f; done; "
		     "mkdir .git; echo x >.git/HEAD; echo new >a.tmp");
	run_in_mount("mv conf/a.tmp conf/a");
	await_run(revision(), "ran", EXIT_SUCCESS);
	run_in_mount("grep -qx new %s/local/a", c->dir);
	run_in_mount("mkdir conf/d.tmp; ln -s ../a conf/d.tmp/link");
	await_run(revision(), "ran", EXIT_SUCCESS);
	terminate_on_change();

	/* A temporary name counts if it is the watched path itself. */
	start_as_unit("conf/b.tmp");
	await_run(revision(), "ran", EXIT_SUCCESS);
	run_in_mount("ln -s a conf/b.tmp");
	await_run(revision(), "ran", EXIT_SUCCESS);
	terminate_on_change();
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
		STORY(changes_during_the_command_cause_exactly_one_more_run),
		STORY(each_change_restarts_the_settle_delay),
		STORY(on_change_runs_the_command_only_if_the_latest_files_pass_the_test),
		STORY(on_change_runs_for_changes_missed_in_a_compaction_or_restore),
		STORY(on_change_runs_after_a_recover_even_if_no_file_changed),
		STORY(on_change_repeats_a_run_that_lost_the_mount),
		STORY(the_on_change_service_runs_at_start_and_ignores_temporary_files),
		STORY(on_change_forwards_sigterm_to_the_children_of_the_command),
		STORY(on_change_kills_a_command_that_ignores_sigterm),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
