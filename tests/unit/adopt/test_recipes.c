/* Tests the built-in recipes of `tallyctl adopt`, and how they combine with typed options.
 *
 * A recipe has the paths of a known service, and the commands that test, reload and verify it.
 * Typed options are those of the command line. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/tallyctl/child.h"
#include "ext/adopt/copy/recipe.h"

#include <stdlib.h>
#include <string.h>
#include <wordexp.h>

#define COUNT(rows) (sizeof(rows) / sizeof(*(rows)))

static void built_in_recipes_are_valid_and_sorted(void **state)
{
	const char *previous = "";
	wordexp_t words;

	(void)state;
	assert_non_null(recipe_find("nginx"));
	for (const struct recipe *r = recipe_list(); r->name; previous = r++->name) {
		struct copy_options o = *r->options;
		o.name = o.node = "any";
		if (!copy_options_check(&o))
			fail_msg("%s: %s", r->name, o.problem);
		assert_true(strcmp(previous, r->name) < 0);
		assert_int_equal(wordexp(o.command ? o.command : "true", &words, WRDE_NOCMD), 0);
		wordfree(&words);
	}
}

/* Each row has the text of a recipe, and the expected problem, if any. */
static void recipe_accepts_only_its_own_keys(void **state)
{
	static const char *const rows[][2] = {
		{"path=/a\nneeds=/b\nneeds=/c\ntest=t\ncommand=c\nreload=u\nverify=v\nexclude=x",
		 ""},
		{"reload = a\nreload = b", "line 2: this key appears too many times"},
		{"private = yes", "line 1: unknown key"},
		{"edits = publish", "line 1: unknown key"},
		{"rolling = yes", "line 1: unknown key"},
		{"name = a", "line 1: unknown key"},
		{"max-time = 1s", "line 1: unknown key"},
		{"node = /a", "line 1: unknown key"},
	};
	struct copy_options o;

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++) {
		copy_options_parse_recipe(rows[i][0], &o);
		assert_string_equal(o.problem, rows[i][1]);
		copy_options_free(&o);
	}
}

/* `first` and `second` are the paths of the copy. One match is enough. */
static void recipe_matches_paths_at_or_below_its_own(void **state)
{
	static const struct {
		const char *name, *first, *second;
		bool matches;
	} rows[] = {
		{"nginx", "/etc/nginx", NULL, .matches = true},
		{"nginx", "/etc/nginx/conf.d/a", NULL, .matches = true},
		{"nginx", "/etc/certs", "/etc/nginx", .matches = true},
		{"nginx", "/etc/nginx2", NULL, .matches = false},
		{"nginx", "/etc", NULL, .matches = false},
		{"sudo", "/etc/sudoers.d", NULL, .matches = true},
	};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++) {
		const struct copy_options o = {.paths = {rows[i].first, rows[i].second}};
		assert_int_equal(recipe_matches(recipe_find(rows[i].name), &o), rows[i].matches);
	}
}

/* The recipe's values are in lower case, and typed ones in upper case. A typed command, or another
 * unit than the recipe's (names_unit), replaces its command, reload and verification together. */
