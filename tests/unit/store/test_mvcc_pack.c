/* Tests that packed history takes little space, and that every version reads back as it was saved.
 * SEED=n chooses other changes for the random test.
 *
 * To "pack" a replaced block is to store it as a delta against the block that replaced it, its
 * "base". Deltas form chains that end at a plain block. The tests save the file "f", which has
 * three blocks of noise. It is saved in place, by renaming a new file over it, or as vim does, by
 * moving the old one away. A "version" is an index into t.saved.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "base/clock.h"
#include "tests/unit/fixtures/compact.h"

#include "store/mvcc/dump.h"
#include "store/mvcc/pack/pack.h"
#include "tests/lib/files.h"

#include <sys/param.h>

#define BLOCK MVCC_BLOCK_BYTES
#define FILE_BYTES_MAX (3 * BLOCK)
#define VERSIONS_MAX 1000
#define HELD 4

enum how { IN_PLACE, BY_RENAME, AS_VIM, HOWS };

/* The plain model has a full copy of each version of the file `f`. */
static struct {
	struct fixture *f;
	unsigned seed;
	uint32_t uid;
	uint8_t data[FILE_BYTES_MAX];
	size_t size;
	struct saved {
		uint64_t revision;
		uint8_t *data;
		size_t size;
	} saved[VERSIONS_MAX];
	size_t count;
	int64_t compaction_ns; /* How long the last compact_all took. */
} t;

static size_t pick(size_t count)
{
	return (size_t)rand_r(&t.seed) / 16 % count;
}

static void use_format(uint32_t format)
{
	begin_command(t.f);
	mvcc_raise_format(t.f->m, format);
	end_command(t.f);
}

static int setup_unpacked(void **state)
{
	memset(&t, 0, sizeof t);
	fixture_setup(state);
	t.f = *state;
	t.seed = 1;
	t.size = FILE_BYTES_MAX;
	noise_fill(t.data, sizeof t.data, /*seed=*/0);
	use_format(MVCC_FORMAT_INODES);
	return 0;
}

static int setup(void **state)
{
	setup_unpacked(state);
	use_format(MVCC_FORMAT_PACKED);
	return 0;
}

static int teardown(void **state)
{
	while (t.count > 0)
		free(t.saved[--t.count].data);
	return fixture_teardown(state);
}

static void flush(void)
{
	assert_int_equal(mvcc_flush(t.f->m), 0);
}

/* --- Saving --- */

static void put_record(const char *key, uint64_t ino, size_t size)
{
	struct record r = {.mode = S_IFREG | 0644, .nlink = 1, .uid = t.uid, .key = text(key)};
	r.modified.main = r.created.main = mvcc_next_revision(t.f->m);
	r.ino = ino;
	r.size = size;
	if (size <= MVCC_INLINE_MAX)
		r.data = (struct span){t.data, size};
	mvcc_put(t.f->m, &r);
}

/* Stores the blocks that differ from the file's last version `old`, which may be NULL. With the
 * `ino` 0, the file is a new one. */
static void write_file(const char *key, uint64_t ino, const struct saved *old)
{
	const size_t size = t.size > MVCC_INLINE_MAX ? t.size : 0;
	const size_t before = old && old->size > MVCC_INLINE_MAX ? old->size : 0;
	begin_command(t.f);
	put_record(key, ino = ino ? ino : mvcc_next_ino(t.f->m), t.size);
	for (size_t at = 0; at < MAX(size, before); at += BLOCK) {
		const struct span now = {t.data + at, at < size ? MIN(size - at, BLOCK) : 0};
		if (at >= before ||
		    !span_equal(now, (struct span){old->data + at, MIN(before - at, BLOCK)}))
			mvcc_put_block(t.f->m, ino, (uint32_t)(at / BLOCK), now);
	}
	end_command(t.f);
}

static uint64_t inode_of(const char *key)
{
	uint64_t ino = 0;
	mvcc_locate(t.f->m, text(key), &ino, &(struct rev){0});
	return ino;
}

enum old_name { KEEP_OLD_NAME, REMOVE_OLD_NAME };

/* Gives the file `from` the name `to`, and records `size` as its size. */
static void add_name(const char *from, const char *to, size_t size, enum old_name old_name)
{
	const uint64_t ino = inode_of(from);
	begin_command(t.f);
	if (old_name == REMOVE_OLD_NAME)
		mvcc_tombstone(t.f->m, text(from));
	put_record(to, ino, size);
	end_command(t.f);
}

