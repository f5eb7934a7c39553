/* test_no_silent_loss.c: a text whose shell has exited with 0 is in the cluster, or in `tallyctl
 * unsaved`. Each round begins a shell save on N1, injects a random fault while its program pauses,
 * and lets it finish. The scripts are in test_no_silent_loss.sh.
 *
 * No round kills N1: without a keeper, a killed daemon loses what it has only in memory
 * (docs/semantics.md). Nor is a stored file deleted, which is exempt too.
 *
 * UNSAVED_SEED repeats a run, and UNSAVED_ROUNDS sets its length. */
#include "tests/lib/files.h"
#include "tests/lib/shell_tests.h"

#include <stdlib.h>
#include <time.h>

enum { N1, N2 }; /* node indexes; N2 is needed for the quorum */
enum fault { LOST_QUORUM, STOP, STOP_WITHOUT_QUORUM, REMOVED_DIRECTORY, LOST_LOCK, FAULTS };
enum { FORM_LOCKED = 4, FORMS }; /* the forms of begin_save that rounds choose from */

#define OPTIONS "timeout=1s,election=200ms,heartbeat=20ms"

static unsigned setting(const char *name, unsigned fallback)
{
	const char *text = getenv(name);

	return text ? (unsigned)strtoul(text, NULL, 10) : fallback;
}

static void run_round(struct cluster *c, unsigned round, enum fault fault, unsigned *seed)
{
	const bool loses_quorum = fault == LOST_QUORUM || fault == STOP_WITHOUT_QUORUM;
	const int exists = fault == REMOVED_DIRECTORY ? 0 : rand_r(seed) % 2;
	const int form = fault == LOST_LOCK ? FORM_LOCKED : rand_r(seed) % FORMS;

	assert_script_succeeds(c, formatted("begin_save %u %d %d", round, exists, form));
	if (loses_quorum)
		node_kill(c, N2);
	if (fault == STOP)
		node_terminate(c, N1);
	if (fault == REMOVED_DIRECTORY) /* This fails if the file has been stored already. */
		assert_script_succeeds(c, formatted("rmdir $m2/%u 2>&1 || true", round));
	if (fault == LOST_LOCK)
		assert_script_succeeds(c, "revoke_leases");
	assert_script_succeeds(c, formatted("end_save %u", round));
	if (fault == STOP_WITHOUT_QUORUM)
		node_terminate(c, N1);
	const bool is_down[] = {!c->nodes[N1].pid, !c->nodes[N2].pid};
	for (int node = N1; node <= N2; node++)
		if (is_down[node])
			node_spawn(c, node);
	for (int node = N1; node <= N2; node++)
		if (is_down[node])
			node_await_mount(c, node);
	cluster_leader(c);
	assert_script_succeeds(c, "eventually mkdir -p $m1/writable 2>&1; rmdir $m1/writable");
	assert_script_succeeds(c, formatted("check_save %u", round));
}

static void every_save_that_exits_with_0_is_stored_or_listed(void **state)
{
	unsigned seed = setting("UNSAVED_SEED", (unsigned)time(NULL));
	const unsigned rounds = setting("UNSAVED_ROUNDS", 2 * FAULTS);
	struct cluster *c = cluster_up(2, OPTIONS);

	(void)state;
	print_message("# UNSAVED_SEED=%u\n", seed);
	for (unsigned round = 0; round < rounds; round++)
		run_round(c, round, round < FAULTS ? round : (unsigned)rand_r(&seed) % FAULTS,
			  &seed);
}

/* Round 0 creates its file, round 1 replaces one in two parts, and round 2 appends. */
static struct cluster *time_out_three_saves(const char *options)
{
	struct cluster *c = cluster_up(2, formatted(OPTIONS ",writeback_idle=60s%s", options));

	assert_script_succeeds(c, "begin_save 0 0 0; begin_save 1 1 5; begin_save 2 1 1");
	node_kill(c, N2);
	assert_script_succeeds(c, "end_save 0; end_save 1; end_save 2; eventually has_entries 3");
	return c;
}

static void saves_that_have_timed_out_survive_a_crash_during_the_outage(void **state)
{
	struct cluster *c = time_out_three_saves("");

	(void)state;
	node_kill(c, N1);
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	assert_script_succeeds(c, "check_save 0; check_save 1; check_save 2");
}

/* The append is retried, and the other two may still commit. */
static void assert_each_save_is_stored_or_listed_once(struct cluster *c)
{
	assert_script_succeeds(c, "eventually is_stored 2; eventually has_each_text_once");
}

static void a_save_that_commits_after_its_timeout_loses_its_entry(void **state)
{
	struct cluster *c = time_out_three_saves("");

	(void)state;
	node_start(c, N2);
	assert_each_save_is_stored_or_listed_once(c);
}

static void the_next_daemon_of_a_kept_mount_adds_no_second_entry(void **state)
{
	struct cluster *c = time_out_three_saves(",keep_mount=60s");

	(void)state;
	node_kill(c, N1);
	node_spawn(c, N1);
	node_start(c, N2);
	node_await_mount(c, N1);
	assert_each_save_is_stored_or_listed_once(c);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(every_save_that_exits_with_0_is_stored_or_listed),
		TEST(saves_that_have_timed_out_survive_a_crash_during_the_outage),
		TEST(a_save_that_commits_after_its_timeout_loses_its_entry),
		TEST(the_next_daemon_of_a_kept_mount_adds_no_second_entry),
	};

	return RUN_SHELL_AND_C_TESTS(tests);
}
