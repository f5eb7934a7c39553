/* Tests replacing a store with a later state of itself while it is being read. Each reader sees the
 * old state or the new one, never a mixture.
 *
 * A record that was read stands for an open file. Its reads give -ESTALE if the new store no longer
 * has the blocks of its version.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "base/error.h"
#include "tests/unit/fixtures/mvcc.h"

#include "store/mvcc/cut.h"
#include "store/mvcc/dump.h"

#include <pthread.h>
#include <stdatomic.h>

#define BLOCKS 40u
#define READERS 4

/* Two stores that run the same commands. `ahead` has got further in the same history. */
struct pair {
	struct fixture *behind;
	struct fixture ahead;
	char loaded[300];
};

static int setup(void **state)
{
	struct pair *p = calloc(1, sizeof *p);
	void *ahead;
	assert_int_equal(fixture_setup((void **)&p->behind), 0);
	assert_int_equal(fixture_setup(&ahead), 0);
	p->ahead = *(struct fixture *)ahead;
	free(ahead);
	snprintf(p->loaded, sizeof p->loaded, "%.200s.new", p->behind->dir);
	*state = p;
	return 0;
}

static int teardown(void **state)
{
	struct pair *p = *state;
	void *behind = p->behind;
	mvcc_close(p->ahead.m);
	store_remove(&p->ahead);
	fixture_teardown(&behind);
	mvcc_load_remove(p->loaded);
	free(p);
	return 0;
}

/* Puts a large file whose blocks are all filled with `byte`. */
static void put_large(struct fixture *f, const char *key, uint8_t byte)
{
	static uint8_t data[MVCC_BLOCK_BYTES];
	struct record old = {0};
	struct record r = {.mode = S_IFREG | 0644,
			   .nlink = 1,
			   .key = text(key),
			   .size = BLOCKS * MVCC_BLOCK_BYTES};
	memset(data, byte, sizeof data);
	begin_command(f);
	r.modified.main = r.created.main = mvcc_next_revision(f->m);
	r.ino = mvcc_get(f->m, text(key), LATEST_REVISION, &old) == 0 ? old.ino
								      : mvcc_next_ino(f->m);
	mvcc_put(f->m, &r);
	for (uint32_t b = 0; b < BLOCKS; b++)
		mvcc_put_block(f->m, r.ino, b, (struct span){data, sizeof data});
	end_command(f);
	record_done(&old);
}

static void compact_to(struct fixture *f, uint64_t floor)
{
	begin_command(f);
	mvcc_compact(f->m, floor);
	end_command(f);
}

static bool is_compacted(const struct fixture *f)
{
	struct mvcc_stats stats;
	mvcc_stats(f->m, &stats);
	return stats.compacted >= mvcc_compact_revision(f->m);
}

static void wait_for_compaction(struct fixture *f)
{
	const struct timespec nap = {.tv_nsec = 5000000};
	for (int i = 0; i < 2000 && !is_compacted(f); i++)
		nanosleep(&nap, NULL);
	assert_true(is_compacted(f));
}

/* Copies `ahead` through a dump, and returns the open copy. */
static struct mvcc *snapshot_of_ahead(struct pair *p)
{
	struct mvcc_dump *d;
	struct mvcc_load *l;
	struct mvcc *m;
	struct writer w = {0};
	struct dump_position at = {0};
	struct error why;
	assert_int_equal(mvcc_flush(p->ahead.m), 0);
	assert_int_equal(mvcc_dump_open(p->ahead.m, &d), 0);
	struct mvcc_load_config config = {.dir = p->loaded,
					  .cluster_id = CLUSTER,
					  .map_bytes = (uint64_t)1 << 32,
					  .no_sync = true};
	assert_int_equal(mvcc_load_open(&config, text("x"), mvcc_dump_manifest(d), &l, &why), 0);
	for (int more = 1; more;) {
		writer_clear(&w);
		more = mvcc_dump_read(d, &at, &w);
		assert_int_equal(mvcc_load_chunk(l, (struct span){w.data, w.size}), 0);
	}
	assert_int_equal(mvcc_load_finish(l, mvcc_load_progress(l)->sum), 0);
	mvcc_load_close(l);
	mvcc_dump_close(d);
	writer_free(&w);
	struct mvcc_config open = {.dir = p->loaded,
				   .cluster_id = CLUSTER,
				   .map_bytes = (uint64_t)1 << 32,
				   .no_sync = true};
	assert_int_equal(mvcc_open(&open, &m, &why), 0);
	return m;
}

