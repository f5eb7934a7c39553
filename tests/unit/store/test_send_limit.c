/* Tests the limit on content in flight, through the table of operations that enforces it.
 *
 * `net` models the way of a command through the cluster: commands queue on one link of a given
 * rate, and are applied a fixed delay after they have crossed it. Time is simulated. */
#include "store/replica/send_limit.h"

#include "base/clock.h"
#include "store/replica/inflight.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

#include <cmocka.h>

#define KIB 1024u
#define TIMEOUT_NS (5 * NS_PER_S)
/* A leader with 20 Mbit/s sends each byte to two followers. */
#define SLOW_BYTES_PER_S 1250000
#define FAST_BYTES_PER_S 1000000000
#define WRITES_MAX 16384

enum { COPIER = 1001, OTHER = 1002 };

struct write {
	struct store_op op;
	int64_t done_ns; /* 0 while the write is in flight. */
};

static struct net {
	struct inflight *table;
	int64_t now_ns;
	int64_t bytes_per_s;
	int64_t delay_ns;
	bool has_no_quorum;
	int64_t free_ns;    /* When the link has carried all that was sent. */
	int64_t content_ns; /* When content was last applied. */
	struct {
		uint64_t sequence;
		size_t size;
		int64_t due_ns;
	} sent[WRITES_MAX];
	size_t sent_count;
	size_t applied_count;
	struct write writes[WRITES_MAX];
	size_t writes_count;
	size_t numbered_count; /* The large writes that have got a sequence number. */
} * net;

static void note_done(struct store_op *op)
{
	((struct write *)op)->done_ns = net->now_ns;
}

static void note_numbered(void *staging, uint64_t sequence)
{
	(void)staging;
	net->numbered_count += sequence != 0;
}

static int setup(void **state)
{
	(void)state;
	net = calloc(1, sizeof(*net));
	net->table = inflight_new(/*origin=*/7, /*epoch=*/3, TIMEOUT_NS, note_numbered);
	net->now_ns = NS_PER_S;
	net->bytes_per_s = SLOW_BYTES_PER_S;
	net->delay_ns = 2 * NS_PER_MS;
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	inflight_finish(inflight_take_all(net->table, -ESHUTDOWN));
	inflight_free(net->table);
	free(net);
	return 0;
}

static void encode_put(struct writer *out, size_t bytes)
{
	static const char zeros[384 * KIB];
	command_encode(out, &(struct command){.type = COMMAND_PUT,
					      .key = {"k", 1},
					      .value = {zeros, bytes},
					      .write.truncate_to = COMMAND_NO_TRUNCATE});
}

static struct write *new_write(void)
{
	assert_true(net->writes_count < WRITES_MAX);
	struct write *w = &net->writes[net->writes_count++];
	w->op.done = note_done;
	w->op.caller_waits = true;
	return w;
}

/* Submits `count` writes of `bytes` each, and returns the last. */
static struct write *submit(uint32_t uid, size_t count, size_t bytes)
{
	struct write *w = NULL;
	while (count-- > 0) {
		w = new_write();
		encode_put(&w->op.bytes, bytes);
		inflight_add_content(net->table, &w->op, (struct inflight_content){bytes, uid},
				     net->now_ns);
	}
	return w;
}

/* Submits a write whose command is withheld until its content has been sent in chunks. */
static struct write *submit_withheld(uint32_t chunks, size_t bytes)
{
	struct write *w = new_write();
	inflight_add_chunked(net->table, &w->op, chunks, w,
			     (struct inflight_content){bytes, COPIER}, net->now_ns);
	return w;
}

static bool transmit(void *ctx, struct span command, int64_t expires_ns)
{
	struct command_id id;
	(void)ctx;
	(void)expires_ns;
	assert_int_equal(command_peek_id(command, &id), 0);
	net->free_ns = MAX(net->free_ns, net->now_ns) +
		       (int64_t)command.size * NS_PER_S / net->bytes_per_s;
	net->sent[net->sent_count].sequence = id.sequence;
	net->sent[net->sent_count].size = command.size;
	net->sent[net->sent_count++].due_ns = net->free_ns + net->delay_ns;
	return true;
}

/* Lets a millisecond pass, and does the work of the loop and the applier. */
static void step(void)
{
	inflight_send(net->table, net->now_ns, transmit, NULL);
	net->now_ns += NS_PER_MS;
	for (; !net->has_no_quorum && net->applied_count < net->sent_count &&
	       net->sent[net->applied_count].due_ns <= net->now_ns;
	     net->applied_count++) {
		inflight_finish(inflight_complete_write(net->table,
							net->sent[net->applied_count].sequence,
							net->now_ns, net->content_ns));
		if (net->sent[net->applied_count].size > SEND_LIMIT_SMALL_BYTES)
			net->content_ns = net->now_ns;
	}
	inflight_finish(inflight_take_overdue(net->table, net->now_ns));
}

