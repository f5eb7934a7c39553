/* Tests that a forwarded command expires by the leader's clock, whatever the follower's clock
 * says. */
#include "store/replica/forward.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { TERM = 7, NEXT_TERM = 8 };

#define SECOND INT64_C(1000000000)

static bool count_command(void *ctx, struct span command)
{
	assert_int_equal(command.size, 3);
	assert_memory_equal(command.data, "abc", 3);
	++*(int *)ctx;
	return true;
}

/* Returns how many commands of the frame the leader of `term` accepts at that time. */
static int count_accepted(const struct writer *frame, uint64_t term, int64_t now_ns)
{
	int count = 0;
	forward_each((struct span){frame->data, frame->size}, term, now_ns, count_command, &count);
	return count;
}

/* The follower's clock is 8900 s ahead, so the deadlines are 102 s and 105 s on the leader's clock.
 * The loop runs for the two types of message that carry the clock. */
static void a_command_expires_by_the_leaders_clock(void **state)
{
	(void)state;
	for (uint8_t type = RAFT_APPEND; type <= RAFT_HEARTBEAT;
	     type += RAFT_HEARTBEAT - RAFT_APPEND) {
		struct raft_message m = {.type = type, .term = TERM};
		struct forward_clock clock = {0};
		struct writer frame = {0};
		forward_clock_stamp(&m, 100 * SECOND);
		forward_clock_note(&clock, &m, 9000 * SECOND);
		forward_add(&frame, &clock, TERM, (struct span){"abc", 3}, 9002 * SECOND);
		forward_add(&frame, &clock, TERM, (struct span){"abc", 3}, 9005 * SECOND);
		assert_int_equal(count_accepted(&frame, TERM, 102 * SECOND - 1), 2);
		assert_int_equal(count_accepted(&frame, TERM, 102 * SECOND), 1);
		assert_int_equal(count_accepted(&frame, TERM, 105 * SECOND), 0);
		/* The leader's machine may have restarted, and its clock with it. */
		assert_int_equal(count_accepted(&frame, NEXT_TERM, SECOND), 0);
		writer_free(&frame);
	}
}

/* The follower's estimate is of an older term, and the heartbeat has no clock. So the frame has
 * only the command and its length. */
static void leader_that_sends_no_clock_gets_commands_without_a_deadline(void **state)
{
	struct forward_clock clock = {.term = 6};
	struct writer frame = {0};
	(void)state;
	forward_clock_note(&clock,
			   &(struct raft_message){.type = RAFT_HEARTBEAT, .term = TERM, .round = 5},
			   SECOND);
	forward_add(&frame, &clock, TERM, (struct span){"abc", 3}, 2 * SECOND);
	assert_int_equal(frame.size, 7);
	assert_memory_equal(frame.data, "\3\0\0\0abc", 7);
	assert_int_equal(count_accepted(&frame, TERM, 1000 * SECOND), 1);
	writer_free(&frame);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_command_expires_by_the_leaders_clock),
		cmocka_unit_test(leader_that_sends_no_clock_gets_commands_without_a_deadline),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
