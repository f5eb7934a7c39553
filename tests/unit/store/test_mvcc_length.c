/* Tests how a store judges the length of its file. LMDB does not write pages that one transaction
 * allocates and frees again, so a sound file can have a "gap" between its end and its last page. */
#include "tests/unit/fixtures/mvcc.h"

#include "tests/lib/files.h"
#include "tests/lib/store_file.h"

#define PAGE_BYTES 4096
#define FILES 300

static const char *content_of(int number)
{
	return path("%0*d", number % 2 ? 3000 : 900, number);
}

/* Several commits spread the trees over the file, and leave free pages between them. */
static void fill_and_close(struct fixture *f)
{
	for (int i = 0; i < FILES; i++) {
		put_file(f, path("f%d", i), content_of(i));
		if (i % 100 == 99)
			assert_int_equal(mvcc_flush(f->m), 0);
	}
	mvcc_close(f->m);
	f->m = NULL;
}

static void assert_has_all_files(struct fixture *f)
{
	for (int i = 0; i < FILES; i++)
		assert_string_equal(content_or_error(f, path("f%d", i), LATEST_REVISION),
				    content_of(i));
}

static void sound_file_with_a_gap_opens_and_is_extended(void **state)
{
	struct fixture *f = *state;
	fill_and_close(f);
	store_file_make_gap(f->dir);
	const off_t size = store_file_size(f->dir);

	store_start(f);
	assert_has_all_files(f);
	assert_true(store_file_size(f->dir) > size + (4 << 20));
}

/* Shortens the file step by step. A size is either refused, or has lost only free pages. */
static void assert_each_truncation_is_refused_or_harmless(struct fixture *f)
{
	struct error why;
	int refused = 0;

	for (off_t size = store_file_size(f->dir) - 100; size > 0; size -= PAGE_BYTES) {
		store_file_truncate(f->dir, size);
		const int error = store_try_open(f, CLUSTER, &why);
		if (error) {
			assert_int_equal(error, -EBADMSG);
			assert_int_equal(store_file_size(f->dir), size);
			refused += strstr(why.text, "truncated") != NULL;
			continue;
		}
		assert_has_all_files(f);
		mvcc_close(f->m);
		f->m = NULL;
	}
	assert_true(refused > FILES / 4);
}

static void truncation_of_any_size_is_refused_or_harmless(void **state)
{
	fill_and_close(*state);
	assert_each_truncation_is_refused_or_harmless(*state);
}

static void truncation_before_a_gap_is_refused_or_harmless(void **state)
{
	struct fixture *f = *state;
	fill_and_close(f);
	store_file_make_gap(f->dir);
	assert_each_truncation_is_refused_or_harmless(f);
}

/* A publish uploads all blocks of a changed file, and then drops those that it already had. */
static void blocks_that_the_same_commit_drops_take_no_pages(void **state)
{
	static uint8_t block[MVCC_BLOCK_BYTES] = {1};
	struct fixture *f = *state;
	uint64_t ino[3];
	uint32_t count;

	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), 0);
	begin_command(f);
	for (int i = 0; i < 3; i++) {
		ino[i] = mvcc_next_ino(f->m);
		for (uint32_t n = 0; n < (i == 1 ? 1 : 50); n++)
			mvcc_put_orphan_block(f->m, ino[i], n, (struct span){block, sizeof block});
	}
	mvcc_drop_orphan_blocks(f->m, ino[2], ino[2] + 1);
	mvcc_drop_orphan_blocks(f->m, ino[0], ino[1]);
	end_command(f);
	store_restart(f);

	assert_true(store_file_size(f->dir) < 10 * MVCC_BLOCK_BYTES);
	for (int i = 0; i < 3; i++) {
		assert_int_equal(mvcc_count_orphan_blocks(f->m, ino[i], /*most=*/50, &count), 0);
		assert_int_equal(count, i == 1);
	}
}

#define STORY(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(sound_file_with_a_gap_opens_and_is_extended),
		STORY(truncation_of_any_size_is_refused_or_harmless),
		STORY(truncation_before_a_gap_is_refused_or_harmless),
		STORY(blocks_that_the_same_commit_drops_take_no_pages),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
