/* Tests the decisions of a copy, from tables.
 *
 * A copy is a local path that a service keeps equal to shared files. The service publishes or
 * reverts local edits (an "action") once the files have been unchanged for a while, the "rest". */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/clock.h"
#include "ext/adopt/copy/policy.h"

#define COUNT(rows) (sizeof(rows) / sizeof(*(rows)))
#define START_NS (1000 * NS_PER_S)

/* Each row has what has happened to a systemd unit after a reload, the expected verdict, and what
 * systemd shows: ActiveState, SubState and further facts. */
static void unit_fails_by_a_crash_but_not_by_an_operators_command(void **state)
{
	static const struct {
		const char *event;
		enum unit_state expected;
		struct unit_facts facts;
	} rows[] = {
		{"nothing", UNIT_RUNNING, {"active", .sub_state = "running"}},
		{"restarted", UNIT_RUNNING, {"active", "running", .new_invocation = true}},
		{"crashed long ago", UNIT_RUNNING, {"active", "running", .auto_restarted = true}},
		{"reload cancelled by a restart",
		 UNIT_RUNNING,
		 {"active", "running", .reload_failed = true, .new_invocation = true}},
		{"reloading again", UNIT_CHANGING, {"reloading", "reload", .has_job = true}},
		{"stopping", UNIT_CHANGING, {"deactivating", .sub_state = "stop"}},
		{"halfway through a restart", UNIT_CHANGING, {"inactive", "dead", .has_job = true}},
		{"starting", UNIT_CHANGING, {"activating", "start", .new_invocation = true}},
		{"stopped", UNIT_STOPPED, {"inactive", "dead", .stop_requested = true}},
		{"stopped uncleanly", UNIT_STOPPED, {"failed", "failed", .stop_requested = true}},
		{"reload cancelled by a stop",
		 UNIT_STOPPED,
		 {"inactive", "dead", .stop_requested = true, .reload_failed = true}},
		{"reload refused", UNIT_FAILED, {"active", "running", .reload_failed = true}},
		{"crashed", UNIT_FAILED, {"failed", .sub_state = "failed"}},
		{"exited with 0", UNIT_FAILED, {"inactive", .sub_state = "dead"}},
		{"waiting for RestartSec",
		 UNIT_FAILED,
		 {"activating", .sub_state = "auto-restart"}},
		{"revived by Restart=always",
		 UNIT_FAILED,
		 {"active", "running", .new_invocation = true, .auto_restarted = true}},
	};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++)
		if (policy_unit_state(&rows[i].facts) != rows[i].expected)
			fail_msg("%s", rows[i].event);
}

/* Each row has the step that failed, and the retry after a first and a second failure. An update
 * that a signal has interrupted is always retried later. */
static void failure_that_disturbed_the_service_is_not_retried(void **state)
{
	static const struct {
		enum copy_step step;
		enum copy_retry first, second;
	} rows[] = {
		{STEP_INSTALL, RETRY_LATER, RETRY_LATER},
		{STEP_LOAD, RETRY_NEVER, RETRY_NEVER},
		{STEP_VERIFY, RETRY_NEVER, RETRY_NEVER},
		{STEP_RECONNECT, RETRY_SOON, RETRY_NEVER},
	};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++) {
		struct failure_facts facts = {.step = rows[i].step};
		assert_int_equal(policy_retry(&facts), rows[i].first);
		facts.failed_before = true;
		assert_int_equal(policy_retry(&facts), rows[i].second);
		facts.interrupted = true;
		assert_int_equal(policy_retry(&facts), RETRY_LATER);
	}
}

/* `last` is the outcome of the last update, and `blocked` means an outage or a paused rollout.
 * While updates work, they revert the edits themselves. */
