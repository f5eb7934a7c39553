/* Implements faults.h: starts and ends each kind of fault at random times. */
#include "tests/sim/admin.h"
#include "tests/sim/checks.h"
#include "tests/sim/copies.h"
#include "tests/sim/disk.h"
#include "tests/sim/faults.h"
#include "tests/sim/links.h"
#include "tests/sim/machine.h"
#include "tests/sim/network.h"

#include <string.h>

enum fault_kind {
	FAULT_KILL,
	FAULT_POWER_CUT,
	FAULT_POWER_CUT_ALL,
	FAULT_CRASH_POINT,
	FAULT_TORN_SYNC,
	FAULT_STOP,
	FAULT_PARTITION,
	FAULT_ISOLATION,
	FAULT_LINK,
	FAULT_OLD_LEADER,
	FAULT_NETWORK,
	FAULT_KINDS_LOST,
	FAULT_SLOW_DISK,
	FAULT_STALL,
	FAULT_SYNC_FAILS,
	FAULT_DISK_FULL,
	FAULT_BIT_FLIP,
	FAULT_PAUSE,
	FAULT_CLOCK_JUMP,
	FAULT_CLOCK_RATE,
	FAULT_WRONG_DATE,
	FAULT_FALSE_EXIT,
	FAULTS_COUNT
};

static int64_t faults_until_ns;
static int64_t faults_apart_ns;
static uint32_t enabled[FAULTS_COUNT];
static uint32_t enabled_count;
static bool healed;
static bool starts_lose_frames;

/* Picks a random machine, with a bias towards the leader. */
static struct machine *any_machine(void)
{
	struct machine *m = &machines[draw_below(machines_count)];
	for (uint32_t i = 0; i < machines_count && one_in(2); i++)
		if (checks_leads(&machines[i]))
			m = &machines[i];
	return m;
}

/* --- ending faults --- */

static void end_cut(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	network_mend();
}

static void end_weather(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	network_set_weather(&(struct network_weather){.delay_ns_max = MS});
	happened(HAPPENED_network_healed, 0, 0, 0);
}

static void end_slow(void *arg, uint64_t tag)
{
	(void)tag;
	disk_mood(arg)->sync_ns_max = 2 * MS;
}

static void end_full(void *arg, uint64_t tag)
{
	struct machine *m = arg;
	(void)tag;
	if (!disk_mood(m)->full)
		return;
	disk_mood(m)->full = disk_mood(m)->hides_full = false;
	happened(HAPPENED_disk_freed, m->number, 0, 0);
}

/* Acts as the operator, and restarts a daemon that reports a fatal disk error. A full disk must not
 * cause such an error. */
static void look_after(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	admin_look();
	for (uint32_t i = 0; i < machines_count; i++) {
		struct machine *m = &machines[i];
		if (m->lost) {
			admin_replace(m);
			machine_start_later(m);
		}
		if (!m->running || !m->store || atomic_load(&m->store->health.disk_error) == 0 ||
		    m->stopping)
			continue;
		int error = atomic_load(&m->store->health.disk_error);
		happened(HAPPENED_disk_failed, m->number, (uint64_t)(int64_t)error, 0);
		m->lost |= m->damaged;
		if (!m->disk_failed && !m->damaged)
			violated("machine %u takes no more part, with error %d, although its disk "
				 "works",
				 m->number, error);
		if (one_in(2))
			machine_stop(m);
		else
			machine_die(m, DEATH_KILL);
		machine_start_later(m);
	}
	at(world_now() + 500 * MS, look_after, NULL, 0);
}

/* --- starting faults --- */

static void down(struct machine *m, enum death how)
{
	if (!m->running)
		return;
	happened(how == DEATH_KILL ? HAPPENED_kill : HAPPENED_power_cut, m->number, 0, 0);
	machine_die(m, how);
	machine_start_later(m);
}

