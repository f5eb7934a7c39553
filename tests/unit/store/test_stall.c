/* Tests when a node decides that nothing commits, or that it has fallen behind.
 *
 * STALL_CLUSTER means that the leader can't commit, and STALL_NODE that only this node can't keep
 * up. In the sample `waiting`, two entries are not committed yet. */
#include "store/health/stall.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#define MS INT64_C(1000000)
#define TIMEOUT_NS (5000 * MS)

static const struct stall_sample idle = {
	.has_leader = true, .log_last = 7, .commit = 7, .applied = 7};
static const struct stall_sample waiting = {
	.has_leader = true, .log_last = 9, .commit = 7, .applied = 7};

/* Shows the monitor the same sample for `ms` milliseconds, and returns its verdict. */
static enum stall after_ms(struct stall_monitor *m, struct stall_sample sample, int ms)
{
	stall_monitor_update(m, &sample, TIMEOUT_NS, m->last_ns);
	for (int i = 0; i < ms; i += 50)
		stall_monitor_update(m, &sample, TIMEOUT_NS, m->last_ns + 50 * MS);
	return m->state;
}

static void stall_begins_just_before_the_first_write_times_out(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	assert_int_equal(after_ms(&m, idle, /*ms=*/60000), STALL_NONE);
	assert_int_equal(after_ms(&m, waiting, /*ms=*/4850), STALL_NONE);
	assert_int_equal(after_ms(&m, waiting, /*ms=*/100), STALL_CLUSTER);
	assert_false(stall_monitor_is_behind(&m));
}

static void next_commit_ends_the_stall(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample s = waiting;
	assert_int_equal(after_ms(&m, s, /*ms=*/5000), STALL_CLUSTER);
	s.commit++;
	assert_int_equal(after_ms(&m, s, /*ms=*/0), STALL_NONE);
}

static void slow_commits_under_constant_load_are_no_stall(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	for (struct stall_sample s = waiting; s.commit < 20; s.commit++, s.log_last++)
		assert_int_equal(after_ms(&m, s, /*ms=*/4500), STALL_NONE);
}

/* The three waits with a leader add up to the timeout of 5 s. */
static void election_suspends_the_timer_without_resetting_it(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample electing = waiting;
	electing.has_leader = false;
	assert_int_equal(after_ms(&m, waiting, /*ms=*/2000), STALL_NONE);
	assert_int_equal(after_ms(&m, electing, /*ms=*/60000), STALL_NONE);
	assert_int_equal(after_ms(&m, waiting, /*ms=*/2000), STALL_NONE);
	assert_int_equal(after_ms(&m, waiting, /*ms=*/1000), STALL_CLUSTER);
}

static void pause_of_the_process_is_no_stall(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	after_ms(&m, waiting, /*ms=*/0);
	stall_monitor_update(&m, &waiting, TIMEOUT_NS, m.last_ns + 60000 * MS);
	assert_int_equal(m.state, STALL_NONE);
}

static void follower_believes_the_leaders_report_until_the_next_commit(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample s = waiting;
	s.leader_commit = s.commit;
	s.leader_stalled = true;
	assert_int_equal(after_ms(&m, s, /*ms=*/0), STALL_CLUSTER);
	s.commit++;
	assert_int_equal(after_ms(&m, s, /*ms=*/0), STALL_NONE);
}

/* The leader reports a higher commit index. The node counts as behind after a second, and as
 * stalled after the timeout. */
static void follower_that_gets_no_entries_blames_only_itself(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample s = idle;
	s.leader_commit = 100;
	assert_int_equal(after_ms(&m, s, /*ms=*/900), STALL_NONE);
	assert_false(stall_monitor_is_behind(&m));
	assert_int_equal(after_ms(&m, s, /*ms=*/4100), STALL_NODE);
	assert_true(stall_monitor_is_behind(&m));
}

static void follower_with_a_hung_disk_stalls_before_it_falls_behind(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample s = idle;
	s.disk_wait_ns = 4500 * MS;
	assert_int_equal(after_ms(&m, s, /*ms=*/0), STALL_NONE);
	s.disk_wait_ns = TIMEOUT_NS;
	assert_int_equal(after_ms(&m, s, /*ms=*/2000), STALL_NODE);
	assert_false(stall_monitor_is_behind(&m));
}

/* Voter 3 lags, which matters only while voter 2 is silent. */
static void idle_leader_stalls_while_its_quorum_needs_a_lagging_voter(void **state)
{
	(void)state;
	struct stall_monitor m = {0};
	struct stall_sample s = idle;
	struct raft_status leader = {.role = RAFT_LEADER,
				     .commit = 7,
				     .members_count = 3,
				     .members = {{.voter = true, .recent = true, .match = 7},
						 {.voter = true, .recent = true, .match = 7},
						 {.voter = true, .recent = true, .match = 6}}};
	assert_false(stall_quorum_lags(&leader));
	leader.members[1].recent = false;
	s.quorum_lags = stall_quorum_lags(&leader);
	assert_int_equal(after_ms(&m, s, /*ms=*/5000), STALL_CLUSTER);
	leader.members[2].match = 7;
	s.quorum_lags = stall_quorum_lags(&leader);
	assert_int_equal(after_ms(&m, s, /*ms=*/0), STALL_NONE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stall_begins_just_before_the_first_write_times_out),
		cmocka_unit_test(next_commit_ends_the_stall),
		cmocka_unit_test(slow_commits_under_constant_load_are_no_stall),
		cmocka_unit_test(election_suspends_the_timer_without_resetting_it),
		cmocka_unit_test(pause_of_the_process_is_no_stall),
		cmocka_unit_test(follower_believes_the_leaders_report_until_the_next_commit),
		cmocka_unit_test(follower_that_gets_no_entries_blames_only_itself),
		cmocka_unit_test(follower_with_a_hung_disk_stalls_before_it_falls_behind),
		cmocka_unit_test(idle_leader_stalls_while_its_quorum_needs_a_lagging_voter),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
