/* Checks log matching. Also checks that each committed entry is durable on a quorum, and identical
 * on all machines. */
#include "tests/sim/checks_view.h"
#include "tests/sim/heap.h"
#include "tests/sim/pairs.h"

#include <sys/param.h>

#define SLOTS_MIN 4096u

const struct raft_ready *__real_raft_ready(struct raft *r);
void __real_raft_status(const struct raft *r, struct raft_status *out);
const struct raft_ready *__wrap_raft_ready(struct raft *r);

static struct known *slot_of(struct known *table, size_t slots, uint64_t index, uint64_t term)
{
	size_t i = (size_t)checks_hash_number(index, term) & (slots - 1);
	while (table[i].index != 0 && (table[i].index != index || table[i].term != term))
		i = (i + 1) & (slots - 1);
	return &table[i];
}

static void grow_known(void)
{
	size_t slots = checks.known_slots ? checks.known_slots * 2 : SLOTS_MIN;
	struct known *table = world_zalloc(slots * sizeof(*table));
	for (size_t i = 0; i < checks.known_slots; i++)
		if (checks.known[i].index != 0)
			*slot_of(table, slots, checks.known[i].index, checks.known[i].term) =
				checks.known[i];
	heap_free(checks.known);
	checks.known = table;
	checks.known_slots = slots;
}

static uint64_t entry_hash(const struct raft_entry *e)
{
	return checks_hash(checks_hash_number(e->index, e->term) ^ e->type, e->data, e->size);
}

/* Entries with the same index and term must be equal, and so must their predecessors' terms. By
 * induction, all earlier entries are equal. */
void checks_note_entry(const struct machine *m, const struct raft_entry *e, uint64_t term_before)
{
	if (2 * checks.known_count >= checks.known_slots)
		grow_known();
	struct known *k = slot_of(checks.known, checks.known_slots, e->index, e->term);
	uint64_t hash = entry_hash(e);
	if (k->index == 0 || k->erased) {
		checks.known_count += k->index == 0;
		*k = (struct known){.index = e->index,
				    .term = e->term,
				    .hash = hash,
				    .term_before = term_before,
				    .logged_ns = world_now()};
		return;
	}
	if (k->hash != hash)
		violated("log matching: machine %u has another entry %llu of term %llu than one "
			 "before",
			 m->number, (unsigned long long)e->index, (unsigned long long)e->term);
	if (k->term_before != UINT64_MAX && term_before != UINT64_MAX &&
	    k->term_before != term_before)
		violated("log matching: entry %llu of term %llu follows term %llu on machine %u "
			 "and %llu elsewhere",
			 (unsigned long long)e->index, (unsigned long long)e->term,
			 (unsigned long long)term_before, m->number,
			 (unsigned long long)k->term_before);
	if (k->term_before == UINT64_MAX)
		k->term_before = term_before;
}

/* Returns whether the durable log of any machine has an entry of this term, or of a later one. */
static bool some_log_reaches(uint64_t term)
{
	for (uint32_t i = 0; i < machines_count; i++) {
		const struct view *v = checks_view(&machines[i]);
		if (v->last < v->terms_capacity && v->terms[v->last] >= term)
			return true;
	}
	return false;
}

void checks_erase_lost_terms(const struct machine *m)
{
	const uint64_t committed = checks.committed_last;
	const uint64_t remembered =
		MAX(checks_view(m)->hard.term, committed ? checks.committed[committed].term : 0);

	for (struct known *k = checks.known; k < checks.known + checks.known_slots; k++)
		k->erased |= k->term > remembered && !some_log_reaches(k->term);
}

static bool has_leader(const struct raft *r)
{
	struct raft_status status;
	__real_raft_status(r, &status);
	return status.leader != 0;
}

static void note_saved(const struct machine *m, const struct raft *r,
		       const struct raft_ready *ready)
{
	for (uint32_t i = 0; i < ready->entries_count; i++) {
		const struct raft_entry *e = &ready->entries[i];
		uint64_t before = e->index == 1 ? 0
				  : i > 0       ? ready->entries[i - 1].term
						: raft_term_at(r, e->index - 1);
		checks_note_entry(m, e, before == 0 && e->index > 1 ? UINT64_MAX : before);
		/* `member down` appends before its term is durable. If a crash loses both, nobody
		 * has seen the entry, and the term is used again. */
		if (e->type == RAFT_ENTRY_CONFIG && raft_is_only_voter(r) && !has_leader(r))
			slot_of(checks.known, checks.known_slots, e->index, e->term)->erased = true;
		if (e->type == RAFT_ENTRY_CONFIG)
			happened(HAPPENED_config, m->number, e->index, 0);
	}
}

/* --- committed entries are durable on a quorum, and identical everywhere --- */

