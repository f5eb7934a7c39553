/* Tests real faults. Hosts in network namespaces run a load through their mounts, and the history
 * is checked after each fault. `make faults` runs more of the same.
 *
 * Five members must also stay linearizable under partitions, one-way links and membership changes,
 * with and without members of the previous release. FAULT_PASSES=n repeats those faults. */
#include "tests/lib/fault_run.h"
#include "tests/lib/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static struct fault_run run;

static void up_with(int nodes, uint32_t leased, uint32_t previous)
{
	run = (struct fault_run){
		.load = {.threads_per_node = 3, .writes_per_second = 400, .seed = 1},
		.leased = leased,
		.previous = previous,
		.before_ms = 300,
		.during_ms = 1500,
		.after_ms = 500};
	fault_run_up(&run, nodes);
}

static void up(int nodes)
{
	up_with(nodes, 3, 0);
}

static void suffer(enum fault_kind kind, uint32_t random)
{
	const char *why = fault_missing(run.cluster, kind);
	if (why)
		note("%s: left out: %s", fault_name(kind), why);
	else
		fault_run_round(&run, kind, random);
}

static void report(void)
{
	note("%d faults: %" PRIu64 " writes acknowledged, lost %" PRIu64 ", stale %" PRIu64
	     ", duplicated %" PRIu64 "; equal after %.1f s at most",
	     run.rounds, run.writes, run.lost, run.stale, run.duplicated, run.longest_convergence);
}

static void three_hosts_survive_broken_networks(void **state)
{
	(void)state;
	static const enum fault_kind kinds[] = {
		FAULT_CUT_FOLLOWER, FAULT_CUT_LEADER, FAULT_LEADER_DEAF, FAULT_LEADER_MUTE,
		FAULT_LINK_DOWN,    FAULT_LOSS,       FAULT_DISORDER};
	up(3);
	for (size_t i = 0; i < (size_t)rounds(sizeof(kinds) / sizeof(kinds[0])); i++)
		suffer(kinds[i], (uint32_t)i);
	report();
}

static void
three_hosts_survive_stopped_and_killed_nodes_and_disks_that_are_full_or_lost(void **state)
{
	(void)state;
	static const enum fault_kind kinds[] = {FAULT_STOP_LEADER, FAULT_KILL_LEADER,
						FAULT_KILL_ALL, FAULT_DISK_FULL, FAULT_DISK_LOST};
	up(3);
	for (size_t i = 0; i < (size_t)rounds(sizeof(kinds) / sizeof(kinds[0])); i++)
		suffer(kinds[i], (uint32_t)i);
	report();
}

static void five_hosts_survive_the_loss_of_two(void **state)
{
	(void)state;
	up(5);
	suffer(FAULT_TWO_LOST, 0);
	report();
}

static void lead(int node)
{
	struct run_result r;
	tallyctl(run.cluster, 0, &r, "--timeout=30s", "move-leader", run.cluster->nodes[node].name,
		 NULL);
	assert_int_equal(r.status, 0);
	run_done(&r);
}

/* Followers without leases poll the voters. FAULT_PASSES=5 lets each of the five nodes lead. */
static void suffer_while_polling(uint32_t previous)
{
	const char *given = getenv("FAULT_PASSES");
	const int passes = given ? (int)strtol(given, NULL, 10) : 1;
	up_with(5, 0, previous);
	for (int i = 0; i < passes; i++) {
		lead(i % 5);
		suffer(FAULT_MINORITY, 0);
		lead(i % 5);
		suffer(FAULT_ONE_WAY, (uint32_t)i);
	}
	/* The members change under load: n2 returns as a learner, and becomes a voter. */
	run.during_ms = 200;
	run.after_ms = 2000;
	for (int i = 0; i < passes; i++) {
		lead(0);
		suffer(FAULT_DISK_LOST, 0);
	}
	report();
}

static void five_hosts_stay_linearizable_while_links_and_members_change(void **state)
{
	(void)state;
	suffer_while_polling(0);
}

static void five_hosts_stay_linearizable_with_two_of_the_previous_version(void **state)
{
	(void)state;
	suffer_while_polling(1u << 2 | 1u << 4);
}

/* Each fault hits a node that reads under a lease, and then the others write. */
static void suffer_under_leases(uint32_t previous)
{
	static const enum fault_kind kinds[] = {FAULT_CUT_FOLLOWER, FAULT_CUT_LEADER,
						FAULT_STOP_FOLLOWER};
	up_with(3, 7, previous);
	run.load.bursts = true;
	run.before_ms = 0;
	run.during_ms = 700;
	for (int i = 0; i < rounds(sizeof(kinds) / sizeof(kinds[0])); i++) {
		lead(0);
		suffer(kinds[i], (uint32_t)i);
	}
	report();
}

static void holders_of_leases_read_nothing_old(void **state)
{
	(void)state;
	suffer_under_leases(0);
}

static void holders_of_leases_from_the_previous_version_read_nothing_old(void **state)
{
	(void)state;
	suffer_under_leases(1);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(three_hosts_survive_broken_networks),
		STORY(three_hosts_survive_stopped_and_killed_nodes_and_disks_that_are_full_or_lost),
		STORY(holders_of_leases_read_nothing_old),
		STORY(holders_of_leases_from_the_previous_version_read_nothing_old),
		STORY(five_hosts_survive_the_loss_of_two),
		STORY(five_hosts_stay_linearizable_while_links_and_members_change),
		STORY(five_hosts_stay_linearizable_with_two_of_the_previous_version),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