static void install_snapshot_of_ahead(struct pair *p)
{
	mvcc_replace(p->behind->m, snapshot_of_ahead(p));
	p->behind->index = mvcc_applied(p->behind->m);
	p->behind->now = p->ahead.now;
}

/* Equal hashes show that both stores have the same history, also after another write. */
static void a_replaced_store_equals_the_snapshot_and_accepts_writes(void **state)
{
	struct pair *p = *state;
	struct mvcc_hash a, b;
	struct mvcc_stats stats;
	void *meta;
	size_t size;
	put_file(p->behind, "a", "1");
	put_file(&p->ahead, "a", "1");
	put_file(&p->ahead, "a", "2");
	put_dir(&p->ahead, "d");
	put_file(&p->ahead, "d/b", "3");
	put_large(&p->ahead, "large", /*fill=*/7);
	begin_command(&p->ahead);
	mvcc_put_meta(p->ahead.m, text("name"), text("value"));
	mvcc_stage_put(p->ahead.m, &(struct stage_id){1, 2, 3}, /*chunk=*/0, text("staged"));
	end_command(&p->ahead);
	install_snapshot_of_ahead(p);
	struct fixture *f = p->behind;
	assert_int_equal(mvcc_applied(f->m), p->ahead.index);
	assert_int_equal(mvcc_durable(f->m), p->ahead.index);
	assert_string_equal(content_or_error(f, "a", LATEST_REVISION), "2");
	assert_string_equal(content_or_error(f, "a", /*rev=*/2), "1");
	assert_string_equal(names_in_dir(f, "d", LATEST_REVISION), "b ");
	assert_int_equal(mvcc_get_meta(f->m, text("name"), &meta, &size), 0);
	free(meta);
	mvcc_hash_now(f->m, &a);
	mvcc_hash_now(p->ahead.m, &b);
	assert_int_equal(a.hash, b.hash);
	put_file(f, "a", "4");
	put_file(&p->ahead, "a", "4");
	mvcc_hash_now(f->m, &a);
	mvcc_hash_now(p->ahead.m, &b);
	assert_int_equal(a.hash, b.hash);
	assert_int_equal(mvcc_flush(f->m), 0);
	mvcc_stats(f->m, &stats);
	assert_int_equal(stats.keys, 4);
	assert_int_equal(stats.error, 0);
	assert_int_equal(mvcc_durable(f->m), f->index);
	/* The later writes went to the directory of the loaded store. */
	mvcc_close(f->m);
	snprintf(f->dir + strlen(f->dir), sizeof f->dir - strlen(f->dir), ".new");
	store_start(f);
	assert_string_equal(content_or_error(f, "a", LATEST_REVISION), "4");
	f->dir[strlen(f->dir) - 4] = 0;
}

static void mvcc_replace_discards_the_old_write_buffer(void **state)
{
	struct pair *p = *state;
	for (int i = 0; i < 50; i++) {
		put_file(p->behind, "a", "x");
		put_file(&p->ahead, "a", "x");
	}
	put_file(&p->ahead, "a", "y");
	install_snapshot_of_ahead(p);
	assert_string_equal(content_or_error(p->behind, "a", LATEST_REVISION), "y");
	put_file(p->behind, "b", "z");
	assert_int_equal(mvcc_flush(p->behind->m), 0);
	assert_string_equal(content_or_error(p->behind, "b", LATEST_REVISION), "z");
	assert_string_equal(content_or_error(p->behind, "a", /*rev=*/20), "x");
}