static void save(enum how how)
{
	const struct saved *old = t.count > 0 ? &t.saved[t.count - 1] : NULL;
	if (how == IN_PLACE || !old) {
		write_file("f", inode_of("f"), old);
	} else if (how == BY_RENAME) {
		write_file("new", /*ino=*/0, /*old=*/NULL);
		add_name("new", "f", t.size, REMOVE_OLD_NAME);
	} else {
		add_name("f", "f~", old->size, REMOVE_OLD_NAME);
		write_file("f", /*ino=*/0, /*old=*/NULL);
		delete_key(t.f, "f~");
	}
	assert_true(t.count < VERSIONS_MAX);
	t.saved[t.count++] = (struct saved){mvcc_revision(t.f->m),
					    memcpy(malloc(t.size), t.data, t.size), t.size};
}

/* Inserts a few bytes near the start, which changes all blocks. */
static void save_edits(enum how how, int count)
{
	while (count-- > 0) {
		memmove(t.data + 20, t.data + 10, sizeof t.data - 20);
		noise_fill(t.data + 10, 10, t.count + 1);
		save(how);
	}
	flush();
}

/* --- Reading --- */

static struct record open_version(size_t i)
{
	struct record r;
	assert_int_equal(mvcc_get(t.f->m, text("f"), t.saved[i].revision, &r), 0);
	return r;
}

/* Returns false for EIO. Any other error, and any wrong byte, fails the test. */
static bool reads_back(const struct record *r, size_t i)
{
	static uint8_t got[FILE_BYTES_MAX];
	const ssize_t size = mvcc_read(t.f->m, r, /*offset=*/0, got, sizeof got);
	if (size == -EIO)
		return false;
	assert_int_equal(size, t.saved[i].size);
	assert_true(memcmp(got, t.saved[i].data, t.saved[i].size) == 0);
	return true;
}

/* Returns how many versions that are not compacted give EIO. */
static size_t unreadable_versions(void)
{
	size_t count = 0;
	for (size_t i = 0; i < t.count; i++) {
		if (t.saved[i].revision < mvcc_compact_revision(t.f->m))
			continue;
		struct record r = open_version(i);
		count += !reads_back(&r, i);
		record_done(&r);
	}
	return count;
}

/* --- The entries in LMDB --- */

struct census {
	size_t entries, content, packed, bytes;
	size_t wanted; /* `key` and `value` get a copy of the entry with this number. */
	struct writer key, value;
};

static int count_entry(void *ctx, struct span key, struct span value)
{
	struct census *c = ctx;
	if (++c->entries == c->wanted) {
		writer_raw(&c->key, key.data, key.size);
		writer_raw(&c->value, value.data, value.size);
	}
	c->packed += pack_is_valid(key, value);
	c->content += backend_key_u32((const uint8_t *)key.data + 8) != PACK_NOTE_BLOCK;
	c->bytes += value.size;
	return 0;
}

/* Counts the entries of a database. `content` leaves out the notes about chains, and `packed`
 * counts the deltas. */
static struct census census_of(enum backend_database which, size_t wanted)
{
	struct census c = {.wanted = wanted};
	struct backend *b = t.f->m->backend;
	MDB_txn *txn;
	assert_int_equal(backend_begin(b, &txn), 0);
	assert_int_equal(backend_walk(b, txn, which, (struct span){0}, count_entry, &c), 0);
	backend_end(b, txn);
	return c;
}

static struct census count_blocks(void)
{
	return census_of(BACKEND_BLOCKS, /*wanted=*/0);
}

#define DELETE_ENTRY (-1)

/* Flips one bit in the value of an entry, which counts from 1. `bit` may be DELETE_ENTRY. */
static void damage(enum backend_database which, size_t entry, ssize_t bit)
{
	struct census c = census_of(which, entry);
	struct backend *b = t.f->m->backend;
	const MDB_dbi dbi = which == BACKEND_BLOCKS ? b->blocks : b->records;
	MDB_val key = {c.key.size, c.key.data}, value = {c.value.size, c.value.data};
	MDB_txn *txn;
	if (bit >= 0 && c.value.size > 0)
		c.value.data[(size_t)bit / 8 % c.value.size] ^= (uint8_t)(1 << bit % 8);
	assert_int_equal(backend_fill_begin(b, &txn), 0);
	assert_int_equal(
		bit < 0 ? mdb_del(txn, dbi, &key, NULL) : mdb_put(txn, dbi, &key, &value, 0), 0);
	assert_int_equal(backend_fill_commit(txn), 0);
	pack_cache_clear(&t.f->m->unpacked);
	writer_free(&c.key);
	writer_free(&c.value);
}

