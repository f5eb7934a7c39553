/* Tests how `adopt` merges a machine's options with the definition of a copy. Each test states the
 * definition, the options file and the command line, and expects the texts that result.
 *
 * The definition `d` is shared by all machines. It has the common options, and then a line such as
 * [n2] for each member, with that member's differences. `o` holds the options of this machine, n2.
 * The scopes LOCAL and ALL stand for --local and --all. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "ext/adopt/copy/definition.h"
#include "ext/adopt/copy/recipe.h"

#include <string.h>

#define PLACE "path = /etc/app\nname = app\n"
#define DEFAULTS "edits = keep\nprivate = no\nrolling = no\nmax-time = 5m\n"

static struct definition d;
static struct copy_options o;

static int clean_up(void **state)
{
	(void)state;
	definition_free(&d);
	copy_options_free(&o);
	d = (struct definition){0};
	o = (struct copy_options){0};
	return 0;
}

/* Gives n2 the definition with the common lines `text`, and options with the lines `local`. */
static void given(const char *text, const char *local)
{
	struct writer lines = {0};

	clean_up(NULL);
	writer_line(&d.text, PLACE "private = no\nmax-time = 5m\n%s", text);
	writer_u8(&d.text, '\0');
	definition_parse(&d, "n2");
	d.common.edits_text = d.common.edits_text ? d.common.edits_text : "keep";
	writer_line(&lines, "%s%s", strstr(local, "path =") ? "name = app\n" : PLACE, local);
	copy_options_parse(span_of_writer(&lines), &o);
	o.node = "data";
	assert_true(copy_options_check(&o));
	writer_free(&lines);
}

/* Runs the merge of an adopt whose command line has set the keys in `typed`; their values are in
 * `o` already. Returns 0, or the keys that contradict the definition. */
static unsigned merge(enum definition_scope scope, unsigned typed)
{
	return definition_merge(&d, &o,
				&(struct definition_request){.scope = scope, .typed = typed});
}

/* Does the same for a machine that does not have the copy yet. */
static unsigned merge_first(enum definition_scope scope, unsigned typed)
{
	return definition_merge(
		&d, &o,
		&(struct definition_request){.scope = scope, .typed = typed, .is_first = true});
}

/* Returns the lines of `text` that have no default value. */
static const char *without_defaults(const char *text)
{
	static char out[4096];
	char *end = out;

	for (size_t size; *text; text += size) {
		size = strcspn(text, "\n") + 1;
		if (!memmem(PLACE DEFAULTS, sizeof(PLACE DEFAULTS), text, size))
			end = mempcpy(end, text, size);
	}
	*end = '\0';
	return out;
}

/* Returns the text of the definition as n2 would store it. */
static const char *stored(void)
{
	definition_encode(&d, "n2");
	return without_defaults((const char *)d.text.data);
}

static const char *options_file(void)
{
	struct writer text = {0};

	copy_options_encode(&o, OPTIONS_DEFINED, &text);
	writer_u8(&text, '\0');
	const char *result = without_defaults((const char *)text.data);
	writer_free(&text);
	return result;
}

static void plain_adopt_takes_the_common_options_and_its_own(void **state)
{
	(void)state;
	given("test = t\nexclude = a\n[n1]\nverify = v\n[n2]\nedits = revert\nexclude = b", "");
	assert_int_equal(merge_first(SCOPE_DEFAULT, 0), 0);
	assert_string_equal(options_file(), "test = t\nedits = revert\nexclude = a\nexclude = b\n");
	assert_string_equal(stored(), "test = t\nexclude = a\n[n1]\nverify = v\n"
				      "[n2]\nedits = revert\nexclude = b\n");
}

static void first_adopt_cannot_change_the_definition_by_default(void **state)
{
	(void)state;
	given("test = t\ncommand = c\n[n1]", "test = other\ncommand = c");
	assert_int_equal(merge_first(SCOPE_DEFAULT, OPTION_TEST | OPTION_COMMAND), OPTION_TEST);
	assert_string_equal(d.common.test, "t");
	assert_false(d.listed);

	assert_int_equal(merge_first(SCOPE_ALL, OPTION_TEST | OPTION_COMMAND), 0);
	assert_string_equal(stored(), "test = other\ncommand = c\n[n1]\n[n2]\n");
}

static void typed_option_changes_the_definition_and_the_rest_is_taken(void **state)
{
	(void)state;
	given("test = t\ncommand = new\n[n2]\n[n3]\ntest = theirs", "test = typed\ncommand = old");
	merge(SCOPE_DEFAULT, OPTION_TEST);
	assert_string_equal(options_file(), "test = typed\ncommand = new\n");
	assert_string_equal(stored(), "test = typed\ncommand = new\n[n2]\n[n3]\ntest = theirs\n");
}

