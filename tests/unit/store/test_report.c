/* Tests what `tallyctl status` derives from the members' reports.
 *
 * Each member sends a report about itself to the others. An "overview" is the set of reports that
 * one node has. `matches` is the leader's list of {member, last index stored}. A "copy report" is
 * the state of one path that `tallyctl adopt` manages. */
#include "ext/reports/copy_report.h"
#include "store/health/disk_space.h"
#include "store/health/report.h"

#include <errno.h>
#include <string.h>
#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

/* Member 1 leads. Member 2 has an old report. Member 3 sends no reports. Member 4 has never sent a
 * message. */
static const struct overview cluster = {
	.node = "n2",
	.leader = 1,
	.count = 4,
	.members = {{.id = 1,
		     .voter = true,
		     .report = {"1", "leader", "ok", .complete = true, .commit_index = 8000,
				.applied_index = 8000, .matches_count = 4,
				.matches = {{1, 8001}, {2, 7990}, {3, 7995}, {4, 0}}}},
		    {.id = 2,
		     .voter = true,
		     .report = {"1", "leader", "ok", .complete = true, .commit_index = 2003,
				.applied_index = 2000}},
		    {.id = 3, .voter = true},
		    {.id = 4, .heard_ns = OVERVIEW_UNKNOWN}}};

/* Member 2 last reported as leader, with 3 entries unapplied. The real leader knows that it lacks
 * 10 committed entries, which makes a lag of 13. */
static void a_stale_report_shows_neither_false_lag_nor_a_second_leader(void **state)
{
	(void)state;
	static const int64_t lags[] = {0, 13, 5, OVERVIEW_UNKNOWN};
	static const char *const roles[] = {"leader", "follower", "follower", "learner"};
	for (int i = 0; i < 4; i++) {
		assert_int_equal(overview_lag(&cluster, &cluster.members[i]), lags[i]);
		assert_string_equal(overview_role(&cluster, &cluster.members[i]), roles[i]);
		assert_int_equal(overview_catch_up_percent(&cluster, &cluster.members[i]),
				 OVERVIEW_UNKNOWN);
		assert_int_equal(overview_is_up(&cluster.members[i]), i < 3);
	}
}

/* The leader has committed 8000 entries. The member has applied 2000 of them. The result never
 * reaches 100, and is unknown for a member that is down. */
static void catch_up_percent_counts_entries_or_snapshot_bytes(void **state)
{
	(void)state;
	struct overview v = cluster;
	struct overview_member *m = &v.members[1];
	v.members[0].report.matches[1].index = 2003;
	assert_int_equal(overview_catch_up_percent(&v, m), 25);
	m->report.snapshot_bytes = 1000;
	m->report.snapshot_taken_bytes = 420;
	assert_int_equal(overview_catch_up_percent(&v, m), 42);
	m->report.snapshot_taken_bytes = 1100;
	assert_int_equal(overview_catch_up_percent(&v, m), 99);
	m->heard_ns = OVERVIEW_DOWN_NS;
	assert_int_equal(overview_catch_up_percent(&v, m), OVERVIEW_UNKNOWN);
}

static void an_overview_that_is_cut_short_is_refused(void **state)
{
	(void)state;
	struct writer w = {0}, again = {0};
	struct overview v;
	overview_encode(&w, &cluster);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(overview_decode((struct span){w.data, size}, &v), -EBADMSG);
	assert_int_equal(overview_decode((struct span){w.data, w.size}, &v), 0);
	overview_encode(&again, &v);
	assert_true(
		span_equal((struct span){w.data, w.size}, (struct span){again.data, again.size}));
	writer_free(&w);
	writer_free(&again);
}

/* A report must not pass for a message about disk space either, which has the same kind of
 * frame. */
static void member_report_decode_allows_new_fields_but_not_bad_sizes(void **state)
{
	(void)state;
	struct member_report r = {.backup_s = 7};
	struct free_space room;
	struct writer w = {0};
	member_report_encode(&w, &r);
	assert_int_equal(member_report_decode((struct span){w.data, w.size}, &r), 0);
	assert_int_equal(r.backup_s, 7);
	/* The options and the links follow the matches, and then 47 bytes of other fields. */
	size_t matches_at = w.size - 53, links_at = w.size - 48;
	assert_int_equal(member_report_decode((struct span){w.data, w.size - 1}, &r), -EBADMSG);
	assert_int_equal(member_report_decode((struct span){w.data, matches_at + 1}, &r), -EBADMSG);
	assert_int_equal(disk_space_decode((struct span){w.data, w.size}, &room), -EBADMSG);
	for (int i = 0; i < 100; i++)
		writer_u64(&w, 0);
	assert_int_equal(member_report_decode((struct span){w.data, w.size}, &r), 0);
	w.data[links_at] = STORE_MEMBERS_MAX + 1;
	assert_int_equal(member_report_decode((struct span){w.data, w.size}, &r), -EBADMSG);
	w.data[links_at] = 0;
	w.data[matches_at] = STORE_MEMBERS_MAX + 1;
	assert_int_equal(member_report_decode((struct span){w.data, w.size}, &r), -EBADMSG);
	writer_free(&w);
}

/* For older nodes, the reports must fit into 1024 bytes. The mark of an overflow is a last report
 * with the outcome STOPPED. */
