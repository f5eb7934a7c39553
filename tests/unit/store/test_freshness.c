/* Tests when a member counts as current, which seconds_since_current reports. */
#include "store/replica/freshness.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

static const struct raft_status follower = {
	.members_count = 3, .members = {{.voter = true}, {.voter = true}, {.voter = true}}};

/* A leader whose commit index is `commit` sends a heartbeat that carries `sent`. */
static void hear(struct freshness *f, uint64_t sent, uint64_t commit, int64_t now_ns)
{
	struct raft_message m = {.type = RAFT_HEARTBEAT, .commit = sent};

	freshness_stamp(&m, commit);
	freshness_receive(f, &m, now_ns);
}

static void a_follower_counts_from_the_message_once_it_is_applied(void **state)
{
	(void)state;
	struct freshness f = {0};
	hear(&f, 7, 7, 100);
	freshness_update(&f, &follower, 6, 150);
	assert_int_equal(f.current_ns, 0);
	freshness_update(&f, &follower, 7, 900);
	assert_int_equal(f.current_ns, 100);
}

static void a_follower_that_lacks_entries_is_heard_but_not_current(void **state)
{
	(void)state;
	struct freshness f = {0};
	hear(&f, 7, 5000, 100);
	freshness_update(&f, &follower, 7, 100);
	assert_int_equal(f.contact_ns, 100);
	assert_int_equal(f.current_ns, 0);
}

static void a_follower_that_always_lags_still_advances(void **state)
{
	(void)state;
	struct freshness f = {0};
	hear(&f, 7, 7, 100);
	hear(&f, 8, 8, 200);
	freshness_update(&f, &follower, 7, 200);
	assert_int_equal(f.current_ns, 100);
}

static void a_leader_counts_from_its_last_quorum_of_voters(void **state)
{
	(void)state;
	struct freshness f = {0};
	struct raft_status leader = {.commit = 7,
				     .members_count = 4,
				     .members = {{.voter = true, .recent = true},
						 {.voter = true, .recent = true},
						 {.voter = true},
						 {.recent = true}}};
	freshness_update(&f, &leader, 7, 100);
	leader.members[1].recent = false;
	freshness_update(&f, &leader, 7, 200);
	assert_int_equal(f.current_ns, 100);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_follower_counts_from_the_message_once_it_is_applied),
		cmocka_unit_test(a_follower_that_lacks_entries_is_heard_but_not_current),
		cmocka_unit_test(a_follower_that_always_lags_still_advances),
		cmocka_unit_test(a_leader_counts_from_its_last_quorum_of_voters),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
