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
#define RAW "\033[m\302\233m\233m\rz"
#define SHOWN "\\033[m\\302\\233m\\233m\\rz"

static const char *command(const struct cluster *c, const char *arguments)
{
	return path("%s --endpoints %s %s", tallyctl_binary(), c->nodes[0].data, arguments);
}

/* The terminal must show `text`. Colours are off, so the output must have no escape sequence. */
static void expect_shown(const struct cluster *c, const char *arguments, const char *text)
{
	const char *script = path("NO_COLOR=1 %s; echo THE-END", command(c, arguments));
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
	run_done(&r);
	return out;
}

static struct cluster *cluster_with(const char *name, const char *content)
{
	struct cluster *c = cluster_up(1, NULL);
	assert_int_equal(file_write(path("%s/%s", c->nodes[0].mount, name), content), 0);
	return c;
}

static void get_escapes_values(void **state)
{
	(void)state;
	struct cluster *c = cluster_with("f", "a b\t\\ \303\251\n" RAW);
	expect_shown(c, "get f", "a b\t\\ \303\251\r\n" SHOWN);
	expect_shown(c, "get f --prefix", SHOWN);
	assert_string_equal(piped(c, "get f"), "a b\t\\ \303\251\n" RAW);
}

static void diff_escapes_lines_and_link_targets(void **state)
{
	(void)state;
	struct cluster *c = cluster_with("f", RAW "\n");
	assert_int_equal(symlink("to" RAW, path("%s/link", c->nodes[0].mount)), 0);
	expect_shown(c, "diff 1", "\n+" SHOWN "\r\n");
	expect_shown(c, "diff 1", "\n+to" SHOWN "\r\n");
	assert_non_null(strstr(piped(c, "diff 1"), "\n+" RAW "\n"));
}

static void listings_escape_names(void **state)
{
	(void)state;
	struct cluster *c = cluster_with("f\n" RAW, "text\n");
	expect_shown(c, "get f --prefix --keys-only", "f\\n" SHOWN);
	expect_shown(c, "diff 1", "+++ f\\n" SHOWN);
	expect_shown(c, "log", "f\\n" SHOWN);
	expect_shown(c, "rollback / 1 --dry-run", "f\\n" SHOWN);
	assert_string_equal(piped(c, "get f --prefix --keys-only"), "f\n" RAW "\n");
}

static void json_escapes_c1_controls(void **state)
{
	(void)state;
	struct cluster *c = cluster_with("f\302\233m", "\302\233m\302\240");
	expect_shown(c, "--output json get f --prefix --keys-only", "\"f\\u009bm\"");
	expect_shown(c, "--output json get f --prefix", "\"\\u009bm\302\240\"");
	expect_shown(c, "--output json log", "\"f\\u009bm\"");
}

static void error_messages_hide_control_characters(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, NULL);
	assert_int_equal(mkdir(path("%s/tree", c->dir), 0755), 0);
	assert_int_equal(file_write(path("%s/tree/f\n" RAW "@1", c->dir), "a reserved name"), 0);
	expect_shown(c, path("publish %s/tree to", c->dir), "f??[m??m?m?z");
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(get_escapes_values),
		STORY(diff_escapes_lines_and_link_targets),
		STORY(listings_escape_names),
		STORY(json_escapes_c1_controls),
		STORY(error_messages_hide_control_characters),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