static void cut_power_of_all(struct machine *m)
{
	(void)m;
	for (uint32_t i = 0; i < machines_count; i++)
		down(&machines[i], DEATH_POWER);
}

static void crash_point(struct machine *m)
{
	m->dies_by = one_in(2) ? DEATH_KILL : DEATH_POWER;
	m->dies_at_effect = m->effects + 1 + draw_below(one_in(2) ? 30 : 500);
}

static void pause_machine(struct machine *m)
{
	if (one_in(2)) {
		machine_pause(m, draw_between(10, 4000) * MS);
		return;
	}
	m->dies_by = DEATH_NONE;
	m->dies_at_effect = m->effects + 1 + draw_below(100);
}

static void stop(struct machine *m)
{
	if (!m->running || m->stopping)
		return;
	machine_stop(m);
	machine_start_later(m);
}

static void partition(struct machine *m)
{
	(void)m;
	uint64_t side = 1 + draw_below((1u << machines_count) - 2);
	bool one_way = one_in(3);
	happened(HAPPENED_partition, 0, side, one_way);
	for (uint32_t a = 1; a <= machines_count; a++)
		for (uint32_t b = 1; b <= machines_count; b++) {
			bool from = side >> (a - 1) & 1, to = side >> (b - 1) & 1;
			if (from != to && (from || !one_way))
				network_cut(a, b);
		}
	at(world_now() + draw_between(100, 8000) * MS, end_cut, NULL, 0);
}

static void isolate(struct machine *m)
{
	/* 0 cuts both directions, 1 only incoming frames, and 2 only outgoing frames. */
	uint64_t way = draw_below(3);
	happened(HAPPENED_isolated, m->number, way, 0);
	for (uint32_t other = 1; other <= machines_count; other++) {
		if (other == m->number)
			continue;
		if (way != 1)
			network_cut(m->number, other);
		if (way != 2)
			network_cut(other, m->number);
	}
	at(world_now() + draw_between(100, 8000) * MS, end_cut, NULL, 0);
}

static void end_slow_clock(void *arg, uint64_t tag)
{
	(void)tag;
	machine_set_rate(arg, 1000);
}

static void keep_company(uint32_t a, uint32_t b)
{
	network_restore(a, b);
	network_restore(b, a);
}

/* Isolates the leader and slows its clock, so that the others elect a new leader long before the
 * old leader notices. */
static void keep_old_leader(struct machine *m)
{
	(void)m;
	for (uint32_t i = 0; i < machines_count; i++) {
		if (!checks_leads(&machines[i]))
			continue;
		machine_set_rate(&machines[i], machine_settings.leased
						       ? 1000 - machine_settings.drift_permille
						       : draw_between(150, 500));
		isolate(&machines[i]);
		if (machines_count > 3 && one_in(2))
			keep_company(i + 1, (i + 1) % machines_count + 1);
		at(world_now() + draw_between(2000, 8000) * MS, end_slow_clock, &machines[i], 0);
		return;
	}
}

static void bad_weather(struct machine *m)
{
	(void)m;
	struct network_weather w = {.loss_percent = (uint32_t)draw_below(30),
				    .repeat_percent = (uint32_t)draw_below(20),
				    .replay_permille = (uint32_t)draw_below(100),
				    .delay_ns_max = draw_between(1, one_in(3) ? 400 : 40) * MS};
	network_set_weather(&w);
	happened(HAPPENED_bad_network, 0, w.loss_percent, (uint64_t)(w.delay_ns_max / MS));
	at(world_now() + draw_between(500, 10000) * MS, end_weather, NULL, 0);
}

enum { OUTWARDS = 1, INWARDS = 2 };

static void lose_kinds(const struct machine *m, uint32_t kinds, uint64_t ways)
{
	for (uint32_t other = 1; other <= MEMBER_MACHINES; other++) {
		network_lose_kinds(m->number, other, ways & OUTWARDS ? kinds : 0);
		network_lose_kinds(other, m->number, ways & INWARDS ? kinds : 0);
	}
}

