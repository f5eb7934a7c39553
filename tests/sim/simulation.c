/* Implements simulation.h: draws a run's settings, and steps through faults, healing and audit. */
#include "base/delta.h"
#include "tests/sim/accounts.h"
#include "tests/sim/admin.h"
#include "tests/sim/checks.h"
#include "tests/sim/clients.h"
#include "tests/sim/copies.h"
#include "tests/sim/cut_model.h"
#include "tests/sim/cuts.h"
#include "tests/sim/disk.h"
#include "tests/sim/entries.h"
#include "tests/sim/faults.h"
#include "tests/sim/feed_links.h"
#include "tests/sim/heap.h"
#include "tests/sim/links.h"
#include "tests/sim/locks.h"
#include "tests/sim/machine.h"
#include "tests/sim/mirror_keys.h"
#include "tests/sim/mirrors.h"
#include "tests/sim/network.h"
#include "tests/sim/pairs.h"
#include "tests/sim/paused_saves.h"
#include "tests/sim/promotions.h"
#include "tests/sim/remains.h"
#include "tests/sim/revisions.h"
#include "tests/sim/simulation.h"
#include "tests/sim/trees.h"
#include "tests/sim/renewals.h"
#include "tests/sim/uses.h"

#define HEAL_AT (44 * SECOND)
#define FINISH_AT (50 * SECOND)
#define MIRRORS_AUDIT_AT (56 * SECOND)
#define AUDIT_AT (59 * SECOND)
#define END_AT (60 * SECOND)
#define REPLACEMENT_TAKES (15 * SECOND)
/* A run has mirrors if its seed is a multiple of this number. */
#define MIRRORS_EVERY 4u

void simulation_setup(void)
{
	heaps_setup();
	mirror_keys_setup();
	/* All fibers share the zstd contexts of the one real thread. This call allocates them now,
	 * because a machine's heap ends with its next crash. */
	delta_make((struct span){"", 0}, (struct span){"", 0}, (char[1]){0}, 1);
}

static enum admin_mode admin_mode_now;

static uint32_t drift_given;

void simulation_use_leases(uint32_t drift_percent)
{
	drift_given = 10 * drift_percent;
}

static bool always_mirrors;

void simulation_use_mirrors(bool always)
{
	always_mirrors = always;
}

/* Enables read leases. Half of these runs use fast elections, because a lease matters most when it
 * outlasts an election. */
static void begin_leases(void)
{
	machine_settings.leased = one_in(2) ? UINT32_MAX : (uint32_t)draw() | 1;
	machine_settings.drift_permille = drift_given ? drift_given : MACHINE_DRIFT_ALLOWED;
	if (one_in(2)) {
		machine_settings.election_ms = (uint32_t)draw_between(120, 300);
		machine_settings.heartbeat_ms = 50;
	}
}

/* Mirrors are left out, because they could not follow the endings. */
static void choose_pair(void)
{
	machine_settings.pair = true;
	machine_settings.first_members = 2;
	machine_settings.handover = !one_in(5);
	machine_settings.mirrors = false;
}

/* Cuts need a long history, and are more interesting with snapshots. */
static void choose_cuts(void)
{
	machine_settings.cuts = true;
	machine_settings.mirrors |= world_seed() % 2 == 0;
	machine_settings.keep_entries = (uint64_t)draw_between(10, 100);
	machine_settings.retain_revisions = one_in(4) ? (uint64_t)draw_between(50, 400) : 0;
}

static void begin_cluster(void)
{
	static const uint32_t sizes[] = {3, 3, 3, 3, 5, 5, 2, 1, 4};
	uint32_t election_ms = (uint32_t)draw_between(300, 1000);
	machine_settings = (struct machine_settings){
		.election_ms = election_ms,
		.heartbeat_ms = election_ms / 10,
		.timeout_ns = draw_between(1000, 6000) * MS,
		.segment_bytes = (uint32_t)(16u << draw_below(4)) << 10,
		.cache_bytes = 1u << draw_between(8, 18),
		.keep_entries = one_in(3) ? 10000 : (uint64_t)draw_between(10, 200),
		.commits_often = world_seed() % 3 != 1,
		.mirrors = always_mirrors || world_seed() % MIRRORS_EVERY == 0,
	};
	machine_settings.first_members = sizes[draw_below(sizeof(sizes) / sizeof(sizes[0]))];
	if (world_seed() / SIMULATION_PAIR_SEEDS == 1)
		choose_pair();
	machine_settings.retain_revisions = one_in(2) ? (uint64_t)draw_between(1, 60) : 0;
	const uint64_t first_seed = world_seed() - world_seed() % SIMULATION_PAIR_SEEDS;
	machine_settings.paused_saves = first_seed == SIMULATION_PAUSE_SEEDS;
	machine_settings.accounts = first_seed == SIMULATION_ACCOUNT_SEEDS;
	machine_settings.mirrors |= machine_settings.accounts;
	machine_settings.entries = first_seed == SIMULATION_ENTRY_SEEDS;
	if (machine_settings.entries && world_seed() % 4 == 1)
		machine_settings.quota = 1u << 20;
	if (first_seed == SIMULATION_CUT_SEEDS || machine_settings.paused_saves ||
	    (machine_settings.entries && world_seed() % 4 == 2))
		choose_cuts();
	if (drift_given || one_in(3))
		begin_leases();
	/* With only two clocks, the cluster could not tell which is wrong. */
	if (!machine_settings.leased && machine_settings.first_members > 2 && one_in(3)) {
		machine_settings.wrong_clock =
			1 + (uint32_t)draw_below(machine_settings.first_members);
		machine_settings.retain_ns = 20 * SECOND;
		machine_settings.retain_revisions = 0;
	}
	admin_mode_now = machine_settings.pair ? ADMIN_NOTHING : (enum admin_mode)draw_below(3);
	uint32_t spares = admin_mode_now == ADMIN_CHANGES ? 1 + (uint32_t)draw_below(2) : 0;
	machines_begin(machine_settings.first_members + spares);
	for (uint32_t i = machine_settings.first_members; i < machines_count; i++)
		machines[i].idle = true;
}

