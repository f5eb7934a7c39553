/* Tests the table of the threads that got ESTALE. */
#include "fs/stale/rewalk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void threads_whose_ids_collide_keep_their_slots(void **state)
{
	static struct rewalks t;

	(void)state;
	/* The table fills up, so each new thread must take the place of an old one. */
	for (pid_t first = 7; first < 100000; first += 2 * (pid_t)REWALK_SLOTS) {
		pid_t second = first + (pid_t)REWALK_SLOTS;
		rewalk_begin(&t, first, 1);
		rewalk_owe(&t, second, 2);
		assert_int_equal(rewalk_take(&t, first, INT64_MAX), 1);
		rewalk_begin(&t, first, 3);
		assert_true(rewalk_is_owed(&t, second, 2, INT64_MAX));
		assert_int_equal(rewalk_last(&t, second), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(threads_whose_ids_collide_keep_their_slots),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
