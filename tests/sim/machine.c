/* Implements machine.h: a machine's clocks, and the start, stop and crash of its daemon. */
#include "base/error.h"
#include "store/mvcc/internal.h"
#include "tests/sim/checks.h"
#include "tests/sim/clients.h"
#include "tests/sim/copies.h"
#include "tests/sim/disk.h"
#include "tests/sim/feed_links.h"
#include "tests/sim/heap.h"
#include "tests/sim/machine.h"
#include "tests/sim/mirrors.h"
#include "tests/sim/network.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define WALL_BASE_NS (1700000000ll * SECOND)
#define RETRY_NS (300 * MS)

struct machine machines[MACHINES_MAX];
uint32_t machines_count;
struct machine_settings machine_settings;

void machines_begin(uint32_t count)
{
	memset(machines, 0, sizeof(machines));
	machines_count = count;
	for (uint32_t i = 0; i < MACHINES_MAX; i++) {
		struct machine *m = &machines[i];
		m->number = i + 1;
		m->rate_permille = 1000;
		heap_empty(m->number);
		if (i >= MEMBER_MACHINES && !machine_settings.mirrors)
			continue;
		m->mono_base_ns = draw_between(10, 100000) * SECOND;
		m->wall_ahead_ns = draw_between(-2, 2) * SECOND;
	}
}

/* --- clock --- */

int64_t machine_mono_ns(const struct machine *m)
{
	return m->mono_base_ns + (world_now() - m->since_ns) * m->rate_permille / 1000;
}

int64_t machine_when(const struct machine *m, int64_t mono_ns)
{
	int64_t left = mono_ns - machine_mono_ns(m);
	if (left > INT64_MAX / 1000)
		return NEVER;
	return world_now() + (left <= 0 ? 0 : left * 1000 / m->rate_permille + 1);
}

static void rebase(struct machine *m)
{
	m->mono_base_ns = machine_mono_ns(m);
	m->since_ns = world_now();
}

void machine_set_rate(struct machine *m, int64_t permille)
{
	rebase(m);
	m->rate_permille = permille;
	happened(HAPPENED_clock_rate, m->number, (uint64_t)permille, 0);
	fibers_wake_timed(m);
}

void machine_jump(struct machine *m, int64_t ns)
{
	happened(HAPPENED_clock_jump, m->number, (uint64_t)(ns / MS), 0);
	rebase(m);
	m->mono_base_ns += ns;
	fibers_wake_timed(m);
}

int64_t machine_date(int64_t world_ns)
{
	return WALL_BASE_NS + world_ns;
}

int64_t machine_wall_ns(const struct machine *m)
{
	return machine_date(world_now()) + m->wall_ahead_ns +
	       (world_now() - m->wall_set_ns) * m->wall_gains_permille / 1000;
}

void machine_set_wall(struct machine *m, int64_t ahead_ns, int64_t gains_permille)
{
	happened(HAPPENED_clock_set, m->number, (uint64_t)(ahead_ns / MS),
		 (uint64_t)gains_permille);
	m->wall_ahead_ns = ahead_ns;
	m->wall_gains_permille = gains_permille;
	m->wall_set_ns = world_now();
}

/* --- starting and stopping --- */

static void start_again(void *arg, uint64_t boots)
{
	struct machine *m = arg;
	if (!m->running && m->boots == boots && !m->lost && !m->idle)
		machine_start(m);
}

void machine_start_later(struct machine *m)
{
	at(world_now() + draw_between(10, 5000) * MS, start_again, m, m->boots);
}

static void ended(struct machine *m)
{
	network_machine_died(m);
	disk_closed(m);
	memset(m->fds, 0, sizeof(m->fds));
	m->polls = m->stop_wanted = (struct wait_list){NULL, NULL};
	m->running = m->stopping = false;
	m->store = NULL;
	m->dies_at_effect = 0;
	m->dies_in_sync = false;
	m->dying = DEATH_NONE;
	heap_empty(m->number);
}

static void describe(struct machine *m, struct store_config *c)
{
	static char names[MACHINES_MAX][8], data[MACHINES_MAX][8], listen[16];
	if (m->clone_of)
		snprintf(listen, sizeof(listen), "m%u:7701", m->number);
	snprintf(names[m->number - 1], sizeof(names[0]), "n%u",
		 m->clone_of ? m->clone_of : m->number);
	snprintf(data[m->number - 1], sizeof(data[0]), "m%u", m->number);
	*c = (struct store_config){
		.data = data[m->number - 1],
		.name = names[m->number - 1],
		.listen = m->clone_of ? listen : NULL,
		.went_back = copies_went_back,
		.went_back_ctx = m,
		.timeout_ns = machine_settings.timeout_ns,
		.heartbeat_ms = machine_settings.heartbeat_ms,
		.election_ms = machine_settings.election_ms,
		.leased = machine_settings.leased >> (m->number - 1) & 1,
		.handover = machine_settings.handover,
		.max_file = 64u << 20,
		.quota = machine_settings.quota,
		.snapshot_rate = 32u << 20,
		.retain_revisions = machine_settings.retain_revisions,
		.retain_ns = machine_settings.retain_ns,
	};
	/* cluster= names this machine and the initial members. For a machine that was added later,
	 * it names the members at that time. */
	uint32_t named = m->joins_by ? m->joins_by : (1u << machine_settings.first_members) - 1;
	for (uint32_t i = 1; i <= MACHINES_MAX; i++) {
		if (!(named >> (i - 1) & 1) && (i != m->number || m->clone_of))
			continue;
		struct store_member *one = &c->members[c->members_count++];
		snprintf(one->name, sizeof(one->name), "n%u", i);
		snprintf(one->address, sizeof(one->address), "m%u:7701", i);
	}
	if (machine_settings.mirrors)
		mirrors_configure(m, c);
}

