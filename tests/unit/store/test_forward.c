/* Tests that a forwarded command expires by the leader's clock, whatever the follower's clock
 * says. */
#include "store/node/server/forward.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define SECOND INT64_C(1000000000)

static bool count_command(void *ctx, struct span command)
{
	assert_int_equal(command.size, 3);
	assert_memory_equal(command.data, "abc", 3);
	++*(int *)ctx;
	return true;
}

static int taken(const struct writer *frame, uint64_t term, int64_t now_ns)
{
	int count = 0;
	forward_each((struct span){frame->data, frame->size}, term, now_ns, count_command, &count);
	return count;
}

static void a_command_expires_by_the_leaders_clock(void **state)
{
	(void)state;
	for (uint8_t type = RAFT_APPEND; type <= RAFT_HEARTBEAT;
	     type += RAFT_HEARTBEAT - RAFT_APPEND) {
		struct raft_message m = {.type = type, .term = 7};
		struct forward_clock clock = {0};
		struct writer frame = {0};
		forward_clock_stamp(&m, 100 * SECOND);
		forward_clock_note(&clock, &m, 9000 * SECOND);
		forward_add(&frame, &clock, 7, (struct span){"abc", 3}, 9002 * SECOND);
		forward_add(&frame, &clock, 7, (struct span){"abc", 3}, 9005 * SECOND);
		assert_int_equal(taken(&frame, 7, 102 * SECOND - 1), 2);
		assert_int_equal(taken(&frame, 7, 102 * SECOND), 1);
		assert_int_equal(taken(&frame, 7, 105 * SECOND), 0);
		/* The leader's machine may have restarted, and its clock with it. */
		assert_int_equal(taken(&frame, 8, SECOND), 0);
		writer_free(&frame);
	}
}

static void a_leader_that_tells_no_clock_gets_the_old_format(void **state)
{
	struct forward_clock clock = {.term = 6};
	struct writer frame = {0};
	(void)state;
	forward_clock_note(&clock,
			   &(struct raft_message){.type = RAFT_HEARTBEAT, .term = 7, .round = 5},
			   SECOND);
	forward_add(&frame, &clock, 7, (struct span){"abc", 3}, 2 * SECOND);
	assert_int_equal(frame.size, 7);
	assert_memory_equal(frame.data, "\3\0\0\0abc", 7);
	assert_int_equal(taken(&frame, 7, 1000 * SECOND), 1);
	writer_free(&frame);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_command_expires_by_the_leaders_clock),
		cmocka_unit_test(a_leader_that_tells_no_clock_gets_the_old_format),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
