/* Tests tallyctl log, show, blame and undo after real tools, on real mounts.
 *
 * A tool may need several revisions to save one file. The history commands group these into one
 * "save". The shell functions are in test_undo.sh, and run in the mount of n1.
 *
 * - assert_script_prints requires success and exactly the given output.
 * - SCRIPT_OF_THIS_TEST runs the shell function that has the test's name.
 * - writeback_idle=0 keeps a slow machine from splitting a save into two revisions.
 * - 4711 is the uid of an ordinary user. */
#include "base/error.h"
#include "store/client/client.h"
#include "store/command/author.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shell_tests.h"
#include "tests/lib/terminal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { N1, N2 }; /* Node indexes. */

#define MOUNT_OPTIONS "allow_other,timeout=30s,writeback_idle=0"
#define STALLS_MAX 8

static struct cluster *c;

static bool has_passed(void *time)
{
	return now_seconds() > *(double *)time;
}

/* Revisions that are less than a second apart count as one save, so this pause begins a new
 * save. */
static void pause_between_saves(void)
{
	assert_true(wait_until(has_passed, &(double){now_seconds() + 1.1}, CLUSTER_WAIT_MS));
}

/* Returns the number of pauses that divide the revisions below a directory, from revision `since`
 * on, into saves. */
static int pauses_below(const char *dir, uint64_t since)
{
	struct run_result r;
	double newer = -1, second;
	int pauses = 0;
	tallyctl(c, N1, &r, "log", dir, "--all", "--json", "--since", path("%" PRIu64, since),
		 NULL);
	for (const char *at = r.out; (at = strstr(at, "\"time\":\""));) {
		struct tm tm = {0};
		assert_non_null(at = strptime(at, "\"time\":\"%Y-%m-%dT%H:%M:", &tm));
		second = (double)timegm(&tm) + strtod(at, NULL);
		pauses += newer - second >= 1;
		newer = second;
	}
	run_result_free(&r);
	assert_true(newer > 0);
	return pauses;
}

/* Lets a tool change DIR/f from "old" to "new", and checks f@-1, the log and undo. Returns false
 * without a check if the tool has stalled for a second, which by definition makes two saves. */
static bool tool_makes_one_save(const char *dir, const char *command)
{
	uint64_t since = node_status_number(c, N1, "revision") + 1;
	assert_script_prints(c, formatted("cd %s; %s; cat f", dir, command), "new\n");
	if (pauses_below(dir, since) > 0)
		return false;
	assert_script_prints(c, formatted("assert_one_save %s", dir), "");
	return true;
}

/* Every tool must pass the check once. A tool is retried in a fresh directory only if it has
 * stalled for a second. */
static void an_edit_with_a_common_tool_counts_as_one_save(void **state)
{
	(void)state;
	static const char *const tools[][2] = {
		{"vim",
		 "vim -u DEFAULTS -i NONE --cmd 'set backupskip=' --not-a-term -c s/old/new/ "
		 "-c wq f </dev/null >/dev/null"},
		{"sed", "sed -i s/old/new/ f"},
		{"install", "install -m 644 $tmp/src/f f"},
		{"rsync", "rsync -I $tmp/src/f f"},
		{"patch", "diff -u f $tmp/src/f | patch -s f"},
		{"tar", "tar xf $tmp/f.tar"},
		{"git", "git --git-dir=$tmp/src/.git --work-tree=. checkout -q HEAD -- f"}};
	c = cluster_up(1, MOUNT_OPTIONS);
	for (size_t i = 0; i < sizeof(tools) / sizeof(*tools); i++)
		assert_script_prints(
			c,
			formatted("for d in $(seq -f %s%%g %d); do mkdir $d; echo old > $d/f; done",
				  tools[i][0], STALLS_MAX),
			"");
	assert_script_prints(c, "create_new_version_as_file_tar_and_git", "");
	pause_between_saves();
	for (size_t i = 0; i < sizeof(tools) / sizeof(*tools); i++)
		for (int n = 1;
		     !tool_makes_one_save(formatted("%s%d", tools[i][0], n), tools[i][1]); n++)
			if (n == STALLS_MAX)
				cluster_fail("%s has stalled in each of %d runs", tools[i][0], n);
}

