/* Tests the records of calling threads, and the states of a call that gets ESTALE. */
#include "fs/stale/retry.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void threads_whose_ids_collide_keep_their_records(void **state)
{
	static struct fs fs;

	(void)state;
	/* The set fills up, so each new thread must take the place of an old one. */
	for (pid_t first = 7; first < 400000; first += 2 * (pid_t)CALLING_THREADS) {
		pid_t second = first + (pid_t)CALLING_THREADS;
		retry_refuse(&fs, first, (struct refusal){.name_hash = 1});
		retry_defer(&fs, second, 2);
		assert_int_equal(retry_advance(&fs, first, INT64_MAX).name_hash, 1);
		retry_refuse(&fs, first, (struct refusal){.file = 3});
		assert_true(retry_is_deferred(&fs, second, 2, INT64_MAX));
		assert_int_equal(retry_refused_ns(&fs, second), 0);
	}
}

static void ordinary_calls_of_many_threads_push_out_no_refusal(void **state)
{
	static struct fs fs;

	(void)state;
	retry_refuse(&fs, 7, (struct refusal){.file = 3});
	for (pid_t other = 8; other < 8 * (pid_t)CALLING_THREADS; other++) {
		struct last_lookup *last = &calling_thread_claim(&fs.callers, other)->last_lookup;
		assert_int_equal(last->at_ns, 0);
		last->at_ns = 1;
	}
	assert_int_equal(retry_refused_file(&fs, 7, INT64_MAX, NULL), 3);
}

static void threads_of_another_user_push_out_no_refusal(void **state)
{
	static struct fs fs;

	(void)state;
	retry_refuse(&fs, 7, (struct refusal){.file = 3});
	calling_thread_charge(&fs.callers, 7, 0);
	for (pid_t other = 8; other < 8 * (pid_t)CALLING_THREADS; other++) {
		retry_note_dir(&fs, other, 1);
		calling_thread_charge(&fs.callers, other, 1000);
	}
	assert_int_equal(retry_refused_file(&fs, 7, INT64_MAX, NULL), 3);
}

static void a_refused_file_outlasts_the_walk_but_not_the_call(void **state)
{
	static struct fs fs;

	(void)state;
	assert_int_equal(retry_refuse(&fs, 7, (struct refusal){.file = 3}), -ESTALE);
	assert_int_equal(retry_advance(&fs, 7, INT64_MAX).file, 3);
	assert_int_equal(retry_advance(&fs, 7, INT64_MAX).file, 0);
	assert_true(retry_is_walking(&fs, 7, INT64_MAX));
	retry_end_walk(&fs, 7);
	assert_false(retry_is_walking(&fs, 7, INT64_MAX));
	assert_int_equal(retry_refused_file(&fs, 7, INT64_MAX, NULL), 3);
	retry_end_call(&fs, 7);
	assert_int_equal(retry_refused_file(&fs, 7, INT64_MAX, NULL), 0);
	assert_false(retry_was_for_dir(&fs, 7));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(threads_whose_ids_collide_keep_their_records),
		cmocka_unit_test(ordinary_calls_of_many_threads_push_out_no_refusal),
		cmocka_unit_test(threads_of_another_user_push_out_no_refusal),
		cmocka_unit_test(a_refused_file_outlasts_the_walk_but_not_the_call),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
