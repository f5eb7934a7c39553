/* Tests that the store takes the space that the quota counts, whatever the kernel's page size.
 *
 * page_size_pretend makes this program and LMDB believe in another size of memory pages.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. */
#include "base/error.h"
#include "tests/unit/fixtures/apply_store.h"
#include "tests/unit/fixtures/page_size.h"

#include "store/mvcc/dump.h"
#include "tests/lib/files.h"

#include <lmdb.h>

#define FILES 400

static const int page_sizes[] = {4 << 10, 16 << 10, 64 << 10};

/* Returns the page size of the LMDB file in `dir`. If there is no file, LMDB creates one with the
 * kernel's page size. The store must be closed. */
static unsigned lmdb_page_bytes(const char *dir)
{
	MDB_env *env;
	MDB_stat stat;
	assert_int_equal(mdb_env_create(&env), 0);
	assert_int_equal(mdb_env_open(env, dir, 0, 0600), 0);
	assert_int_equal(mdb_env_stat(env, &stat), 0);
	mdb_env_close(env);
	return stat.ms_psize;
}

static void close_store(struct world *w)
{
	apply_close(w->a);
	mvcc_close(w->m);
}

/* Stores files of `size` bytes, and asserts that LMDB takes what the quota counts for them. */
static void assert_counted(int page_bytes, size_t size)
{
	struct world w = {0};
	struct mvcc_stats before, after;
	char *content = memset(calloc(1, size + 1), 'x', size);

	page_size_pretend(page_bytes);
	world_make(&w);
	assert_int_equal(mvcc_flush(w.m), 0);
	mvcc_stats(w.m, &before);
	for (int i = 0; i < FILES; i++)
		assert_int_equal(put_file(&w, path("file%03d", i), content), 0);
	assert_int_equal(mvcc_flush(w.m), 0);
	mvcc_stats(w.m, &after);
	world_end(&w);
	free(content);

	/* Each new file also leaves an old record of its directory, which is history. */
	uint64_t history = FILES * 128;
	uint64_t taken = after.used_bytes - before.used_bytes;
	uint64_t counted = after.live_bytes - before.live_bytes;
	if (taken > counted + counted / 10 + history)
		fail_msg("with pages of %d bytes, files of %zu bytes take %.2f times their cost",
			 page_bytes, size, (double)taken / (double)counted);
}

/* The file sizes lie around the limits of LMDB's pages and of the store's blocks. */
static void disk_usage_matches_the_quota_cost_for_every_page_size(void **state)
{
	static const size_t sizes[] = {100, 1000, 3000, 4200, 8160, 16400, 33000, 50000};
	(void)state;
	for (size_t p = 0; p < sizeof page_sizes / sizeof *page_sizes; p++)
		for (size_t s = 0; s < sizeof sizes / sizeof *sizes; s++)
			assert_counted(page_sizes[p], sizes[s]);
}

/* Loads a snapshot of the store of `w` into the new directory `dir`. */
static void load_snapshot(struct world *w, const char *dir)
{
	struct mvcc_load_config config = {.dir = dir, .cluster_id = 7, .no_sync = true};
	struct dump_position at = {0};
	struct writer chunk = {0};
	struct mvcc_dump *dump;
	struct mvcc_load *load;
	struct error why;

	assert_int_equal(mvcc_dump_open(w->m, &dump), 0);
	assert_int_equal(
		mvcc_load_open(&config, text("copy"), mvcc_dump_manifest(dump), &load, &why), 0);
	for (int more = 1; more; chunk.size = 0) {
		more = mvcc_dump_read(dump, &at, &chunk);
		assert_true(more >= 0);
		assert_int_equal(mvcc_load_chunk(load, (struct span){chunk.data, chunk.size}), 0);
	}
	assert_int_equal(mvcc_load_finish(load, mvcc_load_progress(load)->sum), 0);
	mvcc_load_close(load);
	mvcc_dump_close(dump);
	writer_free(&chunk);
}

/* Version 0.3.0 let LMDB choose the page size. */
static void a_store_with_large_pages_works_and_a_snapshot_of_it_has_small_ones(void **state)
{
	struct world *w = *state, copy = {0};

	close_store(w);
	assert_int_equal(mvcc_load_remove(w->dir), 0);
	assert_int_equal(mkdir(w->dir, 0700), 0);
	page_size_pretend(16 << 10);
	assert_int_equal(lmdb_page_bytes(w->dir), 16 << 10);
	world_open(w);
	assert_int_equal(put_file(w, "f", "kept"), 0);
	assert_int_equal(mvcc_flush(w->m), 0);
	close_store(w);
	assert_int_equal(lmdb_page_bytes(w->dir), 16 << 10);
	world_open(w);
	assert_content(w, "f", "kept");

	snprintf(copy.dir, sizeof copy.dir, "%.200s.copy", w->dir);
	load_snapshot(w, copy.dir);
	assert_int_equal(lmdb_page_bytes(copy.dir), 4 << 10);
	world_open(&copy);
	assert_content(&copy, "f", "kept");
	world_end(&copy);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(disk_usage_matches_the_quota_cost_for_every_page_size),
		cmocka_unit_test_setup_teardown(
			a_store_with_large_pages_works_and_a_snapshot_of_it_has_small_ones, setup,
			teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
