/* Tests the forms in which people write the options file of a copy. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "ext/adopt/copy/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PLACE "path = /etc/app\nname = app\nnode = /data\n"
#define CLEAN PLACE "test = a\n\tb\nexclude = *.key\nprivate = yes\nedits = revert\n"

static bool parse(const char *text, struct copy_options *o)
{
	copy_options_parse(span_of_string(text), o);
	return copy_options_check(o);
}

static void ordinary_forms_equal_the_clean_one(void **state)
{
	static const char *const forms[] = {
		"\xef\xbb\xbfpath = /etc/app\r\nname = app\r\nnode = /data\r\n\r\ntest = "
		"a\r\n\tb\r\n"
		"exclude = *.key\r\nprivate = yes\r\nedits = revert\r\n",
		"Path=/etc/app/\n  NAME  =  app \nnode\t=\t/data/\ntest = a\n\tb  \n  # a comment\n"
		"Private = True\n\t\n\t# a = b\n\texclude =\t*.key\n; another\nedits = Revert",
		"path = '/etc/app'\nname = \"app\" # x\nnode = /data # x\ntest = a\n\tb\n"
		"exclude = '*.key' # 'x'\nexclude = # none\nprivate = yes\t#x\nedits = "
		"\"revert\"\n",
		"\tpath = /etc/app\n\tname = app\n\tnode = /data\n\ttest = a\n\t\tb\n"
		"\texclude = *.key # x\n\tprivate = on\n\tedits = revert\n"};
	static struct copy_options clean, o;

	(void)state;
	assert_true(parse(CLEAN, &clean));
	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
		if (!parse(forms[i], &o))
			fail_msg("%s: %s", forms[i], o.problem);
		assert_string_equal(copy_options_names(copy_options_differ(&o, &clean)).text, "");
		assert_string_equal(o.node, "/data");
		copy_options_free(&o);
	}
	copy_options_free(&clean);
}

static void what_would_not_work_as_meant_is_refused(void **state)
{
	static const char *const forms[][2] = {
		{PLACE "exclude = *.a,*.b", "a list"},
		{PLACE "exclude = a.key, b.key", "a list"},
		{PLACE "exclude = *.a *.b", "a list"},
		{PLACE "exclude = a.key b.key", "a list"},
		{PLACE "exclude = *.a\n\t*.b", "a list"},
		{PLACE "exclude = *.a ; x", "a list"},
		{PLACE "exclude = *.key secrets", "a list"},
		{PLACE "exclude = *.key# stays here", "a list"},
		{PLACE "exclude = *.key#c", "a comment"},
		{PLACE "exclude = *.key#", "a comment"},
		{PLACE "exclude = id_*#keys", "a comment"},
		{PLACE "exclude = *.[ch]#sources", "a comment"},
		{PLACE "exclude = secrets# stay here", "a comment"},
		{PLACE "exclude = secrets## stay here", "a comment"},
		{PLACE "max-time = 1M", "minutes or months"},
		{PLACE "exclude = *.a:*.b", "a list"},
		{PLACE "exclude = [\"*.a\"]", "a list"},
		{PLACE "exclude = [*.a]", "a list"},
		{PLACE "exclude = !*.conf", "negated"},
		{PLACE "exclude = '*.a' '*.b'", "line 4: text follows"},
		{PLACE "exclude = '*.a", "not closed"},
		{PLACE "exclude = \xe2\x80\x9c*.a\xe2\x80\x9d", "quotes"},
		{PLACE "exclude =\xc2\xa0*.a", "invisible"},
		{PLACE "exclude = *.{a,b}", "braces"},
		{PLACE "exclude = .*\\.key$", "regular expression"},
		{PLACE "exclude = .*\\.key", "regular expression"},
		{PLACE "exclude = .+\\.key", "regular expression"},
		{PLACE "exclude = [a-z]+.key", "regular expression"},
		{PLACE "exclude = key\\d+", "regular expression"},
		{PLACE "exclude = *.key\xe2\x80\x8b", "invisible"},
		{PLACE "exclude = *.key\xe2\x80\xaf", "invisible"},
		{PLACE "exclude = *.key\xe2\x80\x9d", "quotes"},
		{PLACE "exclude = \xc2\xab*.key\xc2\xbb", "quotes"},
		{PLACE "exclude = ssl/*.key", "not paths"},
		{PLACE "test = a\n\texclude = *.key", "remove the tab"},
		{PLACE "test = \"nginx -t\"", "quotes"},
		{PLACE "reload = nginx, haproxy", "not one unit"}};
	static struct copy_options o;

	(void)state;
	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
		if (parse(forms[i][0], &o) || !strstr(o.problem, forms[i][1]))
			fail_msg("%s: \"%s\"", forms[i][0], o.problem);
		copy_options_free(&o);
	}
}

static void unusual_names_stay_possible(void **state)
{
	static struct copy_options o;

	(void)state;
	assert_true(parse("path = /srv/disk #1\nname = app\nnode = /data\nexclude = #*#\n"
			  "exclude = *,v\nexclude = New Folder\nexclude = a\\,b\nexclude = a[,]b\n"
			  "exclude = \\{a}\nexclude = *:*\nexclude = \\!a\nexclude = [*?]*\n"
			  "exclude = *##*\nexclude = *.conf##web1\nexclude = .#*\nexclude = *#\n"
			  "exclude = *#*\nexclude = a\\#b\nexclude = a[#]b\nexclude = *[~#]\n"
			  "test = \"$X\" 'a b' # c\n",
			  &o));
	assert_string_equal(o.paths[0], "/srv/disk #1");
	assert_string_equal(o.excludes[0], "#*#");
	assert_string_equal(o.test, "\"$X\" 'a b' # c");
	copy_options_free(&o);
}

static void written_patterns_and_commands_read_back(void **state)
{
	static const char alphabet[] = "a* =#;'\"\\\t";
	static struct copy_options o, again;
	unsigned seed = 1;

	(void)state;
	for (int i = 0; i < 20000; i++) {
		char value[9] = "", command[32];
		for (int j = 0; j <= i % 8; j++)
			value[j] = alphabet[(size_t)rand_r(&seed) % strlen(alphabet)];
		snprintf(command, sizeof(command), "a%s\n%sb", value, value);
		o = (struct copy_options){.excludes = {value}, .test = command};
		copy_options_clone(&o, &again);
		assert_string_equal(again.problem, "");
		assert_string_equal(again.excludes[0], value);
		assert_string_equal(again.test, command);
		copy_options_free(&again);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ordinary_forms_equal_the_clean_one),
		cmocka_unit_test(what_would_not_work_as_meant_is_refused),
		cmocka_unit_test(unusual_names_stay_possible),
		cmocka_unit_test(written_patterns_and_commands_read_back),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
