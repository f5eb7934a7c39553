/* Tests the files that init and join edit: the node's configuration, and etckeeper's .gitignore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/tallyctl/service/env_file.h"
#include "ext/setup/ctl/etckeeper.h"
#include "cmd/tallyctl/service/service_conf.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char dir[] = "/tmp/tallyfs-config-XXXXXX";

static void put(const char *name, const char *text)
{
	FILE *f = fopen(name, "we");

	assert_non_null(f);
	fputs(text, f);
	assert_int_equal(fclose(f), 0);
}

static const char *get(const char *name)
{
	static char text[4096];
	FILE *f = fopen(name, "re");

	assert_non_null(f);
	text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
	fclose(f);
	return text;
}

/* The fields are the directory, the instance, DATA, the mount point and the options. */
static void a_new_configuration_has_comments_and_reads_back(void **state)
{
	static struct service_conf c = {".", "m", "/data", "/a b", "name=n1", "", ""};

	(void)state;
	assert_int_equal(service_conf_create(&c, (struct span){"key", 3}), 0);
	assert_non_null(strstr(get("m.conf"), "\n#     systemctl restart tallyfs@m\n"));
	assert_int_equal(service_conf_read(&c), 0);
	assert_string_equal(c.data, "/data");
	assert_string_equal(c.mountpoint, "/a b");
	assert_string_equal(c.options, "name=n1");
	assert_int_equal(service_conf_delete(&c), 0);
}

/* Only the last OPTIONS line counts, as in a shell. The rewrite merges the two, and keeps the
 * comment and KEEP. */
static void new_options_preserve_the_lines_of_the_operator(void **state)
{
	static struct service_conf c = {.dir = ".", .instance = "m"};

	(void)state;
	put("m.conf", "DATA=/data\n# OPTIONS=old\nOPTIONS=a\nOPTIONS=b\nKEEP=30");
	assert_int_equal(service_conf_read(&c), 0);
	option_list_merge(c.options, "ro");
	assert_int_equal(service_conf_replace(&c), 0);
	assert_string_equal(get("m.conf"), "DATA=/data\n# OPTIONS=old\nOPTIONS=b,ro\nKEEP=30\n");
	assert_int_equal(service_conf_delete(&c), 0);
}

static void a_quoted_comma_stays_within_its_option(void **state)
{
	static char list[NODE_OPTIONS_BYTES] = "context=\"u:r:t:s0:c1,c2\",ro";
	char value[PATH_MAX];

	(void)state;
	option_list_merge(list, "context=\"u:r:t:s0:c3,c4\"");
	assert_string_equal(list, "ro,context=\"u:r:t:s0:c3,c4\"");
	assert_true(option_list_get(list, "context", value));
	assert_string_equal(value, "\"u:r:t:s0:c3,c4\"");
	option_list_remove(list, "context");
	assert_string_equal(list, "ro");
}

static void ordinary_forms_mean_the_same_before_and_after_a_rewrite(void **state)
{
	static const char *const forms[] = {
		"  DATA = /no/data \n\tOPTIONS\t=\tro,quota=8G\t\n",
		"# a comment\r\n\r\nDATA=/no/data\r\nOPTIONS=ro,quota=8G\r\n",
		"\xef\xbb\xbf# a comment\n; another\nDATA=/no/data/\nOPTIONS=ro,quota=8G",
		"DATA='//no/./x/../data'\nOPTIONS=\"RO, quota = 8G,\"\n",
		"DATA=/old\nDATA=\"/no\"'/data'\nOPTIONS=ro,\\\n  quota=8G\n",
		"DATA=/no/data\nOPTIONS='ro,\n  quota=8G'\nNOTE='\nDATA=/quoted\n'\n"};
	static struct service_conf c = {.dir = ".", .instance = "m"};

	(void)state;
	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
		put("m.conf", forms[i]);
		for (int rewritten = 0; rewritten < 2; rewritten++) {
			assert_int_equal(service_conf_read(&c), 0);
			assert_string_equal(c.problem, "");
			assert_string_equal(c.data, "/no/data");
			assert_string_equal(c.options, "ro,quota=8G");
			assert_int_equal(service_conf_replace(&c), 0);
		}
		assert_null(strchr(get("m.conf"), '\r'));
	}
	assert_int_equal(service_conf_delete(&c), 0);
}

