/* test_stop.c: a stop publishes the appends to open logs, and names each save that it leaves. A
 * shutdown of the machine first waits for services and saves.
 *
 * The scripts' functions are in stop.sh, and $m1 and $m2 are the mounts of N1 and N2. `eventually`
 * repeats a command until it succeeds. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"

#include <signal.h>
#include <string.h>

enum { N1, N2, N3 }; /* node indexes */

/* No timer publishes anything, so only the stop can. */
#define OPTIONS "writeback_idle=0,timeout=30s"

static struct cluster *c;
static int writer;

/* Starts the nodes, and a writer on N1 that keeps three files open. It has appended 1 to "old" and
 * 2 to "new", and has half rewritten "save". It finishes that save after SIGUSR1. */
static void start_with_open_appends_and_save(int count, const char *options)
{
	c = cluster_up(count, formatted(OPTIONS "%s", options));
	assert_script_prints(c, "echo old >$m1/old; echo old >$m1/save; sync $m1/old $m1/save", "");
	writer = run_spawn((const char *[]){"python3", "tests/cluster/fs/stop_writer.py",
					    c->nodes[N1].mount, c->dir, NULL},
			   path("%s/writer.log", c->dir));
	assert_true(writer > 0);
	assert_script_prints(c, "eventually test -e written", "");
}

static int teardown(void **state)
{
	int error = cluster_teardown(state), status;

	if (writer > 0 && kill(writer, SIGKILL) == 0)
		await_child_exit(writer, CLUSTER_END_MS, &status);
	writer = 0;
	return error;
}

/* Checks the names of the files in those lines of the log that match `words`. */
static void assert_files_logged_as(const char *words, const char *names)
{
	assert_script_prints(
		c,
		formatted("grep -E 'a save.*(%s)' %s | sed 's,.*/,,' | sort -u | xargs", words,
			  c->nodes[N1].log),
		formatted("%s\n", names));
}

static void a_stop_publishes_appends_and_logs_the_dropped_save(void **state)
{
	(void)state;
	start_with_open_appends_and_save(3, "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "cd $m2; cat old new save", "old\n1\n2\nold\n");
	assert_files_logged_as("is dropped", "save");
	assert_script_prints(c, "cat $d1/unsaved/*/content", "half\n");
}

static void a_stop_with_keep_mount_publishes_appends_and_keeps_the_save(void **state)
{
	(void)state;
	start_with_open_appends_and_save(3, ",keep_mount=60s");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "cd $m2; cat old new save", "old\n1\n2\nold\n");
	assert_files_logged_as("waits for the next daemon", "save");
	/* The keeper may get no other daemon, so it must not have the only copy. */
	assert_script_prints(c, "cat $d1/unsaved/*/content", "half\n");
	node_start(c, N1);
	assert_script_prints(c, "ctl1 unsaved", "");
	kill(writer, SIGUSR1);
	assert_script_prints(c, "cd $m2; eventually grep -q rest save; cat old new save",
			     "old\n1\n2\nhalf\nrest\n");
}

/* A program appends lines until the stop fails a write, and puts their number into "accepted". N2
 * must have exactly that many. */
static void a_stop_loses_no_acknowledged_append(void **state)
{
	(void)state;
	c = cluster_up(3, OPTIONS);
	assert_script_prints(c, formatted("append_until_daemon_stops %d", c->nodes[N1].pid), "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "wc -l <$m2/log | diff - accepted", "");
}

/* The others pause until the writer has ended, so the stop's command is in flight at its close. */
static void a_stop_loses_no_append_whose_writer_ends_first(void **state)
{
	(void)state;
	c = cluster_up(3, OPTIONS);
	assert_script_prints(c,
			     formatted("append_until_daemon_stops %d %d %d", c->nodes[N1].pid,
				       c->nodes[N2].pid, c->nodes[N3].pid),
			     "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "wc -l <$m2/log | diff - accepted", "");
}

static void a_stop_without_a_majority_logs_each_unpublished_file(void **state)
{
	(void)state;
	start_with_open_appends_and_save(2, ",timeout=4s");
	node_kill(c, N2);
	assert_int_equal(node_terminate(c, N1), 0);
	assert_files_logged_as("is dropped|may be lost", "new old save");
}

/* N1 can publish nothing at its stop, so all three files wait in the keeper. The appends arrive
 * once both nodes run again. */
static void a_kept_mount_with_appends_restarts_without_a_majority(void **state)
{
	(void)state;
	start_with_open_appends_and_save(2, ",keep_mount=60s");
	node_kill(c, N2);
	assert_script_prints(c, "eventually grep -q '^leader: none' $m1/@status", "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_files_logged_as("waits for the next daemon", "new old save");
	node_start(c, N1);
	node_start(c, N2);
	kill(writer, SIGUSR1);
	assert_script_prints(c, "cd $m2; eventually grep -q 1 old; eventually grep -qs 2 new", "");
}

/* Runs the stop script of the systemd service with a fake systemctl. A plain stop leaves the
 * keeper. During a shutdown, the script waits for the writer and for other services, and the mount
 * then ends with the daemon. */
static void a_shutdown_waits_for_saves_and_services_and_then_unmounts(void **state)
{
	(void)state;
	start_with_open_appends_and_save(1, ",keep_mount=60s");
	assert_script_prints(c, "assert_service_stop_keeps_the_keeper", "");
	assert_script_prints(
		c, formatted("assert_shutdown_waits_for_writer_and_service %d", writer), "");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_prints(c, "! grep \" $m1 \" /proc/mounts", "");
	node_start(c, N1);
	assert_script_prints(c, "cat $m1/save", "half\nrest\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_stop_publishes_appends_and_logs_the_dropped_save,
					  teardown),
		cmocka_unit_test_teardown(
			a_stop_with_keep_mount_publishes_appends_and_keeps_the_save, teardown),
		cmocka_unit_test_teardown(a_stop_loses_no_acknowledged_append, teardown),
		cmocka_unit_test_teardown(a_stop_loses_no_append_whose_writer_ends_first, teardown),
		cmocka_unit_test_teardown(a_stop_without_a_majority_logs_each_unpublished_file,
					  teardown),
		cmocka_unit_test_teardown(a_kept_mount_with_appends_restarts_without_a_majority,
					  teardown),
		cmocka_unit_test_teardown(a_shutdown_waits_for_saves_and_services_and_then_unmounts,
					  teardown),
	};

	script_use("tests/cluster/fs/stop.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