/* The disk monitor counts the unused part of LMDB's file as free space. */
static void mvcc_replace_updates_the_used_space_immediately(void **state)
{
	struct pair *p = *state;
	struct mvcc_stats stats;
	put_large(&p->ahead, "large", 'a');
	install_snapshot_of_ahead(p);
	mvcc_stats(p->behind->m, &stats);
	assert_true(stats.used_bytes >= BLOCKS * MVCC_BLOCK_BYTES);
}

/* Reads a version that put_large has written with `byte`, and checks it. Returns 0 or the error. */
static int read_all(struct fixture *f, const struct record *r, uint8_t byte)
{
	static uint8_t got[BLOCKS * MVCC_BLOCK_BYTES];
	ssize_t n = mvcc_read(f->m, r, /*offset=*/0, got, sizeof got);
	if (n < 0)
		return (int)n;
	assert_int_equal(n, sizeof got);
	for (size_t i = 0; i < sizeof got; i += 1000)
		assert_int_equal(got[i], byte);
	return 0;
}

/* The snapshot is compacted after "changed" and "deleted" have changed, but before "changed late"
 * has. */
static void an_open_file_is_stale_only_if_the_snapshot_lacks_its_version(void **state)
{
	struct pair *p = *state;
	struct fixture *both[] = {p->behind, &p->ahead};
	struct record kept = {0}, changed = {0}, changed_late = {0}, deleted = {0};
	for (int i = 0; i < 2; i++) {
		put_large(both[i], "kept", /*fill=*/1);
		put_large(both[i], "changed", /*fill=*/2);
		put_large(both[i], "deleted", /*fill=*/3);
		put_large(both[i], "changed late", /*fill=*/4);
	}
	assert_int_equal(mvcc_flush(p->behind->m), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("kept"), LATEST_REVISION, &kept), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("changed"), LATEST_REVISION, &changed), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("deleted"), LATEST_REVISION, &deleted), 0);
	assert_int_equal(
		mvcc_get(p->behind->m, text("changed late"), LATEST_REVISION, &changed_late), 0);
	put_large(&p->ahead, "changed", /*fill=*/12);
	delete_key(&p->ahead, "deleted");
	uint64_t floor = put_file(&p->ahead, "x", "1");
	put_large(&p->ahead, "changed late", /*fill=*/14);
	compact_to(&p->ahead, floor);
	wait_for_compaction(&p->ahead);
	install_snapshot_of_ahead(p);
	assert_int_equal(read_all(p->behind, &kept, /*fill=*/1), 0);
	assert_int_equal(read_all(p->behind, &changed_late, /*fill=*/4), 0);
	assert_int_equal(read_all(p->behind, &changed, /*fill=*/2), -ESTALE);
	assert_int_equal(read_all(p->behind, &deleted, /*fill=*/3), -ESTALE);
	record_done(&kept);
	record_done(&changed);
	record_done(&deleted);
	record_done(&changed_late);
	assert_int_equal(mvcc_get(p->behind->m, text("changed"), LATEST_REVISION, &changed), 0);
	assert_int_equal(read_all(p->behind, &changed, /*fill=*/12), 0);
	record_done(&changed);
}

/* Both files are rewritten, but the cut covers only the keys from "c" to "d". */
static void a_cut_in_the_snapshot_makes_only_its_own_open_files_stale(void **state)
{
	struct pair *p = *state;
	struct fixture *both[] = {p->behind, &p->ahead};
	struct record cut = {0}, other = {0};
	struct writer list = {0};
	for (int i = 0; i < 2; i++) {
		put_large(both[i], "cut", /*fill=*/1);
		put_large(both[i], "other", /*fill=*/2);
	}
	assert_int_equal(mvcc_get(p->behind->m, text("cut"), LATEST_REVISION, &cut), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("other"), LATEST_REVISION, &other), 0);
	put_large(&p->ahead, "other", /*fill=*/12);
	put_large(&p->ahead, "cut", /*fill=*/11);
	cut_encode(&list, &(struct cut){text("c"), text("d"), cut.stored.main,
					mvcc_revision(p->ahead.m), CUT_BUDGET});
	begin_command(&p->ahead);
	mvcc_cut(p->ahead.m, span_of_writer(&list));
	end_command(&p->ahead);
	install_snapshot_of_ahead(p);
	assert_int_equal(read_all(p->behind, &cut, /*fill=*/1), -ESTALE);
	assert_int_equal(read_all(p->behind, &other, /*fill=*/2), 0);
	record_done(&cut);
	record_done(&other);
	writer_free(&list);
}

