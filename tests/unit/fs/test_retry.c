/* Tests the records of calling threads, and the states of a call that gets ESTALE.
 *
 * The daemon "refuses" a call that used an outdated name with ESTALE, and the kernel then retries
 * it once. A second ESTALE would reach the program, so the daemon keeps a record for each thread,
 * in a table of CALLING_THREADS entries. retry_refuse() records a refusal, and retry_defer() one
 * that is still to come. */
#include "fs/renamed/retry.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { THREAD = 7, FILE_ID = 3, ROOT = 0, USER = 1000 };
/* As a limit on a record's age, accepts all. */
#define ANY_AGE INT64_MAX

/* Ids that differ by the table's size share a set of entries. Neither thread may see or erase the
 * other's record. */
static void threads_whose_ids_collide_keep_their_records(void **state)
{
	static struct fs fs;

	(void)state;
	/* The set fills up, so each new thread must take the place of an old one. */
	for (pid_t first = 7; first < 400000; first += 2 * (pid_t)CALLING_THREADS) {
		pid_t second = first + (pid_t)CALLING_THREADS;
		retry_refuse(&fs, first, (struct refusal){.name_hash = 1});
		retry_defer(&fs, second, /*node_id=*/2);
		assert_int_equal(retry_advance(&fs, first).name_hash, 1);
		retry_refuse(&fs, first, (struct refusal){.file = FILE_ID});
		assert_true(retry_is_deferred(&fs, second, /*node_id=*/2));
		assert_int_equal(retry_refused_ns(&fs, second), 0);
	}
}

/* Eight times as many threads as fit each claim an entry, which must come empty. The refused thread
 * must keep its own. */
static void lookups_by_many_threads_evict_no_estale_record(void **state)
{
	static struct fs fs;

	(void)state;
	retry_refuse(&fs, THREAD, (struct refusal){.file = FILE_ID});
	for (pid_t other = THREAD + 1; other < 8 * (pid_t)CALLING_THREADS; other++) {
		struct last_lookup *last = &calling_thread_claim(&fs.callers, other)->last_lookup;
		assert_int_equal(last->at_ns, 0);
		last->at_ns = 1;
	}
	assert_int_equal(retry_refused_file(&fs, THREAD, ANY_AGE, NULL), FILE_ID);
}

static void threads_of_another_user_evict_no_estale_record(void **state)
{
	static struct fs fs;

	(void)state;
	retry_refuse(&fs, THREAD, (struct refusal){.file = FILE_ID});
	calling_thread_charge(&fs.callers, THREAD, ROOT);
	for (pid_t other = THREAD + 1; other < 8 * (pid_t)CALLING_THREADS; other++) {
		retry_note_dir(&fs, other, 1);
		calling_thread_charge(&fs.callers, other, USER);
	}
	assert_int_equal(retry_refused_file(&fs, THREAD, ANY_AGE, NULL), FILE_ID);
}

/* After ESTALE the kernel walks the path again. Only the first step of that walk is handed the
 * refusal, but the refused file is remembered until the call ends. */
static void an_estale_record_outlasts_the_path_walk_but_not_the_call(void **state)
{
	static struct fs fs;

	(void)state;
	assert_int_equal(retry_refuse(&fs, THREAD, (struct refusal){.file = FILE_ID}), -ESTALE);
	assert_int_equal(retry_advance(&fs, THREAD).file, FILE_ID);
	assert_int_equal(retry_advance(&fs, THREAD).file, 0);
	assert_true(retry_is_walking(&fs, THREAD, ANY_AGE));
	retry_end_walk(&fs, THREAD);
	assert_false(retry_is_walking(&fs, THREAD, ANY_AGE));
	assert_int_equal(retry_refused_file(&fs, THREAD, ANY_AGE, NULL), FILE_ID);
	retry_end_call(&fs, THREAD);
	assert_int_equal(retry_refused_file(&fs, THREAD, ANY_AGE, NULL), 0);
	assert_false(retry_was_for_dir(&fs, THREAD));
}

static void only_the_first_open_after_an_estale_may_be_the_retry(void **state)
{
	static struct fs fs;

	(void)state;
	assert_false(retry_may_open(&fs, THREAD, ANY_AGE));
	retry_refuse(&fs, THREAD, (struct refusal){.node_id = FILE_ID});
	assert_true(retry_may_open(&fs, THREAD, ANY_AGE));
	assert_false(retry_may_open(&fs, THREAD, 0));
	retry_note_open(&fs, THREAD);
	assert_false(retry_may_open(&fs, THREAD, ANY_AGE));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_first_open_after_an_estale_may_be_the_retry),
		cmocka_unit_test(threads_whose_ids_collide_keep_their_records),
		cmocka_unit_test(lookups_by_many_threads_evict_no_estale_record),
		cmocka_unit_test(threads_of_another_user_evict_no_estale_record),
		cmocka_unit_test(an_estale_record_outlasts_the_path_walk_but_not_the_call),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