/* A daemon may refuse to start only if its disk is failing. A member may also refuse a damaged
 * disk. */
static void refused(struct machine *m, int error, const char *why)
{
	happened(HAPPENED_refused, m->number, (uint64_t)(int64_t)error, 0);
	if (m->damaged && !m->is_mirror && (error == -EBADMSG || error == -EIO))
		m->lost = true;
	else if (!m->disk_faulty)
		violated("machine %u does not start: error %d: %s", m->number, error, why);
}

static void *daemon_main(void *arg)
{
	struct machine *m = arg;
	struct store_config config;
	struct store *s;
	struct error why = {0};

	describe(m, &config);
	m->opened = NULL;
	int error = store_open(&config, &s, &why);
	if (error) {
		refused(m, error, why.text);
		machine_die(m, DEATH_KILL);
		fiber_abandon();
	}
	m->store = m->opened = s;
	happened(HAPPENED_up, m->number, s->epoch, 0);
	if (m->is_mirror)
		mirrors_start_readers(m);
	else
		clients_start(m);
	if (machine_settings.mirrors)
		feed_links_serve(m);
	while (!m->stopping)
		fiber_wait(&m->stop_wanted, NEVER);
	if (m->is_mirror) {
		mirrors_await_readers(m);
	} else {
		clients_await_end(m);
		store_on_hold_question(s, NULL, NULL);
	}
	m->store = NULL;
	store_close(s);
	machine_die(m, DEATH_KILL);
	fiber_abandon();
}

void machine_start(struct machine *m)
{
	m->running = true;
	m->stopping = false;
	m->effects = 0;
	m->disk_faulty = disk_mood(m)->full;
	m->disk_failed = false;
	m->boots++;
	happened(HAPPENED_boot, m->number, m->boots, 0);
	fiber_start(m, daemon_main, m);
}

void machine_stop(struct machine *m)
{
	if (!m->running || m->stopping)
		return;
	happened(HAPPENED_stop, m->number, 0, 0);
	m->stopping = true;
	wake_all(&m->stop_wanted);
}

static void bury(struct machine *m)
{
	enum death how = m->dying;
	if (m->store && m->store->mvcc->committer.sweep.pass.phase != SWEEP_IDLE)
		happened(HAPPENED_sweep_died, m->number, 0, 0);
	clients_machine_died(m);
	checks_machine_died(m);
	mirrors_machine_died(m);
	feed_links_machine_died(m, how);
	fibers_end(m);
	ended(m);
	if (how == DEATH_POWER)
		disk_power_cut(m);
}

void machine_die(struct machine *m, enum death how)
{
	if (!m->running)
		return;
	m->dying = how;
	if (machine_now() != m)
		bury(m);
}

static void die_here(struct machine *m, enum death how)
{
	happened(HAPPENED_crash_point, m->number, m->effects, 0);
	m->dying = how;
	fiber_abandon();
}

void machine_effect(struct machine *m)
{
	if (!m || machine_now() != m || ++m->effects != m->dies_at_effect)
		return;
	if (m->dies_by != DEATH_NONE)
		die_here(m, m->dies_by);
	machine_pause(m, draw_between(100, 4000) * MS);
	fiber_yield();
}

void machine_log_sync(struct machine *m, size_t sectors)
{
	if (m->dies_in_sync && sectors > 1)
		die_here(m, DEATH_POWER);
}

void machine_after_step(struct machine *m)
{
	if (m->dying == DEATH_NONE)
		return;
	bury(m);
	if (!m->lost)
		at(world_now() + draw_between(RETRY_NS, 8 * RETRY_NS), start_again, m, m->boots);
}

bool machine_is_paused(const struct machine *m)
{
	return m->paused_until_ns > world_now();
}

static void resume(void *arg, uint64_t tag)
{
	/* The world looks for runnable threads after every event, so an empty event is enough. */
	(void)arg, (void)tag;
}

void machine_pause(struct machine *m, int64_t ns)
{
	happened(HAPPENED_paused, m->number, (uint64_t)(ns / MS), 0);
	m->paused_until_ns = world_now() + ns;
	at(m->paused_until_ns, resume, m, 0);
}
