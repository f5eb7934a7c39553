/* Tests the paths of a mirror, and what the pages of the feed hold for them.
 *
 * The feed is the service from which mirrors fetch changes, and a page is one of its answers. The
 * fixture (struct pair) has a member's store, and a mirror of its paths "web" and "tls/web".
 * mirror_store_follow fetches the new revisions, and mirror_store_jump only the current state. Both
 * leave the transferred bytes in mirror.received. Files outside the paths contain "HIDDEN". */
#include "tests/unit/fixtures/mirror_store.h"

#define BLOCK MVCC_BLOCK_BYTES

static enum path_place place_of(const char *list, const char *key)
{
	const struct mirror_paths paths = paths_of(list);

	return paths_place(&paths, text(key));
}

static bool covers(const char *outer, const char *inner)
{
	const struct mirror_paths a = paths_of(outer), b = paths_of(inner);

	return paths_cover(&a, &b);
}

static bool contains(const struct writer *items, const char *word)
{
	return items->size > 0 && memmem(items->data, items->size, word, strlen(word));
}

static void mirrored_paths_match_whole_components(void **state)
{
	(void)state;
	assert_int_equal(place_of("tls/web", "tls/web"), PATH_INSIDE);
	assert_int_equal(place_of("tls/web", "tls/web/crt"), PATH_INSIDE);
	assert_int_equal(place_of("tls/web", "tls/web2"), PATH_OUTSIDE);
	assert_int_equal(place_of("tls/web", "tls/we"), PATH_OUTSIDE);
	assert_int_equal(place_of("tls/web", "tls"), PATH_ABOVE);
	assert_int_equal(place_of("tls/web", ""), PATH_ABOVE);
	assert_int_equal(place_of("", "tls"), PATH_INSIDE);
}

static void paths_cover_only_their_own_subtrees(void **state)
{
	(void)state;
	assert_true(covers("a b/c", "a/x b/c") && covers("", "a") && covers("", ""));
	assert_false(covers("a b/c", "b"));
	assert_false(covers("a b/c", "a ab"));
	assert_false(covers("a", ""));
}

/* Paths are sorted, and those below another path are dropped. The decoder refuses any other
 * order. */
static void equal_sets_of_paths_have_one_encoding(void **state)
{
	struct mirror_paths a = paths_of("b a/x a-1 a a/y"), b = paths_of("a a-1 b");
	struct writer w = {0};

	(void)state;
	assert_true(paths_equal(&a, &b));
	assert_int_equal(paths_add(&a, text("a/../c")), -EINVAL);
	writer_bytes(&w, "b\0a", 4);
	struct reader unsorted = reader_over(w.data, w.size);
	paths_decode(&unsorted, &a);
	assert_true(unsorted.failed);
	writer_free(&w);
}

/* In byte order, `web-old` lies between `web` and `web/f`. */
static void full_copy_omits_outside_names_that_sort_between_mirrored_keys(void **state)
{
	struct pair *p = *state;

	assert_int_equal(put_file(&p->member, "web-old", "HIDDEN") |
				 put_file(&p->member, "web0", "HIDDEN") |
				 put_file(&p->member, "tls/web.d/f", "HIDDEN"),
			 0);
	assert_int_equal(mirror_store_jump(&p->mirror, p->member.m, FETCH_EVERYTHING), 0);
	assert_false(contains(&p->mirror.received, "HIDDEN"));
	assert_mirror_equals_member(&p->mirror, p->member.m, mvcc_revision(p->member.m));
}

/* A cursor says where a page resumes, and comes from the mirror. All kinds of cursors are tried,
 * for jumps and for the history. */
static void forged_cursor_reveals_nothing_outside_the_mirrored_paths(void **state)
{
	static const char *const keys[] = {"", "db", "db/big", "tls", "tls/key", "tls0", "zzz"};
	struct pair *p = *state;
	struct world *w = &p->member;
	struct page page = {0};

	assert_int_equal(put_file(w, "tls/key", "HIDDEN") |
				 fill_at(w, "db/big", /*offset=*/0, 3 * BLOCK, 'H'),
			 0);
	assert_int_equal(write_at(w, "db/big", NO_FLAGS, BLOCK, "HIDDEN"), 0);
	const uint64_t last = mvcc_revision(w->m);
	for (uint32_t part = 0; part < 5; part++) {
		for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
			const struct feed_cursor c = {
				.rev.main = last, .key = text(keys[i]), .part = part};
			assert_int_equal(page_jump(w->m, &p->mirror.paths, /*base=*/0, &c, &page),
					 0);
			assert_false(contains(&page.items, "HIDDEN") ||
				     contains(&page.items, "db"));
		}
		for (uint32_t i = 0; i < 4 * (last + 2); i++) {
			const struct feed_cursor c = {.rev = {i / 4, i % 4}, .part = part};
			page_history(w->m, &p->mirror.paths, /*after=*/1, last, &c, /*deltas=*/NULL,
				     &page);
			assert_false(contains(&page.items, "HIDDEN") ||
				     contains(&page.items, "db"));
		}
	}
	page_free(&page);
}

