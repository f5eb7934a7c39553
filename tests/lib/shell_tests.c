/* Reads the declarations of a program's shell file, and turns them into cmocka tests. */
#include "tests/lib/shell_tests.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/mirrors.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DECLARATION "# TEST:"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"
#define SETUPS_MAX 16
#define LINES_MAX 4096
#define TESTS_MAX 256

struct shell_test {
	const char *name;
	const struct shell_setup *setup;
	int count;
	const char *options;
};

struct shell_file {
	const char *path;
	char *lines[LINES_MAX];
	int line_count;
	char *c_source; /* The text of test_NAME.c, or NULL if there is none. */
};

static struct cluster *stopped_cluster(int count, const char *options)
{
	skip_unless_mounts_work();
	return cluster_new(count, options);
}

static struct cluster *empty_machines(int count, const char *options)
{
	skip_unless_mounts_work();
	for (int i = 0; i < count; i++) {
		setenv(path("RAFT_PORT_%c", 'a' + i), formatted("%d", free_port()), 1);
		setenv(path("CLIENT_PORT_%c", 'a' + i), formatted("%d", free_port()), 1);
	}
	return cluster_new(1, options);
}

/* The entry after the last has no name. */
static struct shell_setup setups[SETUPS_MAX + 1] = {
	{.name = "cluster_up", .start = cluster_up},
	{.name = "cluster_shared", .start = cluster_shared, .teardown = cluster_leave},
	{.name = "mirrors_cluster", .start = mirrors_cluster},
	{.name = "cluster_new", .start = stopped_cluster},
	{.name = "empty_machines", .start = empty_machines},
};

/* Returns the setup of this name, or else the first free entry. */
static struct shell_setup *find_setup(const char *name)
{
	struct shell_setup *setup = setups;
	while (setup->name && strcmp(setup->name, name) != 0)
		setup++;
	return setup;
}

void shell_setup_add(struct shell_setup setup)
{
	struct shell_setup *entry = find_setup(setup.name);
	assert_true(!entry->name && entry < setups + SETUPS_MAX);
	*entry = setup;
}

static _Noreturn void refuse(const struct shell_file *file, int line, const char *why)
{
	fprintf(stderr, "%s:%d: error: %s; see tests/lib/shell_tests.h\n", file->path, line + 1,
		why);
	exit(2);
}

/* The program BUILD/tests/cluster/FOLDER/NAME has the sources tests/cluster/FOLDER/NAME.*. */
static void load_sources(struct shell_file *file)
{
	const char *program = strstr(program_invocation_name, "tests/cluster/");
	size_t size;
	char *text = program ? file_load(path("%s.sh", program), &size) : NULL;

	if (!text) {
		fprintf(stderr,
			"cannot find the shell file of %s: run it from the top of the tree\n",
			program_invocation_name);
		exit(2);
	}
	file->path = path("%s.sh", program);
	file->c_source = file_load(path("%s.c", program), &size);
	while (text) {
		if (file->line_count == LINES_MAX)
			refuse(file, LINES_MAX, "the file is too long");
		file->lines[file->line_count++] = strsep(&text, "\n");
	}
}

/* Returns the name of the function whose definition begins in this line, or NULL. */
static const char *defined_function(const char *line)
{
	const int length = (int)strspn(line, NAME_CHARACTERS);
	const char *rest = line + length + strspn(line + length, " ");
	return length > 0 && strncmp(rest, "()", 2) == 0 ? formatted("%.*s", length, line) : NULL;
}

static bool is_name_character(char c)
{
	return isalnum((unsigned char)c) || c == '_';
}

static bool has_word(const char *text, const char *word)
{
	for (const char *at = text; (at = strstr(at, word)); at++)
		if ((at == text || !is_name_character(at[-1])) &&
		    !is_name_character(at[strlen(word)]))
			return true;
	return false;
}

/* Returns true if the C file, or code outside the line `definition`, mentions the function. */
static bool is_used(const struct shell_file *file, int definition, const char *name)
{
	for (int i = 0; i < file->line_count; i++) {
		const char *code = file->lines[i] + strspn(file->lines[i], " \t");
		if (i != definition && *code != '#' && has_word(code, name))
			return true;
	}
	return file->c_source && has_word(file->c_source, name);
}

static bool is_declaration(const char *line)
{
	return strncmp(line, DECLARATION, strlen(DECLARATION)) == 0;
}

/* A test with a forgotten or mistyped declaration looks like a helper that nothing calls. */
static void check_function(const struct shell_file *file, int line, const char *name)
{
	for (int i = 0; i < line; i++) {
		const char *earlier = defined_function(file->lines[i]);
		if (earlier && strcmp(earlier, name) == 0)
			refuse(file, line, formatted("%s is defined twice", name));
	}
	if (!(line > 0 && is_declaration(file->lines[line - 1])) && !is_used(file, line, name))
		refuse(file, line,
		       formatted("%s is not used, and lacks \"" DECLARATION "\"", name));
}

static struct shell_test parse_declaration(const struct shell_file *file, int line)
{
	char setup[64] = "", count[64] = "", options[256] = "", extra;
	const int words = sscanf(file->lines[line], DECLARATION " %63s %63s %255s %c", setup, count,
				 options, &extra);
	char *end;
	const struct shell_test test = {.name = line + 1 < file->line_count
							? defined_function(file->lines[line + 1])
							: NULL,
					.setup = find_setup(setup),
					.count = (int)strtol(count, &end, 10),
					.options = *options ? intern(options) : NULL};

	if (!test.name)
		refuse(file, line, "the next line must begin a function");
	if (!test.setup->name)
		refuse(file, line, formatted("no setup is named \"%s\"", setup));
	if (test.setup->start_fixed && words != 1)
		refuse(file, line, formatted("%s takes no arguments", setup));
	if (test.setup->start &&
	    (words > 3 || *end || test.count < 1 || test.count > CLUSTER_NODES_MAX))
		refuse(file, line, formatted("expected %s NODES [OPTION,...]", setup));
	return test;
}

static void run_shell_test(void **state)
{
	const struct shell_test *test = *state;
	const struct shell_setup *setup = test->setup;

	assert_script_prints(setup->start ? setup->start(test->count, test->options)
					  : setup->start_fixed(),
			     test->name, "");
}

int shell_tests_run(const struct CMUnitTest *c_tests, size_t c_count)
{
	static struct shell_file file;
	static struct shell_test declared[TESTS_MAX];
	static struct CMUnitTest tests[TESTS_MAX];
	size_t count = 0;

	load_sources(&file);
	for (int line = 0; line < file.line_count; line++) {
		const char *function = defined_function(file.lines[line]);
		if (function)
			check_function(&file, line, function);
		if (!is_declaration(file.lines[line]))
			continue;
		assert_true(count < TESTS_MAX);
		struct shell_test *test = &declared[count];
		*test = parse_declaration(&file, line);
		for (size_t i = 0; i < c_count; i++)
			if (strcmp(c_tests[i].name, test->name) == 0)
				refuse(&file, line, formatted("%s is a test in C too", test->name));
		tests[count++] = (struct CMUnitTest){
			.name = test->name,
			.test_func = run_shell_test,
			.teardown_func =
				test->setup->teardown ? test->setup->teardown : cluster_teardown,
			.initial_state = test};
	}
	assert_true(count + c_count <= TESTS_MAX);
	for (size_t i = 0; i < c_count; i++)
		tests[count++] = c_tests[i];
	script_use(file.path);
	/* The group's teardown stops a shared cluster. */
	return _cmocka_run_group_tests("tests", tests, count, NULL, cluster_teardown);
}
