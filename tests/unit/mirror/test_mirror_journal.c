/* Tests how changes reach a mirror's store: the journal, its replay, the jump and the check.
 *
 * The fixture (struct pair) has a member's store, and a mirror of its paths "web" and "tls/web".
 * The journal is the mirror's write-ahead log. It has batches of frames, and a batch is "sealed" by
 * its last frame. A frame has a header of 8 bytes, and its checksum covers all earlier frames. The
 * "check" compares a mirror's files with its upstream's. -EILSEQ means that they differ, and
 * -EPROTO that the upstream has sent something invalid. */
#include "base/clock.h"
#include "base/error.h"
#include "tests/unit/fixtures/mirror_store.h"

#include "ext/mirror/follow/internal.h"
#include "ext/mirror/follow/jump.h"
#include "ext/mirror/follow/replay.h"
#include "tests/lib/files.h"

#include <fcntl.h>

#define BLOCK MVCC_BLOCK_BYTES

static bool is_sealed_after_restart(struct mirror_store *c)
{
	journal_close(&c->journal);
	assert_int_equal(journal_open(&c->journal, c->dir), 0);
	return c->journal.sealed;
}

/* Writes a sealed journal of two frames. */
static void write_frames(struct mirror_store *c, const char *first)
{
	assert_int_equal(journal_clear(&c->journal, JOURNAL_NO_SYNC), 0);
	assert_int_equal(journal_append(&c->journal, text(first), JOURNAL_MORE), 0);
	assert_int_equal(journal_append(&c->journal, text("last"), JOURNAL_LAST), 0);
}

/* The journal is cut off at each byte in turn, and then has a bit flipped there. */
static void a_torn_or_damaged_journal_is_emptied(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;

	write_frames(c, "one");
	const off_t size = (off_t)c->journal.size;
	assert_true(is_sealed_after_restart(c));
	for (off_t at = 0; at < size; at++) {
		uint8_t byte;
		write_frames(c, "one");
		assert_int_equal(ftruncate(c->journal.fd, at), 0);
		assert_false(is_sealed_after_restart(c));
		assert_int_equal(lseek(c->journal.fd, 0, SEEK_END), 0);
		write_frames(c, "one");
		assert_int_equal(pread(c->journal.fd, &byte, 1, at), 1);
		byte ^= 0x80;
		assert_int_equal(pwrite(c->journal.fd, &byte, 1, at), 1);
		assert_false(is_sealed_after_restart(c));
	}
}

/* A power cut can undo the truncation between two journals. The old last frame then follows the new
 * first one, which has the same size. */
static void leftover_frame_of_an_earlier_journal_does_not_seal_a_new_one(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;

	write_frames(c, "one");
	c->journal = (struct journal){.fd = c->journal.fd};
	assert_int_equal(journal_append(&c->journal, text("two"), JOURNAL_MORE), 0);
	assert_false(is_sealed_after_restart(c));
}

static off_t file_size(const struct mirror_store *c)
{
	return lseek(c->journal.fd, 0, SEEK_END);
}

/* Seals a batch with this content, and advances past it as if it were applied. */
static void commit_batch(struct mirror_store *c, const char *items)
{
	assert_int_equal(journal_append(&c->journal, text(items), JOURNAL_LAST), 0);
	assert_int_equal(journal_next(&c->journal, c->m), 0);
}

static int collect(void *all, struct span items)
{
	writer_raw(all, items.data, items.size);
	return 0;
}

/* Asserts that the batches after a restart are `expected`, in which a semicolon ends each. */
static void assert_batches(struct mirror_store *c, const char *expected)
{
	struct writer all = {0};

	for (is_sealed_after_restart(c); c->journal.sealed;) {
		assert_int_equal(journal_each(&c->journal, collect, &all), 0);
		writer_raw(&all, ";", 1);
		assert_int_equal(journal_next(&c->journal, c->m), 0);
	}
	writer_raw(&all, "", 1);
	assert_string_equal((const char *)all.data, expected);
	writer_free(&all);
}

