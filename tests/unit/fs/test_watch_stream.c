/* Tests @watch files: which watchers a change matches, and how many lines a read returns.
 *
 * stream_read_size() takes the pending lines, their size in bytes, and the size of the read. It
 * returns how many bytes the read gets. */
#include "fs/virtual/watch_index.h"
#include "fs/virtual/watch_stream.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

enum watched_keys { KEY_ONLY, SUBTREE };

static struct key_watcher *watch(struct watch_index *t, const char *key, enum watched_keys keys)
{
	struct key_watcher *w = calloc(1, sizeof(*w));
	assert_non_null(w);
	w->key = (struct span){key, strlen(key)};
	w->below = keys == SUBTREE;
	watch_index_add(t, w);
	return w;
}

struct matches {
	const struct key_watcher *of;
	int times;
	int all;
};

static void count_match(void *ctx, struct key_watcher *w)
{
	struct matches *matches = ctx;
	matches->times += w == matches->of;
	matches->all++;
}

/* Returns how often a change of `key` reaches the watcher `w`. */
static int matches_of_watcher(struct watch_index *t, const char *key, const struct key_watcher *w)
{
	struct matches matches = {.of = w};
	watch_index_match(t, (struct span){key, strlen(key)}, count_match, &matches);
	return matches.times;
}

static int count_matching_watchers(struct watch_index *t, const char *key)
{
	struct matches matches = {0};
	watch_index_match(t, (struct span){key, strlen(key)}, count_match, &matches);
	return matches.all;
}

static void a_change_matches_watchers_of_its_key_and_its_ancestors(void **state)
{
	(void)state;
	struct watch_index *t = calloc(1, sizeof(*t));
	struct key_watcher *all = watch(t, "", SUBTREE);
	struct key_watcher *dir = watch(t, "a", SUBTREE);
	struct key_watcher *inner = watch(t, "a/b", SUBTREE);
	struct key_watcher *file = watch(t, "a/b/c", KEY_ONLY);
	struct key_watcher *twin = watch(t, "a/b/c", KEY_ONLY);

	assert_int_equal(count_matching_watchers(t, "a/b/c"), 5);
	assert_int_equal(matches_of_watcher(t, "a/b/c", file), 1);
	assert_int_equal(matches_of_watcher(t, "a/b/c", twin), 1);
	assert_int_equal(matches_of_watcher(t, "a/b/c/d", file), 0);
	assert_int_equal(matches_of_watcher(t, "a/b/c/d", inner), 1);
	/* A directory's watcher matches keys below the directory, but not the directory itself. */
	assert_int_equal(matches_of_watcher(t, "a/b", inner), 0);
	assert_int_equal(matches_of_watcher(t, "a/b", dir), 1);
	assert_int_equal(count_matching_watchers(t, "a"), 1);
	assert_int_equal(count_matching_watchers(t, "ab/c"), 1);
	assert_int_equal(matches_of_watcher(t, "ab/c", all), 1);
	watch_index_remove(twin);
	watch_index_remove(all);
	assert_int_equal(count_matching_watchers(t, "a/b/c"), 3);
	watch_index_remove(file);
	watch_index_remove(inner);
	watch_index_remove(dir);
	assert_int_equal(count_matching_watchers(t, "a/b/c"), 0);
	for (struct key_watcher *w[] = {all, dir, inner, file, twin}, **at = w; at < w + 5; at++)
		free(*at);
	free(t);
}

static void key_and_subtree_watchers_of_one_name_match_separately(void **state)
{
	(void)state;
	struct watch_index *t = calloc(1, sizeof(*t));
	struct key_watcher *below = watch(t, "a", SUBTREE);
	struct key_watcher *alone = watch(t, "a", KEY_ONLY);

	assert_int_equal(matches_of_watcher(t, "a", alone), 1);
	assert_int_equal(matches_of_watcher(t, "a", below), 0);
	assert_int_equal(matches_of_watcher(t, "a/x", alone), 0);
	assert_int_equal(matches_of_watcher(t, "a/x", below), 1);
	free(below);
	free(alone);
	free(t);
}

/* Each of the three lines has 8 bytes. */
static void a_read_gets_whole_lines_as_many_as_fit(void **state)
{
	(void)state;
	const char *lines = "1\tput\ta\n2\tput\tb\n3\tput\tc\n";

	assert_int_equal(stream_read_size(lines, 24, /* requested */ 100), 24);
	assert_int_equal(stream_read_size(lines, 24, /* requested */ 24), 24);
	assert_int_equal(stream_read_size(lines, 24, /* requested */ 23), 16);
	assert_int_equal(stream_read_size(lines, 24, /* requested */ 16), 16);
	assert_int_equal(stream_read_size(lines, 24, /* requested */ 9), 8);
}

static void a_line_that_is_longer_than_the_read_comes_in_pieces(void **state)
{
	(void)state;
	const char *lines = "1\tput\ta\n2\tput\tb\n";

	assert_int_equal(stream_read_size(lines, 16, /* requested */ 1), 1);
	assert_int_equal(stream_read_size(lines + 1, 15, /* requested */ 3), 3);
	assert_int_equal(stream_read_size(lines + 4, 12, /* requested */ 8), 4);
	assert_int_equal(stream_read_size(lines + 7, 9, /* requested */ 1), 1);
}

/* The kernel splits a large read(2) into several requests. After a full reply it would send the
 * next one, which would block. */
static void a_read_of_a_page_or_more_is_left_one_byte_short(void **state)
{
	(void)state;
	char lines[8192];

	memset(lines, 'x', sizeof(lines));
	lines[sizeof(lines) - 1] = '\n';
	assert_int_equal(stream_read_size(lines, 8192, /* requested */ 8192), 8191);
	assert_int_equal(stream_read_size(lines, 8192, /* requested */ 4096), 4095);
	assert_int_equal(stream_read_size(lines + 4096, 4096, /* requested */ 8192), 4096);
	assert_int_equal(stream_read_size(lines, 8192, /* requested */ 4095), 4095);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_change_matches_watchers_of_its_key_and_its_ancestors),
		cmocka_unit_test(key_and_subtree_watchers_of_one_name_match_separately),
		cmocka_unit_test(a_read_gets_whole_lines_as_many_as_fit),
		cmocka_unit_test(a_line_that_is_longer_than_the_read_comes_in_pieces),
		cmocka_unit_test(a_read_of_a_page_or_more_is_left_one_byte_short),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
