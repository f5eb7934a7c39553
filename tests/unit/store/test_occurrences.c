/* Tests the search for a text in many versions, against a plain count in each whole content. */
#include "tests/unit/fixtures/apply_store.h"

#include "store/history/occurrences.h"

#define BLOCK MVCC_BLOCK_BYTES

static int64_t plain_count(struct world *w, uint64_t revision, const char *needle)
{
	size_t size;
	char *content = content_at(w, "f", revision, &size);
	int64_t count = 0;
	for (size_t at = 0; at + strlen(needle) <= size;) {
		const bool found = memcmp(content + at, needle, strlen(needle)) == 0;
		count += found;
		at += found ? strlen(needle) : 1;
	}
	free(content);
	return count;
}

static int64_t count_at(struct occurrences *o, uint64_t revision)
{
	struct record r;
	assert_int_equal(mvcc_get(o->m, text("f"), revision, &r), 0);
	const int64_t count = occurrences_count(o, &r);
	record_done(&r);
	return count;
}

static void create_run_of_a(struct world *w, size_t size)
{
	char *content = calloc(1, size + 1);
	assert_int_equal(write_at(w, "f", WRITE_CREATE, 0, memset(content, 'a', size)), 0);
	free(content);
}

/* In a run of one letter, a change shifts the occurrences in all later blocks. */
static void counts_are_exact_after_any_edit_at_the_edges_of_blocks(void **state)
{
	static const char *const needles[] = {"a", "aa", "aaa", "aba"};
	struct world *w = *state;
	create_run_of_a(w, 3 * BLOCK + 1);
	const uint64_t first = mvcc_revision(w->m);
	for (int i = 0; i < 60; i++) {
		const uint64_t edge =
			(uint64_t)(rand() % 4 + 1) * BLOCK - 3 + (uint64_t)(rand() % 6);
		const uint32_t flags = i % 3 ? 0 : WRITE_APPEND;
		if (i % 10 == 9)
			assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("f"),
					       .set.mask = SET_SIZE, .set.size = i < 55 ? edge : 9),
					 0);
		else
			assert_int_equal(
				write_at(w, "f", flags, flags ? 0 : edge, rand() % 2 ? "b" : "aaa"),
				0);
		if (i == 30) /* The older blocks are then in LMDB, and the newer ones are not. */
			assert_int_equal(mvcc_flush(w->m), 0);
	}
	for (size_t n = 0; n < sizeof(needles) / sizeof(*needles); n++) {
		struct occurrences o = {.m = w->m, .text = text(needles[n])};
		for (uint64_t revision = mvcc_revision(w->m); revision >= first; revision--)
			assert_int_equal(count_at(&o, revision),
					 plain_count(w, revision, needles[n]));
		occurrences_done(&o);
	}
}

/* A block costs 4 units of work. */
static void an_appended_line_costs_only_the_last_block(void **state)
{
	struct world *w = *state;
	struct occurrences o = {.m = w->m, .text = text("line")};
	create_run_of_a(w, 30 * BLOCK);
	for (int i = 0; i < 100; i++)
		assert_int_equal(write_at(w, "f", WRITE_APPEND, 0, "line\n"), 0);
	for (uint64_t i = 0; i <= 100; i++)
		assert_int_equal(count_at(&o, mvcc_revision(w->m) - i), 100 - i);
	assert_in_range(o.work, 0, 4 * 30 + 4 * 100);
	occurrences_done(&o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			counts_are_exact_after_any_edit_at_the_edges_of_blocks, setup, teardown),
		cmocka_unit_test_setup_teardown(an_appended_line_costs_only_the_last_block, setup,
						teardown),
	};
	return cmocka_run_group_tests_name("occurrences", tests, NULL, NULL);
}