static void a_line_that_systemd_would_misread_is_named(void **state)
{
	static const char *const forms[][2] = {
		{"DATA=/d\nOPTIONS=secret=/k\nOPTIONS=inotify\n", "lacks secret="},
		{"DATA=/d\nOPTION=secret=/k\n", "lacks secret="},
		{"DATA=/d\nexport OPTIONS=ro\n", "line 2: systemd would ignore it"},
		{"DATA=/d\noptions=ro\n", "line 2: systemd would ignore this name"},
		{"\xef\xbb\xbf"
		 "DATA=/d\n",
		 "line 1: systemd does not skip the byte order mark"},
		{"DATA=/d # the data\n", "line 1: systemd would take the comment"},
		{"DATA='/d' # the data\n", "line 1: systemd would take the comment"},
		{"DATA=/d\r\nOPTIONS=ro,\\\r\nnoexec\r\n", "line 2: a backslash before CRLF"},
		{"# C:\\\nDATA=/d\n", "line 1: before version 254"},
		{"DATA=/d\nOPTIONS='ro\n", "line 2: a quote is not closed"},
		{"DATA=/d\nOPTIONS=ro,\nnoexec\n", "line 3: expected NAME=VALUE"},
		{"DATA=$HOME/d\n", "line 1: give an absolute path"},
		{"DATA=/caf\xe9\n", "line 1: systemd needs UTF-8"},
		{"#DATA=/d\n", "DATA= is missing"}};
	static struct service_conf c = {.dir = ".", .instance = "m"};
	static struct error why;

	(void)state;
	put("other.conf", "the file of another program");
	assert_int_equal(service_conf_check(dir, &why), 0);
	put("m.key", "");
	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
		put("m.conf", forms[i][0]);
		assert_int_equal(service_conf_check(dir, &why), -EINVAL);
		if (!strstr(why.text, forms[i][1]))
			fail_msg("%s: %s", forms[i][0], why.text);
	}
	assert_int_equal(service_conf_delete(&c), 0);
	assert_int_equal(unlink("other.conf"), 0);
}

static void any_written_value_reads_back(void **state)
{
	static const char alphabet[] = "ab =#;'\"\\$`\t\r\n";
	unsigned seed = 1;

	(void)state;
	for (int i = 0; i < 20000; i++) {
		char value[9] = "";
		struct env_file f = {0};
		struct env_line line;
		for (int j = 0; j < i % 9; j++)
			value[j] = alphabet[(size_t)rand_r(&seed) % strlen(alphabet)];
		env_file_write(&f.text, "NAME", value);
		writer_u8(&f.text, '\0');
		f.at = (const char *)f.text.data;
		assert_true(env_file_next(&f, &line));
		assert_true(!line.problem && !line.has_comment);
		assert_string_equal(line.value, value);
		assert_false(env_file_next(&f, &line));
		env_file_close(&f);
	}
}

/* The patterns in `covering` ignore a/shared, and those in `others` do not. An added name is
 * escaped, and keeps the last line (*.old) intact. */
static void gitignore_is_understood_and_extended_but_never_created(void **state)
{
	static const char *const covering[] = {"/a/shared\n", "shared/", "a/shared/*", "/a/",
					       "sh*"};
	static const char *const others[] = {"/shared",         "#shared",        "shared.local",
					     "shared\n!shared", "a/shared/*.bak", "\n/\n*.old"};

	(void)state;
	assert_int_equal(etckeeper_ignore(".", "shared"), -ENOENT);
	for (size_t i = 0; i < sizeof(covering) / sizeof(*covering); i++) {
		put(".gitignore", covering[i]);
		assert_true(etckeeper_ignores(".", "a/shared"));
	}
	for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++) {
		put(".gitignore", others[i]);
		assert_false(etckeeper_ignores(".", "a/shared"));
	}
	assert_int_equal(etckeeper_ignore(".", "a[1]"), 0);
	assert_true(etckeeper_ignores(".", "a[1]"));
	assert_true(etckeeper_ignores(".", "x.old"));
	assert_int_equal(unlink(".gitignore"), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_configuration_has_comments_and_reads_back),
		cmocka_unit_test(new_options_preserve_the_lines_of_the_operator),
		cmocka_unit_test(a_quoted_comma_stays_within_its_option),
		cmocka_unit_test(ordinary_forms_mean_the_same_before_and_after_a_rewrite),
		cmocka_unit_test(a_line_that_systemd_would_misread_is_named),
		cmocka_unit_test(any_written_value_reads_back),
		cmocka_unit_test(gitignore_is_understood_and_extended_but_never_created),
	};

	if (!mkdtemp(dir) || chdir(dir) != 0)
		return 1;
	const int failed = cmocka_run_group_tests(tests, NULL, NULL);
	return rmdir(dir) == 0 ? failed : 1;
}
