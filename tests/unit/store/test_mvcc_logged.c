/* Tests that commits to LMDB wait for the log, and that this wait ends. */
#include "tests/unit/fixtures/mvcc.h"

/* Takes 3 seconds, which is how long a commit waits. */
static void a_flush_gives_up_on_a_stalled_log_and_the_next_one_commits_all(void **state)
{
	struct fixture *f = *state;
	const uint64_t logged = f->index;
	mvcc_note_logged(f->m, logged);
	put_file(f, "first", "1");
	assert_int_equal(mvcc_flush(f->m), -ETIMEDOUT);
	assert_true(mvcc_durable(f->m) <= logged);
	assert_int_equal(mvcc_logged(f->m), logged);
	put_file(f, "second", "2");
	assert_string_equal(content(f, "first", 0), "1");
	mvcc_note_logged(f->m, f->index);
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_int_equal(mvcc_durable(f->m), f->index);
}

static void a_store_that_closes_drops_what_the_log_lacks(void **state)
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
		STORY(a_flush_gives_up_on_a_stalled_log_and_the_next_one_commits_all),
		STORY(a_store_that_closes_drops_what_the_log_lacks),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
