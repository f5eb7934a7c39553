/* Tests what tallyctl doctor concludes from the status of members and mirrors. */
#include "cmd/tallyctl/doctor/checks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static bool finds(const struct overview *v, const char *words)
{
	struct findings f = {.list = json_array()};

	check_members(&f, v);
	check_speed(&f, v);
	char *text = json_dumps(f.list, 0);
	const bool found = strstr(text, words);
	free(text);
	json_decref(f.list);
	return found;
}

static void a_member_without_a_report_is_not_said_to_agree(void **state)
{
	static struct overview v = {
		.node = "n1",
		.count = 2,
		.members = {
			{.id = 1, .who.name = "n1", .report = {.version = "0.3.0", .health = "ok"}},
			{.id = 2, .who.name = "n2"}}};

	(void)state;
	assert_false(finds(&v, "agree on limits"));
	assert_false(finds(&v, "the same version"));
	assert_true(finds(&v, "n2 has sent no report"));
	v.members[1].report = v.members[0].report;
	assert_true(finds(&v, "agree on limits"));
	assert_true(finds(&v, "agree on the time"));
	v.members[1].clock_ahead_ns = OVERVIEW_UNKNOWN;
	assert_false(finds(&v, "agree on the time"));
	assert_true(finds(&v, "n2 has not sent its time"));
	assert_false(finds(&v, "have enough free space"));
	assert_true(finds(&v, "the size of the disk of n2 is unknown"));
}

static void only_a_member_that_stands_out_is_slow(void **state)
{
	static struct overview v = {
		.node = "n1",
		.count = 2,
		.members = {{.id = 1, .who.name = "n1", .report.version = "1"},
			    {.id = 2, .who.name = "n2", .report.version = "1"}}};

	(void)state;
	v.members[1].report.timer_delay_ms = 99;
	assert_false(finds(&v, "is slow"));
	v.members[1].report.timer_delay_ms = 450;
	assert_true(finds(&v, "n2 is slow: its daemon"));
	v.members[0].report.timer_delay_ms = 150;
	assert_false(finds(&v, "is slow"));
	v.members[0].report.disk_delay_ms = 150;
	assert_true(finds(&v, "n1 is slow: its disk"));
}

static bool proposes(const char *status, const char *words)
{
	struct findings f = {.list = json_array()};

	check_mirror(&f, (struct span){status, strlen(status)});
	const json_t *remedy = json_object_get(json_array_get(f.list, 1), "remedy");
	const bool found = strstr(json_string_value(remedy), words);
	json_decref(f.list);
	return found;
}

#define CUT_OFF(why) "health: not following: " why "\n"

static void no_stray_word_chooses_the_remedy_for_a_mirror(void **state)
{
	(void)state;
	assert_true(proposes(CUT_OFF("a:1 does not answer: Connection reset by peer"), "firewall"));
	assert_true(proposes(CUT_OFF("keystone:1 does not resolve"), "firewall"));
	assert_true(proposes(CUT_OFF("disk1:1 does not resolve"), "firewall"));
	assert_true(proposes(CUT_OFF("the disk of /srv/keys is full"), "free some space"));
	assert_false(proposes(CUT_OFF("a:1 refuses this key: it is wrong"), "firewall"));
}

static unsigned warnings_about_saves(const char *status)
{
	struct findings f = {.list = json_array()};

	check_saves(&f, (struct span){status, strlen(status)}, "the log");
	assert_true(json_array_size(f.list) > 0);
	json_decref(f.list);
	return f.warnings;
}

static void a_dropped_save_warns_for_a_day_and_a_mark_while_it_lasts(void **state)
{
#define DROPPED "dropped_saves: 1\ndropped_reasons: lock: 1\ndropped_seconds_ago: "
#define MARKED "marked_files: 1\nmarked_paths: /m/f\n"
	(void)state;
	assert_int_equal(warnings_about_saves(DROPPED "86399\nmarked_files: 0\n"), 1);
	assert_int_equal(warnings_about_saves(DROPPED "86400\nmarked_files: 0\n"), 0);
	assert_int_equal(warnings_about_saves(DROPPED "86400\n" MARKED), 1);
	/* The marks of a kept mount outlast the daemon that has counted the saves. */
	assert_int_equal(warnings_about_saves("dropped_saves: 0\n" MARKED), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_member_without_a_report_is_not_said_to_agree),
		cmocka_unit_test(only_a_member_that_stands_out_is_slow),
		cmocka_unit_test(no_stray_word_chooses_the_remedy_for_a_mirror),
		cmocka_unit_test(a_dropped_save_warns_for_a_day_and_a_mark_while_it_lasts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
