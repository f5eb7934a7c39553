/* Tests the linearizability checker: which histories it accepts, which it rejects, and its
 * speed.
 *
 * Each test records a history of operations on keys, which do not exist at first. wrote, saw,
 * swapped and moved add a write, a read, a compare-and-swap on KEY_A, and a rename. Values are
 * unique numbers, and a file that was appended to is a list of them. LIN_REFUSED means that the
 * file's state made an operation fail, and LIN_UNKNOWN that it may take effect at any later time,
 * or never. */
#include "tests/lib/lincheck.h"
#include "tests/lib/run.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

/* The last two arguments of an operation: the times of its call and of its return. */
#define DURING(called, returned) (called), (returned)
#define CALLED_AT(called) (called), 0 /* The operation has never returned. */

enum { KEY_A = 1, KEY_B = 2 };

static struct lin_history *h;
static struct lin_result result;

static int begin(void **state)
{
	(void)state;
	h = lin_new();
	return 0;
}

static int end(void **state)
{
	(void)state;
	lin_free(h);
	return 0;
}

static uint32_t add(enum lin_kind kind, enum lin_outcome outcome, uint64_t key, uint64_t value,
		    int64_t called, int64_t returned)
{
	struct lin_op op = {.kind = kind,
			    .outcome = outcome,
			    .key = key,
			    .value = value,
			    .called = called,
			    .returned = returned};
	return lin_add(h, &op);
}

static void wrote(uint64_t key, uint64_t value, int64_t called, int64_t returned)
{
	add(LIN_WRITE, LIN_OK, key, value, called, returned);
}

static void saw_all(uint64_t key, const uint64_t *ids, uint32_t count, int64_t called,
		    int64_t returned)
{
	struct lin_op op = {.kind = LIN_READ,
			    .key = key,
			    .seen = ids,
			    .seen_count = count,
			    .called = called,
			    .returned = returned};
	lin_add(h, &op);
}

static void saw(uint64_t key, uint64_t value, int64_t called, int64_t returned)
{
	saw_all(key, &value, /*count=*/1, called, returned);
}

static void saw_none(uint64_t key, int64_t called, int64_t returned)
{
	saw_all(key, NULL, LIN_ABSENT, called, returned);
}

static void moved(uint64_t from, uint64_t to, enum lin_outcome outcome, int64_t called,
		  int64_t returned)
{
	struct lin_op op = {.kind = LIN_RENAME,
			    .outcome = outcome,
			    .key = from,
			    .other = to,
			    .called = called,
			    .returned = returned};
	lin_add(h, &op);
}

static void swapped(uint64_t from, uint64_t to, enum lin_outcome outcome, int64_t called,
		    int64_t returned)
{
	struct lin_op op = {.kind = LIN_SWAP,
			    .outcome = outcome,
			    .key = KEY_A,
			    .value = to,
			    .called = called,
			    .returned = returned};
	op.seen = &from;
	op.seen_count = 1;
	lin_add(h, &op);
}

static void assert_verdict(enum lin_verdict verdict)
{
	lin_check(h, NULL, &result);
	if (result.verdict != verdict)
		fputs(result.report, stderr);
	assert_int_equal(result.verdict, verdict);
	assert_int_equal(result.report[0] == '\0', verdict == LIN_GOOD);
}

static void lincheck_accepts_an_empty_history(void **state)
{
	(void)state;
	assert_verdict(LIN_GOOD);
	assert_int_equal(result.keys, 0);
}

static void lincheck_accepts_reads_of_the_last_or_a_concurrent_write(void **state)
{
	(void)state;
	saw_none(KEY_A, DURING(0, 1));
	wrote(KEY_A, 1, DURING(2, 3));
	wrote(KEY_A, 2, DURING(4, 10));
	saw(KEY_A, 1, DURING(5, 6));
	saw(KEY_A, 2, DURING(7, 8));
	saw(KEY_A, 2, DURING(11, 12));
	assert_verdict(LIN_GOOD);
}

/* The report names operations by their number from 0: the read is #3, and it saw the write #1. */
static void lincheck_rejects_and_reports_a_stale_read(void **state)
{
	(void)state;
	wrote(KEY_B, 9, DURING(0, 1));
	wrote(KEY_A, 1, DURING(2, 3));
	wrote(KEY_A, 2, DURING(4, 5));
	saw(KEY_A, 1, DURING(6, 7));
	assert_verdict(LIN_BAD);
	assert_int_equal(result.key, KEY_A);
	assert_int_equal(result.op, 3);
	assert_int_equal(result.from, 6);
	assert_int_equal(result.to, 7);
	assert_non_null(strstr(result.report, "#3"));
	assert_non_null(strstr(result.report, "what it saw was made by:\n  #1"));
}

