/* Tests that a wrong guess with a command that changes files does no harm.
 *
 * In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it. assert_script_prints
 * requires success and exactly the given output. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"
#include "tests/lib/terminal.h"

#include <string.h>

static struct cluster *c;

enum { DONE, REFUSED, USAGE_ERROR }; /* The exit statuses of tallyctl. */
#define NO_PROMPT NULL
#define CTRL_D "\004"

/* Runs tallyctl on a terminal. It must ask if and only if there is an `answer`, and show `text`. */
static void assert_on_terminal(const char *arguments, const char *answer, int status,
			       const char *text)
{
	const char *script = formatted("%s --timeout 30s --endpoints %s %s; echo status $? END",
				       tallyctl_binary(), c->nodes[0].data, arguments);
	struct terminal t;

	assert_int_equal(
		terminal_start(&t, ".", c->dir, (const char *[]){"sh", "-c", script, NULL}), 0);
	bool ended = (!answer || (terminal_shows(&t, "[y/N] ", CLUSTER_WAIT_MS) &&
				  terminal_type(&t, answer))) &&
		     terminal_shows(&t, " END", CLUSTER_WAIT_MS);
	const char *shown = formatted("%s", t.text);
	terminal_drop(&t);
	if (!ended || !strstr(shown, text) || !strstr(shown, formatted("status %d END", status)))
		cluster_fail("%s shows: %s", arguments, shown);
}

/* Revision 2 publishes t with f and g. Every answer but yes must change nothing, so the first
 * accepted command makes revision 3. --yes, --json, --dry-run and a redirection skip the
 * question. */
static void destructive_commands_ask_on_a_terminal_and_print_how_to_undo(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	assert_script_succeeds(
		c, "mkdir a empty; echo 1 >a/f; echo 1 >a/g; ctl1 publish a --to t; rm a/g");
	assert_on_terminal("backup -", NO_PROMPT, USAGE_ERROR, "standard output is a terminal");
	assert_on_terminal("snapshot status -", NO_PROMPT, USAGE_ERROR,
			   "standard input is a terminal");
	assert_on_terminal("rollback t 1", "\n", REFUSED, "would delete t/g");
	assert_on_terminal(formatted("publish %s/empty --to /", c->dir), "n\n", REFUSED,
			   "would delete t/f");
	assert_on_terminal(formatted("publish %s/empty --to t", c->dir), CTRL_D, REFUSED,
			   "nothing has changed");
	assert_on_terminal("del t/ --recursive", "yesterday\n", REFUSED, "2 file(s) below");
	assert_on_terminal("undo /", "n\n", REFUSED, "deletes the directory");
	assert_on_terminal("compact 0s", "n\n", REFUSED, "before revision 2 of 2");
	assert_on_terminal("compact 2 --dry-run", NO_PROMPT, DONE, "would erase");
	assert_on_terminal("rollback t 1 --dry-run", NO_PROMPT, DONE, "nothing has changed");
	assert_on_terminal(formatted("publish %s/a --to t --dry-run", c->dir), NO_PROMPT, DONE,
			   "nothing has changed");
	assert_on_terminal("compact 9", NO_PROMPT, REFUSED, "does not exist yet");
	assert_on_terminal("member remove n1", "n\n", REFUSED, "Remove n1?");
	assert_on_terminal("lease revoke 1", "n\n", REFUSED, "nothing has changed");
	assert_on_terminal("mirror revoke web", "n\n", REFUSED, "nothing has changed");
	assert_on_terminal("mirror reset", "n\n", REFUSED, "nothing has changed");
	assert_on_terminal(formatted("recover %s", c->nodes[0].data), "n\n", REFUSED,
			   "nothing has changed");
	assert_on_terminal("rollback t 1", "y\n", DONE, "to undo this: tallyctl undo 3");
	assert_on_terminal("undo 3", NO_PROMPT, DONE, "to undo this: tallyctl undo 4");
	assert_on_terminal("del t --recursive --yes", NO_PROMPT, DONE,
			   "to undo this: tallyctl undo 5");
	assert_script_prints(c, "ctl1 undo 5 >out; ls $m1/t", "f\ng\n");
	assert_on_terminal(formatted("publish %s/a --to t", c->dir), NO_PROMPT, DONE,
			   "to undo this: tallyctl undo 7");
	assert_on_terminal("put k v", NO_PROMPT, DONE, "to undo this: tallyctl undo 8");
	assert_on_terminal("compact 2 </dev/null", NO_PROMPT, DONE, "compacted");
	assert_on_terminal("compact 3 | cat", NO_PROMPT, DONE, "compacted");
	assert_on_terminal("compact 4 --json", NO_PROMPT, DONE, "compact_revision");
	assert_on_terminal("compact 5", "yes\n", DONE, "compacted");
}

static void leave_asks_on_a_terminal_and_no_keeps_the_member(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=30s");
	assert_on_terminal("leave", "n\n", REFUSED, "Take n1 out of its cluster?");
	assert_on_terminal("member list", NO_PROMPT, DONE, "n1");
}

static void log_without_results_suggests_what_was_meant(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	assert_on_terminal("log yesterday", NO_PROMPT, REFUSED,
			   "did you mean --since 'yesterday'?");
	assert_on_terminal("log a.conf", NO_PROMPT, REFUSED, "tallyctl log lists all paths");
	assert_on_terminal("log --since '2200-01-01 10:00'", NO_PROMPT, DONE, "is in the future");
}

/* The script makes three versions of t and t/f, so rollback can't go 3 or 12 back. '' stands for an
 * unset shell variable: rollback reads it as the revision of the path "2", and watch as a key. */
static void history_commands_explain_a_wrong_revision_argument(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	assert_script_prints(c, "publish_three_versions", "");
	assert_script_fails(c, "ctl1 undo 10m", USAGE_ERROR, "give rollback a path and 10m");
	assert_script_fails(c, "ctl1 undo 2026-01-01", USAGE_ERROR, "rollback");
	assert_script_fails(c, "ctl1 show ''", USAGE_ERROR, "not a revision");
	assert_script_fails(c, "ctl1 diff ''", USAGE_ERROR, "not a revision");
	assert_script_fails(c, "ctl1 rollback 2 ''", USAGE_ERROR, "not a revision");
	assert_script_fails(c, "ctl1 watch ''", REFUSED, "not a valid key");
	assert_script_fails(c, "ctl1 log -3", USAGE_ERROR, "tallyctl log -n 3");
	assert_script_fails(c, "ctl1 rollback t/f -3", REFUSED, "no version -3");
	assert_script_fails(c, "ctl1 rollback t -12", REFUSED, "no version -12");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		TEST(destructive_commands_ask_on_a_terminal_and_print_how_to_undo),
		TEST(leave_asks_on_a_terminal_and_no_keeps_the_member),
		TEST(history_commands_explain_a_wrong_revision_argument),
		TEST(log_without_results_suggests_what_was_meant),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