static void end_lost_kinds(void *arg, uint64_t tag)
{
	(void)tag;
	lose_kinds(arg, 0, 0);
}

static void lose_kinds_for(struct machine *m, uint32_t kinds, uint64_t ways, int64_t ns)
{
	happened(HAPPENED_kinds_lost, m->number, kinds, ways);
	lose_kinds(m, kinds, ways);
	at(world_now() + ns, end_lost_kinds, m, 0);
}

/* Loses all questions or all answers of some protocols, while the other protocols go on. Random
 * losses seldom hit every repetition of one message. */
static void lose_some_kinds(struct machine *m)
{
	uint32_t kinds = one_in(2) ? 1u << draw_between(PEER_RAFT, PEER_FLEET) : (uint32_t)draw();
	lose_kinds_for(m, kinds, (uint64_t)draw_between(OUTWARDS, OUTWARDS | INWARDS),
		       draw_between(10, 3000) * MS);
}

static bool may_strike(void)
{
	return !healed && world_now() <= faults_until_ns && !copies_need_calm();
}

static void kill_this_boot(void *arg, uint64_t boots)
{
	struct machine *m = arg;
	if (may_strike() && m->boots == boots)
		down(m, DEATH_KILL);
}

/* Most handshakes run just after a start. A member that was just let in may also be killed before
 * it has any entry, so that it starts again without knowing the members. */
void faults_note_start(struct machine *m)
{
	if (!starts_lose_frames || !may_strike() || one_in(3))
		return;
	if (m->rejoins && one_in(2)) {
		lose_kinds_for(m, 1u << PEER_RAFT | 1u << PEER_SNAPSHOT, INWARDS, SECOND);
		at(world_now() + draw_between(0, 900) * MS, kill_this_boot, m, m->boots);
	} else {
		lose_some_kinds(m);
	}
}

static void slow_disk(struct machine *m)
{
	disk_mood(m)->sync_ns_max = draw_between(5, 300) * MS;
	happened(HAPPENED_slow_disk, m->number, (uint64_t)(disk_mood(m)->sync_ns_max / MS), 0);
	at(world_now() + draw_between(500, 8000) * MS, end_slow, m, 0);
}

static void stall(struct machine *m)
{
	int64_t ns = draw_between(200, 6000) * MS;
	disk_mood(m)->stalled_until_ns = world_now() + ns;
	happened(HAPPENED_stall, m->number, (uint64_t)(ns / MS), 0);
}

static void fill_disk(struct machine *m)
{
	disk_mood(m)->full = true;
	disk_mood(m)->hides_full = one_in(2);
	m->disk_faulty = true;
	happened(HAPPENED_disk_full, m->number, 0, 0);
	at(world_now() + draw_between(500, 6000) * MS, end_full, m, 0);
}

void faults_strike_sweep(struct machine *m)
{
	if (!may_strike())
		return;
	if (one_in(4)) {
		fill_disk(m);
	} else if (one_in(2)) {
		m->sweeps_until_ns = world_now() + draw_between(100, 10000) * MS;
		if (!m->is_mirror && one_in(2)) /* It may then need a snapshot. */
			isolate(m);
	} else {
		m->dies_by = one_in(2) ? DEATH_KILL : DEATH_POWER;
		m->dies_at_effect = m->effects + 1 + draw_below(6);
	}
}

static void flip_bit(struct machine *m)
{
	if (!admin_may_lose(m))
		return;
	disk_flip_bit(m);
	if (m->damaged && one_in(2))
		down(m, DEATH_KILL);
}

static void kill_machine(struct machine *m)
{
	down(m, DEATH_KILL);
}

static void cut_power(struct machine *m)
{
	down(m, DEATH_POWER);
}

static void tear_sync(struct machine *m)
{
	m->dies_in_sync = true;
}

