/* Tests the times that tallyctl reads and prints. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/timestamp.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#define SECOND_NS INT64_C(1000000000)
#define ZONE "CET-1CEST,M3.5.0,M10.5.0/3"
/* This is 2026-03-29T22:30:00Z. In the zone of the tests, a day of 23 hours has just ended. */
#define NOW_NS INT64_C(1774823400000000000)

static struct timestamp parsed(const char *text)
{
	struct timestamp t;

	if (!timestamp_parse(text, NOW_NS, TIMESTAMP_LOCAL, &t))
		fail_msg("%s was not taken", text);
	return t;
}

static void assert_means(const char *typed, const char *expected)
{
	char text[TIMESTAMP_BYTES];

	timestamp_format(parsed(typed).ns, TIMESTAMP_LOCAL, text);
	if (strcmp(text, expected) != 0)
		fail_msg("%s means %s, not %s", typed, text, expected);
}

static void each_time_format_is_parsed(void **state)
{
	(void)state;
	static const char *const forms[][2] = {
		{"today", "2026-03-30T00:00:00+02:00"},
		{"Yesterday", "2026-03-29T00:00:00+01:00"},
		{"yesterday 9:05", "2026-03-29T09:05:00+02:00"},
		{"3pm yesterday", "2026-03-29T15:00:00+02:00"},
		{"yesterday noon", "2026-03-29T12:00:00+02:00"},
		{"12:30 AM", "2026-03-30T00:30:00+02:00"},
		{"last monday", "2026-03-23T00:00:00+01:00"},
		{"last friday", "2026-03-27T00:00:00+01:00"},
		{"monday", "2026-03-30T00:00:00+02:00"},
		{"Tuesday", "2026-03-24T00:00:00+01:00"},
		{"fri 10:00", "2026-03-27T10:00:00+01:00"},
		{"2026-01-02T10+01:00", "2026-01-02T10:00:00+01:00"},
		{"2026-01-02T10-03:30", "2026-01-02T14:30:00+01:00"},
		{"2026-01-02T10Z", "2026-01-02T11:00:00+01:00"},
		{"1767344407 -0500", "2026-01-02T10:00:07+01:00"},
		{"1767344407.123456", "2026-01-02T10:00:07+01:00"},
		{"00:10", "2026-03-30T00:10:00+02:00"},
		{"10:00 UTC", "2026-03-29T12:00:00+02:00"},
		{"2026-01-02", "2026-01-02T00:00:00+01:00"},
		{"2026/1/2", "2026-01-02T00:00:00+01:00"},
		{" 2026-01-02  10:00\r", "2026-01-02T10:00:00+01:00"},
		{"2026-01-02T10:00:07,5+00:00", "2026-01-02T11:00:07+01:00"},
		{"2026-01-02t10:00:07z", "2026-01-02T11:00:07+01:00"},
		{"2026-01-02T100007Z", "2026-01-02T11:00:07+01:00"},
		{"20260102T100007Z", "2026-01-02T11:00:07+01:00"},
		{"2026-01-02 10:00:00 -0330", "2026-01-02T14:30:00+01:00"},
		{"Fri Jan  2 10:00:00 PM CET 2026", "2026-01-02T22:00:00+01:00"},
		{"Jan 02 10:00:07", "2026-01-02T10:00:07+01:00"},
		{"Dec 31 23:00", "2025-12-31T23:00:00+01:00"},
		{"January 2, 2026", "2026-01-02T00:00:00+01:00"},
		{"2025-10-26 02:30 CEST", "2025-10-26T02:30:00+02:00"},
		{"2025-10-26 02:30 CET", "2025-10-26T02:30:00+01:00"},
		{"1w", "2026-03-22T23:30:00+01:00"},
		{"last week", "2026-03-22T23:30:00+01:00"},
		{"1h30m", "2026-03-29T23:00:00+02:00"},
		{"1.5h", "2026-03-29T23:00:00+02:00"},
		{"-1h 30min", "2026-03-29T23:00:00+02:00"},
		{"an hour ago", "2026-03-29T23:30:00+02:00"},
		{"2.hours.ago", "2026-03-29T22:30:00+02:00"},
		{"2 hours ago", "2026-03-29T22:30:00+02:00"}};

	for (size_t i = 0; i < sizeof(forms) / sizeof(*forms); i++)
		assert_means(forms[i][0], forms[i][1]);
}