/* The next pass of compaction waits 20 times as long as the last one took, so the limit must grow
 * on a slow machine. */
static void await_content_blocks(size_t count)
{
	const int64_t end_ns = clock_mono_ns() + INT64_C(20000000000) + 20 * t.compaction_ns;
	while (count_blocks().content != count && clock_mono_ns() < end_ns)
		poll(NULL, 0, 5);
	assert_int_equal(count_blocks().content, count);
}

static void compact_all(void)
{
	const int64_t began_ns = clock_mono_ns();
	compact_to(t.f, put_file(t.f, "other", "x"));
	t.compaction_ns = clock_mono_ns() - began_ns;
}

/* Replaces the store by one that is loaded from its snapshot. */
static void pass_through_snapshot(void)
{
	const struct mvcc_load_config config = {
		.dir = path("%s.new", t.f->dir), .cluster_id = CLUSTER, .no_sync = true};
	struct dump_position at = {0};
	struct writer w = {0};
	struct mvcc_dump *d;
	struct mvcc_load *l;
	struct error why;
	flush();
	assert_int_equal(mvcc_dump_open(t.f->m, &d), 0);
	assert_int_equal(mvcc_load_open(&config, text("x"), mvcc_dump_manifest(d), &l, &why), 0);
	for (int more = 1; more; writer_clear(&w)) {
		assert_in_range(more = mvcc_dump_read(d, &at, &w), 0, 1);
		assert_int_equal(mvcc_load_chunk(l, (struct span){w.data, w.size}), 0);
	}
	assert_int_equal(mvcc_load_finish(l, mvcc_load_progress(l)->sum), 0);
	mvcc_load_close(l);
	mvcc_dump_close(d);
	writer_free(&w);
	mvcc_close(t.f->m);
	store_remove(t.f);
	assert_int_equal(rename(config.dir, t.f->dir), 0);
	store_start(t.f);
}

/* --- Tests --- */

/* Noise stays plain at the end of a chain. Reads fail if a chain is longer than the limit. 140
 * versions must fit in the space of five. */
static void packed_history_stays_small_for_each_way_of_saving(void **state)
{
	(void)state;
	for (enum how how = 0; how < HOWS; how++) {
		const size_t before = count_blocks().bytes;
		save_edits(how, /*versions=*/70);
		store_restart(t.f);
		save_edits(how, /*versions=*/70);
		assert_in_range(count_blocks().bytes - before, 2 * t.size, 5 * t.size);
	}
	assert_int_equal(unreadable_versions(), 0);
	compact_all();
	assert_int_equal(count_blocks().packed, 0);
	delete_key(t.f, "f");
	compact_all();
	assert_int_equal(count_blocks().entries, 0);
}

/* A version is unreadable if its chain of deltas exceeds the limit. */
static void delta_chains_stay_short_if_the_ways_of_saving_alternate(void **state)
{
	(void)state;
	for (int i = 0; i < 50; i++)
		save_edits((enum how)(i % HOWS), 1 + i % 5);
	assert_int_equal(unreadable_versions(), 0);
}

/* This test starts in a format from before packing. Afterwards, one save packs the three blocks
 * that it replaces. */
static void nothing_is_packed_until_all_members_can_read_it(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/2);
	save_edits(BY_RENAME, /*versions=*/2);
	assert_int_equal(count_blocks().packed, 0);
	use_format(MVCC_FORMAT_PACKED);
	save_edits(IN_PLACE, /*versions=*/1);
	assert_int_equal(count_blocks().packed, 3);
}

/* The replaced file's blocks are still current under the other name. */
static void a_file_with_a_remaining_hard_link_is_not_packed(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/1);
	add_name("f", "link", t.size, KEEP_OLD_NAME);
	save_edits(BY_RENAME, /*versions=*/1);
	assert_int_equal(count_blocks().packed, 0);
}

/* The size of a delta would reveal how similar another user's file is. */
static void a_file_is_not_packed_against_that_of_another_owner(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/1);
	t.uid = 1000;
	save_edits(BY_RENAME, /*versions=*/1);
	assert_int_equal(count_blocks().packed, 0);
}

