/* Tests the export of snapshots to clients. A snapshot is read page by page, and a page can be
 * repeated if its response was lost. An idle export expires.
 *
 * An open export keeps LMDB from reusing pages. If the store grows meanwhile, the export "spills"
 * its rest into a temporary file, and releases the store.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly.
 * begin_command and end_command enclose a command of several changes. mvcc_flush commits the write
 * buffer to LMDB. */
#include "tests/unit/fixtures/mvcc.h"

#include "base/crc32c.h"
#include "store/mvcc/internal.h"
#include "store/snapshot/export.h"
#include "tests/lib/run.h"

#define SECOND INT64_C(1000000000)

static void write_sample_data(struct fixture *f)
{
	static char large[4000];
	for (int i = 0; i < 300; i++) {
		char key[20];
		snprintf(key, sizeof key, "file %d", i);
		memset(large, 'a' + i % 26, sizeof large);
		begin_command(f);
		put_key(f, key, S_IFREG | 0644, large, sizeof large);
		end_command(f);
	}
}

static uint64_t begin_dump(struct exports *d, int64_t now_ns)
{
	uint64_t id = 0;
	struct writer manifest = {0};
	struct dump_manifest m;
	assert_int_equal(export_begin(d, now_ns, &id, &manifest), 0);
	assert_int_equal(dump_manifest_decode((struct span){manifest.data, manifest.size}, &m), 0);
	writer_free(&manifest);
	return id;
}

/* Each page is fetched twice. Skipping a page is refused, and so is any page after the end. */
static void an_export_is_complete_and_each_page_can_be_repeated(void **state)
{
	struct fixture *f = *state;
	struct dump_manifest m;
	struct load_progress p = {0};
	struct dump_position at = {0};
	struct writer manifest = {0}, page = {0}, again = {0};
	uint64_t id = 0;
	uint32_t sum = 0;
	write_sample_data(f);
	struct exports *d = export_new(f->m, f->dir, /*seed=*/1);
	assert_int_equal(export_begin(d, /*now_ns=*/0, &id, &manifest), 0);
	assert_int_equal(dump_manifest_decode((struct span){manifest.data, manifest.size}, &m), 0);
	assert_int_equal(m.revision, mvcc_revision(f->m));
	for (int more = 1; more;) {
		struct dump_position same = at;
		writer_clear(&page);
		writer_clear(&again);
		uint64_t number = p.chunks;
		more = export_page(d, /*now_ns=*/0, id, number, &at, &page, &sum);
		assert_in_range(more, 0, 1);
		assert_int_equal(dump_chunk_check(&m, (struct span){page.data, page.size}, &p), 0);
		assert_int_equal(sum, p.sum);
		assert_int_equal(export_page(d, /*now_ns=*/0, id, number, &same, &again, &sum),
				 more);
		assert_int_equal(sum, p.sum);
		assert_int_equal(again.size, page.size);
		assert_memory_equal(again.data, page.data, page.size);
		assert_int_equal(export_page(d, /*now_ns=*/0, id, number + 2, &same, &again, &sum),
				 -EINVAL);
	}
	assert_true(p.chunks > 3);
	assert_int_equal(dump_end_check(&m, &p, sum), 0);
	export_end(d, id);
	assert_int_equal(export_page(d, /*now_ns=*/0, id, /*page=*/0, &(struct dump_position){0},
				     &page, &sum),
			 -ENOENT);
	writer_free(&manifest);
	writer_free(&page);
	writer_free(&again);
	export_free(d);
}