static void begin_clients(void)
{
	struct client_habits habits = {
		.per_machine = machines_count > 3 ? 2 : 3,
		.keys = (uint32_t)draw_between(2, 8),
		.pause_ns_max = draw_between(100, 800) * MS,
		.read_percent = (uint32_t)draw_between(0, 40),
		.uses_more = one_in(2) || machine_settings.mirrors || machine_settings.cuts,
		.large_permille = one_in(20) ? 20 : 0,
	};
	/* Only one user fills the quota, so that the others can finish. */
	if (machine_settings.quota) {
		habits.large_permille = 0;
		habits.uses_more = machine_settings.mirrors;
	}
	clients_begin(&habits);
	entries_begin();
	uses_begin();
	renewals_begin();
	lockers_begin();
	trees_begin();
	revisions_begin();
	cut_model_begin();
	cuts_begin();
	accounts_begin();
	paused_saves_begin();
}

/* Runs until all members have applied everything, or for at most 100 ms past `at`. The leader still
 * proposes compactions, and stores can be compared only between those entries. */
static bool run_to_rest(int64_t at)
{
	for (int64_t late = 0; world_run(at + late); late += MS)
		if (checks_at_rest() || late == 100 * MS)
			return true;
	return false;
}

static bool run(void)
{
	bool links_alone = links_begin_alone();
	faults_begin(links_alone ? 0 : HEAL_AT - SECOND);
	admin_begin(links_alone ? ADMIN_NOTHING : admin_mode_now,
		    links_alone ? 0 : HEAL_AT - SECOND);
	copies_begin(!links_alone && admin_mode_now != ADMIN_CHANGES && one_in(2), HEAL_AT);
	for (uint32_t i = 0; i < machine_settings.first_members; i++)
		machine_start(&machines[i]);
	if (machine_settings.pair)
		pairs_begin(HEAL_AT - SECOND);
	mirrors_begin();
	if (!world_run(HEAL_AT))
		return false;
	faults_heal();
	if (!world_run(FINISH_AT))
		return false;
	clients_finish();
	mirrors_finish();
	if (!world_run(MIRRORS_AUDIT_AT))
		return false;
	const uint64_t disks_failed = world_count(HAPPENED_disk_failed);
	mirrors_audit();
	if (!run_to_rest(AUDIT_AT))
		return false;
	checks_audit();
	if (!run_to_rest(END_AT))
		return false;
	clients_check_finished();
	/* An audit can be the first to read a flipped bit. That machine then gets a new disk. */
	const bool replaces = world_count(HAPPENED_disk_failed) != disks_failed;
	if (replaces && !run_to_rest(END_AT + REPLACEMENT_TAKES))
		return false;
	if (replaces || checks_audit_met_a_commit()) {
		checks_audit();
		if (!run_to_rest(world_now() + SECOND))
			return false;
	}
	checks_converged();
	mirrors_check_converged();
	if (machine_settings.cuts && !remains_audit())
		return false;
	clients_check_history();
	trees_check();
	if (machine_settings.pair)
		pairs_play_ending();
	return !world_is_violated();
}

bool simulation_run(uint64_t seed, enum trace trace)
{
	heap_empty(HEAP_WORLD);
	world_begin(seed, trace);
	heaps_spoil(one_in(4));
	fibers_reset();
	threads_reset();
	network_begin();
	feed_links_begin();
	disks_begin();
	checks_begin();
	if (seed / SIMULATION_PAIR_SEEDS == SIMULATION_PROMOTION_SEEDS / SIMULATION_PAIR_SEEDS)
		return promotions_run();
	begin_cluster();
	begin_clients();
	return run();
}