static void batches_survive_restarts_and_dropped_frames(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;

	commit_batch(c, "one");
	assert_int_equal(journal_append(&c->journal, text("dropped"), JOURNAL_MORE), 0);
	assert_int_equal(journal_drop(&c->journal), 0);
	commit_batch(c, "two");
	assert_int_equal(journal_append(&c->journal, text("unfinished"), JOURNAL_MORE), 0);
	assert_batches(c, "one;two;");
	commit_batch(c, "three");
	assert_batches(c, "one;two;three;");
}

/* The damaged batch arrives again with the same bytes, so the checksum of the third would fit. */
static void batches_after_a_corrupt_batch_are_discarded_permanently(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;

	commit_batch(c, "one");
	const off_t second = (off_t)c->journal.start;
	commit_batch(c, "two");
	commit_batch(c, "three");
	assert_int_equal(pwrite(c->journal.fd, "!", 1, second + 8), 1);
	assert_true(is_sealed_after_restart(c));
	assert_int_equal(file_size(c), second);
	assert_batches(c, "one;");
	commit_batch(c, "two");
	assert_batches(c, "one;two;");
}

/* A power cut undoes the truncation, and only the first new batch reaches the disk. */
static void old_batches_behind_a_new_one_are_ignored(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;
	char old[8 + sizeof("two") - 1];

	commit_batch(c, "one");
	const off_t second = (off_t)c->journal.start;
	commit_batch(c, "two");
	assert_int_equal(pread(c->journal.fd, old, sizeof(old), second), sizeof(old));
	assert_int_equal(journal_retire(&c->journal, c->m, JOURNAL_NO_SYNC), 0);
	commit_batch(c, "new");
	assert_int_equal(pwrite(c->journal.fd, old, sizeof(old), second), sizeof(old));
	assert_batches(c, "new;");
}

static bool is_flushed(struct mirror_store *c)
{
	return mvcc_durable(c->m) == mvcc_applied(c->m);
}

/* A sync after the file has grown also writes the file system's metadata. */
static void small_changes_neither_grow_the_file_nor_flush_the_store(void **state)
{
	struct pair *p = *state;
	off_t size = 0;

	for (int i = 0; i < 10; i++) {
		assert_int_equal(put_file(&p->member, "web/f", formatted("%d", i)), 0);
		assert_int_equal(mirror_store_follow(&p->mirror, p->member.m), 0);
		size = i == 0 ? file_size(&p->mirror) : size;
		assert_int_equal(file_size(&p->mirror), size);
		assert_false(is_flushed(&p->mirror));
	}
}

static void a_full_journal_is_emptied_after_a_flush(void **state)
{
	struct pair *p = *state;
	struct mirror_store *c = &p->mirror;
	int saves = 0;

	do {
		assert_true(++saves <= (int)(JOURNAL_FULL_BYTES / BLOCK));
		assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, BLOCK, (char)saves),
				 0);
		assert_int_equal(mirror_store_follow(c, p->member.m), 0);
	} while (file_size(c) > 0);
	assert_true(saves > 1);
	assert_true(is_flushed(c));
}

/* Seals a batch with the member's new revisions, followed by the items `more`. */
static void append_changes(struct pair *p, const struct item *more, size_t count)
{
	struct page page = {0};

	assert_int_equal(page_history(p->member.m, &p->mirror.paths, mvcc_revision(p->mirror.m),
				      mvcc_revision(p->member.m), &(struct feed_cursor){0},
				      /*deltas=*/NULL, &page),
			 0);
	for (size_t i = 0; i < count; i++)
		item_encode(&page.items, &more[i]);
	assert_int_equal(journal_append(&p->mirror.journal,
					(struct span){page.items.data, page.items.size},
					JOURNAL_LAST),
			 0);
	page_free(&page);
}

/* Works like append_changes, on an emptied journal. */
static void journal_changes(struct pair *p, const struct item *more, size_t count)
{
	assert_int_equal(journal_clear(&p->mirror.journal, JOURNAL_NO_SYNC), 0);
	append_changes(p, more, count);
}

