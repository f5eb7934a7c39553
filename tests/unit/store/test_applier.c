/* Tests that the applier answers a caller only with the result of the caller's own command.
 *
 * A command's id has the boot epoch of its node (a count of boots, then 32 random bits) and a
 * sequence number. From entries with this node's id, the applier also detects that the node was
 * rolled back: GUARD_REPEATED means its data directory, and GUARD_REWOUND its memory.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. */
#include "store/replica/applier.h"
#include "tests/unit/fixtures/apply_store.h"

enum { CALLERS_SEQUENCE = 1, UNISSUED_SEQUENCE = 2 };

#define EPOCH (UINT64_C(5) << 32 | 50)
#define EARLIER_EPOCH (UINT64_C(4) << 32 | 99)
#define CLOCK_NS 1000
#define UNANSWERED 1

static enum rollback_guard_verdict verdict; /* The rollback that the applier has reported. */
static int answer;                          /* The error that the caller got, or UNANSWERED. */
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
static void apply_while_caller_waits(struct world *w, uint64_t epoch, uint64_t sequence,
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
	struct inflight *p = inflight_new(ORIGIN, EPOCH, SECOND, /*numbered=*/NULL);
	verdict = GUARD_OK;
	answer = UNANSWERED;
	command_encode(&op.bytes, &c);
	inflight_add_write(p, &op, /*now_ns=*/0);
	if (withdraws) {
		op.deadline_ns = INT64_MAX;
		inflight_expire(p, &op, /*began_ns=*/0);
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
		/*count=*/1);
	applier_stop(a);
	inflight_finish(inflight_take_all(p, UNANSWERED));
	inflight_free(p);
	writer_free(&entry);
}

static void caller_gets_the_result_of_its_own_command(void **state)
{
	apply_while_caller_waits(*state, EPOCH, CALLERS_SEQUENCE, CLOCK_NS);
	assert_int_equal(answer, 0);
	assert_int_equal(verdict, GUARD_OK);
}

/* A node withdraws an expired command by sending a no-op with the same id. The log may still have
 * the command itself, and the caller then gets its result. */
static void command_applied_before_its_withdrawal_is_not_a_rollback(void **state)
{
	withdraws = true;
	apply_while_caller_waits(*state, EPOCH, CALLERS_SEQUENCE, CLOCK_NS);
	assert_int_equal(verdict, GUARD_OK);
	assert_int_equal(answer, 0);
}

static void command_from_an_earlier_boot_does_not_answer_the_caller(void **state)
{
	apply_while_caller_waits(*state, EARLIER_EPOCH, CALLERS_SEQUENCE, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_OK);
}

/* EPOCH - 1 has this boot's count but another random part, so the data directory was rolled
 * back. */
static void command_with_a_repeated_boot_count_reveals_a_rollback(void **state)
{
	apply_while_caller_waits(*state, EPOCH - 1, CALLERS_SEQUENCE, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_REPEATED);
}

/* The entry has the caller's id but another timestamp, so this process has used the id twice. */
static void different_command_with_the_callers_id_fails_it_with_eio(void **state)
{
	apply_while_caller_waits(*state, EPOCH, CALLERS_SEQUENCE, CLOCK_NS + 1);
	assert_int_equal(answer, -EIO);
	assert_int_equal(verdict, GUARD_REWOUND);
}

/* The log has a command that this process does not remember, as after reverting a VM snapshot. */
static void unissued_sequence_number_reveals_a_memory_rollback(void **state)
{
	apply_while_caller_waits(*state, EPOCH, UNISSUED_SEQUENCE, CLOCK_NS);
	assert_int_equal(answer, UNANSWERED);
	assert_int_equal(verdict, GUARD_REWOUND);
}

static void on_stopped(void *ctx, int error)
{
	*(int *)ctx = error;
}

/* The snapshot has a later log index (10), but lacks the revision of the put. The store must keep
 * its content, and must not apply entry 11. */
static void snapshot_with_an_older_revision_stops_the_applier(void **state)
{
	static struct histogram durations;
	struct world *w = *state, snapshot;
	int error = 0;
	const struct applier_events events = {.ctx = &error,
					      .stopped = on_stopped,
					      .applied = on_applied,
					      .reads = on_reads,
					      .durations = &durations};
	assert_int_equal(put_file(w, "k", "v"), 0);
	world_make(&snapshot);
	apply_close(snapshot.a);
	mvcc_begin(snapshot.m, /*index=*/10, /*term=*/1);
	mvcc_end(snapshot.m, /*time_ns=*/0);
	assert_int_equal(mvcc_flush(snapshot.m), 0);

	struct inflight *p = inflight_new(ORIGIN, EPOCH, SECOND, /*numbered=*/NULL);
	struct applier *a = applier_start(w->m, w->a, p, ORIGIN, EPOCH, &events);
	applier_replace(a, snapshot.m);
	applier_add(a, &(struct raft_entry){.term = 1, .index = 11, .type = RAFT_ENTRY_NOOP},
		    /*count=*/1);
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
		STORY(caller_gets_the_result_of_its_own_command),
		STORY(command_applied_before_its_withdrawal_is_not_a_rollback),
		STORY(command_from_an_earlier_boot_does_not_answer_the_caller),
		STORY(command_with_a_repeated_boot_count_reveals_a_rollback),
		STORY(different_command_with_the_callers_id_fails_it_with_eio),
		STORY(unissued_sequence_number_reveals_a_memory_rollback),
		STORY(snapshot_with_an_older_revision_stops_the_applier),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
