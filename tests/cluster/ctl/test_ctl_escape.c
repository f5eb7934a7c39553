/* Tests that tallyctl sends a terminal no control character that a user chose. A pipe gets the
 * exact bytes. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"
#include "tests/lib/terminal.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* "Reset colours" in three encodings: with ESC, with CSI in UTF-8, and with CSI as one byte. */
#define CONTROLS "\033[m\302\233m\233m\rz"
#define ESCAPED "\\033[m\\302\\233m\\233m\\rz"

static const char *command(const struct cluster *c, const char *arguments)
{
	return formatted("%s --endpoints %s %s", tallyctl_binary(), c->nodes[0].data, arguments);
}

/* The terminal must show `text`. Colours are off, so the output must have no escape sequence. */
static void assert_terminal_shows(const struct cluster *c, const char *arguments, const char *text)
{
	const char *script = formatted("NO_COLOR=1 %s; echo THE-END", command(c, arguments));
	const char *const argv[] = {"sh", "-c", script, NULL};
	struct terminal t;

	assert_int_equal(terminal_start(&t, ".", c->dir, argv), 0);
	assert_true(terminal_shows(&t, "THE-END", CLUSTER_WAIT_MS));
	const char *shown = intern(t.text);
	assert_int_equal(terminal_end(&t, CLUSTER_WAIT_MS), 0);
	if (strpbrk(shown, "\033\233") || strstr(shown, "\rz") || !strstr(shown, text))
		cluster_fail("%s shows: %s", arguments, shown);
}

/* Returns what the command writes into a pipe. */
static const char *piped(const struct cluster *c, const char *arguments)
{
	struct run_result r;
	run_shell(&r, "%s", command(c, arguments));
	assert_int_equal(r.status, 0);
	const char *out = intern(r.out);
	run_result_free(&r);
	return out;
}

static struct cluster *cluster_with_file(const char *name, const char *content)
{
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_int_equal(file_write(path("%s/%s", c->nodes[0].mount, name), content), 0);
	return c;
}

static void get_escapes_control_characters_only_on_a_terminal(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_file("f", "a b\t\\ \303\251\n" CONTROLS);
	assert_terminal_shows(c, "get f", "a b\t\\ \303\251\r\n" ESCAPED);
	assert_terminal_shows(c, "get f --prefix", ESCAPED);
	assert_string_equal(piped(c, "get f"), "a b\t\\ \303\251\n" CONTROLS);
}

static void diff_escapes_lines_and_link_targets(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_file("f", CONTROLS "\n");
	assert_int_equal(symlink("to" CONTROLS, path("%s/link", c->nodes[0].mount)), 0);
	assert_terminal_shows(c, "diff 1", "\n+" ESCAPED "\r\n");
	assert_terminal_shows(c, "diff 1", "\n+to" ESCAPED "\r\n");
	assert_non_null(strstr(piped(c, "diff 1"), "\n+" CONTROLS "\n"));
}

static void listings_escape_file_names_only_on_a_terminal(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_file("f\n" CONTROLS, "text\n");
	assert_terminal_shows(c, "get f --prefix --keys-only", "f\\n" ESCAPED);
	assert_terminal_shows(c, "diff 1", "+++ \"f\\n" ESCAPED);
	assert_terminal_shows(c, "log", "f\\n" ESCAPED);
	assert_terminal_shows(c, "rollback / 1 --dry-run", "f\\n" ESCAPED);
	assert_string_equal(piped(c, "get f --prefix --keys-only"), "f\n" CONTROLS "\n");
}

/* \302\233 is the control character U+009B. \302\240 is U+00A0, the first character after the
 * controls, which stays as it is. */
static void json_escapes_c1_controls(void **state)
{
	(void)state;
	struct cluster *c = cluster_with_file("f\302\233m", "\302\233m\302\240");
	assert_terminal_shows(c, "--output json get f --prefix --keys-only", "\"f\\u009bm\"");
	assert_terminal_shows(c, "--output json get f --prefix", "\"\\u009bm\302\240\"");
	assert_terminal_shows(c, "--output json log", "\"f\\u009bm\"");
}

/* A name that ends in @1 is reserved, so the publish fails with a message that quotes it. */
static void error_messages_hide_control_characters(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_int_equal(mkdir(path("%s/tree", c->dir), 0755), 0);
	assert_int_equal(file_write(path("%s/tree/f\n" CONTROLS "@1", c->dir), "a reserved name"),
			 0);
	assert_terminal_shows(c, formatted("publish %s/tree --to to", c->dir), "f??[m??m?m?z");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(get_escapes_control_characters_only_on_a_terminal),
		STORY(diff_escapes_lines_and_link_targets),
		STORY(listings_escape_file_names_only_on_a_terminal),
		STORY(json_escapes_c1_controls),
		STORY(error_messages_hide_control_characters),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