static int replay(struct mirror_store *c)
{
	return replay_journal(c->m, &c->paths, &c->journal);
}

static void a_journal_may_be_replayed_twice(void **state)
{
	struct pair *p = *state;

	assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, 2 * BLOCK, 'a'), 0);
	assert_int_equal(put_file(&p->member, "web/f", "two"), 0);
	journal_changes(p, /*more=*/NULL, /*count=*/0);
	assert_int_equal(replay(&p->mirror), 0);
	assert_int_equal(replay(&p->mirror), 0);
	assert_mirror_equals_member(&p->mirror, p->member.m, mvcc_revision(p->member.m));
}

/* The lies are a revision that goes back, a key outside the paths, an invalid key, a block without
 * a file, and an item that belongs in a jump. `again` changes a key twice in one revision. */
static void one_invalid_item_rejects_the_whole_journal(void **state)
{
	struct pair *p = *state;
	const uint64_t had = mvcc_revision(p->mirror.m);
	const struct item next = {.type = ITEM_REVISION, .revision = had + 2};
	const struct item lies[] = {
		{.type = ITEM_REVISION, .revision = had + 1},
		{.type = ITEM_RECORD, .record = {.flags = RECORD_TOMBSTONE, .key = text("db/f")}},
		{.type = ITEM_RECORD, .record = {.flags = RECORD_TOMBSTONE, .key = text("web/..")}},
		{.type = ITEM_BLOCK, .data = text("no file has this block")},
		{.type = ITEM_SAME, .record.key = text("web/f")}};
	const struct item again = {.type = ITEM_RECORD,
				   .record = {.flags = RECORD_TOMBSTONE, .key = text("web/f")}};

	assert_int_equal(put_file(&p->member, "web/f", "two"), 0);
	for (size_t i = 0; i < sizeof(lies) / sizeof(lies[0]); i++) {
		journal_changes(p, (struct item[]){next, lies[i]}, /*count=*/2);
		assert_int_equal(replay(&p->mirror), -EPROTO);
	}
	journal_changes(p, &again, /*count=*/1);
	assert_int_equal(replay(&p->mirror), -EPROTO);
	assert_int_equal(mvcc_revision(p->mirror.m), had);
}

/* The upstream declares a huge file, but sends no blocks. If the mirror accepted it, each later
 * check, jump and truncation would visit millions of blocks. The second attempt sends only the last
 * block. */
static void a_file_grows_only_by_blocks_that_have_arrived(void **state)
{
	struct pair *p = *state;
	const uint64_t had = mvcc_revision(p->mirror.m);
	const struct item lie[] = {{.type = ITEM_REVISION, .revision = had + 1},
				   {.type = ITEM_RECORD,
				    .record = {.key = text("web/huge"),
					       .ino = 1000,
					       .stored.main = had + 1,
					       .mode = S_IFREG,
					       .size = (uint64_t)BLOCK << 28}},
				   {.type = ITEM_BLOCK, .block = (1u << 28) - 1}};

	for (size_t count = 2; count <= 3; count++) {
		journal_changes(p, lie, count);
		assert_int_equal(replay(&p->mirror), -ENODATA);
	}
	assert_int_equal(mvcc_revision(p->mirror.m), had);
}

/* Adds a jump with two names of one file. The first name has one block, which is a hole. The second
 * name has no blocks, and claims `size` bytes. */