static void typed_options_replace_those_of_a_recipe(void **state)
{
	static const struct {
		struct copy_options typed;
		bool names_unit;
		const char *expected;
	} rows[] = {
		{{.test = NULL},
		 .names_unit = false,
		 .expected = "test = t\ncommand = c\nreload = u\nverify = v\n"},
		{{.test = "T"},
		 .names_unit = false,
		 .expected = "test = T\ncommand = c\nreload = u\nverify = v\n"},
		{{.verify = "V"},
		 .names_unit = false,
		 .expected = "test = t\ncommand = c\nreload = u\nverify = V\n"},
		{{.command = "C"}, .names_unit = false, .expected = "test = t\ncommand = C\n"},
		{{.reloads = {"other"}},
		 .names_unit = false,
		 .expected = "test = t\nreload = other\n"},
		{{.reloads = {"U"}},
		 .names_unit = true,
		 .expected = "test = t\ncommand = c\nreload = U\nverify = v\n"},
		{{.command = "C", .reloads = {"U"}},
		 .names_unit = true,
		 .expected = "test = t\ncommand = C\nreload = U\n"},
	};
	struct copy_options own = {.test = "t", .command = "c", .reloads = {"u"}, .verify = "v"};
	const struct recipe r = {.options = &own};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++) {
		struct copy_options o = rows[i].typed;
		const bool replaced = recipe_replaces_loading(&o, rows[i].names_unit);
		struct recipe_set set = {.uses = {{&r, replaced}}, .count = 1};
		struct writer text = {0};
		recipe_set_apply(&set, &o);
		copy_options_encode(&o, OPTIONS_FILE, &text);
		*(char *)memmem(text.data, text.size, "private", strlen("private")) = '\0';
		assert_string_equal((char *)text.data, rows[i].expected);
		writer_free(&text);
		recipe_set_free(&set);
	}
}

static int exit_status_of(const char *script)
{
	return child_run(&(struct ctl_options){0}, (char *[]){"sh", "-c", (char *)script, NULL}, 0);
}

/* Two recipes apply to one copy. An `exit 0` or a comment in the first must not skip the second. */
static void joined_scripts_run_until_one_fails(void **state)
{
	struct copy_options a = {
		.test = "exit 3", .command = "sh -c 'exit 0'", .verify = "exit 0 # stopped"};
	struct copy_options b = {.test = "true", .command = "sh -c 'exit 4'", .verify = "exit 5"};
	const struct recipe first = {.options = &a}, second = {.options = &b};
	struct recipe_set set = {.uses = {{&first, 0}, {&second, 0}}, .count = 2};
	struct copy_options o = {0};

	(void)state;
	recipe_set_apply(&set, &o);
	assert_string_equal(o.test, "(exit 3\n) && (true\n)");
	assert_int_equal(exit_status_of(o.test), 3);
	assert_int_equal(exit_status_of(o.command), 4);
	assert_int_equal(exit_status_of(o.verify), 5);
	recipe_set_free(&set);
}

static void recipe_is_recognized_among_joined_ones(void **state)
{
	const struct copy_options by_hand = {.test = "nginx -t", .reloads = {"nginx"}};
	struct recipe_set set = {0};
	struct copy_options o = {0};

	(void)state;
	for (const struct recipe *r = recipe_list(); r->name; r++)
		set.uses[set.count++].recipe = r;
	recipe_set_apply(&set, &o);
	for (const struct recipe *r = recipe_list(); r->name; r++) {
		assert_true(recipe_is_in(r, &o));
		assert_false(recipe_is_in(r, &by_hand));
	}
	recipe_set_free(&set);
}

/* The ssh recipe's scripts use a mark file in /run. A script that names this file, but is not
 * today's, comes from an older version. */
static void old_script_is_recognized_by_its_mark(void **state)
{
	const struct recipe *r = recipe_find("ssh");
	struct copy_options o = *r->options;

	(void)state;
	o.test = o.verify = "the user's own";
	assert_false(recipe_is_outdated_in(r, &o));
	o.command = "sh -c 'date +@%s.%6N >/run/tallyfs-ssh.mark'";
	assert_true(recipe_is_outdated_in(r, &o));
	assert_false(recipe_is_outdated_in(recipe_find("bind"), &o));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(built_in_recipes_are_valid_and_sorted),
		cmocka_unit_test(recipe_accepts_only_its_own_keys),
		cmocka_unit_test(recipe_matches_paths_at_or_below_its_own),
		cmocka_unit_test(typed_options_replace_those_of_a_recipe),
		cmocka_unit_test(joined_scripts_run_until_one_fails),
		cmocka_unit_test(recipe_is_recognized_among_joined_ones),
		cmocka_unit_test(old_script_is_recognized_by_its_mark),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
