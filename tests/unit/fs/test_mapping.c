/* Tests how the daemon finds the bytes that a program has changed in a mapped page.
 *
 * The kernel writes back whole pages. So when an inode moves to a newer version, the daemon keeps a
 * copy of each old page, its "base". Only the bytes that differ from the base count as written. */
#include "tests/unit/fixtures/apply_store.h"
#include "tests/unit/fixtures/page_size.h"

#include "fs/cache/mapping.h"
#include "fs/fuse/handle.h"

#define APPENDED_BYTES 70000

/* Another machine appends to a short file. The kernel's old page still has zeros there, and is
 * written back with a change to its first byte. */
static void assert_append_survives(struct world *w, const char *key, size_t page_bytes)
{
	static char appended[APPENDED_BYTES + 1], seen[APPENDED_BYTES];
	static struct fs fs;
	struct inode n = {0};
	struct handle h = {.mappable = true};
	struct record r = {0};
	struct budget budget;
	char *page = memcpy(calloc(1, page_bytes), "Old", 3);

	page_size_pretend((int)page_bytes);
	fs.mvcc = w->m;
	assert_int_equal(put_file(w, key, "old"), 0);
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	file_init(&n.file, &r, LATEST_REVISION);
	record_done(&r);
	assert_int_equal(file_load_record(&n.file, w->m), 0);
	budget_init(&budget, 1 << 20);
	n.file.dirty_budget = &budget;
	LIST_INSERT_HEAD(&n.open.writing, &h, writing);

	assert_int_equal(
		write_at(w, key, NO_FLAGS, /*offset=*/3, memset(appended, 'a', APPENDED_BYTES)), 0);
	assert_int_equal(mvcc_get(w->m, text(key), LATEST_REVISION, &r), 0);
	mapping_save_bases(&fs, &n, &r, LOCKED_HERE);
	file_switch_to(&n.file, &r);
	assert_int_equal(mapping_write(&fs, &n, /*offset=*/0, page, page_bytes, ROOT_UID), 0);

	assert_int_equal(file_read_at(&n.file, w->m, 0, seen, 3), 3);
	assert_memory_equal(seen, "Old", 3);
	assert_int_equal(file_read_at(&n.file, w->m, 3, seen, sizeof seen), sizeof seen);
	assert_memory_equal(seen, appended, sizeof seen);
	mapping_drop_bases(&n);
	file_done(&n.file);
	budget_done(&budget);
	record_done(&r);
	free(page);
}

/* The page has zeros where another node has appended. Tries pages of 4, 16 and 64 KiB. */
static void writing_back_a_stale_page_keeps_a_remote_append(void **state)
{
	assert_append_survives(*state, "4", 4 << 10);
	assert_append_survives(*state, "16", 16 << 10);
	assert_append_survives(*state, "64", 64 << 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(writing_back_a_stale_page_keeps_a_remote_append,
						setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