static int jump_with_second_name(struct mirror_store *c, uint64_t size)
{
	const struct feed_position to = {.revision = mvcc_revision(c->m) + 1};
	struct item root = {.type = ITEM_RECORD,
			    .record = {.ino = MVCC_ROOT_INO, .mode = S_IFDIR, .stored.main = 1}};
	struct item file = {.type = ITEM_RECORD,
			    .record = {.key = text("web/a"),
				       .ino = 1000,
				       .stored.main = to.revision,
				       .mode = S_IFREG,
				       .nlink = 2,
				       .size = BLOCK}};
	struct writer items = {0};
	struct jump *j;

	root.digest = item_digest_begin(&root.record);
	file.digest = item_digest_add(item_digest_begin(&file.record), 0);
	item_encode(&items, &root);
	item_encode(&items, &file);
	item_encode(&items, &(struct item){.type = ITEM_BLOCK});
	file.record.key = text("web/b");
	file.record.size = size;
	item_encode(&items, &file);
	assert_int_equal(jump_begin(c->m, c->dir, &c->paths, &to, JUMP_FETCH_ALL, &j), 0);
	const int error = jump_add(j, (struct span){items.data, items.size});
	jump_free(j);
	writer_free(&items);
	return error;
}

/* A jump sends no blocks for a further hard link, so that record could declare any size. */
static void a_hard_link_in_a_jump_is_as_large_as_its_file(void **state)
{
	struct mirror_store *c = &((struct pair *)*state)->mirror;

	assert_int_equal(jump_with_second_name(c, BLOCK), 0);
	assert_int_equal(jump_with_second_name(c, (uint64_t)BLOCK << 28), -EPROTO);
}

static struct keyring *keyring_for(const struct mirror_store *c)
{
	const char *file = path("%s/key", c->dir);
	struct mirror_secret key = {0};
	struct writer line = {0};
	struct keyring *k;
	struct error why;

	assert_int_equal(mirror_secret_derive(&key, "web", /*stamp=*/0, &c->paths), 0);
	mirror_secret_format(&key, &line);
	assert_int_equal(file_put(file, O_EXCL, line.data, line.size), 0);
	assert_int_equal(chmod(file, 0600), 0);
	assert_int_equal(keyring_load(file, &k, &why), 0);
	writer_free(&line);
	return k;
}

/* Stores the metadata that marks the store as a mirror's complete copy. */
static void write_note(struct mirror_store *c)
{
	const struct copy_note note = {.exists = true, .paths = c->paths};

	assert_int_equal(mirror_write_meta(c->m, &note, &(struct labels){.birth = 1, .version = 1}),
			 0);
}

/* Opens the mirror's store as a daemon does, and stops it again. Asserts that it has the member's
 * revision. A restarted mirror changes no file for `hold_ns`, the "hold", while the kernel's caches
 * expire. Returns true if the start has waited for that. */
static bool start_waits_for_hold(struct pair *p, int64_t hold_ns)
{
	struct mirror_store *c = &p->mirror;
	const struct store_config config = {
		.data = c->dir, .name = "m", .keyring = keyring_for(c), .mirror_hold_ns = hold_ns};
	struct mirror *m;
	struct error why;

	mvcc_close(c->m);
	c->m = NULL;
	assert_int_equal(file_write(path("%s/mirror", c->dir),
				    "tallyfs-mirror 1\nid 0000000000000001\nname m\n"),
			 0);
	assert_int_equal(mirror_open(&config, &(struct mirror_events){0}, &m, &why), 0);
	const bool waited = clock_mono_ns() >= m->held_until_ns;
	const uint64_t revision = mvcc_revision(mirror_mvcc(m));
	mirror_close(m);
	keyring_free(config.keyring);
	assert_int_equal(revision, mvcc_revision(p->member.m));
	assert_int_equal(file_size(c), 0);
	return waited;
}

/* Readers may have seen the journal's revisions before the crash. The file has one batch and no
 * padding, as 0.6.0 leaves it. */
static void mirror_replays_its_journal_before_it_serves(void **state)
{
	struct pair *p = *state;

	write_note(&p->mirror);
	assert_int_equal(put_file(&p->member, "web/f", "two"), 0);
	journal_changes(p, /*more=*/NULL, /*count=*/0);
	assert_int_equal(ftruncate(p->mirror.journal.fd, (off_t)p->mirror.journal.size), 0);
	assert_true(start_waits_for_hold(p, /*hold_ns=*/200 * MS));
}

/* The store has committed two of four batches. All but the first have a delta, whose base is gone
 * once the batch has been applied. */
