/* Tests that the applier answers a caller only with the result of the caller's own command. */
#include "store/node/server/applier.h"
#include "tests/unit/fixtures/apply_store.h"

#define EPOCH (UINT64_C(5) << 32 | 50)
#define CLOCK_NS 1000
#define UNANSWERED 1

static enum rollback_guard_verdict verdict;
static int answer;
static bool withdraws; /* The caller's command has expired before the entry is applied. */

static void on_went_back(void *ctx, enum rollback_guard_verdict found)
{
	(void)ctx;
	verdict = found;
}

static void on_applied(void *ctx)
{
	(void)ctx;
}

static void on_reads(void *ctx, struct store_op *reads)
{
	(void)ctx;
	inflight_finish(reads);
}

static void on_done(struct store_op *op)
{
	answer = op->result.error;
	writer_free(&op->result.reply);
}

static bool on_send(void *ctx, struct span command, int64_t expires_ns)
{
	(void)ctx, (void)command, (void)expires_ns;
	return true;
}

/* Applies an entry with this epoch, sequence number and clock, while a caller waits for sequence
 * number 1 of EPOCH. */
static void apply_beside_a_caller(struct world *w, uint64_t epoch, uint64_t sequence,
				  int64_t clock_ns)
{
	static struct histogram durations;
	const struct applier_events events = {.went_back = on_went_back,
					      .applied = on_applied,
					      .reads = on_reads,
					      .durations = &durations};
	struct command c = {.type = COMMAND_PUT,
			    .key = text("k"),
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .clock_ns = CLOCK_NS};
	struct store_op op = {.done = on_done};
	struct writer entry = {0};
	struct inflight *p = inflight_new(ORIGIN, EPOCH, SECOND, NULL);
	verdict = GUARD_OK;
	answer = UNANSWERED;
	command_encode(&op.bytes, &c);
	inflight_add_write(p, &op, 0);
	if (withdraws) {
		op.deadline_ns = INT64_MAX;
		inflight_expire(p, &op, 0);
		inflight_send(p, 2 * SECOND, on_send, NULL);
		assert_true(op.withdrawn);
		withdraws = false;
	}

	c.id = (struct command_id){ORIGIN, epoch, sequence, 1};
	c.clock_ns = clock_ns;
	command_encode(&entry, &c);
	struct applier *a = applier_start(w->m, w->a, p, ORIGIN, EPOCH, &events);
	applier_add(
		a, &(struct raft_entry){1, 1, RAFT_ENTRY_COMMAND, (uint32_t)entry.size, entry.data},
		1);
	applier_stop(a);
	inflight_finish(inflight_take_all(p, UNANSWERED));
	inflight_free(p);
	writer_free(&entry);
}

static void the_own_command_answers_its_caller(void **state)
{
	apply_beside_a_caller(*state, EPOCH, 1, CLOCK_NS);
	assert_int_equal(answer, 0);
	assert_int_equal(verdict, GUARD_OK);
}

static void a_command_that_lands_before_its_withdrawal_is_no_rollback(void **state)
{
	withdraws = true;
	apply_beside_a_caller(*state, EPOCH, 1, CLOCK_NS);
	assert_int_equal(verdict, GUARD_OK);
	assert_int_equal(answer, 0);
}

static void a_command_of_an_earlier_boot_means_nothing(void **state)
{
	apply_beside_a_caller(*state, UINT64_C(4) << 32 | 99, 1, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_OK);
}

static void a_command_of_another_boot_with_this_count_shows_a_rollback(void **state)
{
	apply_beside_a_caller(*state, EPOCH - 1, 1, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_REPEATED);
}

static void another_command_with_the_callers_sequence_is_no_answer(void **state)
{
	apply_beside_a_caller(*state, EPOCH, 1, CLOCK_NS + 1);
	assert_int_equal(answer, -EIO);
	assert_int_equal(verdict, GUARD_REWOUND);
}

static void a_sequence_that_was_not_given_out_shows_that_memory_went_back(void **state)
{
	apply_beside_a_caller(*state, EPOCH, 2, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_REWOUND);
}

static void on_stopped(void *ctx, int error)
{
	*(int *)ctx = error;
}

static void a_snapshot_that_would_take_the_revision_back_stops_apply(void **state)
{
	static struct histogram durations;
	struct world *w = *state, snapshot;
	int error = 0;
	const struct applier_events events = {.ctx = &error,
					      .stopped = on_stopped,
					      .applied = on_applied,
					      .reads = on_reads,
					      .durations = &durations};
	assert_int_equal(put(w, "k", "v"), 0);
	world_make(&snapshot);
	apply_close(snapshot.a);
	mvcc_begin(snapshot.m, 10, 1);
	mvcc_end(snapshot.m, 0);
	assert_int_equal(mvcc_flush(snapshot.m), 0);

	struct inflight *p = inflight_new(ORIGIN, EPOCH, SECOND, NULL);
	struct applier *a = applier_start(w->m, w->a, p, ORIGIN, EPOCH, &events);
	applier_replace(a, snapshot.m);
	applier_add(a, &(struct raft_entry){.term = 1, .index = 11, .type = RAFT_ENTRY_NOOP}, 1);
	applier_stop(a);
	inflight_free(p);
	assert_int_equal(error, -EBADMSG);
	assert_int_equal(mvcc_applied(w->m), 1);
	assert_content(w, "k", "v");
	world_open(&snapshot);
	world_end(&snapshot);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(the_own_command_answers_its_caller),
		STORY(a_command_that_lands_before_its_withdrawal_is_no_rollback),
		STORY(a_command_of_an_earlier_boot_means_nothing),
		STORY(a_command_of_another_boot_with_this_count_shows_a_rollback),
		STORY(another_command_with_the_callers_sequence_is_no_answer),
		STORY(a_sequence_that_was_not_given_out_shows_that_memory_went_back),
		STORY(a_snapshot_that_would_take_the_revision_back_stops_apply),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