/* Puts two large files in one command. */
static void put_two(struct fixture *f, const char *keys[2])
{
	static uint8_t data[MVCC_BLOCK_BYTES];
	begin_command(f);
	for (uint8_t i = 0; i < 2; i++) {
		struct record r = {.mode = S_IFREG | 0644,
				   .nlink = 1,
				   .key = text(keys[i]),
				   .size = BLOCKS * MVCC_BLOCK_BYTES};
		memset(data, i + 1, sizeof data);
		r.modified.main = r.created.main = mvcc_next_revision(f->m);
		r.ino = mvcc_next_ino(f->m);
		mvcc_put(f->m, &r);
		for (uint32_t b = 0; b < BLOCKS; b++)
			mvcc_put_block(f->m, r.ino, b, (struct span){data, sizeof data});
	}
	end_command(f);
}

static void exchange_keys(struct fixture *f, const char *keys[2])
{
	struct record r[2] = {0};
	for (int i = 0; i < 2; i++)
		assert_int_equal(mvcc_get(f->m, text(keys[i]), LATEST_REVISION, &r[i]), 0);
	begin_command(f);
	for (int i = 0; i < 2; i++) {
		struct record moved = {.mode = S_IFREG | 0644,
				       .nlink = 1,
				       .key = text(keys[1 - i]),
				       .ino = r[i].ino,
				       .size = r[i].size};
		moved.modified.main = moved.created.main = mvcc_next_revision(f->m);
		mvcc_put(f->m, &moved);
	}
	end_command(f);
	for (int i = 0; i < 2; i++)
		record_done(&r[i]);
}

/* After the exchange, the open file has its partner's key. At the compact revision, that key holds
 * a record of the same revision, but of the other file. */
static void a_stale_open_file_is_not_confused_with_its_exchange_partner(void **state)
{
	struct pair *p = *state;
	const char *keys[2] = {"a", "b"};
	struct record open = {0};
	put_two(p->behind, keys);
	put_two(&p->ahead, keys);
	assert_int_equal(mvcc_flush(p->behind->m), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("a"), LATEST_REVISION, &open), 0);
	put_large(&p->ahead, "a", /*fill=*/11);
	uint64_t floor = put_file(&p->ahead, "x", "1");
	exchange_keys(&p->ahead, keys);
	compact_to(&p->ahead, floor);
	wait_for_compaction(&p->ahead);
	install_snapshot_of_ahead(p);
	assert_int_equal(read_all(p->behind, &open, /*fill=*/1), -ESTALE);
	record_done(&open);
}

/* Adds a hard link to the file. The new name sorts first. */
static void link_key(struct fixture *f, const char *key, const char *name)
{
	const char *const keys[] = {key, name};
	struct record old = {0};
	assert_int_equal(mvcc_get(f->m, text(key), LATEST_REVISION, &old), 0);
	begin_command(f);
	for (int i = 0; i < 2; i++) {
		struct record r = {.mode = S_IFREG | 0644,
				   .nlink = 2,
				   .key = text(keys[i]),
				   .ino = old.ino,
				   .size = old.size};
		r.modified.main = r.created.main = mvcc_next_revision(f->m);
		mvcc_put(f->m, &r);
	}
	end_command(f);
	record_done(&old);
}

