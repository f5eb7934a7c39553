/* test_stop.c: a stop publishes the appends to open logs, and names each save that it leaves. A
 * shutdown of the machine first waits for services and saves. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <string.h>

/* No timer publishes anything, so only the stop can. */
#define OPTIONS "publish_idle=0,timeout=30s"
#define AWAIT "await() { until \"$@\"; do sleep 0.02; done; }\n"
/* The writer has two logs and half a save open. It finishes the save after SIGUSR1. */
#define WRITER                                                                                     \
	"import os, signal; os.chdir('%s'); go = [signal.SIGUSR1]\n"                               \
	"signal.pthread_sigmask(signal.SIG_BLOCK, go)\n"                                           \
	"old, new, save = open('old', 'ab', 0), open('new', 'ab', 0), open('save', 'wb', 0)\n"     \
	"old.write(b'1\\n'); new.write(b'2\\n'); save.write(b'half\\n')\n"                         \
	"os.mkdir('%s/written'); signal.sigwait(go); save.write(b'rest\\n')"
/* This stand-in prints the file that has the name of its verb, and counts its calls. */
#define SYSTEMCTL                                                                                  \
	"printf '#!/bin/sh\\necho >>calls; cat $1\\n' >systemctl; chmod +x systemctl; : >calls\n"  \
	"polls() { [ ! -e ended ] || exit 1; [ $(wc -l <calls) -ge 5 ]; }\n"                       \
	"stop() { PATH=$PWD:$PATH MAINPID=1 DATA=$d1 MOUNTPOINT=$m1 "                              \
	"sh $OLDPWD/cmd/packaging/system/service stop; }\n"

static struct cluster *c;
static int writer;

static void up_with_writer(int count, const char *options)
{
	c = cluster_up(count, path(OPTIONS "%s", options));
	script_says(c, "echo old >$m1/old; echo old >$m1/save; sync $m1/old $m1/save", "");
	writer = run_spawn(
		(const char *[]){"python3", "-c", path(WRITER, c->nodes[0].mount, c->dir), NULL},
		path("%s/writer.log", c->dir));
	assert_true(writer > 0);
	script_says(c, AWAIT "await test -e written", "");
}

static int teardown(void **state)
{
	int error = cluster_teardown(state), status;

	if (writer > 0 && kill(writer, SIGKILL) == 0)
		run_wait(writer, CLUSTER_END_MS, &status);
	writer = 0;
	return error;
}

/* Checks the names of the files in those lines of the log that match `words`. */
static void expect_logged(const char *words, const char *names)
{
	script_says(c,
		    path("grep -E 'a save.*(%s)' %s | sed 's,.*/,,' | sort -u | xargs", words,
			 c->nodes[0].log),
		    path("%s\n", names));
}

static void a_stop_publishes_appends_and_names_what_it_drops(void **state)
{
	(void)state;
	up_with_writer(3, "");
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "cd $m2; cat old new save", "old\n1\n2\nold\n");
	expect_logged("is dropped", "save");
}

static void a_stop_publishes_appends_once_and_names_what_it_keeps(void **state)
{
	(void)state;
	up_with_writer(3, ",keep_mount=60s");
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "cd $m2; cat old new save", "old\n1\n2\nold\n");
	expect_logged("waits for the next daemon", "save");
	node_start(c, 0);
	kill(writer, SIGUSR1);
	script_says(c, AWAIT "cd $m2; await grep -q rest save; cat old new save",
		    "old\n1\n2\nhalf\nrest\n");
}

static void a_busy_log_keeps_each_accepted_line(void **state)
{
	(void)state;
	c = cluster_up(3, OPTIONS);
	script_says(c,
		    path(AWAIT "python3 -c 'import os\nn = 0\n"
			       "try:\n  while True: n += os.write(3, b\"\\n\")\n"
			       "except OSError: print(n)' 3>>$m1/log >accepted &\n"
			       "await test -s $m1/log; kill %d; wait",
			 c->nodes[0].pid),
		    "");
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "wc -l <$m2/log | diff - accepted", "");
}

static void a_stop_without_a_majority_names_each_save(void **state)
{
	(void)state;
	up_with_writer(2, ",timeout=4s");
	node_kill(c, 1);
	assert_int_equal(node_end(c, 0), 0);
	expect_logged("is dropped|may be lost", "new old save");
}

static void a_kept_mount_with_appends_restarts_without_a_majority(void **state)
{
	(void)state;
	up_with_writer(2, ",keep_mount=60s");
	node_kill(c, 1);
	script_says(c, AWAIT "await grep -q '^leader: none' $m1/@status", "");
	assert_int_equal(node_end(c, 0), 0);
	expect_logged("waits for the next daemon", "new old save");
	node_start(c, 0);
	node_start(c, 1);
	kill(writer, SIGUSR1);
	script_says(c, AWAIT "cd $m2; await grep -q 1 old; await grep -qs 2 new", "");
}

static void a_shutdown_waits_for_saves_and_services_and_ends_the_mount(void **state)
{
	(void)state;
	up_with_writer(1, ",keep_mount=60s");
	script_says(c, SYSTEMCTL "echo running >is-system-running; stop; [ -S $d1/keeper ]", "");
	script_says(c,
		    path(AWAIT SYSTEMCTL
			 "echo stopping >is-system-running\n"
			 "printf '1 tallyfs@a.service stop running\\n2 b.service stop waiting\\n' "
			 ">list-jobs\n"
			 "{ stop; : >ended; } & await polls\n"
			 "echo '3 job.service  stop  running' >>list-jobs; kill -USR1 %d\n"
			 "await grep -qx 'tallyfs_unpublished_files 0' $m1/@metrics\n"
			 ": >calls; await polls; sed -i /job/d list-jobs; wait; rm ended",
			 writer),
		    "");
	assert_int_equal(node_end(c, 0), 0);
	script_says(c, "! grep \" $m1 \" /proc/mounts", "");
	node_start(c, 0);
	script_says(c, "cat $m1/save", "half\nrest\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_stop_publishes_appends_and_names_what_it_drops,
					  teardown),
		cmocka_unit_test_teardown(a_stop_publishes_appends_once_and_names_what_it_keeps,
					  teardown),
		cmocka_unit_test_teardown(a_busy_log_keeps_each_accepted_line, teardown),
		cmocka_unit_test_teardown(a_stop_without_a_majority_names_each_save, teardown),
		cmocka_unit_test_teardown(a_kept_mount_with_appends_restarts_without_a_majority,
					  teardown),
		cmocka_unit_test_teardown(
			a_shutdown_waits_for_saves_and_services_and_ends_the_mount, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