/* An export expires after 60 s without use. Only ids[1] is used in between. */
static void exports_are_limited_in_number_and_expire_when_idle(void **state)
{
	struct fixture *f = *state;
	struct exports *d = export_new(f->m, f->dir, /*seed=*/1);
	struct writer w = {0};
	uint64_t id, ids[EXPORT_MAX];
	uint32_t sum;
	for (unsigned i = 0; i < EXPORT_MAX; i++)
		ids[i] = begin_dump(d, /*now_ns=*/0);
	assert_int_equal(export_begin(d, /*now_ns=*/30 * SECOND, &id, &w), -EBUSY);
	assert_int_equal(export_page(d, /*now_ns=*/30 * SECOND, ids[1], /*page=*/0,
				     &(struct dump_position){0}, &w, &sum),
			 0);
	export_expire(d, /*now_ns=*/60 * SECOND);
	assert_int_equal(export_page(d, /*now_ns=*/60 * SECOND, ids[0], /*page=*/0,
				     &(struct dump_position){0}, &w, &sum),
			 -ENOENT);
	assert_int_equal(export_page(d, /*now_ns=*/60 * SECOND, ids[1], /*page=*/0,
				     &(struct dump_position){0}, &w, &sum),
			 0);
	assert_true(begin_dump(d, /*now_ns=*/60 * SECOND) > ids[EXPORT_MAX - 1]);
	/* No export lives for more than an hour, even if it is in use. */
	for (int64_t s = 90; s < 3600; s += 30)
		assert_int_equal(export_page(d, s * SECOND, ids[1], /*page=*/0,
					     &(struct dump_position){0}, &w, &sum),
				 0);
	export_expire(d, /*now_ns=*/3600 * SECOND);
	assert_int_equal(export_page(d, /*now_ns=*/3600 * SECOND, ids[1], /*page=*/0,
				     &(struct dump_position){0}, &w, &sum),
			 -ENOENT);
	writer_free(&w);
	export_free(d);
}

static bool has_no_readers(void *ctx)
{
	struct backend *b = ctx;
	pthread_mutex_lock(&b->pool_lock);
	bool some = b->pool_count < b->readers_count;
	pthread_mutex_unlock(&b->pool_lock);
	return !some;
}

/* Writes about 10 MB, and waits until no snapshot keeps LMDB from reusing pages. */
static void write_until_exports_spill(struct fixture *f)
{
	for (int i = 0; i < 8; i++)
		write_sample_data(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_true(wait_until(has_no_readers, f->m->backend, /*limit_ms=*/60000));
}

static void a_stalled_export_releases_the_store_and_stays_whole(void **state)
{
	struct fixture *f = *state;
	struct dump_manifest m;
	struct load_progress p = {0};
	struct dump_position at = {0};
	struct writer manifest = {0}, page = {0};
	uint64_t id = 0;
	uint32_t sum = 0;
	write_sample_data(f);
	struct exports *d = export_new(f->m, f->dir, /*seed=*/1);
	assert_int_equal(export_begin(d, /*now_ns=*/0, &id, &manifest), 0);
	assert_int_equal(dump_manifest_decode((struct span){manifest.data, manifest.size}, &m), 0);
	for (int more = 1; more;) {
		writer_clear(&page);
		more = export_page(d, /*now_ns=*/0, id, p.chunks, &at, &page, &sum);
		assert_in_range(more, 0, 1);
		assert_int_equal(dump_chunk_check(&m, (struct span){page.data, page.size}, &p), 0);
		if (p.chunks == 1)
			write_until_exports_spill(f);
	}
	assert_int_equal(dump_end_check(&m, &p, sum), 0);
	writer_free(&manifest);
	writer_free(&page);
	export_free(d);
}

/* The directory for temporary files is /dev/null here. */
static void a_stalled_export_fails_if_it_cannot_spill_to_a_file(void **state)
{
	struct fixture *f = *state;
	struct exports *d = export_new(f->m, "/dev/null", /*seed=*/1);
	struct writer w = {0};
	uint32_t sum;
	uint64_t id = begin_dump(d, /*now_ns=*/0);
	write_until_exports_spill(f);
	assert_int_equal(
		export_page(d, /*now_ns=*/0, id, /*page=*/0, &(struct dump_position){0}, &w, &sum),
		-ENOTDIR);
	export_free(d);
}

#define story(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(an_export_is_complete_and_each_page_can_be_repeated),
		story(a_stalled_export_releases_the_store_and_stays_whole),
		story(a_stalled_export_fails_if_it_cannot_spill_to_a_file),
		story(exports_are_limited_in_number_and_expire_when_idle),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
