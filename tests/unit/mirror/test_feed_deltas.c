/* Tests which blocks the feed sends as deltas, and what a mirror does with deltas that are wrong.
 * The files hold noise, so only the right base can make them smaller.
 *
 * The fixture (struct pair) has a member's store, and a mirror of its paths "web" and "tls/web". A
 * delta is a block's difference from a "base" file that the mirror already has. A transfer of more
 * than SIZE bytes means that no deltas were used. */
#include "tests/unit/fixtures/mirror_store.h"

#include "ext/mirror/follow/replay.h"

#define BLOCK MVCC_BLOCK_BYTES
#define SIZE (3 * BLOCK)
#define LARGE ((DELTAS_PER_PAGE_MAX + 2) * BLOCK)
/* A change that takes no more than this has travelled as deltas. */
#define FEW_BYTES 1500

static uint8_t noise[LARGE + SIZE];

static int deltas_setup(void **state)
{
	const int error = pair_setup(state);

	((struct pair *)*state)->mirror.deltas = delta_cache_new();
	return error;
}

/* Writes the noise from `shift` on. Files with similar shifts are alike. */
static void save_noise(struct pair *p, const char *key, uint32_t mode, size_t shift, size_t size)
{
	for (size_t at = 0; at < size; at += 16 * BLOCK) {
		const size_t part = size - at < 16 * BLOCK ? size - at : 16 * BLOCK;
		const struct command_range range = {at, {noise + shift + at, part}};
		assert_int_equal(APPLY(&p->member, .type = COMMAND_WRITE, .key = text(key),
				       .mode = mode, .write.flags = WRITE_CREATE,
				       .write.ranges = &range, .write.ranges_count = 1),
				 0);
	}
}

/* Returns the number of bytes that the mirror needs to catch up. */
static size_t sync_mirror(struct pair *p)
{
	assert_int_equal(mirror_store_follow(&p->mirror, p->member.m), 0);
	assert_mirror_equals_member(&p->mirror, p->member.m, mvcc_revision(p->member.m));
	return p->mirror.received.size;
}

/* Saves a file of SIZE bytes, and returns the bytes that the mirror needs for that alone. */
static size_t bytes_sent_for_save(struct pair *p, const char *key, uint32_t mode, size_t shift)
{
	sync_mirror(p);
	save_noise(p, key, mode, shift, SIZE);
	return sync_mirror(p);
}

static unsigned count_deltas(const struct mirror_store *c, const struct writer *items)
{
	struct reader in = reader_over(items->data, items->size);
	unsigned count = 0;

	for (struct item i; reader_left(&in) > 0; count += i.type == ITEM_DELTA)
		assert_true(item_decode(&in, &c->paths, &i));
	return count;
}

/* "web/a" is a sibling that does not help. The second save is that of `sed -i` to a temporary
 * name. */
static void delta_base_is_the_old_version_or_a_sibling_file(void **state)
{
	struct pair *p = *state;

	save_noise(p, "web/a", 0644, 2 * SIZE, SIZE + 500);
	save_noise(p, "web/hosts", 0644, /*shift=*/0, SIZE);
	assert_in_range(bytes_sent_for_save(p, "web/hosts", 0644, /*shift=*/10), 1, FEW_BYTES);
	assert_in_range(bytes_sent_for_save(p, "web/sed123", 0644, /*shift=*/20), 1, FEW_BYTES);
}

static void a_mirror_that_does_not_ask_gets_no_delta(void **state)
{
	struct pair *p = *state;

	delta_cache_free(p->mirror.deltas);
	p->mirror.deltas = NULL;
	save_noise(p, "web/hosts", 0644, /*shift=*/0, SIZE);
	assert_true(bytes_sent_for_save(p, "web/hosts", 0644, /*shift=*/10) > SIZE);
}

/* The mirror does not have those files, and must learn nothing about them. */
static void file_outside_the_mirrored_paths_is_never_a_delta_base(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	/* The mirror's path `tls/web` becomes a file, whose neighbours are all outside. */
	assert_int_equal(rename_with_flags(w, "tls/web", "db/web", NO_FLAGS), 0);
	save_noise(p, "tls/web~", 0644, /*shift=*/0, SIZE);
	save_noise(p, "tls/key", 0644, /*shift=*/0, SIZE);
	assert_true(bytes_sent_for_save(p, "tls/web", 0644, /*shift=*/10) > SIZE);
	assert_int_equal(rename_with_flags(w, "tls/key", "web/moved", NO_FLAGS), 0);
	assert_true(sync_mirror(p) > SIZE);
}

