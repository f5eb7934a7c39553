/* Tests the options --message and --wait, which publish, undo and rollback share.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 *   Likewise for n2 and so on.
 * - assert_script_prints requires success and exactly the given output.
 * - $ctl is the path of tallyctl.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write. */
#include "store/tables/draft.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/shell_tests.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { N1, N2 };

/* A message must be one line without NUL, of at most MVCC_MESSAGE_MAX bytes. The step is the
 * request that commits a publish. */
static void a_node_rejects_a_step_with_an_invalid_message(void **state)
{
	(void)state;
	char text[MVCC_MESSAGE_MAX + 1];
	memset(text, 'x', sizeof(text));
	const struct span invalid[] = {{"a\nb", 3}, {"a\0b", 3}, {text, sizeof(text)}};
	for (size_t i = 0; i < sizeof(invalid) / sizeof(*invalid); i++) {
		struct draft_step step = {.verb = DRAFT_COMMIT, .message = invalid[i]};
		struct writer w = {0};
		draft_step_encode(&w, &step);
		assert_int_equal(draft_step_decode(span_of_writer(&w), &step), -EBADMSG);
		writer_free(&w);
	}
}

/* The script publishes top/web with the message "visible", and then top with "hidden". The mirror
 * gets the new mode of top, but only the first message, also after a restart. */
static void a_mirror_gets_only_the_messages_of_its_paths(void **state)
{
	(void)state;
	struct cluster *c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	assert_script_prints(c, "change top/web", "");
	mirror_up(c, mirror_key_file(c, N1, "web --only top/web"), /*upstreams=*/"1",
		  DEFAULT_OPTIONS);
	assert_script_prints(c, "publish_inside_and_next_to_the_mirrored_path", "");
	mirror_sync(c, N2);
	assert_int_equal(node_terminate(c, N2), 0);
	node_start(c, N2);
	assert_script_prints(c, "stat -c %a $m2/top; messages ctl2 log --all", "751\nvisible\n");
}

/* `change` publishes with a message, and `messages` prints those of a log, newest first. The
 * restored n1 has no old log entries, so the new member n2 needs a snapshot. */
static void messages_survive_a_restore_and_a_catch_up_by_snapshot(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "timeout=30s");
	struct cluster_node *first = &c->nodes[N1];
	assert_script_succeeds(c, "change app -m one; change app -m two; ctl1 snapshot save snap");
	assert_int_equal(node_terminate(c, N1), 0);
	assert_script_succeeds(c, "rm -r $d1; $ctl snapshot restore snap $d1");
	first->port = free_port();
	snprintf(first->options, sizeof(first->options), "listen=127.0.0.1:%d", first->port);
	node_start(c, N1);
	assert_script_prints(c, "messages ctl1 log", "two\none\n");

	assert_script_prints(c, formatted("eventually grep -q :%d $m1/@members", first->port), "");
	cluster_add_node(c);
	c->nodes[N2].port = free_port();
	assert_script_succeeds(
		c, formatted("ctl1 member add n2 127.0.0.1:%d 2>&1", c->nodes[N2].port));
	node_start(c, N2);
	assert_script_prints(c, "messages ctl2 log", "two\none\n");
	assert_script_prints(c, formatted("grep -q 'installed a snapshot' %s", c->nodes[N2].log),
			     "");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_node_rejects_a_step_with_an_invalid_message),
		STORY(a_mirror_gets_only_the_messages_of_its_paths),
		STORY(messages_survive_a_restore_and_a_catch_up_by_snapshot),
	};
	return RUN_SHELL_AND_C_TESTS(tests);
}
