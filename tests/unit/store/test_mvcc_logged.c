/* Tests that commits to LMDB wait for the log, and that this wait ends.
 *
 * LMDB must never be ahead of the Raft log. mvcc_note_logged reports how far the log is durable,
 * and f->index is the last applied entry.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. mvcc_flush commits the write
 * buffer to LMDB. */
#include "tests/unit/fixtures/mvcc.h"

/* Takes 3 seconds, which is how long a commit waits. */
static void mvcc_flush_times_out_until_the_log_has_the_entries(void **state)
{
	struct fixture *f = *state;
	const uint64_t logged = f->index;
	mvcc_note_logged(f->m, logged);
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), -ETIMEDOUT);
	assert_true(mvcc_durable(f->m) <= logged);
	assert_int_equal(mvcc_logged(f->m), logged);
	put_file(f, "second", "2");
	assert_string_equal(content_or_error(f, "first", LATEST_REVISION), "1");
	mvcc_note_logged(f->m, f->index);
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_int_equal(mvcc_durable(f->m), f->index);
}

static void a_closing_store_does_not_commit_unlogged_entries(void **state)
{
	struct fixture *f = *state;
	struct mvcc_stats stats;
	put_file(f, "first", "1");
	const uint64_t logged = f->index;
	mvcc_note_logged(f->m, logged);
	assert_int_equal(mvcc_flush(f->m), 0);
	put_file(f, "second", "2");
	mvcc_flush_soon(f->m);
	mvcc_stop_waiting(f->m);
	assert_int_equal(mvcc_flush(f->m), -ETIMEDOUT);
	assert_int_equal(mvcc_durable(f->m), logged);
	/* The error is final, so apply can't block on a full write buffer. */
	mvcc_stats(f->m, &stats);
	assert_int_equal(stats.error, -ETIMEDOUT);
}

#define STORY(f) cmocka_unit_test_setup_teardown(f, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(mvcc_flush_times_out_until_the_log_has_the_entries),
		STORY(a_closing_store_does_not_commit_unlogged_entries),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
