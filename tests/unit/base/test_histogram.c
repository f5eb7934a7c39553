/* Tests the buckets and the sum of a latency histogram. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/histogram.h"

#define US 1000

static struct histogram_snapshot histogram_of(const int64_t *ns, size_t count)
{
	struct histogram h = {0};
	struct histogram_snapshot f;

	for (size_t i = 0; i < count; i++)
		histogram_add(&h, ns[i]);
	histogram_read(&h, &f);
	return f;
}

static unsigned bucket_of(int64_t ns)
{
	struct histogram_snapshot f = histogram_of(&ns, 1);
	unsigned i = 0;

	while (f.buckets[i] == 0)
		i++;
	assert_int_equal(f.buckets[i], 1);
	return i;
}

/* Bucket i has the durations from 2^(i-1) up to 2^i microseconds. */
static void histogram_buckets_are_powers_of_two_in_microseconds(void **state)
{
	(void)state;
	assert_int_equal(bucket_of(0), 0);
	assert_int_equal(bucket_of(1 * US - 1), 0);
	for (unsigned i = 0; i + 2 < HISTOGRAM_BUCKETS; i++) {
		assert_int_equal(bucket_of((int64_t)US << i), i + 1);
		assert_int_equal(bucket_of(((int64_t)US << i) - 1), i);
	}
}

static void last_histogram_bucket_counts_all_longer_durations(void **state)
{
	(void)state;
	assert_int_equal(bucket_of((int64_t)US << (HISTOGRAM_BUCKETS - 2)), HISTOGRAM_BUCKETS - 1);
	assert_int_equal(bucket_of((int64_t)US << 40), HISTOGRAM_BUCKETS - 1);
}

/* 123 ms is between 2^16 and 2^17 microseconds. */
static void histogram_sum_is_exact_and_negative_durations_count_as_zero(void **state)
{
	static const int64_t took[] = {1, 999, 1000, 123456789, -5};

	(void)state;
	struct histogram_snapshot f = histogram_of(took, 5);
	assert_int_equal(f.sum_ns, 1 + 999 + 1000 + 123456789);
	assert_int_equal(f.buckets[0], 3);
	assert_int_equal(f.buckets[1], 1);
	assert_int_equal(f.buckets[17], 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(histogram_buckets_are_powers_of_two_in_microseconds),
		cmocka_unit_test(last_histogram_bucket_counts_all_longer_durations),
		cmocka_unit_test(histogram_sum_is_exact_and_negative_durations_count_as_zero),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
