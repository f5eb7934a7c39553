/* Tests the takeover of a kept mount that version 0.4.0 has served with stat=cached.
 *
 * `make previous` builds the old programs, or TALLYFS_PREVIOUS names their folder. Without them the
 * tests are skipped. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The locks end sooner than the kernel's cached names, unless the new daemon renews them. */
#define OPTIONS "election=1s,timeout=25s,keep_mount=60s,lock_ttl=8s,stat=cached"

static struct cluster *c;

static void old_cluster_up(void)
{
	const char *given = getenv("TALLYFS_PREVIOUS"), *argv[16];
	const char *old =
		given && *given ? path("%s/tallyfs", given) : build_file("previous/tallyfs");

	cluster_require();
	if (access(old, X_OK) < 0) {
		printf("# skip: the programs of 0.4.0 are missing: make previous\n");
		skip();
	}
	c = cluster_new(3, OPTIONS);
	for (int i = 0; i < c->count; i++) {
		node_argv(c, i, argv);
		argv[0] = old;
		c->nodes[i].pid = run_spawn(argv, c->nodes[i].log);
	}
	for (int i = 0; i < c->count; i++)
		node_wait(c, i);
}

/* Starts a shell that gets the first node's mount as $0, and the cluster's directory as $1. */
static int begin(const char *script)
{
	return run_spawn(
		(const char *[]){"/bin/bash", "-ec", script, c->nodes[0].mount, c->dir, NULL},
		path("%s/shell.log", c->dir));
}

static void expect_success(int pid, const char *script)
{
	int status;

	if (!run_wait(pid, CLUSTER_WAIT_MS, &status) || status != 0)
		cluster_fail("`%s` fails", script);
}

static bool waits_for_daemon(void *pid)
{
	char text[64];

	return file_read(path("/proc/%d/wchan", *(int *)pid), text, sizeof(text)) > 0 &&
	       strstr(text, "request_wait_answer");
}

static bool exists(void *name)
{
	return access(name, F_OK) == 0;
}

static void take_over_after(int signal_number)
{
	static const char holder[] = "cd $0; exec 3>>locked; flock 3; : >$1/held; "
				     "read <$1/go; echo late >&3; sync locked";
	static const char lags[] = "[ $(stat -c %s $0/shown) = 4 ]";
	/* These calls pass a cached name while no daemon runs. */
	static const char *const calls[] = {
		"read x <$0/written; [ $x = newer ]", "read x <$0/replaced; [ $x = newer ]",
		"read x <$0/same; [ $x = old ]", "if read x <$0/deleted; then exit 1; fi",
		"exec chmod 600 $0/changed"};
	int pids[sizeof(calls) / sizeof(*calls)];

	old_cluster_up();
	script_says(c,
		    path("mkfifo %s/go; cd $m2; for f in shown gone written replaced same deleted "
			 "changed; do echo old >$f; done",
			 c->dir),
		    "");
	int shell = begin(holder);
	assert_true(wait_until(exists, (void *)path("%s/held", c->dir), CLUSTER_WAIT_MS));
	script_says(c, "cat $m1/*; ls -l $m1", NULL);
	if (signal_number == SIGKILL)
		node_kill(c, 0);
	else
		assert_int_equal(node_end(c, 0), 0);
	script_says(c,
		    "cd $m2; echo newer >shown; echo newer >written; rm gone deleted; "
		    "for f in replaced changed; do echo newer >x; mv x $f; done",
		    "");
	expect_success(begin(lags), lags);
	for (size_t i = 0; i < sizeof(pids) / sizeof(*pids); i++) {
		pids[i] = begin(calls[i]);
		assert_true(wait_until(waits_for_daemon, &pids[i], CLUSTER_WAIT_MS));
	}

	node_start(c, 0);
	script_says(c, "stat -c %s $m1/shown; [ ! -e $m1/gone ]", "6\n");
	for (size_t i = 0; i < sizeof(pids) / sizeof(*pids); i++)
		expect_success(pids[i], calls[i]);
	script_says(c,
		    "stat -c %a $m2/changed; ls -l $m1 | wc -l; echo newest >$m2/same; "
		    "stat -c %s $m1/same",
		    "600\n7\n7\n");
	script_says(c, path("flock -n $m2/locked true || echo held; echo >%s/go", c->dir),
		    "held\n");
	expect_success(shell, holder);

	assert_int_equal(node_end(c, 0), 0);
	node_start(c, 0);
	script_says(c,
		    path("cat $m1/locked; for w in 'had stat=cached' 'took over' "
			 "'stat= is gone.*leased.*serial'; do grep -c \"$w\" %s; done",
			 c->nodes[0].log),
		    "late\n1\n2\n2\n");
}

static void nothing_is_stale_after_a_stop(void **state)
{
	(void)state;
	take_over_after(SIGTERM);
}

static void nothing_is_stale_after_a_kill(void **state)
{
	(void)state;
	take_over_after(SIGKILL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(nothing_is_stale_after_a_stop, cluster_teardown),
		cmocka_unit_test_teardown(nothing_is_stale_after_a_kill, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