static void lincheck_rejects_reads_that_go_back_during_a_write(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	wrote(KEY_A, 2, DURING(2, 100));
	saw(KEY_A, 2, DURING(3, 4));
	saw(KEY_A, 1, DURING(5, 6));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_a_read_of_a_future_write(void **state)
{
	(void)state;
	saw(KEY_A, 1, DURING(0, 1));
	wrote(KEY_A, 1, DURING(2, 3));
	assert_verdict(LIN_BAD);
	assert_int_equal(result.op, 0);
}

static void lincheck_rejects_a_read_of_a_value_never_written(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	saw(KEY_A, 7, DURING(2, 3));
	assert_verdict(LIN_BAD);
}

/* Both swaps claim to have replaced the value 1. */
static void lincheck_rejects_a_lost_update(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	swapped(/*from=*/1, /*to=*/2, LIN_OK, DURING(2, 5));
	swapped(/*from=*/1, /*to=*/3, LIN_OK, DURING(3, 6));
	assert_verdict(LIN_BAD);
}

static void lincheck_accepts_one_of_two_racing_swaps_failing(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	swapped(/*from=*/1, /*to=*/2, LIN_OK, DURING(2, 5));
	swapped(/*from=*/1, /*to=*/3, LIN_REFUSED, DURING(3, 6));
	saw(KEY_A, 2, DURING(7, 8));
	assert_verdict(LIN_GOOD);
}

static void lincheck_rejects_a_swap_that_fails_without_cause(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	swapped(/*from=*/1, /*to=*/2, LIN_REFUSED, DURING(2, 3));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_two_successful_creates(void **state)
{
	(void)state;
	add(LIN_CREATE, LIN_OK, KEY_A, /*value=*/1, DURING(0, 5));
	add(LIN_CREATE, LIN_OK, KEY_A, /*value=*/2, DURING(0, 5));
	assert_verdict(LIN_BAD);
}

static void lincheck_accepts_one_of_two_racing_creates_failing(void **state)
{
	(void)state;
	add(LIN_CREATE, LIN_REFUSED, KEY_A, /*value=*/2, DURING(0, 5));
	add(LIN_CREATE, LIN_OK, KEY_A, /*value=*/1, DURING(0, 5));
	add(LIN_DELETE, LIN_OK, KEY_A, /*value=*/0, DURING(6, 7));
	add(LIN_CREATE, LIN_OK, KEY_A, /*value=*/3, DURING(8, 9));
	saw(KEY_A, 3, DURING(10, 11));
	assert_verdict(LIN_GOOD);
}

static void lincheck_rejects_a_refused_create_of_an_absent_key(void **state)
{
	(void)state;
	add(LIN_CREATE, LIN_REFUSED, KEY_A, /*value=*/1, DURING(0, 1));
	add(LIN_CREATE, LIN_OK, KEY_A, /*value=*/2, DURING(2, 3));
	assert_verdict(LIN_BAD);
}

static void write_with_unknown_outcome_may_take_effect_late(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	add(LIN_WRITE, LIN_UNKNOWN, KEY_A, /*value=*/2, CALLED_AT(2));
	saw(KEY_A, 1, DURING(100, 101));
	wrote(KEY_A, 3, DURING(102, 103));
	saw(KEY_A, 3, DURING(104, 105));
	saw(KEY_A, 2, DURING(200, 201));
	assert_verdict(LIN_GOOD);
}

static void write_with_unknown_outcome_cannot_vanish_once_read(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	add(LIN_WRITE, LIN_UNKNOWN, KEY_A, /*value=*/2, CALLED_AT(2));
	saw(KEY_A, 2, DURING(100, 101));
	saw(KEY_A, 1, DURING(102, 103));
	assert_verdict(LIN_BAD);
}

static void write_with_unknown_outcome_cannot_precede_its_call(void **state)
{
	(void)state;
	saw(KEY_A, 2, DURING(0, 1));
	add(LIN_WRITE, LIN_UNKNOWN, KEY_A, /*value=*/2, CALLED_AT(2));
	assert_verdict(LIN_BAD);
}

/* The second read of an absent key would need the delete again. */
static void delete_with_unknown_outcome_takes_effect_at_most_once(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	add(LIN_DELETE, LIN_UNKNOWN, KEY_A, /*value=*/0, CALLED_AT(2));
	saw(KEY_A, 1, DURING(3, 4));
	saw_none(KEY_A, DURING(5, 6));
	wrote(KEY_A, 2, DURING(7, 8));
	assert_verdict(LIN_GOOD);
	saw_none(KEY_A, DURING(9, 10));
	assert_verdict(LIN_BAD);
}

/* The one write can't also explain the second delete, which needs the file to exist once more. */
static void write_with_unknown_outcome_can_explain_a_refused_create(void **state)
{
	(void)state;
	add(LIN_WRITE, LIN_UNKNOWN, KEY_A, /*value=*/1, CALLED_AT(0));
	add(LIN_CREATE, LIN_REFUSED, KEY_A, /*value=*/2, DURING(1, 2));
	add(LIN_DELETE, LIN_OK, KEY_A, /*value=*/0, DURING(3, 4));
	saw_none(KEY_A, DURING(5, 6));
	assert_verdict(LIN_GOOD);
	add(LIN_DELETE, LIN_OK, KEY_A, /*value=*/0, DURING(7, 8));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_a_read_of_a_failed_write(void **state)
{
	(void)state;
	add(LIN_WRITE, LIN_FAILED, KEY_A, /*value=*/1, DURING(0, 1));
	saw_none(KEY_A, DURING(2, 3));
	assert_verdict(LIN_GOOD);
	saw(KEY_A, 1, DURING(4, 5));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_appends_read_in_two_orders(void **state)
{
	(void)state;
	static const uint64_t both[] = {2, 1}, other[] = {1, 2};
	add(LIN_APPEND, LIN_OK, KEY_A, /*value=*/1, DURING(0, 10));
	add(LIN_APPEND, LIN_OK, KEY_A, /*value=*/2, DURING(0, 10));
	saw_all(KEY_A, both, /*count=*/1, DURING(5, 6));
	saw_all(KEY_A, both, /*count=*/2, DURING(11, 12));
	assert_verdict(LIN_GOOD);
	saw_all(KEY_A, other, /*count=*/2, DURING(13, 14));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_a_duplicated_append(void **state)
{
	(void)state;
	static const uint64_t twice[] = {1, 1};
	add(LIN_APPEND, LIN_UNKNOWN, KEY_A, /*value=*/1, CALLED_AT(0));
	saw_all(KEY_A, twice, /*count=*/1, DURING(1, 2));
	assert_verdict(LIN_GOOD);
	saw_all(KEY_A, twice, /*count=*/2, DURING(3, 4));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_a_lost_append(void **state)
{
	(void)state;
	static const uint64_t seen[] = {1, 3};
	add(LIN_APPEND, LIN_OK, KEY_A, /*value=*/1, DURING(0, 1));
	add(LIN_APPEND, LIN_OK, KEY_A, /*value=*/2, DURING(2, 3));
	add(LIN_APPEND, LIN_OK, KEY_A, /*value=*/3, DURING(4, 5));
	saw_all(KEY_A, seen, /*count=*/2, DURING(6, 7));
	assert_verdict(LIN_BAD);
}

/* Keys that a rename joins are checked as one group. */
static void lincheck_accepts_an_atomic_rename(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	moved(KEY_A, KEY_B, LIN_OK, DURING(2, 20));
	saw(KEY_A, 1, DURING(3, 4));
	saw_none(KEY_A, DURING(5, 6));
	saw(KEY_B, 1, DURING(7, 8));
	moved(KEY_A, KEY_B, LIN_REFUSED, DURING(9, 10));
	assert_verdict(LIN_GOOD);
	assert_int_equal(result.keys, 1);
}

static void lincheck_rejects_a_rename_with_neither_name_visible(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	moved(KEY_A, KEY_B, LIN_OK, DURING(2, 20));
	saw_none(KEY_A, DURING(3, 4));
	saw_none(KEY_B, DURING(5, 6));
	assert_verdict(LIN_BAD);
}

static void lincheck_rejects_a_rename_that_leaves_the_old_name(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	moved(KEY_A, KEY_B, LIN_UNKNOWN, CALLED_AT(2));
	saw(KEY_B, 1, DURING(3, 4));
	saw(KEY_A, 1, DURING(5, 6));
	assert_verdict(LIN_BAD);
}

/* This history is sequentially consistent, but it violates real-time order. */
static void sequential_consistency_does_not_suffice(void **state)
{
	(void)state;
	wrote(KEY_A, 1, DURING(0, 1));
	wrote(KEY_A, 2, DURING(2, 3));
	saw(KEY_A, 1, DURING(4, 5));
	saw(KEY_A, 2, DURING(6, 7));
	assert_verdict(LIN_BAD);
}

static void lincheck_checks_each_key_independently(void **state)
{
	(void)state;
	for (uint64_t key = 0; key < 50; key++) {
		wrote(key, 100 + key, DURING(0, 1));
		saw(key, 100 + key, DURING(2, 3));
	}
	assert_verdict(LIN_GOOD);
	assert_int_equal(result.keys, 50);
	saw(33, 100, DURING(4, 5));
	assert_verdict(LIN_BAD);
	assert_int_equal(result.key, 33);
}

/* Writing the value 0 makes the file empty. */
static void an_empty_file_is_not_an_absent_one(void **state)
{
	(void)state;
	wrote(KEY_A, 0, DURING(0, 1));
	saw_all(KEY_A, NULL, /*count=*/0, DURING(2, 3));
	assert_verdict(LIN_GOOD);
	saw_none(KEY_A, DURING(4, 5));
	assert_verdict(LIN_BAD);
}

/* Twenty concurrent writes, followed by reads that no order explains. The search exceeds its
 * limits. */
static void lincheck_gives_up_when_it_exceeds_its_limits(void **state)
{
	(void)state;
	struct lin_limits limits = {.steps_max = 100};
	for (uint64_t i = 1; i <= 20; i++)
		wrote(KEY_A, i, DURING(0, 100));
	for (uint64_t i = 1; i <= 20; i++)
		saw(KEY_A, i, DURING(101, 102));
	lin_check(h, &limits, &result);
	assert_int_equal(result.verdict, LIN_GAVE_UP);
	limits = (struct lin_limits){.bytes_max = 100000};
	lin_check(h, &limits, &result);
	assert_int_equal(result.verdict, LIN_GAVE_UP);
	assert_true(result.report[0] != '\0');
}

/* A key that is not linearizable takes precedence over a key that exceeded the limits. */
static void lincheck_reports_a_violation_even_if_it_gave_up_on_another_key(void **state)
{
	(void)state;
	struct lin_limits limits = {.bytes_max = 100000};
	for (uint64_t i = 1; i <= 20; i++)
		wrote(KEY_A, i, DURING(0, 100));
	for (uint64_t i = 1; i <= 20; i++)
		saw(KEY_A, i, DURING(101, 102));
	saw(KEY_B, 77, DURING(0, 1));
	lin_check(h, &limits, &result);
	assert_int_equal(result.verdict, LIN_BAD);
	assert_int_equal(result.key, KEY_B);
}

#define IN_TURN(test) cmocka_unit_test_setup_teardown(test, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		IN_TURN(lincheck_accepts_an_empty_history),
		IN_TURN(lincheck_accepts_reads_of_the_last_or_a_concurrent_write),
		IN_TURN(lincheck_rejects_and_reports_a_stale_read),
		IN_TURN(lincheck_rejects_reads_that_go_back_during_a_write),
		IN_TURN(lincheck_rejects_a_read_of_a_future_write),
		IN_TURN(lincheck_rejects_a_read_of_a_value_never_written),
		IN_TURN(lincheck_rejects_a_lost_update),
		IN_TURN(lincheck_accepts_one_of_two_racing_swaps_failing),
		IN_TURN(lincheck_rejects_a_swap_that_fails_without_cause),
		IN_TURN(lincheck_rejects_two_successful_creates),
		IN_TURN(lincheck_accepts_one_of_two_racing_creates_failing),
		IN_TURN(lincheck_rejects_a_refused_create_of_an_absent_key),
		IN_TURN(write_with_unknown_outcome_may_take_effect_late),
		IN_TURN(write_with_unknown_outcome_cannot_vanish_once_read),
		IN_TURN(write_with_unknown_outcome_cannot_precede_its_call),
		IN_TURN(delete_with_unknown_outcome_takes_effect_at_most_once),
		IN_TURN(write_with_unknown_outcome_can_explain_a_refused_create),
		IN_TURN(lincheck_rejects_a_read_of_a_failed_write),
		IN_TURN(lincheck_rejects_appends_read_in_two_orders),
		IN_TURN(lincheck_rejects_a_duplicated_append),
		IN_TURN(lincheck_rejects_a_lost_append),
		IN_TURN(lincheck_accepts_an_atomic_rename),
		IN_TURN(lincheck_rejects_a_rename_with_neither_name_visible),
		IN_TURN(lincheck_rejects_a_rename_that_leaves_the_old_name),
		IN_TURN(sequential_consistency_does_not_suffice),
		IN_TURN(lincheck_checks_each_key_independently),
		IN_TURN(an_empty_file_is_not_an_absent_one),
		IN_TURN(lincheck_gives_up_when_it_exceeds_its_limits),
		IN_TURN(lincheck_reports_a_violation_even_if_it_gave_up_on_another_key),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