static void run_ms(int ms)
{
	while (ms-- > 0)
		step();
}

/* Runs until the write has ended, and returns how many simulated milliseconds that took. */
static int64_t await_ms(const struct write *w)
{
	const int64_t began_ns = net->now_ns;
	while (w->done_ns == 0 && net->now_ns - began_ns < 600 * NS_PER_S)
		step();
	assert_int_not_equal(w->done_ns, 0);
	return (w->done_ns - began_ns) / NS_PER_MS;
}

static size_t count_results(int error)
{
	size_t count = 0;
	for (size_t i = 0; i < net->writes_count; i++)
		count += net->writes[i].done_ns != 0 && net->writes[i].op.result.error == error;
	return count;
}

static void small_commands_pass_waiting_content_and_keep_their_order(void **state)
{
	(void)state;
	submit(COPIER, 200, 64 * KIB);
	run_ms(1000);
	const struct write *first = submit(COPIER, 1, SEND_LIMIT_SMALL_BYTES);
	const struct write *second = submit(OTHER, 1, 0);
	assert_in_range(await_ms(second), 1, 250);
	assert_in_range(first->done_ns, 1, second->done_ns);
	assert_int_equal(first->op.sequence + 1, second->op.sequence);
}

static void writes_that_wait_while_others_progress_do_not_time_out(void **state)
{
	(void)state;
	/* The link needs 21 s for this, and is kept busy. */
	assert_in_range(await_ms(submit(COPIER, 400, 64 * KIB)), 21000, 22000);
	assert_int_equal(count_results(0), 400);
	for (size_t i = 1; i < 400; i++)
		assert_true(net->writes[i - 1].done_ns < net->writes[i].done_ns);
}

static void all_waiting_writes_fail_one_timeout_after_the_last_progress(void **state)
{
	(void)state;
	const struct write *last = submit(COPIER, 400, 64 * KIB);
	run_ms(8000);
	net->has_no_quorum = true;
	await_ms(last);
	assert_int_equal(last->done_ns - net->content_ns, TIMEOUT_NS);
	assert_int_equal(last->op.result.error, -ETIMEDOUT);
	assert_true(inflight_empty(net->table));
}

static void progress_does_not_revive_a_cancelled_or_interrupted_write(void **state)
{
	(void)state;
	submit(COPIER, 200, 64 * KIB);
	struct write *cancelled = submit(COPIER, 1, 64 * KIB);
	struct write *interrupted = submit(COPIER, 1, 64 * KIB);
	run_ms(1000);
	inflight_cancel(net->table, &cancelled->op);
	inflight_interrupt(net->table, &interrupted->op, net->now_ns + NS_PER_S);
	assert_int_equal(await_ms(interrupted), 1000);
	assert_int_equal(count_results(-EINTR), 2);
}

static void a_write_waits_neither_for_another_user_nor_for_larger_files(void **state)
{
	(void)state;
	submit(COPIER, 200, 64 * KIB);
	run_ms(1000);
	assert_in_range(await_ms(submit(OTHER, 1, 64 * KIB)), 1, 400);
	assert_in_range(await_ms(submit(COPIER, 1, 4 * KIB)), 1, 400);
}

static void a_user_who_always_has_a_new_write_starves_nobody(void **state)
{
	(void)state;
	submit(COPIER, 20, 64 * KIB);
	const struct write *previous = submit(OTHER, 1, 64 * KIB);
	for (int i = 0; i < 40; i++) {
		const struct write *next = submit(OTHER, 1, 64 * KIB);
		await_ms(previous);
		previous = next;
	}
	assert_int_not_equal(net->writes[19].done_ns, 0);
}

static void the_limit_grows_on_a_fast_link_however_distant(void **state)
{
	(void)state;
	net->bytes_per_s = FAST_BYTES_PER_S;
	net->delay_ns = 250 * NS_PER_MS;
	await_ms(submit(COPIER, 400, 64 * KIB));
	assert_int_equal(inflight_bytes_max(net->table), SEND_LIMIT_BYTES_MAX);
	assert_false(inflight_is_tight(net->table));
}

static void the_limit_starts_low_again_after_a_pause(void **state)
{
	(void)state;
	net->bytes_per_s = FAST_BYTES_PER_S;
	await_ms(submit(COPIER, 400, 64 * KIB));
	run_ms(2000);
	net->bytes_per_s = SLOW_BYTES_PER_S;
	submit(COPIER, 200, 64 * KIB);
	assert_true(inflight_is_tight(net->table));
	assert_in_range(await_ms(submit(OTHER, 1, 0)), 1, 250);
}