static void fail_sync(struct machine *m)
{
	disk_mood(m)->fails = true;
}

static void jump_clock(struct machine *m)
{
	machine_jump(m, draw_between(50, 5000) * MS);
}

static void change_rate(struct machine *m)
{
	int64_t drift = machine_settings.drift_permille;
	if (machine_settings.leased)
		machine_set_rate(m, 1000 + (one_in(3)   ? draw_between(-drift, drift)
					    : one_in(2) ? -drift
							: drift));
	else
		machine_set_rate(m, one_in(2) ? draw_between(800, 1250) : draw_between(300, 3000));
}

/* Corrects the faulty wall clock, or sets it wrong by minutes to weeks. This waits for the first
 * write, because until then the store has no timestamp to continue from. */
static void set_date(struct machine *m)
{
	int64_t off_ns = draw_between(10, one_in(2) ? 100 : 60000) * 60 * SECOND;
	m = &machines[machine_settings.wrong_clock - 1];
	if (!m->store || mvcc_revision(m->store->mvcc) < 2)
		return;
	if (one_in(4))
		machine_set_wall(m, 0, 0);
	else
		machine_set_wall(m, one_in(3) ? -off_ns : off_ns, draw_between(-500, 500));
}

/* Tells all followers of `m`, or some, that it has exited. If it is also cut off, it does not learn
 * of its successor, and continues to read under its lease. */
static void report_false_exit(struct machine *m)
{
	const bool all = one_in(2);
	for (uint32_t to = 1; to <= machines_count; to++)
		if (all || one_in(2))
			network_report_exit(m->number, to);
	if (one_in(2))
		isolate(m);
}

static void (*const strikes[FAULTS_COUNT])(struct machine *m) = {
	[FAULT_KILL] = kill_machine,
	[FAULT_POWER_CUT] = cut_power,
	[FAULT_POWER_CUT_ALL] = cut_power_of_all,
	[FAULT_CRASH_POINT] = crash_point,
	[FAULT_TORN_SYNC] = tear_sync,
	[FAULT_STOP] = stop,
	[FAULT_PARTITION] = partition,
	[FAULT_ISOLATION] = isolate,
	[FAULT_OLD_LEADER] = keep_old_leader,
	[FAULT_NETWORK] = bad_weather,
	[FAULT_KINDS_LOST] = lose_some_kinds,
	[FAULT_SLOW_DISK] = slow_disk,
	[FAULT_STALL] = stall,
	[FAULT_SYNC_FAILS] = fail_sync,
	[FAULT_DISK_FULL] = fill_disk,
	[FAULT_BIT_FLIP] = flip_bit,
	[FAULT_PAUSE] = pause_machine,
	[FAULT_CLOCK_JUMP] = jump_clock,
	[FAULT_CLOCK_RATE] = change_rate,
	[FAULT_WRONG_DATE] = set_date,
	[FAULT_LINK] = links_cut_one,
	[FAULT_FALSE_EXIT] = report_false_exit,
};

static void next(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	if (healed || world_now() > faults_until_ns)
		return;
	if (!copies_need_calm())
		strikes[enabled[draw_below(enabled_count)]](any_machine());
	at(world_now() + 1 + (int64_t)draw_below((uint64_t)faults_apart_ns * 2), next, NULL, 0);
}

void faults_pause(struct machine *m, int64_t ns)
{
	if (!healed && world_now() <= faults_until_ns && !copies_need_calm())
		machine_pause(m, ns);
}

/* --- faults of mirrors --- */

static void probably_cut(uint32_t from, uint32_t to)
{
	if (one_in(4))
		network_restore(from, to);
	else
		network_cut(from, to);
}

static void isolate_mirror(struct machine *m)
{
	happened(HAPPENED_isolated, m->number, 0, 0);
	for (uint32_t other = 1; other <= MACHINES_MAX; other++) {
		probably_cut(m->number, other);
		probably_cut(other, m->number);
	}
	at(world_now() + draw_between(100, 8000) * MS, end_cut, NULL, 0);
}

