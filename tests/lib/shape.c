/* shape.c: implements the functions that shape.h describes. */
#include "tests/lib/files.h"
#include "tests/lib/run.h"
#include "tests/lib/shape.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define VERSIONS_MAX 64
#define SHAPES 4
#define ANY_NODES 0

static const struct {
	const char *name;
	int nodes;
	bool serial;
} shapes[SHAPES] = {
	{.name = "one node, linearizable", .nodes = 1, .serial = false},
	{.name = "one node, serial", .nodes = 1, .serial = true},
	{.name = "three nodes, linearizable", .nodes = 3, .serial = false},
	{.name = "three nodes, serial", .nodes = 3, .serial = true},
};
static int current;
static struct cluster *cluster;
static char directory[64];

bool shape_serial(void)
{
	return shapes[current].serial;
}

static int shape_end(void **state)
{
	cluster = NULL;
	return cluster_teardown(state);
}

int shape_run_on(int nodes, const struct CMUnitTest *tests, size_t count)
{
	int failed = 0;

	for (current = scaled_count(2 * SHAPES) == 1 ? SHAPES / 2 : 0; current < SHAPES; current++)
		if (nodes == ANY_NODES || nodes == shapes[current].nodes)
			failed += _cmocka_run_group_tests(shapes[current].name, tests, count, NULL,
							  shape_end);
	return failed;
}

int shape_run(const struct CMUnitTest *tests, size_t count)
{
	return shape_run_on(ANY_NODES, tests, count);
}

struct cluster *shape_cluster(void)
{
	if (!cluster)
		cluster = cluster_up(shapes[current].nodes, shape_serial()
								    ? "consistency=serial"
								    : "consistency=linearizable");
	return cluster;
}

static const char *below(const struct cluster_node *n, const char *format, va_list args)
{
	char name[512];

	vsnprintf(name, sizeof(name), format, args);
	return path("%s/%s%s%s", n->mount, directory, name[0] ? "/" : "", name);
}

const char *here(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	const char *out = below(&cluster->nodes[0], format, args);
	va_end(args);
	return out;
}

const char *there(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	const char *out = below(&cluster->nodes[cluster->count - 1], format, args);
	va_end(args);
	return out;
}

void enter_new_test_dir(const char *name)
{
	struct cluster *c = shape_cluster();

	snprintf(directory, sizeof(directory), "%s", name);
	assert_int_equal(mkdir(here("%s", ""), 0755), 0);
	assert_int_equal(mkdir(here("home"), 0755), 0);
	assert_int_equal(mkdir(path("%s/%s", c->dir, name), 0755), 0);
	settle_if_serial();
}

void assert_shell_exits(const char *script, int status, const char *output)
{
	struct run_result r;

	run_shell(&r, "cd %s && export LC_ALL=C HERE=%s THERE=%s BESIDE=%s/%s HOME=%s && %s",
		  here("%s", ""), here("%s", ""), there("%s", ""), cluster->dir, directory,
		  here("home"), script);
	if (r.status != status || (output && strcmp(r.out, output) != 0))
		cluster_fail("status %d, not %d: %s%s\n%s", r.status, status, r.out, r.err, script);
	run_result_free(&r);
}

void assert_shell_prints(const char *script, const char *output)
{
	assert_shell_exits(script, 0, output);
}

void assert_shell_succeeds(const char *script)
{
	assert_shell_exits(script, 0, NULL);
}

void settle_if_serial(void)
{
	if (shape_serial())
		cluster_settle(cluster);
}

static void expect_at(const char *name, const char *text)
{
	size_t size = 0;

	if (!file_is(name, text)) {
		const char *found = file_load(name, &size);
		cluster_fail("%s holds %s (%zu), not %s", name, found ? found : "nothing", size,
			     text);
	}
}

void assert_file_on_both_nodes(const char *name, const char *text)
{
	settle_if_serial();
	expect_at(here("%s", name), text);
	expect_at(there("%s", name), text);
}

void assert_gone_on_both_nodes(const char *name)
{
	settle_if_serial();
	assert_int_not_equal(access(here("%s", name), F_OK), 0);
	assert_int_not_equal(access(there("%s", name), F_OK), 0);
}

static void expect_stat_at(const char *name, const char *format, const char *output)
{
	struct run_result r;

	run_shell(&r, "stat -c '%s' %s", format, name);
	if (r.status != 0 || strcmp(r.out, formatted("%s\n", output)) != 0)
		cluster_fail("%s is %s%s, not %s", name, r.out, r.err, output);
	run_result_free(&r);
}

void assert_stat_on_both_nodes(const char *name, const char *format, const char *output)
{
	settle_if_serial();
	expect_stat_at(here("%s", name), format, output);
	expect_stat_at(there("%s", name), format, output);
}

/* Appends `text` to `contents`, unless it equals the previous version's content. */
static int add_content(const char **contents, int count, char *text)
{
	if (count > 0 && strcmp(contents[count - 1], text) == 0) {
		free(text);
		return count;
	}
	if (count == VERSIONS_MAX)
		cluster_fail("too many versions");
	contents[count] = text;
	return count + 1;
}

static int by_number(const void *a, const void *b)
{
	unsigned long long x = *(const unsigned long long *)a, y = *(const unsigned long long *)b;

	return x < y ? -1 : x > y;
}

/* Lists the revision numbers in NAME@ in ascending order, and returns their count. */
static int list_versions(const char *name, unsigned long long *out)
{
	char names[2048], *at = names;
	int count = 0;

	dir_names(there("%s@", name), names, sizeof(names));
	while (*at && *at != '!' && count < VERSIONS_MAX) {
		out[count++] = strtoull(at, &at, 10);
		at += *at == ' ';
	}
	qsort(out, (size_t)count, sizeof(*out), by_number);
	return count;
}

void assert_file_versions(const char *name, int versions_max, ...)
{
	unsigned long long numbers[VERSIONS_MAX];
	const char *contents[VERSIONS_MAX], *want;
	int count = 0, at = 0;
	size_t size;
	va_list args;

	settle_if_serial();
	int listed = list_versions(name, numbers);
	for (int i = 0; i < listed; i++) {
		char *text = file_load(there("%s@/%llu", name, numbers[i]), &size);
		if (!text)
			cluster_fail("%s@/%llu cannot be read", name, numbers[i]);
		count = add_content(contents, count, text);
	}
	va_start(args, versions_max);
	for (; (want = va_arg(args, const char *)) != NULL; at++)
		if (at >= count || strcmp(contents[at], want) != 0)
			cluster_fail("version %d of %s is %s, not %s", at + 1, name,
				     at < count ? contents[at] : "not there", want);
	va_end(args);
	if (at != count)
		cluster_fail("%s has %d contents, not %d: the last is %s", name, count, at,
			     contents[count - 1]);
	if (listed > versions_max)
		cluster_fail("%s has %d revisions, not %d", name, listed, versions_max);
	while (count > 0)
		free((void *)(uintptr_t)contents[--count]);
}
