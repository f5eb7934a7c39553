/* test_model.c: random programs save files on three machines, while directories are renamed and
 * daemons are paused, stopped and killed. The store fills, and the majority goes away. A model
 * judges each round by what a local disk would give, and by the manual's exceptions.
 * README.md explains how to read a report, and which variables change a run. */
#include "tests/cluster/model/load.h"
#include "tests/cluster/model/model.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdlib.h>
#include <stdio.h>

#define FAULTS 6

/* The faults of one round, for each of the three tests. "Kept" mounts have keep_mount=. "Harsh"
 * rounds also fill the store and take the majority away. */
static const enum op faults[FAULTS] = {OP_STOP, OP_ISOLATE, OP_STOP, OP_KILL, OP_STOP, OP_PAUSE};
static const enum op kept_faults[FAULTS] = {OP_KILL, OP_KILL, OP_HAND_OVER,
					    OP_KILL, OP_KILL, OP_KILL};
static const enum op harsh_faults[FAULTS] = {OP_FULL, OP_OUTAGE, OP_KILL,
					     OP_FULL, OP_OUTAGE, OP_FULL};

/* What the rounds of a test have met. */
struct tally {
	int calls, kills, signals, no_room, timeouts, refused_renames;
};

/* Returns the number in an environment variable, or `otherwise` if it is unset or empty. */
static int number_from(const char *variable, int otherwise)
{
	const char *given = getenv(variable);
	return given && *given ? (int)strtol(given, NULL, 10) : otherwise;
}

static void count_round(struct tally *t)
{
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		t->calls++;
		t->kills += c->op == OP_KILL;
		t->signals += c->signal != 0;
		t->no_room += c->result == -ENOSPC;
		t->timeouts += c->result == -ETIMEDOUT;
		t->refused_renames += c->op == OP_REPLACE && !call_succeeded(c);
	}
}

/* In harsh runs, all machines but one get a short timeout. */
static struct cluster *start_cluster(void **state, const char *base_options)
{
	const char *options = getenv("MODEL_OPTIONS");

	skip_unless_mounts_work();
	struct cluster *c = *state = cluster_new(
		MACHINES, options ? formatted("%s,%s", base_options, options) : base_options);
	for (int i = 0; i < MACHINES && history_is_harsh; i++)
		if (i != PATIENT_MACHINE)
			snprintf(c->nodes[i].options, sizeof(c->nodes[i].options),
				 LOAD_IMPATIENT_OPTIONS);
	cluster_start(c);
	return c;
}

/* Runs the programs with a fault between each two batches of calls, and then checks the recorded
 * history against the model. */
static void run_round(struct cluster *c, const enum op *round_faults, int round, int seed)
{
	const int calls = history_mounts_are_kept ? 300 : 800;

	load_begin(c, round, (unsigned)seed);
	for (int i = 0; i < FAULTS; i++) {
		load_run(calls);
		load_fault(round_faults[i]);
	}
	load_run(calls);
	load_end();
	model_check();
}

/* Runs rounds with rising seeds until `wanted` calls are made or, unless MODEL_GO_ON is set, until
 * one breaks a guarantee. */
static void assert_rounds_keep_guarantees(void **state, const char *options,
					  const enum op *round_faults, int wanted)
{
	const int first_seed = number_from("SEED", 1);
	const bool go_on = number_from("MODEL_GO_ON", 0);
	struct cluster *c = start_cluster(state, options);
	struct tally t = {0};
	int round = 0;

	verdict_reset();
	for (; t.calls < wanted && (go_on || verdict_count() == 0); round++) {
		const int before = verdict_count();
		run_round(c, round_faults, round, first_seed + round);
		count_round(&t);
		if (verdict_count() > before)
			print_error("The round with SEED=%d broke guarantees.\n",
				    first_seed + round);
	}
	note("%d calls, %d faults with %d kills, %d deaths by signal", t.calls, round * FAULTS,
	     t.kills, t.signals);
	if (history_is_harsh)
		note("%d times ENOSPC, %d times ETIMEDOUT, %d refused renames", t.no_room,
		     t.timeouts, t.refused_renames);
	verdict_print_counts();
	if (verdict_count() > 0)
		cluster_fail("%d calls broke a guarantee", verdict_count());
}

static void random_programs_get_what_the_readme_guarantees(void **state)
{
	history_mounts_are_kept = history_is_harsh = false;
	assert_rounds_keep_guarantees(state, LOAD_OPTIONS, faults,
				      number_from("MODEL_CALLS", scaled_count(100000)));
}

static void kept_mounts_meet_the_guarantees_and_no_kill_fails_a_call(void **state)
{
	history_mounts_are_kept = true;
	history_is_harsh = false;
	assert_rounds_keep_guarantees(state, LOAD_KEPT_OPTIONS, kept_faults,
				      number_from("MODEL_KEPT_CALLS", scaled_count(80000)));
}

static void a_full_store_and_a_lost_majority_drop_no_save_silently(void **state)
{
	history_mounts_are_kept = history_is_harsh = true;
	assert_rounds_keep_guarantees(state, LOAD_HARSH_OPTIONS, harsh_faults,
				      number_from("MODEL_HARSH_CALLS", scaled_count(30000)));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(random_programs_get_what_the_readme_guarantees,
					  load_teardown),
		cmocka_unit_test_teardown(kept_mounts_meet_the_guarantees_and_no_kill_fails_a_call,
					  load_teardown),
		cmocka_unit_test_teardown(a_full_store_and_a_lost_majority_drop_no_save_silently,
					  load_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