static void a_start_replays_applied_batches_without_a_hold(void **state)
{
	struct pair *p = *state;
	struct mirror_store *c = &p->mirror, other;

	write_note(c);
	mirror_store_make(&other, "web tls/web");
	assert_int_equal(mirror_store_jump(&other, p->member.m, FETCH_EVERYTHING), 0);
	other.deltas = delta_cache_new();
	for (int i = 0; i < 4; i++) {
		assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, i ? 1 : 2 * BLOCK,
					 (char)('a' + i)),
				 0);
		assert_int_equal(mirror_store_follow(&other, p->member.m), 0);
		assert_true(i == 0 || other.received.size < 1000);
		const struct span items = {other.received.data, other.received.size};
		assert_int_equal(journal_append(&c->journal, items, JOURNAL_LAST), 0);
		assert_int_equal(i < 2 ? replay(c) : 0, 0);
		assert_int_equal(journal_next(&c->journal, c->m), 0);
	}
	mirror_store_end(&other);
	mirror_store_compact(c, mvcc_revision(c->m));
	assert_false(start_waits_for_hold(p, /*hold_ns=*/30000 * MS));
}

/* Gives the mirror a revision whose record is right, but whose second block is wrong. */
static void plant_wrong_block(struct pair *p)
{
	const struct item wrong = {.type = ITEM_BLOCK, .block = 1, .data = text("wrong")};

	assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, 2 * BLOCK, 'a'), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, p->member.m), 0);
	assert_int_equal(mirror_store_check(&p->mirror, p->member.m), 0);
	assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, /*size=*/1, 'b'), 0);
	journal_changes(p, &wrong, /*count=*/1);
	assert_int_equal(replay(&p->mirror), 0);
}

static void mirror_check_detects_a_wrong_block(void **state)
{
	struct pair *p = *state;

	plant_wrong_block(p);
	assert_int_equal(mirror_store_check(&p->mirror, p->member.m), -EILSEQ);
}

static void mirror_check_detects_an_extra_file(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(put_file(w, "tls/web/key", "x"), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	/* The check then names no key below `tls`, as if the member had none. */
	p->mirror.paths = paths_of("web");
	assert_int_equal(mirror_store_check(&p->mirror, w->m), -EILSEQ);
}

static void incremental_copy_detects_a_corrupt_block_and_full_copy_repairs_it(void **state)
{
	struct pair *p = *state;

	plant_wrong_block(p);
	assert_int_equal(put_file(&p->member, "web/f", "two"), 0);
	assert_int_equal(mirror_store_jump(&p->mirror, p->member.m, FETCH_CHANGES), -EILSEQ);
	assert_int_equal(mirror_store_jump(&p->mirror, p->member.m, FETCH_EVERYTHING), 0);
	assert_mirror_equals_member(&p->mirror, p->member.m, mvcc_revision(p->member.m));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)
		TEST(a_torn_or_damaged_journal_is_emptied),
		TEST(leftover_frame_of_an_earlier_journal_does_not_seal_a_new_one),
		TEST(batches_survive_restarts_and_dropped_frames),
		TEST(batches_after_a_corrupt_batch_are_discarded_permanently),
		TEST(old_batches_behind_a_new_one_are_ignored),
		TEST(small_changes_neither_grow_the_file_nor_flush_the_store),
		TEST(a_full_journal_is_emptied_after_a_flush),
		TEST(a_start_replays_applied_batches_without_a_hold),
		TEST(a_journal_may_be_replayed_twice),
		TEST(one_invalid_item_rejects_the_whole_journal),
		TEST(a_file_grows_only_by_blocks_that_have_arrived),
		TEST(a_hard_link_in_a_jump_is_as_large_as_its_file),
		TEST(mirror_replays_its_journal_before_it_serves),
		TEST(mirror_check_detects_a_wrong_block),
		TEST(mirror_check_detects_an_extra_file),
		TEST(incremental_copy_detects_a_corrupt_block_and_full_copy_repairs_it),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
