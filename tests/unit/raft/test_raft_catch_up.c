/* Tests when a learner has caught up (catch_up.c). N1 is the only voter. The tests play the learner
 * N2, and decide when its acknowledgements arrive.
 *
 * A learner may be promoted if its backlog is below 64 KiB, or no larger than its last round. A
 * round ends when it has stored all that the log held at the round's start, and is slow if it takes
 * longer than the election timeout. After ten slow rounds that did not shrink, waiting would not
 * help.
 *
 * - The cluster runs in memory (raft_net.h), and nothing happens by itself.
 * - net_run_until_idle delivers and syncs everything while the clock stands still; net_run_ms also
 *   lets time pass.
 * - net_ack_append tells N1 that a member has stored the log up to an index.
 * - The configuration "12,learners=3" has the voters N1 and N2, and the learner N3.
 * - A joiner is a running node that has no configuration yet.
 * - Heartbeats are due every 50 ms, and the election timeout is 500 ms. */
#include "tests/unit/fixtures/raft_net_members.h"

enum { KIB = 1024, LARGE_BYTES = 100 * KIB, SLOW_ROUNDS_MAX = 10 };

static struct net *led_by_n1_with_learner_n2(void)
{
	struct net *n = net_new_led_by_n1(1);
	assert_int_equal(net_start_joiner(n), N2);
	net_commit_config(n, /*voter_ids=*/"1,learners=2");
	net_crash(n, N2);
	return n;
}

/* Commits `count` entries, and returns the index of the last. */
static uint64_t write_entries(struct net *n, uint32_t count, size_t bytes)
{
	char *command = calloc(1, bytes + 1);
	memset(command, 'x', bytes);
	for (uint32_t i = 0; i < count; i++)
		assert_int_equal(net_propose(n, N1, command), 0);
	net_run_until_idle(n);
	free(command);
	return net_status(n, N1).log_last;
}

static void acknowledge_after(struct net *n, uint64_t ms, uint64_t index)
{
	net_run_ms(n, ms);
	net_ack_append(n, N2, net_status(n, N1).term, index);
	net_run_until_idle(n);
}

/* Plays a round in which the learner stores up to `index`, while as much is written again. The
 * round takes `ms`. Returns the new end of the log. */
static uint64_t play_round(struct net *n, uint64_t ms, uint64_t index)
{
	const uint64_t last = write_entries(n, 1, LARGE_BYTES);
	acknowledge_after(n, ms, index);
	return last;
}

/* Tries to make N2 a voter. Returns 0, or -ESTALE if it has not caught up, which the status must
 * predict. */
static int promote(struct net *n)
{
	const bool caught_up = net_status(n, N1).members[1].caught_up;
	const int error = net_propose_config(n, N1, /*voter_ids=*/"12");
	assert_int_equal(caught_up, error == 0);
	return error;
}

static void one_large_entry_that_is_sent_but_not_acknowledged_delays_a_promotion(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	const uint64_t last = write_entries(n, /*count=*/1, LARGE_BYTES);
	assert_int_equal(promote(n), -ESTALE);
	acknowledge_after(n, 10 * ELECTION_MS, last);
	assert_int_equal(promote(n), 0);
	net_free(n);
}

static void a_small_backlog_does_not_delay_a_promotion(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	write_entries(n, /*count=*/50, KIB);
	assert_int_equal(promote(n), 0);
	net_free(n);
}

static void a_backlog_as_large_as_a_quick_round_does_not_delay_a_promotion(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	uint64_t last = write_entries(n, /*count=*/1, LARGE_BYTES);
	last = play_round(n, 2 * ELECTION_MS, last);
	assert_int_equal(promote(n), -ESTALE);
	play_round(n, ELECTION_MS, last);
	assert_int_equal(promote(n), 0);
	net_free(n);
}

/* The backlog is now twice as large as the round. */
static void a_burst_after_a_quick_round_delays_a_promotion(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	play_round(n, HEARTBEAT_MS, write_entries(n, /*count=*/1, LARGE_BYTES));
	write_entries(n, /*count=*/1, LARGE_BYTES);
	assert_int_equal(promote(n), -ESTALE);
	net_free(n);
}

static void a_learner_that_keeps_up_in_slow_rounds_is_promoted_in_the_end(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	uint64_t last = write_entries(n, /*count=*/1, LARGE_BYTES);
	for (int round = 0; round < SLOW_ROUNDS_MAX; round++) {
		assert_int_equal(promote(n), -ESTALE);
		last = play_round(n, 2 * ELECTION_MS, last);
	}
	assert_int_equal(promote(n), 0);
	net_free(n);
}

/* Each round is smaller than the last, so waiting still helps. */
static void a_learner_that_still_gains_in_slow_rounds_is_not_promoted(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	uint64_t last = write_entries(n, /*count=*/1, LARGE_BYTES);
	for (size_t round = 1; round <= 2 * SLOW_ROUNDS_MAX; round++) {
		const uint64_t next = write_entries(n, /*count=*/1, LARGE_BYTES - round * KIB);
		acknowledge_after(n, 2 * ELECTION_MS, last);
		assert_int_equal(promote(n), -ESTALE);
		last = next;
	}
	net_free(n);
}

/* The backlog is always larger than the last round. */
static void a_learner_that_falls_further_behind_is_never_promoted(void **unused)
{
	(void)unused;
	struct net *n = led_by_n1_with_learner_n2();
	uint64_t last = write_entries(n, /*count=*/1, LARGE_BYTES);
	for (size_t round = 1; round <= 2 * SLOW_ROUNDS_MAX; round++) {
		const uint64_t next = write_entries(n, /*count=*/1, LARGE_BYTES + round * KIB);
		acknowledge_after(n, 2 * ELECTION_MS, last);
		assert_int_equal(promote(n), -ESTALE);
		last = next;
	}
	net_free(n);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			one_large_entry_that_is_sent_but_not_acknowledged_delays_a_promotion),
		cmocka_unit_test(a_small_backlog_does_not_delay_a_promotion),
		cmocka_unit_test(a_backlog_as_large_as_a_quick_round_does_not_delay_a_promotion),
		cmocka_unit_test(a_burst_after_a_quick_round_delays_a_promotion),
		cmocka_unit_test(a_learner_that_keeps_up_in_slow_rounds_is_promoted_in_the_end),
		cmocka_unit_test(a_learner_that_still_gains_in_slow_rounds_is_not_promoted),
		cmocka_unit_test(a_learner_that_falls_further_behind_is_never_promoted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