static void other_words_are_no_times(void **state)
{
	(void)state;
	static const char *const wrong[] = {"",
					    "-1",
					    "12",
					    "1.5",
					    "1h30",
					    "1M",
					    "ago",
					    "may",
					    "may5",
					    "mon.conf",
					    "20260102 +0100",
					    "last",
					    "2026",
					    "10:00+1",
					    "10:00 EST",
					    "today.txt",
					    "today 10",
					    "10:00 11:00",
					    "2026-11-22-01",
					    "01/02/2026",
					    "1.2.2026",
					    "99999999999999999999w"};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++)
		if (timestamp_parse(wrong[i], NOW_NS, TIMESTAMP_LOCAL, &(struct timestamp){0}))
			fail_msg("%s was taken", wrong[i]);
}

static void impossible_and_ambiguous_times_name_their_problem(void **state)
{
	(void)state;
	static const char *const wrong[][2] = {{"24:00", "no such time"},
					       {"13:00pm", "no such time"},
					       {"2026-02-30 10:00", "no such date"},
					       {"2026-00-01 10:00", "no such date"},
					       {"Mon 2026-01-02", "day of the week"},
					       {"2026-01-02 10:00 CEST", "not in use"},
					       {"2026-03-29 02:30", "skipped"},
					       {"2025-10-26 02:30", "repeated"}};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(*wrong); i++) {
		const char *problem = parsed(wrong[i][0]).problem;
		if (!problem || !strstr(problem, wrong[i][1]))
			fail_msg("%s: %s", wrong[i][0], problem ? problem : "no problem");
	}
}

static void only_a_whole_second_extends_to_its_end(void **state)
{
	(void)state;
	assert_int_equal(parsed("10:00:07").end_ns, parsed("10:00:07.999999999").ns);
	assert_int_equal(parsed("10:00:07.0").end_ns, parsed("10:00:07").ns);
	assert_int_equal(parsed("1h").end_ns, parsed("1h").ns);
}

/* The formats are those of date, date -R, git, and journalctl -o short-full and short-iso. */
static void printed_times_read_back_in_any_zone(void **state)
{
	static const char *const zones[] = {"UTC0", "NST3:30NDT,M3.2.0,M11.1.0", "<+0545>-5:45",
					    ZONE};
	static const char *const formats[] = {"%a %b %e %T %Z %Y",
					      "%a, %d %b %Y %T %z",
					      "%a %b %-d %T %Y %z",
					      "%a %F %T %Z",
					      "%FT%T%z",
					      "%a %d %b %Y %I:%M:%S %p %Z"};
	unsigned seed = 1;
	char text[64];
	struct tm tm;

	(void)state;
	for (int i = 0; i < 20000; i++) {
		setenv("TZ", zones[i / 5000], 1);
		tzset();
		const time_t seconds = rand_r(&seed);
		timestamp_format(seconds * SECOND_NS + rand_r(&seed) % SECOND_NS,
				 i % 2 ? TIMESTAMP_LOCAL : TIMESTAMP_UTC, text);
		assert_int_equal(parsed(text).ns, seconds * SECOND_NS);
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
		strftime(text, sizeof(text), formats[i % 6], localtime_r(&seconds, &tm));
		assert_int_equal(parsed(text).ns, seconds * SECOND_NS);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_time_format_is_parsed),
		cmocka_unit_test(other_words_are_no_times),
		cmocka_unit_test(impossible_and_ambiguous_times_name_their_problem),
		cmocka_unit_test(only_a_whole_second_extends_to_its_end),
		cmocka_unit_test(printed_times_read_back_in_any_zone),
	};
	setenv("TZ", ZONE, 1);
	return cmocka_run_group_tests_name("timestamp", tests, NULL, NULL);
}