/* After the close, only the three blocks of the current version remain. */
static void compaction_keeps_the_delta_bases_of_an_open_version(void **state)
{
	(void)state;
	for (enum how how = 0; how < HOWS; how++) {
		save_edits(how, /*versions=*/10);
		const size_t held = t.count - 8;
		struct record r = open_version(held);
		for (int i = 0; i < 3; i++) {
			compact_all();
			assert_true(reads_back(&r, held));
			save_edits(how, /*versions=*/30);
		}
		compact_all();
		assert_true(reads_back(&r, held));
		record_done(&r);
		await_content_blocks(/*count=*/3);
	}
}

/* No commit can run during the search for bases. A visit to each block of each open version would
 * take minutes here, and compact_to gives up after 20 seconds. */
static void open_versions_of_a_sparse_file_do_not_stall_compaction(void **state)
{
	static struct record open[10000];
	(void)state;
	save_edits(IN_PLACE, /*versions=*/1);
	for (size_t i = 0; i < sizeof open / sizeof *open; i++) {
		add_name("f", "f", i == 0 ? t.size : (size_t)UINT32_MAX, KEEP_OLD_NAME);
		assert_int_equal(mvcc_get(t.f->m, text("f"), LATEST_REVISION, &open[i]), 0);
	}
	save_edits(IN_PLACE, /*versions=*/2);
	compact_all();
	assert_true(reads_back(&open[0], /*version=*/0));
	for (size_t i = 0; i < sizeof open / sizeof *open; i++)
		record_done(&open[i]);
	await_content_blocks(/*count=*/3);
}

static size_t cached_blocks(void)
{
	struct pack_cache *cache = &t.f->m->unpacked;
	size_t count = 0;
	pthread_mutex_lock(&cache->lock);
	for (size_t i = 0; i < PACK_CACHE_SLOTS; i++)
		count += cache->slots[i] != NULL;
	pthread_mutex_unlock(&cache->lock);
	return count;
}

static bool version_reads_back(size_t i)
{
	struct record r = open_version(i);
	const bool readable = reads_back(&r, i);
	record_done(&r);
	return readable;
}

/* The end of the chain is deleted, so only the cached base can make the older versions readable. */
static void reading_from_new_to_old_follows_no_chain(void **state)
{
	struct pack_cache *cache = &t.f->m->unpacked;
	struct cached_block *kept[PACK_CACHE_SLOTS];
	(void)state;
	save_edits(IN_PLACE, /*versions=*/5);
	committer_pause(t.f->m);
	const bool cached = version_reads_back(/*version=*/3);
	memcpy(kept, cache->slots, sizeof kept);
	memset(cache->slots, 0, sizeof kept);
	damage(BACKEND_BLOCKS, /*entry=*/5, DELETE_ENTRY);
	const bool readable_without_cache = version_reads_back(/*version=*/2);
	pack_cache_clear(cache);
	memcpy(cache->slots, kept, sizeof kept);
	const bool readable_with_cache = version_reads_back(/*version=*/2) &&
					 version_reads_back(/*version=*/1) &&
					 version_reads_back(/*version=*/0);
	committer_resume(t.f->m); /* After a failure, the teardown would wait for this. */
	assert_true(cached);
	assert_false(readable_without_cache);
	assert_true(readable_with_cache);
}

/* Reading one packed version caches its three blocks. */
static void compaction_empties_the_cache_of_unpacked_blocks(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/3);
	committer_pause(t.f->m);
	const bool readable = version_reads_back(/*version=*/0);
	const size_t before = cached_blocks();
	committer_resume(t.f->m);
	compact_all();
	committer_pause(t.f->m); /* Waits for the end of the last step. */
	const size_t after = cached_blocks();
	committer_resume(t.f->m);
	assert_true(readable);
	assert_int_equal(before, 3);
	assert_int_equal(after, 0);
}

/* After the restart, the backend thread has nothing scheduled, so the read must wake it. */
static void an_idle_store_frees_the_cache_of_unpacked_blocks(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/3);
	store_restart(t.f);
	assert_true(version_reads_back(/*version=*/0));
	const int64_t end_ns = clock_mono_ns() + INT64_C(20000000000);
	while (cached_blocks() > 0 && clock_mono_ns() < end_ns)
		poll(NULL, 0, 5);
	assert_int_equal(cached_blocks(), 0);
}

static void restart_as_mirror(void)
{
	const struct mvcc_config config = {.dir = t.f->dir, .no_sync = true, .sparse = true};
	mvcc_close(t.f->m);
	assert_int_equal(mvcc_open(&config, &t.f->m, &(struct error){0}), 0);
}