static void repeating_a_local_option_leaves_it_local(void **state)
{
	(void)state;
	given("[n2]\nedits = publish", "edits = publish");
	merge(SCOPE_DEFAULT, OPTION_EDITS);
	assert_string_equal(stored(), "[n2]\nedits = publish\n");

	merge(SCOPE_ALL, OPTION_EDITS);
	assert_string_equal(stored(), "edits = publish\n[n2]\n");
}

/* An empty value in n2's section overrides the common one. */
static void local_absence_of_commands_outlasts_a_new_common_one(void **state)
{
	(void)state;
	given("test = t\n[n1]", "");
	merge_first(SCOPE_LOCAL, OPTIONS_COMMANDS);
	assert_string_equal(
		stored(),
		"test = t\n[n1]\n[n2]\ntest =\ncommand =\nreload =\nrestart =\nverify =\n");

	given("test = t\ncommand = later\n[n2]\ntest =\ncommand =", "");
	merge(SCOPE_DEFAULT, 0);
	assert_string_equal(options_file(), "");
}

/* With no key typed, --all makes the options file the common definition, and --local stores its
 * differences for n2. */
static void all_and_local_without_options_stand_for_the_file(void **state)
{
	(void)state;
	given("test = t\nexclude = a\nexclude = b\n[n2]\nverify = v", "exclude = b");
	merge(SCOPE_ALL, 0);
	assert_string_equal(stored(), "exclude = b\n[n2]\n");

	given("test = t\nexclude = a\n[n2]\nverify = v\nexclude = b", "command = c");
	merge(SCOPE_LOCAL, 0);
	assert_string_equal(options_file(), "command = c\nexclude = a\n");
	assert_string_equal(stored(), "test = t\nexclude = a\n[n2]\ncommand = c\ntest =\n");
}

/* n2 excludes "database", which the definition lacks. That becomes a local pattern. */
static void definition_never_removes_a_pattern(void **state)
{
	(void)state;
	given("exclude = cache\n[n1]\n[n2]", "exclude = database");
	merge(SCOPE_DEFAULT, 0);
	assert_string_equal(options_file(), "exclude = database\nexclude = cache\n");
	assert_string_equal(stored(), "exclude = cache\n[n1]\n[n2]\nexclude = database\n");
}

/* A pattern that was local becomes common only if it is typed with --all. */
static void new_pattern_is_shared_without_the_local_ones(void **state)
{
	(void)state;
	given("[n2]\nexclude = mine", "exclude = mine\nexclude = new");
	merge(SCOPE_DEFAULT, OPTION_EXCLUDE);
	assert_string_equal(stored(), "exclude = new\n[n2]\nexclude = mine\n");

	given("[n2]\nexclude = mine\nexclude = typed", "exclude = mine\nexclude = typed");
	definition_merge(&d, &o,
			 &(struct definition_request){.scope = SCOPE_ALL,
						      .typed = OPTION_EXCLUDE,
						      .patterns = (const char *[]){"typed", NULL}});
	assert_string_equal(stored(), "exclude = typed\n[n2]\nexclude = mine\n");
}

/* `kept` names the keys that the machine must not take from the definition. */
static void kept_keys_are_not_taken(void **state)
{
	(void)state;
	given("command = c\nedits = publish\nrolling = yes", "");
	definition_merge(&d, &o,
			 &(struct definition_request){.kept = OPTION_EDITS | OPTION_ROLLING});
	assert_string_equal(options_file(), "command = c\n");
}

/* definition_enlist lists a copy from before there were definitions. Its other differences are not
 * stored, and so get reported. */
static void old_copy_owns_only_its_paths_and_edits(void **state)
{
	(void)state;
	given("test = t\n[n1]", "path = /opt/app\nedits = publish\ncommand = c\nexclude = a");
	definition_enlist(&d, &o);
	assert_string_equal(stored(), "test = t\n[n1]\n[n2]\npath = /opt/app\nedits = publish\n");
	assert_int_equal(copy_options_differ(&o, &d.wanted),
			 OPTION_TEST | OPTION_COMMAND | OPTION_EXCLUDE);
}

static void first_old_copy_does_not_impose_its_edits(void **state)
{
	(void)state;
	given("", "edits = publish\ncommand = c");
	definition_free(&d);
	d = (struct definition){0};
	definition_create(&d, &o);
	definition_enlist(&d, &o);
	assert_string_equal(stored(), "command = c\n[n2]\nedits = publish\n");
}