/* Each put comes from root over the local socket, but claims another user or login. */
static void a_local_client_cannot_forge_the_author_of_a_write(void **state)
{
	(void)state;
	static const struct author claims[] = {{.uid = 4711, .user = "alice"},
					       {.user = "alice"},
					       {.login_uid = 4711, .login = "alice"}};
	struct client *client;
	struct error why;
	c = cluster_up(1, MOUNT_OPTIONS);
	const struct client_config config = {.endpoints = c->nodes[N1].data,
					     .timeout_ns = CLUSTER_WAIT_MS * INT64_C(1000000)};
	assert_int_equal(client_open(&config, &client, &why), 0);
	for (size_t i = 0; i < sizeof(claims) / sizeof(*claims); i++) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		struct rpc_request put = {
			.type = REQUEST_PUT, .key = {"f", 1}, .author = claims[i]};
		put.author.known = true;
		client_call(client, &call, &put);
		client_call_done(&call);
	}
	client_close(client);
	/* All three writes are logged as root's, without the claimed name or uid. */
	assert_script_prints(c, "ctl log --all | grep -v 'alice\\|4711 ' | grep -c root", "3\n");
}

static void history_commands_accept_git_and_journalctl_style_arguments(void **state)
{
	(void)state;
	c = cluster_up(1, MOUNT_OPTIONS);
	SCRIPT_OF_THIS_TEST(c);
	assert_script_prints(c, "assert_log_follows_new_changes", "");
	assert_script_prints(c, "assert_watch_covers_only_its_directory", "");
}

/* The script runs show and log with a pager that prefixes each line, and then in four ways that
 * must not use it. `shown` lists the expected output in order. The escape character in f must not
 * reach the terminal. */
static void log_and_show_use_a_pager_and_local_time_on_a_terminal(void **state)
{
	(void)state;
	static const char *const shown[] = {
		"paged 1 ",          /* show uses the pager, with LESSSECURE=1, */
		"+09:00",            /* prints local time, */
		"paged 1 +",         /* and pages the diff too. */
		"\nno-pager\r\nREV", /* No later output has the pager's prefix. */
		"\nmissing\r\nREV",
		"\njson\r\n[{",
		"Z\"", /* JSON has UTC. */
		"\nsudo\r\nREV",
	};
	static const char script[] =
		"ctl=$0 d1=$1 m1=.; . tests/cluster/ctl/test_undo.sh; run_with_and_without_pager";
	struct terminal t;

	c = cluster_up(1, MOUNT_OPTIONS);
	assert_script_prints(c, "printf '\\033x\\n' >f", "");
	const char *const argv[] = {"sh", "-c", script, tallyctl_binary(), c->nodes[N1].data, NULL};
	assert_int_equal(terminal_start(&t, ".", c->dir, argv), 0);
	for (size_t i = 0; i < sizeof(shown) / sizeof(*shown); i++)
		if (!terminal_shows(&t, shown[i], CLUSTER_WAIT_MS))
			cluster_fail("no %s in %s", shown[i], t.text);
	assert_null(strchr(t.text, '\033'));
	assert_int_equal(terminal_end(&t, CLUSTER_WAIT_MS), 0);
}

/* The script kills n2 itself. node_kill only tells the fixture. */
static void history_commands_work_without_a_quorum_and_warn(void **state)
{
	(void)state;
	c = cluster_up(2, MOUNT_OPTIONS ",consistency=linearizable");
	SCRIPT_OF_THIS_TEST(c);
	node_kill(c, N2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			history_commands_accept_git_and_journalctl_style_arguments,
			cluster_teardown),
		cmocka_unit_test_teardown(log_and_show_use_a_pager_and_local_time_on_a_terminal,
					  cluster_teardown),
		cmocka_unit_test_teardown(history_commands_work_without_a_quorum_and_warn,
					  cluster_teardown),
		cmocka_unit_test_teardown(an_edit_with_a_common_tool_counts_as_one_save,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_local_client_cannot_forge_the_author_of_a_write,
					  cluster_teardown),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