static void edits_are_reverted_separately_only_while_updates_are_stalled(void **state)
{
	static const struct {
		enum copy_edits edits;
		enum copy_outcome last;
		bool blocked;
		enum copy_action expected;
	} rows[] = {
		{EDITS_KEEP, .last = COPY_FAILED, .blocked = true, .expected = ACTION_NONE},
		{EDITS_PUBLISH, .last = COPY_DRIFT, .blocked = false, .expected = ACTION_PUBLISH},
		{EDITS_PUBLISH, .last = COPY_FAILED, .blocked = true, .expected = ACTION_PUBLISH},
		{EDITS_REVERT, .last = COPY_DRIFT, .blocked = false, .expected = ACTION_NONE},
		{EDITS_REVERT, .last = COPY_CONFLICT, .blocked = false, .expected = ACTION_NONE},
		{EDITS_REVERT, .last = COPY_REFUSED, .blocked = false, .expected = ACTION_REVERT},
		{EDITS_REVERT, .last = COPY_FAILED, .blocked = false, .expected = ACTION_REVERT},
		{EDITS_REVERT, .last = COPY_OK, .blocked = true, .expected = ACTION_REVERT},
	};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++)
		assert_int_equal(policy_action(rows[i].edits, rows[i].last, rows[i].blocked),
				 rows[i].expected);
}

#define NEVER 3600

/* Edits a file `quiet_s` after a series of actions, and again every `period_s`. Returns the seconds
 * from the first edit until the files are at rest. */
static int seconds_until_rest(enum copy_edits edits, int actions, int quiet_s, int period_s)
{
	struct copy_pace pace = {0};

	for (int i = 0; i < actions; i++)
		policy_note_action(&pace, START_NS);
	for (int s = 0; s < NEVER; s++) {
		const int64_t now_ns = START_NS + (quiet_s + s) * NS_PER_S;
		if (s % period_s == 0)
			pace.changed_ns = now_ns;
		const bool edits_wait = !policy_is_at_rest(&pace, edits, now_ns);
		policy_note_waiting(&pace, edits_wait, now_ns);
		if (!edits_wait)
			return s;
	}
	return NEVER;
}

/* publish_s and revert_s are the expected rests with either value of --edits. The other columns are
 * the arguments of seconds_until_rest. */
static void rest_doubles_up_to_a_limit_and_is_reset_by_a_quiet_time(void **state)
{
	static const struct {
		int actions, quiet_s, period_s, publish_s, revert_s;
	} rows[] = {
		{0, 0, NEVER, 2, 2},        /* A single edit. */
		{2, 0, NEVER, 2, 2},        /* A few saves. */
		{3, 0, NEVER, 4, 4},        /* A loop begins, */
		{7, 0, NEVER, 64, 60},      /* continues, */
		{1000, 29, NEVER, 600, 60}, /* reaches the limit, */
		{1000, 30, NEVER, 2, 2},    /* and ends. */
		{7, 0, 7, 600, 60},         /* A file that changes now and then. */
		{0, 0, 1, NEVER, NEVER},    /* A file that is always being written. */
	};

	(void)state;
	for (size_t i = 0; i < COUNT(rows); i++) {
		const int n = rows[i].actions, quiet = rows[i].quiet_s, period = rows[i].period_s;
		assert_int_equal(seconds_until_rest(EDITS_PUBLISH, n, quiet, period),
				 rows[i].publish_s);
		assert_int_equal(seconds_until_rest(EDITS_REVERT, n, quiet, period),
				 rows[i].revert_s);
	}
}

/* Edits that have waited for 15 seconds are reported. So are three actions in a row, until 30 quiet
 * seconds have passed. */
static void long_rest_and_long_wait_are_reported(void **state)
{
	const struct copy_pace busy = {.waiting_ns = START_NS};
	const struct copy_pace looping = {.actions = 3, .acted_ns = START_NS};

	(void)state;
	assert_false(policy_is_slowed(&busy, START_NS + 14 * NS_PER_S));
	assert_true(policy_is_slowed(&busy, START_NS + 15 * NS_PER_S));
	assert_true(policy_is_slowed(&looping, START_NS));
	assert_false(policy_is_slowed(&looping, START_NS + 30 * NS_PER_S));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unit_fails_by_a_crash_but_not_by_an_operators_command),
		cmocka_unit_test(failure_that_disturbed_the_service_is_not_retried),
		cmocka_unit_test(edits_are_reverted_separately_only_while_updates_are_stalled),
		cmocka_unit_test(rest_doubles_up_to_a_limit_and_is_reset_by_a_quiet_time),
		cmocka_unit_test(long_rest_and_long_wait_are_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