static void equal_durations_and_reordered_patterns_do_not_differ(void **state)
{
	(void)state;
	given("exclude = a\nexclude = b", "exclude = b\nexclude = a\nmax-time = 300s");
	assert_int_equal(copy_options_differ(&o, &d.wanted), 0);
}

static void value_cannot_forge_the_line_of_a_member(void **state)
{
	(void)state;
	given("[n2]", "");
	o.test = "true\n[n3]\ncommand = forged";
	merge(SCOPE_ALL, OPTION_TEST);
	definition_encode(&d, "n2");
	assert_true(definition_lists(&d, "n2"));
	assert_false(definition_lists(&d, "n3"));
	assert_false(definition_lists(&d, "n"));
}

/* n4 gets the section of n3. Removing n3 must spare n30. */
static void lines_move_to_another_name(void **state)
{
	char name[STORE_NAME_MAX];
	size_t at = 0;

	(void)state;
	given("[n1]\n[n3]\nedits = revert\n[n30]", "");
	definition_list_like(&d, "n4", "n3");
	definition_unlist(&d, "n3");
	definition_unlist(&d, "n1");
	assert_string_equal(without_defaults((const char *)d.text.data),
			    "[n30]\n[n4]\nedits = revert\n");
	assert_true(definition_next_member(&d, &at, name));
	assert_true(definition_next_member(&d, &at, name));
	assert_string_equal(name, "n4");
	assert_false(definition_next_member(&d, &at, name));
}

/* A key of a later version matters only in n2's own section, and not in that of n1. */
static void unknown_key_makes_the_definition_unusable(void **state)
{
	(void)state;
	given("[n1]\nfuture = 1\n[n2]", "");
	assert_string_equal(d.wanted.problem, "");
	given("[n1]\n[n2]\nfuture = 1", "");
	assert_non_null(strstr(d.wanted.problem, "unknown key"));
}

/* A recipe is a built-in set of commands. The definition keeps its name through a change of
 * patterns, but not of the test. */
static void recipe_is_remembered_until_the_commands_change(void **state)
{
	(void)state;
	given("[n2]", "");
	d.common.paths[0] = "/etc/nginx";
	copy_options_take(&o, recipe_find("nginx")->options, OPTIONS_COMMANDS);
	merge(SCOPE_ALL, OPTIONS_COMMANDS);
	assert_non_null(strstr(stored(), "\nrecipe = nginx\n"));

	given("test = of an older version\nrecipe = nginx\n[n2]", "exclude = a");
	merge(SCOPE_DEFAULT, OPTION_EXCLUDE);
	assert_string_equal(d.common.recipes[0], "nginx");
	o.test = "typed";
	merge(SCOPE_DEFAULT, OPTION_TEST);
	assert_null(d.common.recipes[0]);
}

/* An older version has accepted this pattern. */
static void all_corrects_a_pattern_that_is_now_refused(void **state)
{
	(void)state;
	given("exclude = *.a,*.b\n[n2]", "exclude = *.a\nexclude = *.b\n");
	assert_string_equal(d.wanted.problem, "");
	assert_int_equal(merge(SCOPE_ALL, /*typed=*/0), 0);
	assert_true(copy_options_check(&o));
	assert_false(copy_options_lists(d.common.excludes, "*.a,*.b"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_teardown(name, clean_up)
	const struct CMUnitTest tests[] = {
		TEST(plain_adopt_takes_the_common_options_and_its_own),
		TEST(all_corrects_a_pattern_that_is_now_refused),
		TEST(first_adopt_cannot_change_the_definition_by_default),
		TEST(typed_option_changes_the_definition_and_the_rest_is_taken),
		TEST(repeating_a_local_option_leaves_it_local),
		TEST(local_absence_of_commands_outlasts_a_new_common_one),
		TEST(all_and_local_without_options_stand_for_the_file),
		TEST(definition_never_removes_a_pattern),
		TEST(new_pattern_is_shared_without_the_local_ones),
		TEST(kept_keys_are_not_taken),
		TEST(old_copy_owns_only_its_paths_and_edits),
		TEST(first_old_copy_does_not_impose_its_edits),
		TEST(equal_durations_and_reordered_patterns_do_not_differ),
		TEST(value_cannot_forge_the_line_of_a_member),
		TEST(lines_move_to_another_name),
		TEST(unknown_key_makes_the_definition_unusable),
		TEST(recipe_is_remembered_until_the_commands_change),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