/* Another member keeps 300 ms of content ahead of each command. */
static void the_queue_of_another_member_is_not_taken_for_distance(void **state)
{
	(void)state;
	net->delay_ns = 300 * NS_PER_MS;
	net->content_ns = net->now_ns + 1;
	await_ms(submit(OTHER, 1, 0));
	const struct write *last = submit(COPIER, 20, 32 * KIB);
	while (last->done_ns == 0) {
		net->content_ns = net->now_ns;
		step();
	}
	assert_int_equal(inflight_bytes_max(net->table), SEND_LIMIT_BYTES_MIN);
}

static void large_writes_leave_sequence_numbers_for_the_others(void **state)
{
	(void)state;
	for (int i = 0; i < 64; i++)
		submit_withheld(/*chunks=*/127, 4096 * KIB);
	run_ms(100);
	assert_int_equal(net->numbered_count, 20);
	await_ms(submit(OTHER, 1, 4 * KIB));
	/* A single user with that many writes would be paced. */
	for (uint32_t user = 0; user < 10; user++)
		await_ms(submit(OTHER + user, 100, 0));
	assert_int_equal(count_results(0), 1001);
}

static void chunks_wait_for_their_turn_and_keep_the_next_large_write_waiting(void **state)
{
	const struct write *large = submit_withheld(/*chunks=*/16, 1024 * KIB);

	(void)state;
	submit_withheld(/*chunks=*/16, 1024 * KIB);
	step();
	for (uint32_t i = 0; i < 16; i++) {
		struct write *chunk = new_write();
		encode_put(&chunk->op.bytes, 64 * KIB);
		inflight_add_chunk(net->table, &chunk->op, large->op.sequence, i, net->now_ns);
	}
	assert_in_range(await_ms(submit(OTHER, 1, 0)), 1, 250);
	assert_int_equal(net->numbered_count, 1);
	await_ms(&net->writes[17]);
	assert_int_equal(net->numbered_count, 2);
}

static void writes_that_have_waited_for_space_are_limited_too(void **state)
{
	(void)state;
	for (int i = 0; i < 50; i++)
		submit_withheld(/*chunks=*/0, 64 * KIB);
	run_ms(50);
	for (int i = 0; i < 50; i++) {
		struct writer bytes = {0};
		encode_put(&bytes, 64 * KIB);
		inflight_release(net->table, net->writes[i].op.sequence, &bytes, net->now_ns);
	}
	assert_in_range(await_ms(submit(OTHER, 1, 0)), 1, 250);
	run_ms(3000);
	assert_int_equal(count_results(0), 51);
}

static void a_command_that_outlives_its_caller_still_counts(void **state)
{
	struct write *successor = new_write();
	struct write *first = submit(COPIER, 1, SEND_LIMIT_BYTES_INITIAL);

	(void)state;
	first->op.successor = &successor->op;
	net->has_no_quorum = true;
	await_ms(first);
	assert_true(first->op.inherited);
	const struct write *second = submit(COPIER, 1, 64 * KIB);
	run_ms(10);
	assert_int_equal(net->sent_count, 1);
	net->has_no_quorum = false;
	await_ms(second);
	assert_int_equal(count_results(0), 2);
}

/* Queues one chunk of 120 KiB for a write from submit_withheld. */
static struct write *submit_chunk(const struct write *large, uint32_t index)
{
	struct write *chunk = new_write();
	encode_put(&chunk->op.bytes, 120 * KIB);
	inflight_add_chunk(net->table, &chunk->op, large->op.sequence, index, net->now_ns);
	return chunk;
}

/* COPIER sends a write of 60 MiB, while 32 of its threads save `bytes` in a loop. Returns the
 * longest time that OTHER needs meanwhile for a small and a limited write. */
static int64_t longest_wait_in_flood_ms(size_t bytes)
{
	enum { CHUNKS = 512, THREADS = 32 };
	const struct write *large = submit_withheld(CHUNKS, (size_t)CHUNKS * 120 * KIB);
	const struct write *threads[THREADS] = {0};
	int64_t longest_ms = 0;

	step();
	for (uint32_t i = 0; i < CHUNKS; i++) {
		const struct write *chunk = submit_chunk(large, i);
		for (size_t t = 0; t < THREADS; t++)
			if (!threads[t] || threads[t]->done_ns != 0)
				threads[t] = submit(COPIER, 1, bytes);
		await_ms(chunk);
		if (i % 10 != 0)
			continue;
		const int64_t began_ns = net->now_ns;
		await_ms(submit(OTHER, 1, 10));
		await_ms(submit(OTHER, 1, 4 * KIB));
		longest_ms = MAX(longest_ms, (net->now_ns - began_ns) / NS_PER_MS);
	}
	return longest_ms;
}

