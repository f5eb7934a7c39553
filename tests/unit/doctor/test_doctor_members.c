/* Tests what tallyctl doctor concludes from the status of members and mirrors.
 *
 * An overview is what one node knows about all members, from their reports. */
#include "ext/doctor/checks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

static bool doctor_says(const struct overview *v, const char *words)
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

/* n2 first has no report, then the same as n1, and then an unknown clock. Neither report has a disk
 * size. */
static void a_member_without_a_report_is_not_said_to_agree(void **state)
{
	static struct overview v = {
		.node = "n1",
		.count = 2,
		.members = {
			{.id = 1,
			 .who.name = "n1",
			 .report = {.version = "0.3.0", .health = "ok", .health_code = HEALTH_OK}},
			{.id = 2, .who.name = "n2"}}};

	(void)state;
	assert_false(doctor_says(&v, "agree on limits"));
	assert_false(doctor_says(&v, "the same version"));
	assert_true(doctor_says(&v, "n2 has sent no report"));
	v.members[1].report = v.members[0].report;
	assert_true(doctor_says(&v, "agree on limits"));
	assert_true(doctor_says(&v, "agree on the time"));
	v.members[1].clock_ahead_ns = OVERVIEW_UNKNOWN;
	assert_false(doctor_says(&v, "agree on the time"));
	assert_true(doctor_says(&v, "n2 has not sent its time"));
	assert_false(doctor_says(&v, "have enough free space"));
	assert_true(doctor_says(&v, "the size of the disk of n2 is unknown"));
}

/* A delay counts from 100 ms on, and only if it is several times that of the others. */
static void doctor_calls_a_member_slow_only_relative_to_the_others(void **state)
{
	static struct overview v = {
		.node = "n1",
		.count = 2,
		.members = {{.id = 1, .who.name = "n1", .report.version = "1"},
			    {.id = 2, .who.name = "n2", .report.version = "1"}}};

	(void)state;
	v.members[1].report.timer_delay_ms = 99;
	assert_false(doctor_says(&v, "is slow"));
	v.members[1].report.timer_delay_ms = 450;
	assert_true(doctor_says(&v, "n2 is slow: its daemon"));
	v.members[0].report.timer_delay_ms = 150;
	assert_false(doctor_says(&v, "is slow"));
	v.members[0].report.disk_delay_ms = 150;
	assert_true(doctor_says(&v, "n1 is slow: its disk"));
}

/* Returns true if doctor's remedy for a mirror with this @status contains `words`. */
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
#define CODE(name) "health: x\nhealth_code: " name "\n"

/* The health text is always "x". The last mirror has an unknown code, so it gets the general
 * advice, whatever its text says. */
static void advice_depends_on_the_health_code_and_not_on_the_text(void **state)
{
	static struct overview v = {.node = "n1",
				    .count = 1,
				    .members = {{.who.name = "n1",
						 .voter = true,
						 .report = {.version = "1", .health = "x"}}}};
	static const char *const advice[HEALTH_CODES] = {
		[HEALTH_OK] = "are healthy",
		[HEALTH_MEMBER_FULL] = "are healthy",
		[HEALTH_KEEPER_DEAD] = "when convenient",
		[HEALTH_CATCHING_UP] = "shows the progress",
		[HEALTH_WRONG_SECRET] = "the same key file",
		[HEALTH_NO_LEADER] = "restore the quorum",
		[HEALTH_QUORUM_FULL] = "free space on the full disk",
		[HEALTH_UNKNOWN] = "help monitoring",
	};

	(void)state;
	for (enum health_code code = 0; code < HEALTH_CODES; code++) {
		v.members[0].report.health_code = code;
		assert_true(!advice[code] || doctor_says(&v, advice[code]));
		assert_int_equal(health_from_name(health_name(code)), code);
	}
	assert_true(proposes(CODE("disk_full"), "free some space"));
	assert_true(proposes(CODE("disk_failed"), "replace the disk"));
	assert_true(proposes(CODE("other_history"), "mirror reset"));
	assert_false(proposes(CODE("key_refused"), "firewall"));
	assert_true(proposes(CUT_OFF("a:1 has another history") "health_code: new\n", "firewall"));
}

static unsigned warnings_about_saves(const char *status)
{
	struct findings f = {.list = json_array()};

	check_saves(&f, (struct span){status, strlen(status)}, "the log");
	assert_true(json_array_size(f.list) > 0);
	json_decref(f.list);
	return f.warnings;
}

/* A day has 86,400 seconds. A marked file is one whose last save was dropped. */
static void doctor_warns_of_dropped_saves_for_a_day_and_of_marked_files_always(void **state)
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
		cmocka_unit_test(doctor_calls_a_member_slow_only_relative_to_the_others),
		cmocka_unit_test(advice_depends_on_the_health_code_and_not_on_the_text),
		cmocka_unit_test(
			doctor_warns_of_dropped_saves_for_a_day_and_of_marked_files_always),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
