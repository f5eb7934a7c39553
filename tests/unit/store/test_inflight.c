/* Tests the table of reads and writes in flight: sequence numbers, resending and timeouts.
 *
 * A node may have COMMAND_WINDOW sequence numbers open at a time. The low-water mark is the lowest
 * open one. A "held write" is the final command of a large write: it has its number, but is held
 * back until its chunks ("parts") are sent. The inflight_take functions remove operations from the
 * table, and return them as a list with their results set. */
#include "store/replica/inflight.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

enum { ORIGIN = 7, EPOCH = 3 };

#define SECOND 1000000000ll
#define TIMEOUT_5_S (5 * SECOND)
/* test_send_limit.c has the writes that wait for their turn. */
#define UNLIMITED ((struct inflight_content){0})

static int finished;

static void count_done(struct store_op *op)
{
	(void)op;
	finished++;
}

static struct store_op *new_op(void)
{
	struct store_op *op = calloc(1, sizeof(*op));
	op->done = count_done;
	return op;
}

static struct store_op *new_write(void)
{
	struct store_op *op = new_op();
	struct command c = {
		.type = COMMAND_UNLINK, .key = {"k", 1}, .write.truncate_to = COMMAND_NO_TRUNCATE};
	command_encode(&op->bytes, &c);
	return op;
}

static uint64_t admitted; /* The sequence number that a held write last got. */

static void note_admitted(void *staging, uint64_t sequence)
{
	(void)staging;
	admitted = sequence;
}

struct sent {
	int count;
	int capacity; /* note_sent refuses commands after this many. */
	struct command_id ids[8];
	int64_t expires_ns; /* This field and the next describe the last command. */
	uint8_t type;
};

static bool note_sent(void *ctx, struct span command, int64_t expires_ns)
{
	struct sent *s = ctx;
	s->expires_ns = expires_ns;
	s->type = command_peek_type(command);
	if (s->capacity-- == 0)
		return false;
	assert_int_equal(command_peek_id(command, &s->ids[s->count++ % 8]), 0);
	return true;
}

static void drain_and_free(struct inflight *p)
{
	for (struct store_op *op = inflight_take_all(p, -ESHUTDOWN), *next; op; op = next) {
		next = op->next;
		writer_free(&op->bytes);
		free(op);
	}
	size_t reads, writes;
	inflight_counts(p, &reads, &writes);
	assert_int_equal(reads + writes, 0);
	inflight_free(p);
}

static bool is_odd(void *ctx, uint64_t sequence)
{
	(void)ctx;
	return sequence % 2 == 1;
}

/* A write that a snapshot covers ends with an unknown result. A chunk of a staged write ends with
 * success, because its only possible result is to be stored. The snapshot here covers the odd
 * sequence numbers. */
static void snapshot_completes_only_the_writes_that_it_covers(void **state)
{
	(void)state;
	struct inflight *p = inflight_new(/*origin=*/1, /*epoch=*/1, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 100};
	struct store_op *ops[4], *part = new_op();
	struct command chunk = {.type = COMMAND_STAGE,
				.stage.id = 5,
				.value = {"x", 1},
				.write.truncate_to = COMMAND_NO_TRUNCATE};
	for (int i = 0; i < 4; i++) {
		ops[i] = new_write();
		inflight_add_write(p, ops[i], /*now_ns=*/0);
	}
	command_encode(&part->bytes, &chunk);
	inflight_add_write(p, part, /*now_ns=*/0); /* This gets sequence number 5. */
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	struct store_op *list = inflight_take_applied(p, is_odd, /*ctx=*/NULL);
	assert_ptr_equal(list, ops[0]);
	assert_int_equal(list->result.error, -ETIMEDOUT);
	assert_ptr_equal(list->next, ops[2]);
	assert_int_equal(list->next->result.error, -ETIMEDOUT);
	assert_ptr_equal(list->next->next, part);
	assert_int_equal(part->result.error, 0);
	assert_null(part->next);
	assert_ptr_equal(inflight_take_write(p, /*sequence=*/2), ops[1]);
	assert_null(inflight_take_applied(p, is_odd, /*ctx=*/NULL));
	writer_free(&ops[0]->bytes);
	writer_free(&ops[1]->bytes);
	writer_free(&ops[2]->bytes);
	writer_free(&part->bytes);
	free(ops[0]);
	free(ops[1]);
	free(ops[2]);
	free(part);
	drain_and_free(p);
}