/* Stores block 0 of "f" for a revision whose record has not arrived yet. */
static void put_first_block_ahead(uint64_t revision)
{
	const uint64_t ino = inode_of("f");
	mvcc_begin_at(t.f->m, revision);
	mvcc_put_block(t.f->m, ino, /*block=*/0, (struct span){t.data, BLOCK});
	mvcc_end(t.f->m, /*time_ns=*/0);
}

/* A mirror commits a block of a revision, restarts, and stores it again with its record. */
static void a_mirror_reads_a_current_block_whose_base_is_not_visible_yet(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/1);
	restart_as_mirror();
	const uint64_t ino = inode_of("f"), revision = mvcc_revision(t.f->m) + 10;
	t.data[0]++;
	put_first_block_ahead(revision);
	restart_as_mirror();
	assert_int_equal(count_blocks().packed, 1);
	assert_true(version_reads_back(/*version=*/0));

	put_first_block_ahead(revision);
	mvcc_begin_at(t.f->m, revision);
	put_record("f", ino, t.size);
	mvcc_end(t.f->m, /*time_ns=*/0);
	t.saved[t.count++] =
		(struct saved){revision, memcpy(malloc(t.size), t.data, t.size), t.size};
	restart_as_mirror();
	assert_int_equal(count_blocks().content, 4);
	assert_int_equal(unreadable_versions(), 0);
}

/* A file leaves the mirror's paths, and returns shorter, over `f`. The blocks of its former tail
 * are still stored, and compaction deletes them before the replaced version of `f`. */
static void a_mirror_packs_nothing_against_the_former_tail_of_a_returned_file(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/1);
	restart_as_mirror();
	const uint64_t returning = inode_of("f");
	delete_key(t.f, "f");
	save_edits(BY_RENAME, /*versions=*/1);
	t.size = BLOCK;
	write_file("f", returning, /*old=*/NULL);
	flush();
	write_file("f", /*ino=*/0, /*old=*/NULL);
	compact_to(t.f, t.saved[1].revision);
	assert_true(version_reads_back(/*version=*/1));
}

/* The entries are sorted by block and then by revision, so the third is a later version of block
 * 0. */
static void a_missing_delta_base_is_reported_as_damage(void **state)
{
	char key[MVCC_DAMAGED_BYTES];
	(void)state;
	save_edits(IN_PLACE, /*versions=*/4);
	damage(BACKEND_BLOCKS, /*entry=*/3, DELETE_ENTRY);
	struct record r = open_version(/*version=*/0);
	assert_false(reads_back(&r, /*version=*/0));
	record_done(&r);
	assert_true(mvcc_damaged(t.f->m, key));
}

/* The second version is damaged, and the first is a delta against it. The second flip repairs
 * it. */
static void each_flipped_bit_of_a_delta_is_found(void **state)
{
	(void)state;
	save_edits(IN_PLACE, /*versions=*/3);
	for (ssize_t bit = 0; bit < 8 * 80; bit++) {
		damage(BACKEND_BLOCKS, /*entry=*/2, bit);
		assert_int_equal(unreadable_versions(), 2);
		damage(BACKEND_BLOCKS, /*entry=*/2, bit);
	}
}

static void ignore_loss(void *ctx, const char *line)
{
	(void)ctx, (void)line;
}

/* Salvage drops the damaged last record, so the first version, which is packed, is current
 * again. */
static void a_version_that_salvage_makes_current_outlives_compaction(void **state)
{
	const struct mvcc_config config = {.dir = t.f->dir, .cluster_id = CLUSTER, .no_sync = true};
	struct error why;
	(void)state;
	save_edits(BY_RENAME, /*versions=*/2);
	damage(BACKEND_RECORDS, census_of(BACKEND_RECORDS, /*wanted=*/0).entries, /*bit=*/0);
	mvcc_close(t.f->m);
	assert_int_equal(mvcc_salvage(&config, /*stand_in=*/NULL,
				      &(struct mvcc_salvage_events){.lost = ignore_loss}, &why),
			 0);
	store_start(t.f);
	compact_all();
	struct record r;
	assert_int_equal(mvcc_get(t.f->m, text("f"), LATEST_REVISION, &r), 0);
	assert_true(reads_back(&r, /*version=*/0));
	record_done(&r);
}

