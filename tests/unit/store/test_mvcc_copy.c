/* Tests what only a mirror's store has: gaps in its history, and inodes that come back.
 *
 * The fixture (struct pair) has a member's store, and a mirror of its paths "web" and "tls/web".
 * "db" is outside. The mirror uses the member's revision numbers, but stores only the revisions
 * that concern it. */
#include "tests/unit/fixtures/mirror_store.h"

#include "store/mvcc/internal.h"

#define BLOCK MVCC_BLOCK_BYTES

static void sync_mirror(struct pair *p)
{
	assert_int_equal(mirror_store_follow(&p->mirror, p->member.m), 0);
}

static uint64_t stored_blocks(struct mvcc *m)
{
	uint64_t blocks, bytes;
	MDB_txn *txn;

	assert_int_equal(backend_begin(m->backend, &txn), 0);
	assert_int_equal(backend_size(m->backend, txn, BACKEND_BLOCKS, &blocks, &bytes), 0);
	backend_end(m->backend, txn);
	return blocks;
}

/* Makes a file with four blocks and a large xattr, and moves it out of the paths and back. Returns
 * the revision at which the file has left. */
static uint64_t leave_and_return(struct pair *p)
{
	struct world *w = &p->member;

	assert_int_equal(fill_at(w, "web/big", /*offset=*/0, 4 * BLOCK, 'a'), 0);
	assert_int_equal(fill_xattr(w, "web/big", /*size=*/2000, 'x'), 0);
	assert_int_equal(rename_with_flags(w, "web/big", "db/big", /*flags=*/0), 0);
	assert_int_equal(rename_with_flags(w, "db/big", "web/big", /*flags=*/0), 0);
	return mvcc_revision(w->m) - 1;
}

/* To the mirror, the file was deleted at `left`, but its blocks are needed again at left + 1. They
 * go only when the real deletion at left + 2 is compacted. */
static void mirror_compaction_keeps_blocks_of_a_file_moved_out_and_back(void **state)
{
	struct pair *p = *state;
	const uint64_t left = leave_and_return(p);

	assert_int_equal(APPLY(&p->member, .type = COMMAND_DELETE, .key = text("web/big")), 0);
	sync_mirror(p);
	mirror_store_compact(&p->mirror, left);
	mirror_store_restart(&p->mirror);
	assert_mirror_equals_member(&p->mirror, p->member.m, left + 1);
	mirror_store_compact(&p->mirror, left + 2);
	assert_int_equal(stored_blocks(p->mirror.m), 0);
}

/* The mirror follows web/ but not db/. The blocks that the mirror still has from before must not
 * show through the extension. */
static void a_mirror_sees_a_truncation_made_outside_its_paths(void **state)
{
	struct pair *p = *state;
	struct world *w = &p->member;

	assert_int_equal(fill_at(w, "web/big", /*offset=*/0, 4 * BLOCK, 'a'), 0);
	assert_int_equal(rename_with_flags(w, "web/big", "db/big", /*flags=*/0), 0);
	assert_int_equal(set_size(w, "db/big", BLOCK), 0);
	assert_int_equal(rename_with_flags(w, "db/big", "web/big", /*flags=*/0), 0);
	assert_int_equal(set_size(w, "web/big", 4 * BLOCK), 0);
	sync_mirror(p);
	assert_mirror_equals_member(&p->mirror, w->m, mvcc_revision(w->m));
}

static void compaction_frees_the_blocks_that_a_truncation_has_cut_off(void **state)
{
	struct pair *p = *state;

	assert_int_equal(fill_at(&p->member, "web/big", /*offset=*/0, 4 * BLOCK, 'a'), 0);
	assert_int_equal(set_size(&p->member, "web/big", BLOCK), 0);
	sync_mirror(p);
	mirror_store_compact(&p->mirror, mvcc_revision(p->mirror.m));
	assert_int_equal(stored_blocks(p->mirror.m), 1);
}

/* The mirror stores the revisions first + 1 and first + 4, and has gaps of two after each. */
static uint64_t make_gaps(struct pair *p)
{
	const uint64_t first = mvcc_revision(p->member.m);

	for (int i = 0; i < 6; i++)
		assert_int_equal(put_file(&p->member, i % 3 ? "db/f" : "web/f", i % 2 ? "a" : "b"),
				 0);
	sync_mirror(p);
	assert_int_equal(mvcc_revision(p->mirror.m), first + 6);
	return first;
}

static void count_event(void *count, const struct mvcc_event *e)
{
	(void)e;
	++*(int *)count;
}

/* The mirror stores only first + 1 and first + 4 of six revisions. */
static void mvcc_events_skips_revisions_that_a_mirror_lacks(void **state)
{
	struct pair *p = *state;
	const uint64_t first = make_gaps(p);
	struct rev from = {first + 1, 0};
	int events = 0;

	for (int i = 0; i < 2; i++)
		assert_int_equal(
			mvcc_events(p->mirror.m, &from, /*records_max=*/100, count_event, &events),
			0);
	assert_int_equal(events, 2);
	assert_int_equal(from.main, first + 7);
}

static int64_t time_of(struct mvcc *m, uint64_t revision)
{
	struct mvcc_commit commit;

	assert_int_equal(mvcc_commit_of(m, revision, &commit), 0);
	return commit.time_ns;
}

/* The mirror stores first + 1 and first + 4, and has followed up to first + 6. */
static void a_revision_that_a_mirror_lacks_has_the_next_ones_time(void **state)
{
	struct pair *p = *state;
	struct mvcc *member = p->member.m, *mirror = p->mirror.m;
	const uint64_t first = make_gaps(p);
	uint64_t found;

	assert_int_equal(time_of(mirror, first + 1), time_of(member, first + 1));
	assert_int_equal(time_of(mirror, first + 2), time_of(member, first + 4));
	assert_int_equal(time_of(mirror, first + 5), time_of(member, first + 6));
	assert_int_equal(mvcc_revision_at(mirror, time_of(member, first + 3), &found), 0);
	assert_in_range(found, first + 1, first + 3);
}

/* The mirror stores only first + 1 and first + 4 of six revisions. */
static void mvcc_last_stored_returns_the_revision_before_a_gap(void **state)
{
	struct pair *p = *state;
	const uint64_t first = make_gaps(p);

	for (uint64_t i = 0; i < 6; i++)
		assert_int_equal(mvcc_last_stored(p->mirror.m, first + 1 + i),
				 first + 1 + i / 3 * 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)
		TEST(mirror_compaction_keeps_blocks_of_a_file_moved_out_and_back),
		TEST(a_mirror_sees_a_truncation_made_outside_its_paths),
		TEST(compaction_frees_the_blocks_that_a_truncation_has_cut_off),
		TEST(mvcc_events_skips_revisions_that_a_mirror_lacks),
		TEST(a_revision_that_a_mirror_lacks_has_the_next_ones_time),
		TEST(mvcc_last_stored_returns_the_revision_before_a_gap),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