static void write_is_stamped_with_origin_epoch_sequence_and_low_water(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 8};
	(void)state;

	inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, 2);
	assert_int_equal(sent.ids[1].origin, ORIGIN);
	assert_int_equal(sent.ids[1].epoch, EPOCH);
	assert_int_equal(sent.ids[1].sequence, 2);
	assert_int_equal(sent.ids[1].low_water, 1);
	drain_and_free(p);
}

static void write_is_sent_again_only_after_inflight_resend(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 8};
	(void)state;

	inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_send(p, SECOND, note_sent, &sent);
	inflight_send(p, SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 1);
	inflight_resend(p, SECOND); /* Resends only what was sent before that time. */
	inflight_send(p, SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 1);
	inflight_resend(p, /*before_ns=*/2 * SECOND);
	inflight_send(p, /*now_ns=*/2 * SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 2);
	assert_int_equal(sent.ids[1].sequence, 1);
	drain_and_free(p);
}

static void write_refused_by_the_sender_is_offered_again(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 1};
	(void)state;

	inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, 1);
	sent.capacity = 8;
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, 2);
	assert_int_equal(sent.ids[1].sequence, 2);
	drain_and_free(p);
}

static void writes_beyond_the_window_wait_for_the_oldest_to_complete(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 2 * COMMAND_WINDOW};
	(void)state;

	for (uint32_t i = 0; i < COMMAND_WINDOW + 2; i++)
		inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, COMMAND_WINDOW);
	struct store_op *second = inflight_take_write(p, /*sequence=*/2);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	/* The first write is still in flight, so the window has not moved. */
	assert_int_equal(sent.count, COMMAND_WINDOW);
	struct store_op *first = inflight_take_write(p, /*sequence=*/1);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, COMMAND_WINDOW + 2);
	writer_free(&first->bytes);
	writer_free(&second->bytes);
	free(first);
	free(second);
	drain_and_free(p);
}

/* A read needs both: Raft must confirm its id with a log index, and that index must be applied. */
static void reads_are_released_in_order_of_id_and_index(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *a = new_op(), *b = new_op();
	(void)state;

	inflight_add_read(p, a, /*now_ns=*/0);
	inflight_assign_read_id(p, /*read_id=*/10);
	inflight_add_read(p, b, /*now_ns=*/0);
	assert_true(inflight_has_new_reads(p));
	inflight_assign_read_id(p, /*read_id=*/11);
	assert_false(inflight_has_new_reads(p));
	assert_true(inflight_confirm_reads(p, /*read_id=*/10, /*index=*/100));
	assert_null(inflight_take_reads(p, /*applied=*/99));
	assert_ptr_equal(inflight_take_reads(p, /*applied=*/100), a);
	assert_null(inflight_take_reads(p, /*applied=*/1000)); /* Read b is not confirmed. */
	assert_true(inflight_confirm_reads(p, /*read_id=*/11, /*index=*/100));
	assert_ptr_equal(inflight_take_reads(p, /*applied=*/100), b);
	free(a);
	free(b);
	drain_and_free(p);
}

/* The reads time out at 5 s and 8 s, and both are to be interrupted at 6 s. */
static void interrupt_takes_effect_at_its_time_unless_the_timeout_is_earlier(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *soon = new_op(), *late = new_op();
	(void)state;

	inflight_add_read(p, late, /*now_ns=*/0);
	inflight_add_read(p, soon, /*now_ns=*/3 * SECOND);
	inflight_interrupt(p, late, /*at_ns=*/6 * SECOND);
	inflight_interrupt(p, soon, /*at_ns=*/6 * SECOND);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), late);
	assert_int_equal(late->result.error, -ETIMEDOUT);
	assert_null(inflight_take_overdue(p, 6 * SECOND - 1));
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/6 * SECOND), soon);
	assert_int_equal(soon->result.error, -EINTR);
	assert_true(inflight_empty(p));
	free(late);
	free(soon);
	drain_and_free(p);
}

