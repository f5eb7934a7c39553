/* Implements mirrors.h: the configuration of the mirrors, their readers, and their checks. */
#include "store/mvcc/internal.h"
#include "ext/mirror/follow/mirror.h"
#include "tests/sim/accounts.h"
#include "tests/sim/clients.h"
#include "tests/sim/mirror_keys.h"
#include "tests/sim/mirrors.h"
#include "tests/sim/revisions.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define PAUSE_NS_MAX (800 * MS)
/* At the final check of a run (the audit), a mirror must have every change that is at least this
 * old. */
#define SETTLE_NS (2 * SECOND)

#define SITE (&machines[MEMBER_MACHINES])
#define LEAF (&machines[MEMBER_MACHINES + 1])

void __real_mvcc_replace(struct mvcc *store, struct mvcc *with);
void __wrap_mvcc_replace(struct mvcc *store, struct mvcc *with);

struct watched_mirror {
	struct keyring *keyring;
	struct grant grant;
	struct fiber *serial_reader;
	struct fiber *barrier_reader;
	uint64_t seen; /* The highest revision that a reader could see so far. */
	/* The highest revision that a reader could see since the daemon last started. */
	uint64_t seen_in_boot;
	bool audited;
};

static struct {
	struct watched_mirror of[MIRROR_MACHINES];
	bool leaf_asks_members;
	bool finishing;
	uint64_t settled; /* The newest revision that is at least SETTLE_NS old at the audit. */
} mirrors;

static struct watched_mirror *watched(const struct machine *m)
{
	return &mirrors.of[m - SITE];
}

/* --- configuration --- */

static void start(void *arg, uint64_t tag)
{
	struct machine *m = arg;
	(void)tag;
	if (!m->running)
		machine_start(m);
}

/* A mirror that starts late needs a first copy of several pages. */
static void begin_mirror(struct machine *m, struct keyring *keyring)
{
	m->is_mirror = true;
	watched(m)->keyring = keyring;
	keyring_grant(keyring, &watched(m)->grant);
	at(one_in(3) ? draw_between(0, 20) * SECOND : 0, start, m, 0);
}

void mirrors_begin(void)
{
	memset(&mirrors, 0, sizeof(mirrors));
	if (!machine_settings.mirrors)
		return;
	const struct site_keys *keys =
		one_in(2) ? &mirror_keys.whole_tree : &mirror_keys.most_paths;
	mirrors.leaf_asks_members = one_in(2);
	begin_mirror(SITE, keys->site);
	begin_mirror(LEAF, keys->leaf);
}

static void add_upstream(struct store_config *c, const struct machine *upstream)
{
	snprintf(c->upstreams[c->upstreams_count++], sizeof(c->upstreams[0]), "m%u:7702",
		 upstream->number);
}

static void restart(void *machine)
{
	machine_stop(machine);
}

void mirrors_configure(struct machine *m, struct store_config *c)
{
	c->keyring = m->is_mirror ? watched(m)->keyring : mirror_keys.member;
	if (!m->is_mirror)
		return;
	c->members_count = 0;
	c->leased = false;
	c->went_back = restart;
	if (m == LEAF)
		add_upstream(c, SITE);
	for (uint32_t i = 0; i < machines_count && (m == SITE || mirrors.leaf_asks_members); i++)
		add_upstream(c, &machines[i]);
}

/* --- reads --- */

void __wrap_mvcc_replace(struct mvcc *store, struct mvcc *with)
{
	const struct machine *m = machine_now();
	if (m->is_mirror && watched(m)->seen_in_boot != 0)
		happened(HAPPENED_mirror_jump, m->number, mvcc_revision(with),
			 mvcc_revision(store));
	if (mvcc_whole_revision(with) >
	    MAX(mvcc_whole_revision(store), mvcc_compact_revision(with)))
		happened(HAPPENED_cut_installed, m->number, mvcc_whole_revision(with), 0);
	if (store->committer.sweep.pass.phase != SWEEP_IDLE)
		happened(HAPPENED_sweep_replaced, m->number, 0, 0);
	__real_mvcc_replace(store, with);
}

/* Returns the revision that the mirror shows, or 0 before its first copy. */
static uint64_t shown_revision(struct machine *m)
{
	return store_complete(m->store) ? mvcc_revision(store_mvcc(m->store)) : 0;
}

/* A crash may take back revisions that have changed nothing in the paths. Any other revision may be
 * lost only if the simulator has corrupted the disk. */
static uint64_t note_revision(struct machine *m)
{
	struct watched_mirror *w = watched(m);
	const uint64_t revision = shown_revision(m);

	if (revision < w->seen_in_boot ||
	    (revision < revisions_last_change(&w->grant.paths, w->seen) && !m->damaged))
		violated("mirror %u goes back from revision %llu to %llu", m->number,
			 (unsigned long long)w->seen, (unsigned long long)revision);
	w->seen_in_boot = revision;
	w->seen = MAX(w->seen, revision);
	return revision;
}

