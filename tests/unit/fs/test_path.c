/* Tests the parsing of special file names: revisions, times, version lists and control files.
 *
 * NAME@120 is a revision, NAME@-1 counts versions back, NAME@TIME is a time, and NAME@ lists the
 * versions. The "@" is the mark, PATH_MARK. path_parse() knows the reserved forms, which no file
 * may have as its name. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>
#include <time.h>

#include "fs/inode/path.h"

/* `base_len` is the length of the file's own name before the suffix. `number` is the revision or
 * the count of versions, and is ignored for other shapes. */
static void assert_parses_as(const char *name, enum path_shape shape, size_t base_len,
			     uint64_t number)
{
	struct path_name p = path_parse(name, IN_SUBDIR, PATH_MARK);

	assert_int_equal(p.shape, shape);
	assert_int_equal(p.base_len, base_len);
	if (shape == PATH_REVISION || shape == PATH_BACK || shape == PATH_IF || shape == PATH_LEASE)
		assert_true(p.number == number);
}

static void an_at_sign_without_a_valid_suffix_is_a_plain_name(void **state)
{
	(void)state;
	assert_parses_as("plain", PATH_PLAIN, /* base_len */ 5, 0);
	assert_parses_as("bob@example.com", PATH_PLAIN, /* base_len */ 15, 0);
	assert_parses_as("getty@tty1.service", PATH_PLAIN, /* base_len */ 18, 0);
	assert_parses_as("x@12a", PATH_PLAIN, /* base_len */ 5, 0);
	assert_parses_as("x@-", PATH_PLAIN, /* base_len */ 3, 0);
	assert_parses_as("x@-1a", PATH_PLAIN, /* base_len */ 5, 0);
	assert_parses_as("x@+1", PATH_PLAIN, /* base_len */ 4, 0);
	assert_parses_as("120", PATH_PLAIN, /* base_len */ 3, 0);
}

static void if_and_lease_take_a_name_and_a_number(void **state)
{
	(void)state;
	assert_parses_as("n@if@120", PATH_IF, /* base_len */ 1, 120);
	assert_parses_as("a@b@lease@10", PATH_LEASE, /* base_len */ 3, 10);
	assert_parses_as("@if@120", PATH_REVISION, /* base_len */ 3, 120);
	assert_parses_as("motif@120", PATH_REVISION, /* base_len */ 5, 120);
	assert_parses_as("n@if@-1", PATH_BACK, /* base_len */ 4, 1);
	assert_parses_as("n@lease@10s", PATH_PLAIN, /* base_len */ 11, 0);
	assert_int_equal(path_parse("n%if%7", IN_SUBDIR, '%').shape, PATH_IF);
	assert_int_equal(path_parse("n@if%7", IN_SUBDIR, '%').shape, PATH_REVISION);
}

static void digits_after_the_last_mark_are_a_revision(void **state)
{
	(void)state;
	assert_parses_as("app@120", PATH_REVISION, /* base_len */ 3, 120);
	assert_parses_as("@7", PATH_REVISION, /* base_len */ 0, 7);
	assert_parses_as("bob@example.com@9", PATH_REVISION, /* base_len */ 15, 9);
	assert_parses_as("x@007", PATH_REVISION, /* base_len */ 1, 7);
	assert_parses_as("x@99999999999999999999999", PATH_REVISION, /* base_len */ 1, UINT64_MAX);
	assert_parses_as("x@18446744073709551615", PATH_REVISION, /* base_len */ 1, UINT64_MAX);
	assert_parses_as("x@18446744073709551614", PATH_REVISION, /* base_len */ 1, UINT64_MAX - 1);
}

static void a_minus_counts_versions_back(void **state)
{
	(void)state;
	assert_parses_as("app@-1", PATH_BACK, /* base_len */ 3, 1);
	assert_parses_as("app@-20", PATH_BACK, /* base_len */ 3, 20);
}

static void nothing_after_the_mark_lists_versions(void **state)
{
	(void)state;
	assert_parses_as("app@", PATH_VERSIONS, /* base_len */ 3, 0);
	assert_parses_as("@", PATH_VERSIONS, /* base_len */ 0, 0);
	assert_parses_as("a@@", PATH_VERSIONS, /* base_len */ 2, 0);
}

/* The name must select this time since 1970. */
static void assert_time(const char *name, int64_t seconds, int64_t ns)
{
	struct path_name p = path_parse(name, IN_SUBDIR, PATH_MARK);

	assert_int_equal(p.shape, PATH_TIME);
	assert_int_equal(p.base_len, strchr(name, '@') - name);
	assert_false(p.no_date);
	assert_true(p.time_ns == seconds * 1000000000 + ns);
}