static void flip_bit_of_mirror(struct machine *m)
{
	if (one_in(4))
		disk_flip_bit(m);
}

static void (*const mirror_strikes[])(struct machine *m) = {
	kill_machine,   cut_power,         crash_point, crash_point, tear_sync, stop,
	isolate_mirror, slow_disk,         stall,       fail_sync,   fill_disk, pause_machine,
	jump_clock,     flip_bit_of_mirror};

/* A mirror is restarted after a failed sync, as its health text asks. */
static void next_on_mirror(void *arg, uint64_t apart_ns)
{
	struct machine *m = arg;
	if (healed)
		return;
	if (m->disk_failed)
		down(m, DEATH_KILL);
	if (world_now() <= faults_until_ns && m->boots > 0)
		mirror_strikes[draw_below(sizeof(mirror_strikes) / sizeof(mirror_strikes[0]))](m);
	at(world_now() + 1 + (int64_t)draw_below(apart_ns * 2), next_on_mirror, m, apart_ns);
}

/* --- the schedule --- */

/* The checks for a wrong date rely on steady monotonic clocks, so those faults exclude each
 * other. */
static bool is_possible(enum fault_kind kind)
{
	switch (kind) {
	case FAULT_BIT_FLIP:
		return one_in(4);
	case FAULT_WRONG_DATE:
		return machine_settings.wrong_clock != 0;
	case FAULT_CLOCK_JUMP:
		return machine_settings.wrong_clock == 0 && !machine_settings.leased;
	case FAULT_OLD_LEADER:
	case FAULT_CLOCK_RATE:
		return machine_settings.wrong_clock == 0;
	default:
		return true;
	}
}

void faults_begin(int64_t until_ns)
{
	faults_until_ns = until_ns;
	faults_apart_ns = draw_between(300, 4000) * MS;
	healed = false;
	starts_lose_frames = one_in(3);
	enabled_count = 0;
	for (uint32_t i = 0; machine_settings.leased && i < machines_count; i++)
		change_rate(&machines[i]);
	uint64_t keep = draw_between(1, 3);
	for (uint32_t kind = 0; kind < FAULTS_COUNT; kind++)
		if ((draw_below(4) < keep || kind == FAULT_WRONG_DATE) && is_possible(kind))
			enabled[enabled_count++] = kind;
	if (enabled_count == 0)
		enabled[enabled_count++] = FAULT_CRASH_POINT;
	at(world_now() + 500 * MS, look_after, NULL, 0);
	at(world_now() + draw_between(1000, 3000) * MS, next, NULL, 0);
	for (uint32_t i = MEMBER_MACHINES; machine_settings.mirrors && i < MACHINES_MAX; i++)
		at(world_now(), next_on_mirror, &machines[i],
		   (uint64_t)draw_between(500, 5000) * MS);
}

static void heal(struct machine *m)
{
	end_full(m, 0);
	*disk_mood(m) = (struct disk_mood){.sync_ns_max = 2 * MS};
	m->paused_until_ns = m->sweeps_until_ns = 0;
	m->dies_at_effect = 0;
	m->dies_in_sync = false;
	machine_set_rate(m, 1000);
	machine_set_wall(m, 0, 0);
	if (m->is_mirror && m->disk_failed)
		machine_die(m, DEATH_KILL);
	if (!m->running && !m->lost && !m->idle)
		machine_start(m);
}

void faults_heal(void)
{
	healed = true;
	network_mend();
	end_weather(NULL, 0);
	for (uint32_t i = 0; i < MACHINES_MAX; i++)
		if (i < machines_count || machines[i].is_mirror)
			heal(&machines[i]);
	happened(HAPPENED_healed, 0, 0, 0);
}
