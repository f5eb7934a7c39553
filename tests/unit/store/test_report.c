/* Tests what `tallyctl status` derives from the members' reports. */
#include "store/monitor/disk_space.h"
#include "store/monitor/report.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

/* Member 1 leads. Member 2 has an old report. Member 3 sends no reports. Member 4 has never sent a
 * message. */
static const struct survey cluster = {
	.node = "n2",
	.leader = 1,
	.count = 4,
	.members = {{.id = 1,
		     .voter = true,
		     .report = {"1", "leader", "ok", true, .commit_index = 8000,
				.applied_index = 8000, .matches_count = 4,
				.matches = {{1, 8001}, {2, 7990}, {3, 7995}, {4, 0}}}},
		    {.id = 2,
		     .voter = true,
		     .report = {"1", "leader", "ok", true, .commit_index = 2003,
				.applied_index = 2000}},
		    {.id = 3, .voter = true},
		    {.id = 4, .heard_ns = SURVEY_UNKNOWN}}};

static void an_old_report_makes_neither_lag_nor_a_second_leader(void **state)
{
	(void)state;
	static const int64_t lags[] = {0, 13, 5, SURVEY_UNKNOWN};
	static const char *const roles[] = {"leader", "follower", "follower", "learner"};
	for (int i = 0; i < 4; i++) {
		assert_int_equal(survey_lag(&cluster, &cluster.members[i]), lags[i]);
		assert_string_equal(survey_role(&cluster, &cluster.members[i]), roles[i]);
		assert_int_equal(survey_catch_up_percent(&cluster, &cluster.members[i]),
				 SURVEY_UNKNOWN);
		assert_int_equal(survey_is_up(&cluster.members[i]), i < 3);
	}
}

static void catching_up_counts_entries_or_the_bytes_of_a_snapshot(void **state)
{
	(void)state;
	struct survey v = cluster;
	struct survey_member *m = &v.members[1];
	v.members[0].report.matches[1].index = 2003;
	assert_int_equal(survey_catch_up_percent(&v, m), 25);
	m->report.snapshot_bytes = 1000;
	m->report.snapshot_taken_bytes = 420;
	assert_int_equal(survey_catch_up_percent(&v, m), 42);
	m->report.snapshot_taken_bytes = 1100;
	assert_int_equal(survey_catch_up_percent(&v, m), 99);
	m->heard_ns = SURVEY_DOWN_NS;
	assert_int_equal(survey_catch_up_percent(&v, m), SURVEY_UNKNOWN);
}

static void a_survey_that_is_cut_short_is_refused(void **state)
{
	(void)state;
	struct writer w = {0}, again = {0};
	struct survey v;
	survey_encode(&w, &cluster);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(survey_decode((struct span){w.data, size}, &v), -EBADMSG);
	assert_int_equal(survey_decode((struct span){w.data, w.size}, &v), 0);
	survey_encode(&again, &v);
	assert_true(
		span_equal((struct span){w.data, w.size}, (struct span){again.data, again.size}));
	writer_free(&w);
	writer_free(&again);
}

static void a_report_can_grow_and_is_never_taken_for_room(void **state)
{
	(void)state;
	struct survey_report r = {0};
	struct room_bytes room;
	struct writer w = {0};
	survey_report_encode(&w, &r);
	size_t matches_at = w.size - 1;
	assert_int_equal(disk_space_decode((struct span){w.data, w.size}, &room), -EBADMSG);
	for (int i = 0; i < 100; i++)
		writer_u64(&w, 0);
	assert_int_equal(survey_report_decode((struct span){w.data, w.size}, &r), 0);
	w.data[matches_at] = STORE_MEMBERS_MAX + 1;
	assert_int_equal(survey_report_decode((struct span){w.data, w.size}, &r), -EBADMSG);
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_old_report_makes_neither_lag_nor_a_second_leader),
		cmocka_unit_test(catching_up_counts_entries_or_the_bytes_of_a_snapshot),
		cmocka_unit_test(a_survey_that_is_cut_short_is_refused),
		cmocka_unit_test(a_report_can_grow_and_is_never_taken_for_room),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