static void only_complete_utc_timestamps_parse_as_times(void **state)
{
	static const char *const others[] = {
		"a@2026-11-22T10:00:00",       "a@2026-11-22 10:00:00Z",
		"a@2026-11-22T10:00:00+",      "a@2026-11-22T10:00Z",
		"a@2026-11-22T10:00:00z",      "a@2026-11-22t10:00:00Z",
		"a@26-11-22T10:00:00Z",        "a@2026-11-22",
		"a@2026-11-22T10:00:00+00:00", "a@2026-11-22T10:00:00.Z",
		"a@2026-11-22T10:00:00,5Z",    "a@2026-11-22T10:00:00.5",
		"a@-2026-11-22T10:00:00Z",     "a@2026-1-22T10:00:00Z",
		"a@2026-11-22T10:00:00ZZ",     "a@2026-11-22T10:00:00.1234567890Z"};

	(void)state;
	assert_time("a@2026-11-22T10:00:00Z", /*seconds=*/1795341600, 0);
	assert_time("@2026-11-22T10:00:00Z", /*seconds=*/1795341600, 0);
	assert_time("a@1970-01-01T00:00:00Z", /*seconds=*/0, 0);
	for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++)
		assert_parses_as(others[i], PATH_PLAIN, strlen(others[i]), 0);
}

/* A real file may be called app@10m, so only path_parse_unreserved() takes that for a time.
 * path_parse_revision() parses a bare suffix. Times count from 1970, and "now" is at 1,000 s: 10m
 * ago is 400 s, and 16m40s ago is 0. A huge age must not wrap. `plain` has no valid suffixes. */
static void dates_and_ages_are_times_but_not_reserved(void **state)
{
	static const char *const plain[] = {"a",
					    "10m",
					    "a@m",
					    "a@10x",
					    "a@10m.timer",
					    "a@-1m",
					    "a@Now",
					    "a@1.5",
					    "a@2026-11-22x",
					    "a@10:00Z",
					    "a@2026-11-22T10:00:00",
					    "a@2026-11-22T10+01:00",
					    "a@1795341600 +0100",
					    "a@20261122T100000Z"};
	const int64_t now_ns = INT64_C(1000) * 1000000000;

	(void)state;
	assert_parses_as("app@10m", PATH_PLAIN, /* base_len */ 7, 0);
	struct path_name p = path_parse_unreserved("app@10m", PATH_MARK, now_ns);
	assert_true(p.shape == PATH_TIME && p.base_len == 3 && p.time_ns == INT64_C(400000000000));
	assert_true(path_parse_revision("2026-11-22", /*now_ns=*/0).time_ns ==
		    INT64_C(1795305600000000000)); /* 00:00 UTC of that day */
	assert_true(path_parse_revision("2026-02-30", /*now_ns=*/0).no_date);
	assert_true(path_parse_revision("99999999999999999999999d", now_ns).time_ns < 0);
	assert_true(path_parse_revision("16m40s", now_ns + 1).time_ns == 1);
	p = path_parse_unreserved("app@2026-11-22T11:00:00+01:00", PATH_MARK, now_ns);
	assert_true(p.time_ns == INT64_C(1795341600000000000) && p.end_ns == p.time_ns + 999999999);
	assert_true(path_parse_revision("now", now_ns).now);
	for (size_t i = 0; i < sizeof(plain) / sizeof(*plain); i++)
		assert_int_equal(path_parse_unreserved(plain[i], PATH_MARK, /*now_ns=*/0).shape,
				 PATH_PLAIN);
}

static void fractions_of_a_second_go_down_to_the_nanosecond(void **state)
{
	(void)state;
	assert_time("a@2026-11-22T10:00:00.5Z", /*seconds=*/1795341600, 500000000);
	assert_time("a@2026-11-22T10:00:00.123456789Z", /*seconds=*/1795341600, 123456789);
	assert_time("a@2026-11-22T10:00:00.000000001Z", /*seconds=*/1795341600, 1);
}

static void timestamps_follow_the_gregorian_calendar(void **state)
{
	static const char *const none[] = {
		"a@2026-02-29T00:00:00Z", "a@2100-02-29T00:00:00Z", "a@2026-13-01T00:00:00Z",
		"a@2026-00-01T00:00:00Z", "a@2026-04-31T00:00:00Z", "a@2026-04-00T00:00:00Z",
		"a@2026-04-01T24:00:00Z", "a@2026-04-01T00:60:00Z", "a@2026-04-01T00:00:61Z"};
	struct tm tm;
	char name[64];

	(void)state;
	assert_time("a@2024-02-29T23:59:59Z", /*seconds=*/1709251199, 0);
	assert_time("a@2000-02-29T00:00:00Z", /*seconds=*/951782400, 0);
	/* A leap second maps to the following second. */
	assert_time("a@2016-12-31T23:59:60Z", /*seconds=*/1483228800, 0);
	/* Compare every day of four centuries with the C library. */
	for (int64_t seconds = -6000000000; seconds < 6622700800; seconds += 86399) {
		const time_t t = (time_t)seconds;
		assert_non_null(gmtime_r(&t, &tm));
		assert_true(strftime(name, sizeof(name), "a@%Y-%m-%dT%H:%M:%SZ", &tm) > 0);
		assert_time(name, seconds, 0);
	}
	/* A name in the form of a time is reserved even if the date is invalid. It names no
	 * file. */
	for (size_t i = 0; i < sizeof(none) / sizeof(*none); i++) {
		assert_parses_as(none[i], PATH_TIME, 1, 0);
		assert_true(path_parse(none[i], IN_SUBDIR, PATH_MARK).no_date);
	}
}