static void a_late_operation_times_out_and_a_cancelled_one_is_interrupted(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *late = new_op(), *cancelled = new_write();
	(void)state;

	inflight_add_read(p, late, /*now_ns=*/0);
	inflight_add_write(p, cancelled, /*now_ns=*/3 * SECOND);
	assert_null(inflight_take_overdue(p, 5 * SECOND - 1));
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), late);
	assert_int_equal(late->result.error, -ETIMEDOUT);
	assert_false(inflight_overdue(p));
	inflight_cancel(p, cancelled);
	assert_true(inflight_overdue(p));
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), cancelled);
	assert_int_equal(cancelled->result.error, -EINTR);
	assert_true(inflight_empty(p));
	finished = 0;
	inflight_finish(cancelled);
	assert_int_equal(finished, 1);
	free(late);
	free(cancelled);
	drain_and_free(p);
}

/* A successor takes over a sent write whose caller has timed out, so that a retry can wait for the
 * same command. `inherited` tells a caller that the successor has taken over. */
static void the_successor_of_a_write_that_timed_out_waits_for_the_same_command(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *first = new_write(), *successor = new_op(), *second = new_op();
	struct sent sent = {.capacity = 8};
	(void)state;

	first->successor = successor;
	inflight_add_write(p, first, /*now_ns=*/0);
	inflight_add_write(p, new_write(), /*now_ns=*/4 * SECOND);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_false(inflight_join(p, successor, second,
				   /*now_ns=*/0)); /* The first caller is still waiting. */
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), first);
	assert_int_equal(first->result.error, -ETIMEDOUT);
	assert_true(first->inherited);
	assert_null(first->next);

	assert_true(inflight_join(p, successor, second, /*now_ns=*/6 * SECOND));
	inflight_interrupt(p, second, /*at_ns=*/7 * SECOND);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/7 * SECOND), second);
	assert_int_equal(second->result.error, -EINTR);
	assert_true(second->inherited);

	inflight_resend(p, SECOND);
	inflight_send(p, /*now_ns=*/8 * SECOND, note_sent, &sent);
	assert_int_equal(sent.ids[2].sequence, 1);
	assert_ptr_equal(inflight_take_write(p, /*sequence=*/1), successor);
	assert_false(inflight_join(p, successor, second, /*now_ns=*/8 * SECOND));
	writer_free(&successor->bytes);
	free(first);
	free(successor);
	free(second);
	drain_and_free(p);
}

static void a_write_that_was_never_sent_has_no_successor(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *held = new_op(), *successor = new_op();
	(void)state;

	held->successor = successor;
	inflight_add_chunked(p, held, /*parts=*/1, &admitted, UNLIMITED, /*now_ns=*/0);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), held);
	assert_false(held->inherited);
	assert_true(inflight_empty(p));
	free(held);
	free(successor);
	drain_and_free(p);
}

static void held_write_pins_the_low_water_mark_and_is_sent_on_release(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 8};
	struct writer bytes = {0};
	struct command c = {
		.type = COMMAND_UNLINK, .key = {"k", 1}, .write.truncate_to = COMMAND_NO_TRUNCATE};
	(void)state;

	inflight_add_chunked(p, new_op(), /*parts=*/2, &sent, UNLIMITED, /*now_ns=*/0);
	assert_int_equal(admitted, 1);
	inflight_add_write(p, new_write(),
			   /*now_ns=*/0); /* Numbers 2 and 3 are reserved for the chunks. */
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, 1);
	assert_int_equal(sent.ids[0].sequence, 4);
	assert_int_equal(sent.ids[0].low_water, 1);
	inflight_add_chunk(p, new_write(), /*sequence=*/1, /*part=*/1, /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, 2);
	assert_int_equal(sent.ids[1].sequence, 3);
	command_encode(&bytes, &c);
	assert_true(inflight_extend(p, /*sequence=*/1, SECOND));
	inflight_release(p, /*sequence=*/1, &bytes, SECOND);
	assert_null(bytes.data);
	inflight_send(p, SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 3);
	assert_int_equal(sent.ids[2].sequence, 1);
	assert_false(inflight_extend(p, /*sequence=*/99, SECOND));
	drain_and_free(p);
}