static void an_open_file_survives_a_snapshot_that_adds_a_hard_link(void **state)
{
	struct pair *p = *state;
	struct record open = {0};
	struct mvcc_list list;
	put_large(p->behind, "b", /*fill=*/1);
	put_large(&p->ahead, "b", /*fill=*/1);
	assert_int_equal(mvcc_flush(p->behind->m), 0);
	assert_int_equal(mvcc_get(p->behind->m, text("b"), LATEST_REVISION, &open), 0);
	uint64_t floor = put_file(&p->ahead, "x", "1");
	link_key(&p->ahead, "b", "a");
	compact_to(&p->ahead, floor);
	wait_for_compaction(&p->ahead);
	install_snapshot_of_ahead(p);
	assert_int_equal(read_all(p->behind, &open, /*fill=*/1), 0);
	assert_int_equal(mvcc_names_of(p->behind->m, open.ino, &list), 0);
	assert_int_equal(list.count, 2);
	assert_string_equal(list.names[0].name, "a");
	assert_string_equal(list.names[1].name, "b");
	mvcc_list_done(&list);
	record_done(&open);
}

struct reading {
	struct pair *p;
	atomic_bool over;
	atomic_int reads;
	atomic_int torn;
};

/* Reads the large file in a loop. All bytes of one version are equal, and their value rises with
 * each version. */
static void *keep_reading(void *arg)
{
	struct reading *x = arg;
	struct mvcc *m = x->p->behind->m;
	uint8_t *got = malloc(BLOCKS * MVCC_BLOCK_BYTES);
	uint8_t last = 0;
	while (!atomic_load(&x->over)) {
		struct record r = {0};
		struct mvcc_list l = {0};
		if (mvcc_get(m, text("large"), LATEST_REVISION, &r)) {
			atomic_fetch_add(&x->torn, 1);
			continue;
		}
		ssize_t n = mvcc_read(m, &r, /*offset=*/0, got, BLOCKS * MVCC_BLOCK_BYTES);
		bool same = n == (ssize_t)(BLOCKS * MVCC_BLOCK_BYTES) &&
			    memcmp(got, got + 1, (size_t)n - 1) == 0;
		if (n != -ESTALE && (!same || got[0] < last))
			atomic_fetch_add(&x->torn, 1);
		last = n > 0 ? got[0] : last;
		if (mvcc_list(m, text(""), LATEST_REVISION, &l) || l.count == 0)
			atomic_fetch_add(&x->torn, 1);
		mvcc_list_done(&l);
		record_done(&r);
		atomic_fetch_add(&x->reads, 1);
	}
	free(got);
	return NULL;
}

/* Every second snapshot has compacted the version that the readers have, so they may get
 * -ESTALE. */
static void concurrent_readers_see_no_torn_file_during_mvcc_replace(void **state)
{
	struct pair *p = *state;
	struct reading x = {.p = p};
	pthread_t threads[READERS];
	const struct timespec nap = {.tv_nsec = 1000000};
	put_large(p->behind, "large", /*fill=*/1);
	put_large(&p->ahead, "large", /*fill=*/1);
	for (int i = 0; i < READERS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, keep_reading, &x), 0);
	for (uint8_t round = 2; round < 12; round++) {
		int before = atomic_load(&x.reads);
		put_large(&p->ahead, "large", round);
		uint64_t floor = put_file(&p->ahead, "x", "1");
		if (round % 2 == 0)
			compact_to(&p->ahead, floor);
		wait_for_compaction(&p->ahead);
		install_snapshot_of_ahead(p);
		/* The open store stays usable after its files are unlinked. */
		mvcc_load_remove(p->loaded);
		while (atomic_load(&x.reads) < before + READERS && !atomic_load(&x.torn))
			nanosleep(&nap, NULL);
	}
	atomic_store(&x.over, true);
	for (int i = 0; i < READERS; i++)
		pthread_join(threads[i], NULL);
	assert_int_equal(atomic_load(&x.torn), 0);
}

#define story(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(a_replaced_store_equals_the_snapshot_and_accepts_writes),
		story(mvcc_replace_discards_the_old_write_buffer),
		story(an_open_file_is_stale_only_if_the_snapshot_lacks_its_version),
		story(a_cut_in_the_snapshot_makes_only_its_own_open_files_stale),
		story(a_stale_open_file_is_not_confused_with_its_exchange_partner),
		story(an_open_file_survives_a_snapshot_that_adds_a_hard_link),
		story(concurrent_readers_see_no_torn_file_during_mvcc_replace),
		story(mvcc_replace_updates_the_used_space_immediately),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