static void hard_link_inside_the_mirrored_paths_can_be_a_delta_base(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	save_noise(p, "db/big", 0644, /*shift=*/0, SIZE);
	const uint64_t ino = record_of(w, "db/big").ino;
	assert_int_equal(APPLY(w, .type = COMMAND_LINK, .key = text("web/link"), .ino = ino), 0);
	assert_true(sync_mirror(p) > SIZE);
	assert_in_range(bytes_sent_for_save(p, "db/big", 0644, /*shift=*/10), 1, FEW_BYTES);
}

/* Otherwise, the size of a delta would reveal how close a guess is to a secret file. */
static void delta_base_must_have_the_same_owner_and_permissions(void **state)
{
	struct pair *p = *state;

	assert_int_equal(APPLY(&p->member, .type = COMMAND_SETATTR, .key = text("web"),
			       .set.mask = SET_MODE, .mode = 0777),
			 0);
	save_noise(p, "web/secret", 0600, /*shift=*/0, SIZE);
	assert_true(bytes_sent_for_save(p, "web/secret.guess", 0666, /*shift=*/10) > SIZE);
	p->member.gid = 7;
	assert_true(bytes_sent_for_save(p, "web/other-group", 0600, /*shift=*/10) > SIZE);
	p->member.gid = 0;
	p->member.uid = 7;
	assert_true(bytes_sent_for_save(p, "web/secret.mine", 0600, /*shift=*/10) > SIZE);
}

/* The temporary files have mode 0600, and are named as rsync names them. A group may write to
 * "web/open". */
static void private_temporary_file_needs_a_base_that_only_its_owner_writes(void **state)
{
	struct pair *p = *state;

	save_noise(p, "web/open", 0664, /*shift=*/0, SIZE);
	assert_true(bytes_sent_for_save(p, "web/.open.a1B2c3", 0600, /*shift=*/10) > SIZE);
	save_noise(p, "web/hosts", 0644, 2 * SIZE, SIZE);
	assert_in_range(bytes_sent_for_save(p, "web/.hosts.a1B2c3", 0600, 2 * SIZE + 10), 1,
			FEW_BYTES);
}

/* Any user can fill a directory like this, and all mirrors would wait for each search. The search
 * stops before it reaches "web/last", which would be a good base. */
static void search_for_a_delta_base_gives_up_on_large_xattrs(void **state)
{
	struct pair *p = *state;
	char key[32];

	for (int i = 0; i < 100; i++) {
		snprintf(key, sizeof(key), "web/a%d", i);
		save_noise(p, key, 0644, /*shift=*/0, /*size=*/1);
		assert_int_equal(fill_xattr(&p->member, key, /*size=*/60000, 'x'), 0);
	}
	save_noise(p, "web/last", 0644, /*shift=*/0, SIZE);
	assert_true(bytes_sent_for_save(p, "web/sed123", 0644, /*shift=*/10) > SIZE);
}

static void deltas_stop_at_the_first_block_that_does_not_shrink(void **state)
{
	struct pair *p = *state;

	save_noise(p, "web/big", 0644, /*shift=*/0, SIZE);
	sync_mirror(p);
	/* The second block of the next version has nothing in common with the old one. */
	memcpy(noise + BLOCK + 10, noise + LARGE, BLOCK);
	save_noise(p, "web/big", 0644, /*shift=*/10, SIZE);
	sync_mirror(p);
	assert_int_equal(count_deltas(&p->mirror, &p->mirror.received), 1);
}

/* Reads the next answer of the feed for the mirror. */
static void next_page(struct pair *p, struct page *page)
{
	assert_int_equal(page_history(p->member.m, &p->mirror.paths, mvcc_revision(p->mirror.m),
				      mvcc_revision(p->member.m), &(struct feed_cursor){0},
				      p->mirror.deltas, page),
			 0);
}

/* Applies these items to the mirror, and returns the error. */
static int replay(struct mirror_store *c, const struct writer *items)
{
	assert_int_equal(
		journal_append(&c->journal, (struct span){items->data, items->size}, JOURNAL_LAST),
		0);
	const int error = replay_journal(c->m, &c->paths, &c->journal);
	assert_int_equal(journal_clear(&c->journal, JOURNAL_NO_SYNC), 0);
	return error;
}

/* The file has two blocks more than a page may have deltas. The mirror must refuse a page with one
 * delta too many. */