/* The mirror has the paths "web" and "tls/web". */
static void parent_of_a_mirrored_path_hides_other_children_and_xattrs(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(make_dir(w, "tls/other") | put_file(w, "top", "x"), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_int_equal(p->mirror.received.size, 0);
	assert_int_equal(fill_xattr(w, "tls", /*size=*/6, 'H'), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_true(contains(&p->mirror.received, "tls"));
	assert_false(contains(&p->mirror.received, "HHHHHH"));
}

/* The mirror has the path "tls/web". Its parent becomes a file with the content "HIDDEN". */
static void a_file_above_the_paths_is_sent_as_a_tombstone(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(rename_with_flags(w, "db/f", "tls", RENAME_EXCHANGE), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_false(contains(&p->mirror.received, "HIDDEN"));
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
	assert_int_equal(mirror_store_jump(&p->mirror, w->m, FETCH_EVERYTHING), 0);
	assert_false(contains(&p->mirror.received, "HIDDEN"));
}

/* After a rename within the paths and a write of one byte, only one of the 20 blocks travels. */
static void only_the_blocks_that_a_mirror_lacks_are_sent(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(fill_at(w, "db/big", /*offset=*/0, 20 * BLOCK, 'a'), 0);
	assert_int_equal(rename_with_flags(w, "db/big", "web/big", NO_FLAGS), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
	assert_int_equal(rename_with_flags(w, "web/big", "web/b", NO_FLAGS) |
				 fill_at(w, "web/b", /*offset=*/9, /*size=*/1, 'b'),
			 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_in_range(p->mirror.received.size, BLOCK, BLOCK + 1000);
	assert_int_equal(fill_at(w, "web/b", 5 * BLOCK, /*size=*/1, 'c'), 0);
	assert_int_equal(mirror_store_jump(&p->mirror, w->m, FETCH_CHANGES), 0);
	assert_in_range(p->mirror.received.size, BLOCK, BLOCK + 1000);
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
}

/* A jump brings a mirror to the current revision without replaying the history. The mirror has
 * "web", but not "db". */
static void a_jump_sends_the_old_blocks_of_a_file_that_has_moved_in(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(fill_at(w, "db/big", /*offset=*/0, 2 * BLOCK, 'a'), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_int_equal(rename_with_flags(w, "db/big", "web/f", NO_FLAGS), 0);
	assert_int_equal(mirror_store_jump(&p->mirror, w->m, FETCH_CHANGES), 0);
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
}

/* Compaction deletes the holes that the truncation has made, so they seem older than any block. */
static void a_jump_sends_holes_that_compaction_has_deleted(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(fill_at(w, "web/big", /*offset=*/0, 4 * BLOCK, 'a'), 0);
	assert_int_equal(mirror_store_follow(&p->mirror, w->m), 0);
	assert_int_equal(set_size(w, "web/big", BLOCK) | set_size(w, "web/big", 4 * BLOCK), 0);
	member_compact(w, mvcc_revision(w->m));
	assert_int_equal(mirror_store_jump(&p->mirror, w->m, FETCH_CHANGES), 0);
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
}

/* page_last_change finds the revision that a mirror's barrier `needs`: the last one in (had,
 * had + 3] that changes its paths. Each put makes one revision, and only web/f is inside. */
static void a_barrier_waits_only_for_changes_inside_the_paths(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;
	const uint64_t had = mvcc_revision(w->m);
	uint64_t needs;

	assert_int_equal(put_file(w, "db/f", "1") | put_file(w, "web/f", "2") |
				 put_file(w, "tls/x", "3"),
			 0);
	assert_int_equal(page_last_change(w->m, &p->mirror.paths, had, had + 3, &needs), 0);
	assert_int_equal(needs, had + 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(mirrored_paths_match_whole_components),
		cmocka_unit_test(paths_cover_only_their_own_subtrees),
		cmocka_unit_test(equal_sets_of_paths_have_one_encoding),
#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)
		TEST(full_copy_omits_outside_names_that_sort_between_mirrored_keys),
		TEST(forged_cursor_reveals_nothing_outside_the_mirrored_paths),
		TEST(parent_of_a_mirrored_path_hides_other_children_and_xattrs),
		TEST(a_file_above_the_paths_is_sent_as_a_tombstone),
		TEST(only_the_blocks_that_a_mirror_lacks_are_sent),
		TEST(a_jump_sends_the_old_blocks_of_a_file_that_has_moved_in),
		TEST(a_jump_sends_holes_that_compaction_has_deleted),
		TEST(a_barrier_waits_only_for_changes_inside_the_paths),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
