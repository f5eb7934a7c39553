/* Tests real faults. Hosts in network namespaces run a load through their mounts, and the history
 * is checked after each fault. `make faults` runs more of the same.
 *
 * Five members must also stay linearizable under partitions, one-way links and membership changes,
 * with and without members of the previous release. FAULT_PASSES=n repeats those faults.
 *
 * Leased nodes have consistency=leased. The second argument of assert_survives chooses the victim,
 * where there is a choice.
 *
 * scaled_count reduces a count in slow builds. */
#include "tests/lib/fault_run.h"
#include "tests/lib/run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* These masks have one bit for each node. An old node runs the previous release. */
#define NONE_LEASED 0
#define TWO_LEASED 3
#define THREE_LEASED 7
#define NO_OLD_NODES 0
#define N1_IS_OLD 1
#define N3_AND_N5_ARE_OLD (1u << 2 | 1u << 4)

enum { N1 }; /* The index of the first node. */

static struct fault_run run;

/* Starts the hosts. `leased` and `previous` are masks of nodes. The times say how long the load
 * runs before, during and after each fault. */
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

static void start_hosts_under_load(int nodes)
{
	up_with(nodes, TWO_LEASED, NO_OLD_NODES);
}

/* Injects and heals one fault under load, unless this machine can't. No write may be lost or
 * repeated, no read stale, and the nodes must converge (fault_run.h). */
static void assert_survives(enum fault_kind kind, uint32_t random)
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
	start_hosts_under_load(3);
	for (size_t i = 0; i < (size_t)scaled_count(sizeof(kinds) / sizeof(kinds[0])); i++)
		assert_survives(kinds[i], (uint32_t)i);
	report();
}

static void three_hosts_survive_process_and_disk_faults(void **state)
{
	(void)state;
	static const enum fault_kind kinds[] = {FAULT_STOP_LEADER, FAULT_KILL_LEADER,
						FAULT_KILL_ALL, FAULT_DISK_FULL, FAULT_DISK_LOST};
	start_hosts_under_load(3);
	for (size_t i = 0; i < (size_t)scaled_count(sizeof(kinds) / sizeof(kinds[0])); i++)
		assert_survives(kinds[i], (uint32_t)i);
	report();
}

static void five_hosts_survive_the_loss_of_two(void **state)
{
	(void)state;
	start_hosts_under_load(5);
	assert_survives(FAULT_TWO_LOST, 0);
	report();
}

static void move_leader_to(int node)
{
	struct run_result r;
	tallyctl(run.cluster, N1, &r, "--timeout=30s", "move-leader", run.cluster->nodes[node].name,
		 NULL);
	assert_int_equal(r.status, 0);
	run_result_free(&r);
}

/* Followers without leases poll the voters. FAULT_PASSES=5 lets each of the five nodes lead. */
static void assert_survives_link_and_member_faults(uint32_t previous)
{
	const char *given = getenv("FAULT_PASSES");
	const int passes = given ? (int)strtol(given, NULL, 10) : 1;
	up_with(5, NONE_LEASED, previous);
	for (int i = 0; i < passes; i++) {
		move_leader_to(i % 5);
		assert_survives(FAULT_MINORITY, 0);
		move_leader_to(i % 5);
		assert_survives(FAULT_ONE_WAY, (uint32_t)i);
	}
	/* The members change under load: n2 returns as a learner, and becomes a voter. */
	run.during_ms = 200;
	run.after_ms = 2000;
	for (int i = 0; i < passes; i++) {
		move_leader_to(N1);
		assert_survives(FAULT_DISK_LOST, 0);
	}
	report();
}

static void five_hosts_stay_linearizable_while_links_and_members_change(void **state)
{
	(void)state;
	assert_survives_link_and_member_faults(NO_OLD_NODES);
}

static void five_hosts_stay_linearizable_with_two_of_the_previous_version(void **state)
{
	(void)state;
	assert_survives_link_and_member_faults(N3_AND_N5_ARE_OLD);
}

/* Each fault hits a node that reads under a lease, and then the others write. */
static void assert_leased_reads_survive_faults(uint32_t previous)
{
	static const enum fault_kind kinds[] = {FAULT_CUT_FOLLOWER, FAULT_CUT_LEADER,
						FAULT_STOP_FOLLOWER};
	up_with(3, THREE_LEASED, previous);
	run.load.bursts = true;
	run.before_ms = 0;
	run.during_ms = 700;
	for (int i = 0; i < scaled_count(sizeof(kinds) / sizeof(kinds[0])); i++) {
		move_leader_to(N1);
		assert_survives(kinds[i], (uint32_t)i);
	}
	report();
}

static void leased_reads_are_never_stale_under_faults(void **state)
{
	(void)state;
	assert_leased_reads_survive_faults(NO_OLD_NODES);
}

static void leased_reads_are_never_stale_under_a_leader_of_the_previous_version(void **state)
{
	(void)state;
	assert_leased_reads_survive_faults(N1_IS_OLD);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(three_hosts_survive_broken_networks),
		STORY(three_hosts_survive_process_and_disk_faults),
		STORY(leased_reads_are_never_stale_under_faults),
		STORY(leased_reads_are_never_stale_under_a_leader_of_the_previous_version),
		STORY(five_hosts_survive_the_loss_of_two),
		STORY(five_hosts_stay_linearizable_while_links_and_members_change),
		STORY(five_hosts_stay_linearizable_with_two_of_the_previous_version),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