/* The held write and its part take two numbers of the window in advance. */
static void the_parts_of_a_held_write_never_wait_for_the_window(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 2 * COMMAND_WINDOW};
	(void)state;

	inflight_add_chunked(p, new_op(), /*parts=*/1, &sent, UNLIMITED, /*now_ns=*/0);
	for (uint32_t i = 0; i < COMMAND_WINDOW; i++)
		inflight_add_write(p, new_write(), /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, COMMAND_WINDOW - 2);
	inflight_add_chunk(p, new_write(), /*sequence=*/1, /*part=*/0, /*now_ns=*/0);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(sent.count, COMMAND_WINDOW - 1);
	drain_and_free(p);
}

/* The held write needs the whole window, so it gets its number only after the first write has
 * ended. */
static void held_write_waits_until_all_its_parts_fit_in_the_window(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct sent sent = {.capacity = 2 * COMMAND_WINDOW};
	struct store_op *first, *held = new_op();
	(void)state;

	inflight_add_write(p, new_write(), /*now_ns=*/0);
	admitted = 0;
	inflight_add_chunked(p, held, COMMAND_WINDOW - 1, &sent, UNLIMITED, /*now_ns=*/0);
	assert_int_equal(admitted, 0);
	first = inflight_take_write(p, /*sequence=*/1);
	inflight_send(p, /*now_ns=*/0, note_sent, &sent);
	assert_int_equal(admitted, 2);
	writer_free(&first->bytes);
	free(first);
	drain_and_free(p);
}

static void part_is_cancelled_if_its_held_write_has_timed_out(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *held = new_op(), *part = new_write();
	(void)state;

	inflight_add_chunked(p, held, /*parts=*/1, &admitted, UNLIMITED, /*now_ns=*/0);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), held);
	inflight_add_chunk(p, part, /*sequence=*/1, /*part=*/0, 5 * SECOND);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), part);
	assert_int_equal(part->result.error, -ECANCELED);
	writer_free(&part->bytes);
	free(part);
	free(held);
	drain_and_free(p);
}

static void inflight_add_failed_completes_with_the_given_error(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *op = new_op();
	(void)state;

	inflight_add_failed(p, op, -EFBIG);
	assert_true(inflight_overdue(p));
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/0), op);
	assert_int_equal(op->result.error, -EFBIG);
	free(op);
	drain_and_free(p);
}

static void only_reads_that_allow_stale_data_complete_without_a_quorum(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op *strict = new_op(), *allow_stale = new_op(), *confirmed = new_op();
	(void)state;

	allow_stale->allow_stale = confirmed->allow_stale = true;
	inflight_add_read(p, confirmed, /*now_ns=*/0);
	inflight_assign_read_id(p, /*read_id=*/1);
	assert_true(inflight_confirm_reads(p, /*read_id=*/1, /*index=*/9));
	inflight_add_read(p, strict, /*now_ns=*/0);
	inflight_add_read(p, allow_stale, /*now_ns=*/0);
	/* The confirmed read is released too, because this node may never receive the entries that
	 * it waits for. */
	assert_ptr_equal(inflight_take_stale_reads(p), confirmed);
	assert_ptr_equal(confirmed->next, allow_stale);
	assert_null(allow_stale->next);
	assert_true(allow_stale->unconfirmed);
	assert_int_equal(allow_stale->result.error, 0);
	assert_true(inflight_has_new_reads(p));
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/5 * SECOND), strict);
	assert_false(inflight_has_new_reads(p));
	free(strict);
	free(allow_stale);
	free(confirmed);
	drain_and_free(p);
}