static void a_flood_of_small_writes_during_a_large_one_delays_no_other_user(void **state)
{
	(void)state;
	assert_in_range(longest_wait_in_flood_ms(1), 1, 500);
	assert_int_equal(count_results(-ETIMEDOUT), 0);
}

static void a_flood_of_limited_writes_during_a_large_one_delays_no_other_user(void **state)
{
	(void)state;
	assert_in_range(longest_wait_in_flood_ms(2 * KIB), 1, 500);
	assert_int_equal(count_results(-ETIMEDOUT), 0);
}

static void a_paced_user_follows_the_large_write_and_its_locks_pass(void **state)
{
	const struct write *large = submit_withheld(/*chunks=*/512, (size_t)512 * 120 * KIB);
	struct write *lock = new_write();

	(void)state;
	step();
	submit(COPIER, COMMAND_WINDOW, 1);
	run_ms(1000);
	const size_t before = count_results(0);
	command_encode(
		&lock->op.bytes,
		&(struct command){.type = COMMAND_LOCK, .write.truncate_to = COMMAND_NO_TRUNCATE});
	inflight_add_content(net->table, &lock->op, (struct inflight_content){0, COPIER},
			     net->now_ns);
	assert_in_range(await_ms(lock), 1, 10);
	for (uint32_t i = 0; i < 10; i++)
		await_ms(submit_chunk(large, i));
	assert_in_range(count_results(0) - before - 11, 20, 50);
}

static void a_short_write_in_chunks_passes_large_ones_that_wait_for_numbers(void **state)
{
	(void)state;
	for (int i = 0; i < 21; i++)
		submit_withheld(/*chunks=*/127, 4096 * KIB);
	run_ms(100);
	const struct write *save = submit_withheld(/*chunks=*/2, 120 * KIB);
	step();
	assert_int_not_equal(save->op.sequence, 0);
}

static void the_write_of_a_client_times_out_while_others_progress(void **state)
{
	(void)state;
	submit(COPIER, 400, 64 * KIB);
	struct write *put = submit(COPIER, 1, 64 * KIB);
	put->op.caller_waits = false;
	assert_int_equal(await_ms(put), TIMEOUT_NS / NS_PER_MS);
	assert_int_equal(put->op.result.error, -ETIMEDOUT);
	assert_int_equal(put->op.sequence, 0);
}

static void its_own_chunks_extend_the_write_of_a_client_only_if_it_is_large(void **state)
{
	struct write *put = submit_withheld(/*chunks=*/10, 600 * KIB);
	struct write *large = submit_withheld(/*chunks=*/64, 4096 * KIB);

	(void)state;
	put->op.caller_waits = large->op.caller_waits = false;
	run_ms(4000);
	assert_true(inflight_extend(net->table, put->op.sequence, net->now_ns));
	assert_true(inflight_extend(net->table, large->op.sequence, net->now_ns));
	assert_int_equal(await_ms(put), 1000);
	assert_int_equal(await_ms(large), 4000);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(small_commands_pass_waiting_content_and_keep_their_order),
		TEST(writes_that_wait_while_others_progress_do_not_time_out),
		TEST(all_waiting_writes_fail_one_timeout_after_the_last_progress),
		TEST(progress_does_not_revive_a_cancelled_or_interrupted_write),
		TEST(a_write_waits_neither_for_another_user_nor_for_larger_files),
		TEST(a_user_who_always_has_a_new_write_starves_nobody),
		TEST(the_limit_grows_on_a_fast_link_however_distant),
		TEST(the_limit_starts_low_again_after_a_pause),
		TEST(the_queue_of_another_member_is_not_taken_for_distance),
		TEST(large_writes_leave_sequence_numbers_for_the_others),
		TEST(chunks_wait_for_their_turn_and_keep_the_next_large_write_waiting),
		TEST(writes_that_have_waited_for_space_are_limited_too),
		TEST(a_command_that_outlives_its_caller_still_counts),
		TEST(a_flood_of_small_writes_during_a_large_one_delays_no_other_user),
		TEST(a_flood_of_limited_writes_during_a_large_one_delays_no_other_user),
		TEST(a_paced_user_follows_the_large_write_and_its_locks_pass),
		TEST(a_short_write_in_chunks_passes_large_ones_that_wait_for_numbers),
		TEST(the_write_of_a_client_times_out_while_others_progress),
		TEST(its_own_chunks_extend_the_write_of_a_client_only_if_it_is_large),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
