/* Tests the comparison of lines. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/lib/line_diff.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define LINES_MAX 24

static void assert_diff(const char *from, const char *to, const char *hunks)
{
	struct line_diff d =
		line_diff_compare((struct span){from, strlen(from)}, (struct span){to, strlen(to)});
	struct writer out = {0};

	line_diff_unified(&d, &out);
	writer_u8(&out, 0);
	assert_string_equal((char *)out.data, hunks);
	writer_free(&out);
	line_diff_free(&d);
}

/* With three lines of context, changes share a hunk if at most six lines lie between them. */
static void hunks_have_the_unified_format(void **state)
{
	(void)state;
	assert_diff("a\n", "a\n", "");
	assert_diff("", "a\nb\n", "@@ -0,0 +1,2 @@\n+a\n+b\n");
	assert_diff("a\n", "a", "@@ -1 +1 @@\n-a\n+a\n\\ No newline at end of file\n");
	assert_diff("a\n1\n2\n3\n4\n5\n6\n", "1\n2\n3\n4\n5\n6\nb\n",
		    "@@ -1,7 +1,7 @@\n-a\n 1\n 2\n 3\n 4\n 5\n 6\n+b\n");
	assert_diff("a\n1\n2\n3\n4\n5\n6\n7\n", "1\n2\n3\n4\n5\n6\n7\nb\n",
		    "@@ -1,4 +1,3 @@\n-a\n 1\n 2\n 3\n@@ -6,3 +5,4 @@\n 5\n 6\n 7\n+b\n");
}

/* Compares two random texts, checks that their unchanged lines agree, and counts those. */
static int count_unchanged_in_random_diff(struct writer texts[2], const int lines[2], int letters,
					  struct line_diff *d)
{
	int same = 0, y = 0;

	for (int side = 0; side < 2; side++)
		for (int i = 0; i < lines[side]; i++)
			writer_raw(&texts[side], (char[]){(char)('a' + rand() % letters), '\n'}, 2);
	*d = line_diff_compare((struct span){texts[0].data, texts[0].size},
			       (struct span){texts[1].data, texts[1].size});
	for (int x = 0; x <= lines[0]; x++) {
		if (d->from.changed[x])
			continue;
		while (d->to.changed[y])
			y++;
		assert_int_equal(x == lines[0], y == lines[1]);
		assert_true(x == lines[0] || span_equal(d->from.lines[x], d->to.lines[y++]));
		same += x < lines[0];
	}
	return same;
}

static void release(struct writer texts[2], struct line_diff *d)
{
	line_diff_free(d);
	writer_free(&texts[0]);
	writer_free(&texts[1]);
}

/* `best` is the textbook table of the lengths of common subsequences. Each line is one letter and a
 * newline. */
static void the_unchanged_lines_are_a_longest_common_subsequence(void **state)
{
	(void)state;
	for (int round = 0; round < 20000; round++) {
		const int lines[2] = {rand() % LINES_MAX, rand() % LINES_MAX};
		int best[LINES_MAX][LINES_MAX] = {0};
		struct writer texts[2] = {0};
		struct line_diff d;
		const int same = count_unchanged_in_random_diff(texts, lines, 1 + round % 9, &d);
		for (int x = 0; x < lines[0]; x++)
			for (int y = 0; y < lines[1]; y++)
				best[x + 1][y + 1] = texts[0].data[2 * x] == texts[1].data[2 * y]
							     ? best[x][y] + 1
							     : MAX(best[x][y + 1], best[x + 1][y]);
		assert_int_equal(same, best[lines[0]][lines[1]]);
		release(texts, &d);
	}
}

/* A complete search would match over half of the 50,000 lines, so a low count shows that it has
 * given up. */
static void an_expensive_search_ends_early_with_a_valid_result(void **state)
{
	(void)state;
	struct writer texts[2] = {0};
	struct line_diff d;

	assert_true(count_unchanged_in_random_diff(texts, (int[]){50000, 50000}, /*letters=*/4,
						   &d) < 100);
	release(texts, &d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hunks_have_the_unified_format),
		cmocka_unit_test(the_unchanged_lines_are_a_longest_common_subsequence),
		cmocka_unit_test(an_expensive_search_ends_early_with_a_valid_result),
	};
	return cmocka_run_group_tests_name("line_diff", tests, NULL, NULL);
}