/* hold_sync.c parks an operation that is no read, to retry a blocked write. */
static void refusing_reads_leaves_the_retry_of_a_write_parked(void **state)
{
	struct inflight *p = inflight_new(ORIGIN, EPOCH, TIMEOUT_5_S, note_admitted);
	struct store_op read = {.done = count_done}, retry = {.deadline_ns = SECOND};
	(void)state;

	inflight_park(p, &retry);
	inflight_add_read(p, &read, /*now_ns=*/0);
	assert_ptr_equal(inflight_take_fresh_reads(p, -ENOSPC), &read);
	assert_int_equal(read.result.error, -ENOSPC);
	assert_false(inflight_has_new_reads(p));
	assert_ptr_equal(inflight_take_parked(p), &retry);
	drain_and_free(p);
}

/* The caller's timeout is 4 s, and the command may enter a log until 6 s. From then on, a no-op
 * with the same id is sent in its place, to learn the outcome. */
static void an_overdue_write_is_not_sent_and_an_expired_one_is_withdrawn(void **state)
{
	(void)state;
	struct inflight *p = inflight_new(/*origin=*/1, /*epoch=*/1, 4 * SECOND, note_admitted);
	struct sent sent = {.capacity = 100};
	struct store_op *op = new_write(), *successor = new_op();
	op->successor = successor;
	inflight_add_write(p, op, /*now_ns=*/0);
	inflight_send(p, SECOND, note_sent, &sent);
	assert_int_equal(sent.expires_ns, 6 * SECOND);

	inflight_resend(p, /*before_ns=*/INT64_MAX);
	inflight_send(p, /*now_ns=*/4 * SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 1);
	assert_ptr_equal(inflight_take_overdue(p, /*now_ns=*/4 * SECOND), op);
	inflight_expire(p, successor, /*began_ns=*/0);
	inflight_send(p, /*now_ns=*/5 * SECOND, note_sent, &sent);
	assert_int_equal(sent.count, 2);
	assert_int_equal(sent.type, COMMAND_UNLINK);
	assert_int_equal(sent.expires_ns, 6 * SECOND);

	/* A later call that waits for the same command does not prolong it. */
	assert_true(inflight_join(p, successor, op, /*now_ns=*/5 * SECOND));
	inflight_expire(p, successor, /*began_ns=*/5 * SECOND);
	inflight_resend(p, /*before_ns=*/INT64_MAX);
	inflight_send(p, /*now_ns=*/6 * SECOND, note_sent, &sent);
	assert_int_equal(sent.type, INFLIGHT_WITHDRAWAL);
	assert_int_equal(sent.ids[2].sequence, sent.ids[0].sequence);
	free(successor);
	op->successor = NULL;
	drain_and_free(p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_overdue_write_is_not_sent_and_an_expired_one_is_withdrawn),
		cmocka_unit_test(snapshot_completes_only_the_writes_that_it_covers),
		cmocka_unit_test(write_is_stamped_with_origin_epoch_sequence_and_low_water),
		cmocka_unit_test(write_is_sent_again_only_after_inflight_resend),
		cmocka_unit_test(write_refused_by_the_sender_is_offered_again),
		cmocka_unit_test(writes_beyond_the_window_wait_for_the_oldest_to_complete),
		cmocka_unit_test(reads_are_released_in_order_of_id_and_index),
		cmocka_unit_test(interrupt_takes_effect_at_its_time_unless_the_timeout_is_earlier),
		cmocka_unit_test(a_late_operation_times_out_and_a_cancelled_one_is_interrupted),
		cmocka_unit_test(
			the_successor_of_a_write_that_timed_out_waits_for_the_same_command),
		cmocka_unit_test(a_write_that_was_never_sent_has_no_successor),
		cmocka_unit_test(held_write_pins_the_low_water_mark_and_is_sent_on_release),
		cmocka_unit_test(the_parts_of_a_held_write_never_wait_for_the_window),
		cmocka_unit_test(held_write_waits_until_all_its_parts_fit_in_the_window),
		cmocka_unit_test(part_is_cancelled_if_its_held_write_has_timed_out),
		cmocka_unit_test(inflight_add_failed_completes_with_the_given_error),
		cmocka_unit_test(only_reads_that_allow_stale_data_complete_without_a_quorum),
		cmocka_unit_test(refusing_reads_leaves_the_retry_of_a_write_parked),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