/* Nanoseconds in 64 bits end on 11 April 2262. */
static void timestamps_out_of_range_saturate(void **state)
{
	(void)state;
	assert_true(path_parse("a@9999-12-31T23:59:59Z", IN_SUBDIR, PATH_MARK).time_ns ==
		    INT64_MAX);
	assert_true(path_parse("a@0000-01-01T00:00:00Z", IN_SUBDIR, PATH_MARK).time_ns ==
		    INT64_MIN);
	assert_true(path_parse("a@2262-04-11T23:47:17Z", IN_SUBDIR, PATH_MARK).time_ns ==
		    INT64_MAX);
	assert_time("a@2262-04-11T23:47:16Z", /*seconds=*/9223372036, 0);
}

static void only_the_suffix_after_the_last_at_sign_is_parsed(void **state)
{
	(void)state;
	assert_parses_as("a@b@120", PATH_REVISION, /* base_len */ 3, 120);
	assert_parses_as("a@120@", PATH_VERSIONS, /* base_len */ 5, 0);
	assert_parses_as("a@120@x", PATH_PLAIN, /* base_len */ 7, 0);
	assert_parses_as("a@120@-1", PATH_BACK, /* base_len */ 5, 1);
	assert_parses_as("@@120", PATH_REVISION, /* base_len */ 1, 120);
	assert_parses_as("a@2026-11-22T10:00:00Z@120", PATH_REVISION, /* base_len */ 22, 120);
}

static void rev_mark_replaces_the_at_sign(void **state)
{
	struct path_name p = path_parse("a%120", IN_SUBDIR, '%');

	(void)state;
	assert_int_equal(p.shape, PATH_REVISION);
	assert_int_equal(p.number, 120);
	assert_int_equal(p.base_len, 1);
	assert_int_equal(path_parse("a@120", IN_SUBDIR, '%').shape, PATH_PLAIN);
	assert_int_equal(path_parse("@status", IN_ROOT, '%').shape, PATH_PLAIN);
	assert_int_equal(path_parse("%status", IN_ROOT, '%').shape, PATH_STATUS);
	assert_int_equal(path_parse("%2026-11-22T10:00:00Z", IN_SUBDIR, '%').shape, PATH_TIME);
	assert_int_equal(path_parse("x%watch", IN_SUBDIR, '%').shape, PATH_WATCH);
	for (int c = -128; c < 128; c++)
		assert_int_equal(path_mark_valid((char)c),
				 c > 0 && strchr("!\"#$%&'()*+;<=>?@[\\]^_`{|}~", c) != NULL);
}

static void status_files_exist_only_in_the_root_and_watch_everywhere(void **state)
{
	(void)state;
	assert_int_equal(path_parse("@status", IN_ROOT, PATH_MARK).shape, PATH_STATUS);
	assert_int_equal(path_parse("@members", IN_ROOT, PATH_MARK).shape, PATH_MEMBERS);
	assert_int_equal(path_parse("@metrics", IN_ROOT, PATH_MARK).shape, PATH_METRICS);
	assert_int_equal(path_parse("@status", IN_SUBDIR, PATH_MARK).shape, PATH_PLAIN);
	assert_int_equal(path_parse("bob@status", IN_ROOT, PATH_MARK).shape, PATH_PLAIN);
	assert_int_equal(path_parse("bob@watch", IN_SUBDIR, PATH_MARK).shape, PATH_WATCH);
	assert_int_equal(path_parse("@watch", IN_SUBDIR, PATH_MARK).shape, PATH_WATCH);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_at_sign_without_a_valid_suffix_is_a_plain_name),
		cmocka_unit_test(digits_after_the_last_mark_are_a_revision),
		cmocka_unit_test(if_and_lease_take_a_name_and_a_number),
		cmocka_unit_test(a_minus_counts_versions_back),
		cmocka_unit_test(nothing_after_the_mark_lists_versions),
		cmocka_unit_test(only_complete_utc_timestamps_parse_as_times),
		cmocka_unit_test(dates_and_ages_are_times_but_not_reserved),
		cmocka_unit_test(fractions_of_a_second_go_down_to_the_nanosecond),
		cmocka_unit_test(timestamps_follow_the_gregorian_calendar),
		cmocka_unit_test(timestamps_out_of_range_saturate),
		cmocka_unit_test(only_the_suffix_after_the_last_at_sign_is_parsed),
		cmocka_unit_test(rev_mark_replaces_the_at_sign),
		cmocka_unit_test(status_files_exist_only_in_the_root_and_watch_everywhere),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
