/* Implements the random part of pairs.h: outages, the operator, and the invariants of a pair. */
#include "tests/sim/admin.h"
#include "tests/sim/pairs.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

void __real_raft_status(const struct raft *r, struct raft_status *out);

/* Each field is the last boot of a machine in which something happened, or 0. */
struct boots {
	uint64_t met;     /* The partner ran at the same time. */
	uint64_t forced;  /* `member down --force` was given. */
	uint64_t forcing; /* The same, and it has not returned. */
	uint64_t left;    /* The machine began to hand its vote over. */
};

static struct {
	int64_t until_ns;
	struct machine *usurper; /* The machine that was forced in this outage, or NULL. */
	struct boots boots[2];
} pair;

static struct boots *boots_of(const struct machine *m)
{
	return &pair.boots[m->number - 1];
}

struct machine *pairs_partner(const struct machine *m)
{
	return &machines[m == &machines[0]];
}

bool pairs_both_vote(void)
{
	for (uint32_t i = 0; i < 2; i++) {
		const struct store *s = machines[i].store;
		if (!s || !s->raft || machines[i].stopping || !admin_is_member(&machines[i]) ||
		    raft_members_now(s->raft)->voters_count != 2 ||
		    !membership_is_committed(s->membership))
			return false;
	}
	return true;
}

/* --- the operator --- */

void pairs_note_usurper(struct machine *m)
{
	pair.usurper = m;
}

void pairs_note_overruled(struct machine *m)
{
	happened(HAPPENED_overruled, m->number, 0, 0);
	if (pair.usurper != pairs_partner(m))
		violated("machine %u gives its data up, but its partner was not forced", m->number);
}

static bool is_forcing(const struct machine *m)
{
	return m->running && boots_of(m)->forcing == m->boots;
}

int pairs_force(struct machine *m)
{
	struct member_request q = {.type = MEMBER_DOWN, .force = true};
	struct machine *before = pair.usurper;

	snprintf(q.target, sizeof(q.target), "n%u", pairs_partner(m)->number);
	pair.usurper = m;
	boots_of(m)->forced = boots_of(m)->forcing = m->boots;
	const int error = admin_ask(m, &q);
	boots_of(m)->forcing = 0;
	if (error == -EPERM) {
		pair.usurper = before; /* A refusal changes nothing. */
		happened(HAPPENED_force_refused, m->number, 0, 0);
	} else if (error == 0) {
		happened(HAPPENED_forced, m->number, 0, 0);
	}
	return error;
}

/* The operator keeps one rule only: never force both machines in the same outage. */
static void *force_main(void *arg)
{
	struct machine *m = arg;
	if (m->store && !m->stopping && !is_forcing(m) && pair.usurper != pairs_partner(m))
		pairs_force(m);
	return NULL;
}

static void operate(void *arg, uint64_t tag)
{
	struct machine *m = &machines[draw_below(2)];
	(void)arg, (void)tag;
	if (world_now() > pair.until_ns)
		return;
	if (m->store && one_in(pairs_both_vote() ? 8 : 2))
		fiber_detach(fiber_start(m, force_main, m));
	at(world_now() + draw_between(10, 1000) * MS, operate, NULL, 0);
}

/* --- outages --- */

static void switch_on(void *arg, uint64_t tag)
{
	struct machine *m = arg;
	(void)tag;
	m->idle = false;
	if (!m->running)
		machine_start(m);
}

static void keep_off(struct machine *m)
{
	const int64_t end_ns = world_now() + draw_between(10, one_in(2) ? 500 : 5000) * MS;
	m->idle = true;
	at(MIN(end_ns, pair.until_ns), switch_on, m, 0);
}

static void cut_power(void *arg, uint64_t tag)
{
	struct machine *m = arg;
	(void)tag;
	happened(HAPPENED_power_cut, m->number, 0, 0);
	machine_die(m, DEATH_POWER);
	keep_off(m);
}

static void next_outage(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	if (world_now() > pair.until_ns)
		return;
	struct machine *m = &machines[draw_below(2)];
	if (pairs_both_vote() || one_in(4)) {
		if (one_in(4)) {
			cut_power(m, 0);
		} else {
			machine_stop(m);
			keep_off(m);
		}
		if (one_in(6))
			machine_stop(pairs_partner(m));
	}
	at(world_now() + draw_between(100, 4000) * MS, next_outage, NULL, 0);
}

/* A hand-over or a promotion takes milliseconds, so random faults would seldom hit one. */
static void interrupt_change(void)
{
	if (world_now() > pair.until_ns || !one_in(8))
		return;
	const uint64_t victims = 1 + draw_below(3);
	happened(HAPPENED_change_cut, 0, victims, 0);
	for (uint32_t i = 0; i < 2; i++)
		if (victims >> i & 1)
			at(world_now() + draw_between(0, 3 * MS), cut_power, &machines[i], 0);
}

void pairs_begin(int64_t until_ns)
{
	pair = (__typeof__(pair)){.until_ns = until_ns};
	at(2 * SECOND, next_outage, NULL, 0);
	at(2 * SECOND, operate, NULL, 0);
}

/* --- invariants --- */

/* Checks that a member that has handed its vote over gets it back only after its next start. */
static void note_proposal(struct machine *leader, uint64_t leader_id, const struct raft_entry *e)
{
	struct machine *other = pairs_partner(leader);
	struct raft_members next;

	if (raft_members_decode((struct span){e->data, e->size}, &next) < 0) {
		violated("machine %u proposes an invalid configuration", leader->number);
	} else if (next.outgoing_count > 0 && next.learners_count > 0) {
		const struct machine *leaver = next.learners[0] == leader_id ? leader : other;
		happened(HAPPENED_handed_over, leaver->number, 0, 0);
		if (!machine_settings.handover)
			violated("machine %u hands its vote over without the option",
				 leaver->number);
		if (leaver->stopping && !leaver->store)
			boots_of(leaver)->left = leaver->boots;
	} else if (next.voters_count == 2 && boots_of(other)->left == other->boots) {
		violated("machine %u is promoted again as it exits", other->number);
	}
}

/* Unless the only voter was forced, the operator may force its partner, which must then refuse. */
static void check_consent(const struct machine *m, const struct raft *r)
{
	const struct store *other = pairs_partner(m)->store;
	if (pair.usurper && !is_forcing(pair.usurper) && pairs_both_vote())
		pair.usurper = NULL;
	if (raft_is_only_voter(r) && pair.usurper != m && other && other->raft &&
	    raft_may_go_alone(other->raft))
		violated("machine %u has the only vote, but its partner could be forced",
			 m->number);
}

static void check_wait(const struct machine *m, const struct raft_status *status)
{
	const struct machine *other = pairs_partner(m);
	if (other->running) {
		boots_of(m)->met = m->boots;
		boots_of(other)->met = other->boots;
	}
	if (status->role == RAFT_LEADER && status->members_count == 2 &&
	    boots_of(m)->met != m->boots && boots_of(m)->forced != m->boots)
		violated("machine %u leads after its start, without its partner or force",
			 m->number);
}

void pairs_note_ready(struct machine *m, const struct raft *r, const struct raft_ready *ready)
{
	struct raft_status status;
	__real_raft_status(r, &status);
	check_consent(m, r);
	check_wait(m, &status);
	for (uint32_t i = 0; i < ready->entries_count; i++) {
		if (ready->entries[i].type != RAFT_ENTRY_CONFIG)
			continue;
		if (status.role == RAFT_LEADER)
			note_proposal(m, status.id, &ready->entries[i]);
		interrupt_change();
	}
}