static void a_page_unpacks_to_a_bounded_size(void **state)
{
	struct pair *p = *state;
	struct page page = {0};

	save_noise(p, "web/big", 0644, /*shift=*/0, LARGE);
	sync_mirror(p);
	save_noise(p, "db/big", 0644, /*shift=*/10, LARGE);
	assert_int_equal(rename_with_flags(&p->member, "db/big", "web/big", NO_FLAGS), 0);
	next_page(p, &page);
	assert_true(page.more);
	assert_int_equal(count_deltas(&p->mirror, &page.items), DELTAS_PER_PAGE_MAX);
	item_encode(
		&page.items,
		&(struct item){.type = ITEM_DELTA, .block = DELTAS_PER_PAGE_MAX, .base_ino = 1});
	assert_int_equal(replay(&p->mirror, &page.items), -EPROTO);
	assert_in_range(sync_mirror(p), 1, LARGE / 100);
	page_free(&page);
}

/* The mirror's copy of block 1 is overwritten with other noise. The next delta against it fails its
 * checksum (-EILSEQ), and is not applied. A full copy repairs the mirror. */
static void mirror_detects_a_corrupt_delta_base(void **state)
{
	struct pair *p = *state;
	struct mirror_store *c = &p->mirror;
	struct page page = {0};

	save_noise(p, "web/big", 0644, /*shift=*/0, SIZE);
	sync_mirror(p);
	const struct record file = record_of(&p->member, "web/big");
	mvcc_begin_at(c->m, mvcc_revision(c->m) + 1);
	mvcc_put_block(c->m, file.ino, /*block=*/1, (struct span){noise + LARGE, BLOCK});
	mvcc_end(c->m, /*time_ns=*/0);
	assert_int_equal(fill_xattr(&p->member, "web/big", /*size=*/1, 'x'), 0);
	assert_int_equal(mirror_store_follow(c, p->member.m), 0);

	save_noise(p, "web/big", 0644, /*shift=*/10, SIZE);
	next_page(p, &page);
	assert_int_equal(replay(c, &page.items), -EILSEQ);
	assert_int_equal(mvcc_revision(c->m), mvcc_revision(p->member.m) - 1);
	assert_int_equal(mirror_store_jump(c, p->member.m, FETCH_EVERYTHING), 0);
	assert_in_range(bytes_sent_for_save(p, "web/big", 0644, /*shift=*/20), 1, FEW_BYTES);
	page_free(&page);
}

/* A cached delta needs no block. So this test can tell a hit by taking the blocks away. */
static void a_second_mirror_gets_the_cached_deltas(void **state)
{
	struct pair *p = *state;
	struct deltas d = {.m = p->member.m, .paths = &p->mirror.paths, .cache = p->mirror.deltas};
	struct writer first = {0}, second = {0};
	struct record file = {0};

	save_noise(p, "web/big", 0644, /*shift=*/0, SIZE);
	save_noise(p, "web/big", 0644, /*shift=*/10, SIZE);
	assert_int_equal(mvcc_get(d.m, text("web/big"), LATEST_REVISION, &file), 0);
	assert_true(deltas_add(&d, &file, /*block=*/1, &first));
	deltas_end_file(&d);
	file.size = BLOCK;
	assert_true(deltas_add(&d, &file, /*block=*/1, &second));
	deltas_end_file(&d);
	assert_true(span_equal((struct span){first.data, first.size},
			       (struct span){second.data, second.size}));
	record_done(&file);
	writer_free(&first);
	writer_free(&second);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, deltas_setup, pair_teardown)
		TEST(delta_base_is_the_old_version_or_a_sibling_file),
		TEST(a_mirror_that_does_not_ask_gets_no_delta),
		TEST(file_outside_the_mirrored_paths_is_never_a_delta_base),
		TEST(hard_link_inside_the_mirrored_paths_can_be_a_delta_base),
		TEST(delta_base_must_have_the_same_owner_and_permissions),
		TEST(private_temporary_file_needs_a_base_that_only_its_owner_writes),
		TEST(search_for_a_delta_base_gives_up_on_large_xattrs),
		TEST(deltas_stop_at_the_first_block_that_does_not_shrink),
		TEST(a_page_unpacks_to_a_bounded_size),
		TEST(mirror_detects_a_corrupt_delta_base),
		TEST(a_second_mirror_gets_the_cached_deltas),
	};
	unsigned seed = 1;

	for (size_t i = 0; i < sizeof(noise); i++)
		noise[i] = (uint8_t)(rand_r(&seed) >> 16);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
