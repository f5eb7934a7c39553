/* Tests that a wrong guess with a command that changes files does no harm. */
#include "tests/lib/files.h"
#include "tests/lib/script.h"
#include "tests/lib/terminal.h"

#include <string.h>

static struct cluster *c;

static void says(const char *script, const char *out)
{
	script_says(c, script, out);
}

/* Runs tallyctl on a terminal. It must ask if and only if there is an `answer`, and show `text`. */
static void typed(const char *arguments, const char *answer, int status, const char *text)
{
	const char *script = path("%s --timeout 30s --endpoints %s %s; echo status $? END",
				  tallyctl_binary(), c->nodes[0].data, arguments);
	struct terminal t;

	assert_int_equal(
		terminal_start(&t, ".", c->dir, (const char *[]){"sh", "-c", script, NULL}), 0);
	bool ended = (!answer || (terminal_shows(&t, "[y/N] ", CLUSTER_WAIT_MS) &&
				  terminal_type(&t, answer))) &&
		     terminal_shows(&t, " END", CLUSTER_WAIT_MS);
	const char *shown = path("%s", t.text);
	terminal_drop(&t);
	if (!ended || !strstr(shown, text) || !strstr(shown, path("status %d END", status)))
		cluster_fail("%s shows: %s", arguments, shown);
}

static void a_terminal_is_asked_and_told_the_way_back(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	says("mkdir a empty; echo 1 >a/f; echo 1 >a/g; ctl1 publish a t; rm a/g", NULL);
	typed("backup -", NULL, 2, "standard output is a terminal");
	typed("snapshot status -", NULL, 2, "standard input is a terminal");
	typed("rollback t 1", "\n", 1, "would delete t/g");
	typed(path("publish %s/empty /", c->dir), "n\n", 1, "would delete t/f");
	typed(path("publish %s/empty t", c->dir), "\004", 1, "nothing has changed");
	typed("del t/ --recursive", "yesterday\n", 1, "2 file(s) below");
	typed("undo", "n\n", 1, "deletes the directory");
	typed("compact 0s", "n\n", 1, "before revision 2 of 2");
	typed("compact 2 --dry-run", NULL, 0, "would erase");
	typed("rollback t 1 --dry-run", NULL, 0, "nothing has changed");
	typed(path("publish %s/a t --dry-run", c->dir), NULL, 0, "nothing has changed");
	typed("compact 9", NULL, 1, "does not exist yet");
	typed("member remove n1", "n\n", 1, "Remove n1?");
	typed("lease revoke 1", "n\n", 1, "nothing has changed");
	typed("mirror revoke web", "n\n", 1, "nothing has changed");
	typed("mirror reset", "n\n", 1, "nothing has changed");
	typed(path("recover %s", c->nodes[0].data), "n\n", 1, "nothing has changed");
	typed("rollback t 1", "y\n", 0, "to undo this: tallyctl undo 3");
	typed("undo 3", NULL, 0, "to undo this: tallyctl undo 4");
	typed("del t --recursive --yes", NULL, 0, "to undo this: tallyctl undo 5");
	says("ctl1 undo 5 >out; ls $m1/t", "f\ng\n");
	typed(path("publish %s/a t", c->dir), NULL, 0, "to undo this: tallyctl undo 7");
	typed("put k v", NULL, 0, "to undo this: tallyctl undo 8");
	typed("compact 2 </dev/null", NULL, 0, "compacted");
	typed("compact 3 | cat", NULL, 0, "compacted");
	typed("compact 4 --json", NULL, 0, "compact_revision");
	typed("compact 5", "yes\n", 0, "compacted");
}

static void leave_asks_any_member_and_an_empty_log_leads_on(void **state)
{
	(void)state;
	c = cluster_up(2, "timeout=30s");
	typed("leave", "n\n", 1, "Take n1 out of its cluster?");
	typed("member list", NULL, 0, "n1");
	typed("log yesterday", NULL, 1, "did you mean --since 'yesterday'?");
	typed("log a.conf", NULL, 1, "tallyctl log lists all paths");
	typed("log --since '2200-01-01 10:00'", NULL, 0, "is in the future");
}

static void rollback_counts_back_and_undo_refuses_times(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	says("mkdir a; for i in 1 2 3; do echo $i >a/f; echo $i >a/g; ctl1 publish a t; done",
	     NULL);
	script_refuses(c, "ctl1 undo 10m", 2, "tallyctl rollback PATH 10m");
	script_refuses(c, "ctl1 undo 2026-01-01", 2, "rollback");
	script_refuses(c, "ctl1 show ''", 2, "not a revision");
	script_refuses(c, "ctl1 diff ''", 2, "not a revision");
	script_refuses(c, "ctl1 rollback 2 ''", 2, "not a revision");
	script_refuses(c, "ctl1 watch ''", 1, "not a valid key");
	script_refuses(c, "ctl1 log -3", 2, "tallyctl log -n 3");
	script_refuses(c, "ctl1 rollback t/f -3", 1, "no version -3");
	script_refuses(c, "ctl1 rollback t -12", 1, "no version -12");
	says("back() { ctl1 rollback \"$@\" >out; echo $(cat $m1/t/*); }\n"
	     "back t -2 --dry-run; back t -2; back -1 $m1/t/f; back 3 t; back / -1\n"
	     "rm $m1/t/f; back t/f -1; echo 4 >$m1/t/f; echo 5 >$m1/t/f; back t/f @-1",
	     "3 3\n1 1\n3 1\n2 2\n3 1\n3 1\n4 1\n");
}

static void changed_content_never_looks_older(void **state)
{
	(void)state;
	c = cluster_up(1, "timeout=30s");
	/* The public files keep their inodes, and the private file gets a new one. */
	says("umask 022; mkdir a; touch a/small a/private; chmod 600 a/private; seq 9999 >a/large\n"
	     "ages() { echo $(stat -c %Y $m1/t/* | sed 's/.\\{10\\}/now/'); }\n"
	     "send() { echo x | tee -a a/* >out; touch -d @$1 a/*; ctl1 publish a t $2 >out; }\n"
	     "age() { touch -d @5 $m1/t/*; }\n"
	     "send 5; ages; send 6; ages; send 6; ages; send 7; ages\n"
	     "age; send 6; ctl1 undo t >out; ages; age; ctl1 rollback t 2 >out; ages\n"
	     "age; chmod 666 $m1/t/*; ctl1 rollback t 2 >out; ages\n"
	     "rm $m1/t/*; ctl1 rollback t 2 >out; ages; age; send 6 --confirm=1s\n"
	     "while cmp -s a/small $m1/t/small; do sleep 0.05; done; ages",
	     "5 5 5\n6 6 6\nnow now now\nnow now now\nnow now now\nnow now now\n5 5 5\n"
	     "now now now\nnow now now\n");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_terminal_is_asked_and_told_the_way_back),
		STORY(leave_asks_any_member_and_an_empty_log_leads_on),
		STORY(rollback_counts_back_and_undo_refuses_times),
		STORY(changed_content_never_looks_older),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
