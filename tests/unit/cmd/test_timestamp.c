/* Tests the times that tallyctl reads and prints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "cmd/lib/timestamp.h"

#include <stdlib.h>

/* This is 2026-03-29T22:30:00Z. In the zone of the tests, a day of 23 hours has just ended. */
#define NOW_NS INT64_C(1774823400000000000)

static void each_time_format_is_parsed_and_round_trips(void **state)
{
	(void)state;
	static const char *const forms[][2] = {
		{"today", "2026-03-30T00:00:00+02:00"},
		{"yesterday", "2026-03-29T00:00:00+01:00"},
		{"yesterday 9:05", "2026-03-29T09:05:00+02:00"},
		{"00:10", "2026-03-30T00:10:00+02:00"},
		{"10:00 UTC", "2026-03-29T12:00:00+02:00"},
		{"2026-01-02 10:00", "2026-01-02T10:00:00+01:00"},
		{"2026-01-02T10:00:07,5+00:00", "2026-01-02T11:00:07+01:00"},
		{"2026-01-02 10:00:00 -0330", "2026-01-02T14:30:00+01:00"},
		{"1w", "2026-03-22T23:30:00+01:00"},
		{"1h30m", "2026-03-29T23:00:00+02:00"},
		{"-1h 30min", "2026-03-29T23:00:00+02:00"},
		{"2 hours ago", "2026-03-29T22:30:00+02:00"}};
	char text[TIMESTAMP_BYTES];
	int64_t ns, again;

	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++) {
		assert_true(timestamp_parse(forms[i][0], NOW_NS, &ns));
		timestamp_format(ns, TIMESTAMP_LOCAL, text);
		assert_string_equal(text, forms[i][1]);
		assert_true(timestamp_parse(text, /*now_ns=*/0, &again));
		assert_int_equal(again, ns - ns % 1000000000);
	}
}

/* 2026-03-29 02:30 falls into the hour that daylight saving time skips. */
static void other_words_and_impossible_times_are_refused(void **state)
{
	(void)state;
	static const char *const wrong[] = {"",
					    "-1",
					    "12",
					    "1h30",
					    "1M",
					    "1.5h",
					    "ago",
					    "24:00",
					    "10:00pm",
					    "10:00+1",
					    "today.txt",
					    "today 10",
					    "2026-11-22-01",
					    "2026-02-30 10:00",
					    "2026-00-01 10:00",
					    "2026-03-29 02:30",
					    "9999-01-01 10:00",
					    "99999999999999999999w"};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++)
		if (timestamp_parse(wrong[i], NOW_NS, &(int64_t){0}))
			fail_msg("%s was taken", wrong[i]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_time_format_is_parsed_and_round_trips),
		cmocka_unit_test(other_words_and_impossible_times_are_refused),
	};
	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	return cmocka_run_group_tests_name("timestamp", tests, NULL, NULL);
}