/* A member that was rolled back has several views. An entry in any of those views counts. */
static bool holds_durably(uint64_t member, uint64_t index, uint64_t term)
{
	for (uint32_t i = 0; i < checks.views_count; i++) {
		const struct view *v = checks.views[i];
		if (v->id == member &&
		    (index <= v->base ||
		     (index <= v->last && index < v->terms_capacity && v->terms[index] == term)))
			return true;
	}
	return false;
}

static bool majority_holds(const uint64_t *members, uint32_t count, uint64_t index, uint64_t term)
{
	uint32_t hold = 0;
	for (uint32_t i = 0; i < count; i++)
		hold += holds_durably(members[i], index, term);
	return count == 0 || 2 * hold > count;
}

static bool quorum_holds(const struct raft_members *in_force, uint64_t index, uint64_t term)
{
	return in_force->voters_count > 0 &&
	       majority_holds(in_force->voters, in_force->voters_count, index, term) &&
	       majority_holds(in_force->outgoing, in_force->outgoing_count, index, term);
}

/* Checks against the leader's own configuration. The first member to learn of a commit may still
 * have an older configuration. The configuration may also have changed again before the entry is
 * listed. The leader may have died after it announced the commit. */
static bool leaders_quorum_holds(uint64_t leader_term, uint64_t index, uint64_t term)
{
	for (uint32_t i = 0; i < checks.views_count; i++)
		if (checks.views[i]->led_term == leader_term &&
		    quorum_holds(&checks.views[i]->led, index, term))
			return true;
	return false;
}

static void note_committed(const struct machine *m, const struct raft *r, uint64_t leader_term,
			   const struct raft_entry *e)
{
	struct view *v = checks_view(m);
	if (v->listed != 0 && e->index != v->listed + 1)
		violated("machine %u lists entry %llu as committed after %llu", m->number,
			 (unsigned long long)e->index, (unsigned long long)v->listed);
	v->listed = e->index;
	checks.committed = checks_reach(checks.committed, &checks.committed_capacity, e->index,
					sizeof(*checks.committed));
	struct committed *c = &checks.committed[e->index];
	uint64_t hash = entry_hash(e);
	if (c->term == 0) {
		const struct known *k =
			slot_of(checks.known, checks.known_slots, e->index, e->term);
		*c = (struct committed){.term = e->term,
					.hash = hash,
					.seen_in_term = v->term,
					.logged_ns = k->logged_ns};
		if (e->index > checks.committed_last)
			checks.committed_last = e->index;
		if (!quorum_holds(raft_members_now(r), e->index, e->term) &&
		    !quorum_holds(&v->before, e->index, e->term) &&
		    !leaders_quorum_holds(leader_term, e->index, e->term))
			violated("machine %u takes entry %llu of term %llu for committed, which no "
				 "majority has durable",
				 m->number, (unsigned long long)e->index,
				 (unsigned long long)e->term);
	} else if (c->term != e->term || c->hash != hash) {
		violated("state machine safety: entry %llu is of term %llu on machine %u, and of "
			 "term %llu elsewhere",
			 (unsigned long long)e->index, (unsigned long long)e->term, m->number,
			 (unsigned long long)c->term);
	}
}

const struct raft_ready *__wrap_raft_ready(struct raft *r)
{
	const struct raft_ready *ready = __real_raft_ready(r);
	struct machine *m = machine_now();
	struct raft_status now;
	checks_note_votes(m, ready);
	note_saved(m, r, ready);
	if (ready->install) {
		checks_view(m)->listed = ready->install_index;
		checks_view(m)->install_save = ready->save;
		happened(HAPPENED_installed, m->number, ready->install_index, ready->install_term);
	}
	__real_raft_status(r, &now);
	if (now.role == RAFT_LEADER) {
		checks_view(m)->led = *raft_members_now(r);
		checks_view(m)->led_term = now.term;
	}
	if (ready->committed_count > 0 && checks_view(m)->stored < checks_view(m)->install_save)
		violated("machine %u applies entries while it installs a snapshot", m->number);
	for (uint32_t i = 0; i < ready->committed_count; i++)
		note_committed(m, r, now.term, &ready->committed[i]);
	if (ready->committed_count > 0 && checks_view(m)->listed > now.stored)
		happened(HAPPENED_applied_ahead, m->number, checks_view(m)->listed, now.stored);
	for (uint32_t i = 0; i < ready->snapshot_count; i++)
		happened(HAPPENED_snapshot, m->number, ready->snapshot[i], 0);
	for (uint32_t i = 0; i < ready->fetch_count; i++)
		happened(HAPPENED_fetch, m->number, ready->fetch[i].lo, 0);
	/* A kept mount takes a log that ends before this index for an earlier copy of DATA. */
	if (m->store && !m->damaged && store_index(m->store) > checks_view(m)->last)
		violated("machine %u claims to have entries that its log lacks", m->number);
	if (machine_settings.pair)
		pairs_note_ready(m, r, ready);
	checks_leases();
	checks_read_index(m, ready);
	checks_view(m)->before = *raft_members_now(r);
	return ready;
}