static void copy_reports_put_failures_first_and_mark_an_overflow(void **state)
{
	static struct copy_report list[COPY_REPORTS_MAX];
	struct copy_reports all;
	struct copy_report w;

	(void)state;
	for (unsigned count = 1; count <= COPY_REPORTS_MAX; count++) {
		for (unsigned i = 0; i < count; i++) {
			list[i] = (struct copy_report){.path = "nginx"};
			memset(list[i].message, 'x', COPY_REPORT_MESSAGE_MAX);
		}
		list[count - 1].outcome = COPY_REPORT_FAILED;
		copy_reports_encode(list, count, COPY_REPORTS_SHORT_BYTES, &all);
		struct reader r = reader_over(all.bytes, all.size);
		assert_true(copy_report_next(&r, &w));
		assert_int_equal(w.outcome, COPY_REPORT_FAILED);
		unsigned found = 1;
		while (reader_left(&r) > 0 && copy_report_next(&r, &w))
			found++;
		assert_true(reader_done(&r));
		assert_true(found == count || (count > 100 && w.outcome == COPY_REPORT_STOPPED));
	}
}

/* The first byte has only the numbers 0 to 5, and version 0.9.0 rejects others. */
static void each_outcome_travels_under_a_number_that_0_9_0_knows(void **state)
{
	static const uint8_t numbers[] = {
		[COPY_REPORT_OK] = 0,       [COPY_REPORT_WAITING] = 1, [COPY_REPORT_DRIFT] = 2,
		[COPY_REPORT_DIFFERS] = 2,  [COPY_REPORT_STOPPED] = 3, [COPY_REPORT_MISSING] = 3,
		[COPY_REPORT_CONFLICT] = 4, [COPY_REPORT_FAILED] = 5};
	struct copy_reports all;
	struct copy_report w;

	(void)state;
	for (enum copy_report_outcome o = COPY_REPORT_OK; o <= COPY_REPORT_FAILED; o++) {
		w = (struct copy_report){.path = "a", .outcome = o, .kind = COPY_KIND_ADOPTED};
		copy_reports_encode(&w, 1, COPY_REPORTS_BYTES_MAX, &all);
		assert_int_equal(all.bytes[0], numbers[o]);
		struct reader r = reader_over(all.bytes, all.size);
		assert_true(copy_report_next(&r, &w));
		assert_int_equal(w.outcome, o);
	}
}

/* The bytes are the outcome, a revision, and a path with its length. The path may continue with a
 * NUL, a kind, a revision and a "refinement" of the outcome. The last byte is an empty message. */
static void a_report_without_a_known_refinement_keeps_its_plain_outcome(void **state)
{
	static const uint8_t of_0_8_0[] = {3, 9, 4, 'a', 0, 2, 0, 0};
	static const uint8_t later[] = {2, 9, 5, 'a', 0, 4, 0, 2, 0};
	static const uint8_t unknown[] = {6, 9, 1, 'a', 0};
	struct reader r = reader_over(of_0_8_0, sizeof(of_0_8_0));
	struct copy_report w;

	(void)state;
	assert_true(copy_report_next(&r, &w));
	assert_int_equal(w.outcome, COPY_REPORT_STOPPED);
	r = reader_over(later, sizeof(later));
	assert_true(copy_report_next(&r, &w));
	assert_int_equal(w.outcome, COPY_REPORT_DRIFT);
	r = reader_over(unknown, sizeof(unknown));
	assert_false(copy_report_next(&r, &w));
}

/* A truncated command could name another path. */
static void a_shortened_message_is_marked_and_keeps_no_part_of_a_command(void **state)
{
	static const struct {
		const char *message;
		size_t size;
		const char *expected;
	} rows[] = {
		{"empty: tallyctl publish /etc/app/f", 35, "empty: tallyctl publish /etc/app/f"},
		{"empty: tallyctl publish /etc/app/f", 34, "empty: ..."},
		{"run: chmod o= /etc/app", 19, "run: ..."},
		{"abcdefghij", 8, "abc ..."},
		{"ab\u00e4cdefgh", 8, "ab ..."},
		{"abcdefghij", 4, ""}};
	char out[64];

	(void)state;
	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		copy_report_fit_message(out, rows[i].size, rows[i].message);
		assert_string_equal(out, rows[i].expected);
	}
}

static void the_most_copies_that_adopt_allows_are_all_reported(void **state)
{
	static struct copy_report list[COPIES_MAX];
	struct copy_reports all;
	struct copy_report w;
	unsigned found = 0;

	(void)state;
	for (unsigned i = 0; i < COPIES_MAX; i++) {
		list[i] = (struct copy_report){.revision = INT64_MAX,
					       .good_revision = INT64_MAX,
					       .outcome = COPY_REPORT_FAILED,
					       .kind = COPY_KIND_ADOPTED,
					       .only_installed = true};
		memset(list[i].path, 'p', COPIES_NAME_BYTES_MAX / COPIES_MAX);
		memset(list[i].message, 'x', COPY_REPORT_MESSAGE_MAX);
	}
	copy_reports_encode(list, COPIES_MAX, COPY_REPORTS_BYTES_MAX, &all);
	for (struct reader r = reader_over(all.bytes, all.size); copy_report_next(&r, &w);)
		found += w.outcome == COPY_REPORT_FAILED;
	assert_int_equal(found, COPIES_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_outcome_travels_under_a_number_that_0_9_0_knows),
		cmocka_unit_test(a_report_without_a_known_refinement_keeps_its_plain_outcome),
		cmocka_unit_test(a_shortened_message_is_marked_and_keeps_no_part_of_a_command),
		cmocka_unit_test(the_most_copies_that_adopt_allows_are_all_reported),
		cmocka_unit_test(a_stale_report_shows_neither_false_lag_nor_a_second_leader),
		cmocka_unit_test(catch_up_percent_counts_entries_or_snapshot_bytes),
		cmocka_unit_test(an_overview_that_is_cut_short_is_refused),
		cmocka_unit_test(member_report_decode_allows_new_fields_but_not_bad_sizes),
		cmocka_unit_test(copy_reports_put_failures_first_and_mark_an_overflow),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