/* Returns false if the revision can't be read any more, because it was compacted meanwhile. */
static bool compare(struct machine *m, uint64_t revision)
{
	const int error = revisions_compare(m, &watched(m)->grant.paths, revision);

	if (error && !m->damaged && revision >= mvcc_compact_revision(store_mvcc(m->store)))
		violated("mirror %u cannot read revision %llu: error %d", m->number,
			 (unsigned long long)revision, error);
	return !error;
}

/* Compares the newest revision, or any older one that the mirror still has. */
static void *read_serial(void *arg)
{
	struct machine *m = arg;

	while (!m->stopping) {
		const uint64_t oldest = MAX(1, mvcc_compact_revision(store_mvcc(m->store)));
		const uint64_t newest = note_revision(m);
		if (newest != 0)
			compare(m, one_in(2) ? newest : oldest + draw_below(newest - oldest + 1));
		if (machine_settings.accounts)
			accounts_check(m);
		fiber_sleep(draw_between(0, PAUSE_NS_MAX));
	}
	return NULL;
}

/* Returns true if the barrier has succeeded. */
static bool pass_barrier(struct machine *m)
{
	const uint64_t applied = revisions_newest();

	if (clients_read(m) != 0)
		return false;
	const uint64_t revision = note_revision(m);
	if (revision < applied)
		violated("mirror %u passes a barrier at revision %llu, after a member has applied "
			 "revision %llu",
			 m->number, (unsigned long long)revision, (unsigned long long)applied);
	happened(HAPPENED_mirror_barrier, m->number, revision, 0);
	return true;
}

/* The reads of the clients' keys also go into the history that must be linearizable. */
static void *read_linearizable(void *arg)
{
	struct machine *m = arg;

	while (!m->stopping && !mirrors.finishing) {
		if (store_complete(m->store) && one_in(2))
			pass_barrier(m);
		else if (store_complete(m->store))
			clients_read_key(m, &watched(m)->grant.paths);
		fiber_sleep(draw_between(0, PAUSE_NS_MAX));
	}
	return NULL;
}

void mirrors_start_readers(struct machine *m)
{
	watched(m)->seen_in_boot = 0;
	note_revision(m);
	watched(m)->serial_reader = fiber_start(m, read_serial, m);
	watched(m)->barrier_reader = fiber_start(m, read_linearizable, m);
}

void mirrors_await_readers(struct machine *m)
{
	while (!fiber_over(watched(m)->serial_reader) || !fiber_over(watched(m)->barrier_reader))
		fiber_sleep(10 * MS);
	note_revision(m);
}

void mirrors_machine_died(struct machine *m)
{
	if (m->is_mirror && m->store)
		note_revision(m);
}

/* --- convergence --- */

void mirrors_finish(void)
{
	mirrors.finishing = true;
}

static void *audit(void *arg)
{
	struct machine *m = arg;
	struct watched_mirror *w = watched(m);
	const uint64_t revision = note_revision(m);
	struct mirror_status status;

	mirror_status(store_mirror(m->store), &status);
	if (revision < revisions_last_change(&w->grant.paths, mirrors.settled))
		violated(
			"mirror %u is at revision %llu of %llu, long after all has been healed: %s",
			m->number, (unsigned long long)revision,
			(unsigned long long)mirrors.settled, status.health);
	if (status.repairs > 0 && !SITE->damaged)
		violated("mirror %u has repaired a copy that nothing has damaged", m->number);
	/* A few barriers are cancelled on purpose, and a compaction may overtake the comparison. */
	for (int tries = 0; tries < 3 && !w->audited; tries++)
		w->audited = pass_barrier(m) && compare(m, note_revision(m));
	return NULL;
}

/* A mirror finds a flipped bit only in its next check, which may be an hour away. */
static bool must_converge(const struct machine *m)
{
	return machine_settings.mirrors && !m->damaged &&
	       !(SITE->damaged && !mirrors.leaf_asks_members);
}

static void start_audit(void *arg, uint64_t tag)
{
	struct machine *m = arg;
	(void)tag;
	if (m->store && must_converge(m))
		fiber_start(m, audit, m);
}

void mirrors_audit(void)
{
	if (!machine_settings.mirrors)
		return;
	mirrors.settled = revisions_newest();
	at(world_now() + SETTLE_NS, start_audit, SITE, 0);
	at(world_now() + SETTLE_NS, start_audit, LEAF, 0);
}

void mirrors_check_converged(void)
{
	for (const struct machine *m = SITE; m <= LEAF; m++)
		if (must_converge(m) && !watched(m)->audited)
			violated("mirror %u passes no read barrier, long after all has been healed",
				 m->number);
}
