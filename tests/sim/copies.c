/* Implements copies.h: schedules disk snapshots, rollbacks and clones. */
#include "tests/sim/admin.h"
#include "tests/sim/checks.h"
#include "tests/sim/copies.h"
#include "tests/sim/disk.h"
#include "tests/sim/network.h"
#include "tests/sim/pairs.h"

#define LOOK_NS (100 * MS)
/* Faults that began before a rollback end within this time. */
#define LAST_BEFORE_NS (10 * SECOND)

/* One spare machine's disk stores the snapshot, and the clone runs on another spare machine. */
#define SHELF (&machines[MEMBER_MACHINES - 2])
#define CLONE (&machines[MEMBER_MACHINES - 1])

static struct {
	int64_t until_ns;
	struct machine *source; /* The snapshot is of this machine. */
	bool calm;
	bool went_back;          /* The source was rolled back, and has not caught up yet. */
	uint64_t committed;      /* The commit index when the source restarted. */
	uint64_t source_boots;   /* The source's boot count when the clone started. */
	struct machine *lagging; /* This machine is cut off until the rollback. */
} copies;

static void next(void *arg, uint64_t tag);

bool copies_need_calm(void)
{
	return copies.calm;
}

void copies_went_back(void *machine)
{
	struct machine *m = machine;
	if (m->opened && atomic_load(&m->opened->health.boot_verdict) == GUARD_OVERRULED) {
		pairs_note_overruled(m);
		machine_stop(m);
		return;
	}
	happened(HAPPENED_found_older, m->number, 0, 0);
	if (!m->damaged && !(m == copies.source && copies.went_back))
		violated("machine %u takes its data for older than it was, but was not rolled back",
			 m->number);
	machine_stop(m);
}

static void copy_disk(struct machine *to, const struct machine *from)
{
	log_disk_copy(to, from);
	store_disk_copy(to, from);
	node_file_copy(to, from);
	checks_copy(to, from);
}

void copies_take(struct machine *m)
{
	copy_disk(SHELF, m);
	copies.source = m;
}

void copies_restore(void)
{
	machine_die(copies.source, DEATH_KILL);
	copy_disk(copies.source, SHELF);
	copies.went_back = true;
}

static bool is_started(const struct machine *m)
{
	return m->store && !m->stopping && atomic_load(&m->store->is_started) &&
	       atomic_load(&m->store->health.disk_error) == 0;
}

/* Disarms the pending faults. Returns true if no fault is in effect. */
static bool make_calm(void)
{
	bool calm = network_is_clear();
	copies.calm = true;
	for (uint32_t i = 0; i < machines_count; i++) {
		struct machine *m = &machines[i];
		struct disk_mood *mood = disk_mood(m);
		m->dies_at_effect = 0;
		m->dies_in_sync = mood->fails = false;
		mood->sync_ns_max = 2 * MS;
		calm &= is_started(m) && !m->disk_failed && !machine_is_paused(m) && !mood->full &&
			mood->stalled_until_ns <= world_now();
	}
	return calm;
}

static void finish(void)
{
	copies.calm = copies.went_back = false;
	at(world_now() + draw_between(100, 3000) * MS, next, NULL, 0);
}

/* --- rollbacks --- */

static void await_catch_up(void *arg, uint64_t tag)
{
	const struct machine *m = copies.source;
	(void)arg, (void)tag;
	if (is_started(m) && admin_is_member(m) && mvcc_applied(m->store->mvcc) > copies.committed)
		finish();
	else
		at(world_now() + LOOK_NS, await_catch_up, NULL, 0);
}

static void cut_off(const struct machine *m)
{
	for (uint32_t other = 1; other <= machines_count; other++) {
		network_cut(m->number, other);
		network_cut(other, m->number);
	}
}

static void reconnect(const struct machine *m)
{
	for (uint32_t other = 1; other <= machines_count; other++) {
		network_restore(m->number, other);
		network_restore(other, m->number);
	}
}

/* Rolls the source back. Sometimes the other machines restart too, and so lose their records of the
 * source (store/members/rollback_guard.h). */
static void roll_back(void *arg, uint64_t tag)
{
	bool all = one_in(3);
	(void)arg, (void)tag;
	happened(HAPPENED_rolled_back, copies.source->number, all, 0);
	reconnect(copies.lagging);
	copies_restore();
	copies.committed = checks_committed();
	if (all)
		checks_erase_lost_terms(copies.source);
	for (uint32_t i = 0; i < machines_count; i++) {
		if (all)
			machine_die(&machines[i], DEATH_KILL);
		if (!machines[i].running)
			machine_start(&machines[i]);
	}
	await_catch_up(NULL, 0);
}

/* One machine misses the last writes, so that the source's copy of them matters. */
static void prepare_rollback(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	if (!make_calm()) {
		at(world_now() + LOOK_NS, prepare_rollback, NULL, 0);
		return;
	}
	copies.lagging = &machines[draw_below(machines_count)];
	cut_off(copies.lagging);
	at(world_now() + draw_between(0, 2000) * MS, roll_back, NULL, 0);
}

/* --- clones --- */

static void end_clone(void *arg, uint64_t tag)
{
	const struct machine *source = copies.source;
	const struct store *clone = CLONE->store;
	(void)arg, (void)tag;
	bool refused = clone && atomic_load(&clone->health.boot_verdict) == GUARD_CLONE;
	bool both_ran = clone && is_started(source) && source->boots == copies.source_boots &&
			source->store->identity.id == clone->identity.id;
	if (refused)
		happened(HAPPENED_clone_refused, CLONE->number, 0, 0);
	else if (copies.calm && both_ran)
		violated("the clone of machine %u was not told that it is one", source->number);
	machine_die(CLONE, DEATH_KILL);
	finish();
}

static void start_clone(void *arg, uint64_t calmly)
{
	if (calmly && !make_calm()) {
		at(world_now() + LOOK_NS, start_clone, arg, calmly);
		return;
	}
	happened(HAPPENED_cloned, copies.source->number, 0, 0);
	copy_disk(CLONE, SHELF);
	CLONE->clone_of = copies.source->number;
	CLONE->idle = true;
	copies.source_boots = copies.source->boots;
	machine_start(CLONE);
	at(world_now() + draw_between(4000, 6000) * MS, end_clone, NULL, 0);
}

/* --- the schedule --- */

static bool all_have_data(void)
{
	for (uint32_t i = 0; i < machines_count; i++)
		if (machines[i].damaged || machines[i].lost || machines[i].rejoins)
			return false;
	return true;
}

/* A snapshot may be used several times, even after its machine has a new identity. */
static void next(void *arg, uint64_t tag)
{
	struct machine *m = &machines[draw_below(machines_count)];
	(void)arg, (void)tag;
	if (world_now() > copies.until_ns - LAST_BEFORE_NS)
		return;
	if (!copies.source || one_in(3)) {
		if (is_started(m) && all_have_data() && !m->log_aside && store_complete(m->store))
			copies_take(m);
		finish();
	} else if (one_in(4)) {
		start_clone(NULL, one_in(2));
	} else if (all_have_data()) {
		prepare_rollback(NULL, 0);
	} else {
		finish();
	}
}

void copies_begin(bool wanted, int64_t until_ns)
{
	copies = (__typeof__(copies)){.until_ns = until_ns};
	if (wanted && machines_count >= 3)
		finish();
}