static void edit_at_random(void)
{
	static const size_t sizes[] = {100, 5000, BLOCK, BLOCK + 100, 2 * BLOCK, FILE_BYTES_MAX};
	const size_t at = pick(t.size), most = pick(8) ? 30 : pick(BLOCK);
	const size_t size = MIN(t.size - at, most);
	if (pick(2))
		noise_fill(t.data + at, size, pick(1 << 20));
	else
		memset(t.data + at, (int)pick(256), size);
	if (pick(12) == 0)
		t.size = sizes[pick(6)];
	save((enum how)pick(HOWS));
}

struct held {
	struct record r;
	size_t version;
};

static void assert_held_versions_read_back(struct held *held)
{
	for (int i = 0; i < HELD; i++)
		assert_true(!held[i].r.memory || reads_back(&held[i].r, held[i].version));
}

static void check_and_close_held(struct held *held)
{
	for (int i = 0; i < HELD; i++) {
		assert_true(!held[i].r.memory || reads_back(&held[i].r, held[i].version));
		record_done(&held[i].r);
		held[i] = (struct held){0};
	}
}

static size_t any_readable_version(void)
{
	size_t i = t.count - 1 - pick(MIN(t.count, 40));
	while (t.saved[i].revision < mvcc_compact_revision(t.f->m))
		i++;
	return i;
}

/* Flips a random bit of a block, and flips it back. Reads may fail in between, but must never give
 * wrong bytes. */
static void flip_bit_and_restore(void)
{
	flush();
	committer_pause(t.f->m);
	const size_t entries = count_blocks().entries, entry = 1 + pick(entries + 1);
	const ssize_t bit = (ssize_t)pick(8 * BLOCK);
	for (int i = 0; i < 2 && entry <= entries; i++) {
		damage(BACKEND_BLOCKS, entry, bit);
		assert_true(unreadable_versions() == 0 || i == 0);
	}
	committer_resume(t.f->m);
}

/* Between edits, the test opens versions, compacts, restarts, loads a snapshot and damages blocks.
 * It must have packed some blocks to prove anything. */
static void random_histories_equal_a_plain_model(void **state)
{
	struct held held[HELD] = {0};
	size_t most_packed = 0;
	(void)state;
	t.seed = getenv("SEED") ? (unsigned)strtoul(getenv("SEED"), NULL, 10) : 1;
	while (t.count < VERSIONS_MAX) {
		edit_at_random();
		const size_t what = pick(100), version = any_readable_version();
		if (what < 10) {
			struct held *h = &held[pick(HELD)];
			record_done(&h->r);
			*h = (struct held){open_version(version), version};
		} else if (what < 20 && t.saved[version].revision > mvcc_compact_revision(t.f->m)) {
			(what < 15 ? compact_to : set_compact_revision)(t.f,
									t.saved[version].revision);
			assert_int_equal(unreadable_versions(), 0);
		} else if (what == 20 || what == 21) {
			check_and_close_held(held);
			what == 20 ? store_restart(t.f) : pass_through_snapshot();
		} else if (what >= 22 && what < 26) {
			flip_bit_and_restore();
		} else if (what < 50) {
			flush();
			most_packed = MAX(most_packed, count_blocks().packed);
		}
		assert_held_versions_read_back(held);
	}
	check_and_close_held(held);
	assert_int_equal(unreadable_versions(), 0);
	assert_true(most_packed > 20);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(packed_history_stays_small_for_each_way_of_saving),
		TEST(delta_chains_stay_short_if_the_ways_of_saving_alternate),
		cmocka_unit_test_setup_teardown(nothing_is_packed_until_all_members_can_read_it,
						setup_unpacked, teardown),
		TEST(a_file_with_a_remaining_hard_link_is_not_packed),
		TEST(a_file_is_not_packed_against_that_of_another_owner),
		TEST(compaction_keeps_the_delta_bases_of_an_open_version),
		TEST(open_versions_of_a_sparse_file_do_not_stall_compaction),
		TEST(reading_from_new_to_old_follows_no_chain),
		TEST(compaction_empties_the_cache_of_unpacked_blocks),
		TEST(an_idle_store_frees_the_cache_of_unpacked_blocks),
		cmocka_unit_test_setup_teardown(
			a_mirror_reads_a_current_block_whose_base_is_not_visible_yet,
			setup_unpacked, teardown),
		TEST(a_mirror_packs_nothing_against_the_former_tail_of_a_returned_file),
		TEST(a_missing_delta_base_is_reported_as_damage),
		TEST(each_flipped_bit_of_a_delta_is_found),
		TEST(a_version_that_salvage_makes_current_outlives_compaction),
		TEST(random_histories_equal_a_plain_model),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
