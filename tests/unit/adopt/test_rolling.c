/* Tests how the stop of a rollout is compared with revisions.
 *
 * A failure stops a rolling update at a revision, until a later change. A restore makes the
 * revision leap far ahead. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "ext/adopt/on_change/rolling.h"

#define TAG (UINT64_C(0x715534a1) << 32)

/* A stop has a tag and the low 32 bits of its revision. The high bits come from a nearby revision,
 * which is very large after a restore. */
static void rollout_stop_recovers_its_full_revision_from_32_bits(void **state)
{
	const uint64_t leap = UINT64_C(0x663f980000000);

	(void)state;
	assert_int_equal(rolling_stop_revision(TAG | 7, 9), 7);
	assert_int_equal(rolling_stop_revision(TAG | (uint32_t)leap, leap + 5), leap);
	assert_int_equal(rolling_stop_revision(TAG | (uint32_t)leap, leap - 1), leap);
}

/* The stop was at revision 7. Whatever the low bits of the leap are, it must count as older than
 * the first change after it. */
static void rollout_stop_from_before_a_restore_precedes_the_next_change(void **state)
{
	const uint64_t first = UINT64_C(18000000000000);

	(void)state;
	for (uint64_t leap = first; leap < first + UINT32_MAX; leap += UINT32_MAX / 8)
		assert_in_range(rolling_stop_revision(TAG | 7, leap + 1), 7, leap);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rollout_stop_recovers_its_full_revision_from_32_bits),
		cmocka_unit_test(rollout_stop_from_before_a_restore_precedes_the_next_change),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
