/* Checks that durable data survives restarts. It also shrinks the limits of Raft and the WAL for
 * the simulation. */
#include "base/error.h"
#include "raft/wal/internal.h"
#include "store/mvcc/internal.h"
#include "store/replica/log_trim.h"
#include "tests/sim/checks_view.h"

#include <sys/param.h>

int __real_wal_open(const struct wal_config *config, struct wal **out, struct error *why);
int __real_wal_append(struct wal *w, uint8_t *records, size_t size, size_t *done);
int __real_wal_reset(struct wal *w, uint64_t index, uint64_t term);
int __real_raft_new(const struct raft_config *config, struct raft **out);
int __real_raft_restore(struct raft *r, const struct raft_entry *entry);
int __real_backend_commit(struct backend *b, const struct buffer *changes,
			  const struct state *state);
int __wrap_backend_commit(struct backend *b, const struct buffer *changes,
			  const struct state *state);
uint64_t __real_trim_point(const struct trim_facts *facts);
uint64_t __wrap_trim_point(const struct trim_facts *facts);
void __real_committer_request(struct mvcc *m, enum commit_urgency urgency);
void __wrap_committer_request(struct mvcc *m, enum commit_urgency urgency);
int __wrap_wal_open(const struct wal_config *config, struct wal **out, struct error *why);
int __wrap_wal_append(struct wal *w, uint8_t *records, size_t size, size_t *done);
int __wrap_wal_reset(struct wal *w, uint64_t index, uint64_t term);
int __wrap_raft_new(const struct raft_config *config, struct raft **out);
int __wrap_raft_restore(struct raft *r, const struct raft_entry *entry);

/* Notes the first durable entry that this write replaces. A save without entries must not change
 * the note: wal_open makes such a save before the log's content is checked. */
static void note_replacing(struct view *v, const uint8_t *records, size_t size)
{
	struct reader r = reader_over(records, size);
	struct wal_record record;
	/* One write can hold several saves, so the first entry need not have the lowest index. */
	uint64_t lowest = UINT64_MAX;
	while (wal_record_next(&r, &record))
		if (record.kind == WAL_RECORD_ENTRY && record.entry.index < lowest)
			lowest = record.entry.index;
	if (lowest != UINT64_MAX)
		v->replacing = lowest <= v->last ? lowest : 0;
}

/* After a crash, the node applies its log up to the saved commit index without asking anybody. So
 * that index must not cover an entry that this write has yet to add or to replace. */
static void note_hard_state(struct view *v, const struct raft_hard_state *hard)
{
	if (hard->commit > MAX(v->last, v->hard.commit) && !machine_now()->damaged)
		violated("machine %u saves the commit index %llu, but has entries up to %llu",
			 machine_now()->number, (unsigned long long)hard->commit,
			 (unsigned long long)v->last);
	v->hard = *hard;
}

int __wrap_wal_append(struct wal *w, uint8_t *records, size_t size, size_t *done)
{
	size_t before = *done;
	struct view *v = checks_view_now();
	note_replacing(v, records + before, size - before);
	int error = __real_wal_append(w, records, size, done);
	struct reader r = reader_over(records + before, *done - before);
	struct wal_record record;
	while (wal_record_next(&r, &record)) {
		if (record.kind == WAL_RECORD_HARD)
			note_hard_state(v, &record.hard);
		if (record.kind != WAL_RECORD_ENTRY)
			continue;
		v->terms = checks_reach(v->terms, &v->terms_capacity, record.entry.index,
					sizeof(*v->terms));
		v->terms[record.entry.index] = record.entry.term;
		v->last = record.entry.index;
		v->replacing = 0;
	}
	happened(HAPPENED_wal_sync, machine_now()->number, v->last, v->hard.term);
	return error;
}

int __wrap_wal_reset(struct wal *w, uint64_t index, uint64_t term)
{
	int error = __real_wal_reset(w, index, term);
	struct view *v = checks_view_now();
	if (error == 0)
		v->base = v->last = index;
	return error;
}

int __wrap_wal_open(const struct wal_config *config, struct wal **out, struct error *why)
{
	struct machine *m = machine_now();
	checks_become(m, config->node_id);
	struct view *v = checks_view(m);
	struct wal_config small = *config;
	small.segment_bytes = machine_settings.segment_bytes;
	int error = __real_wal_open(&small, out, why);
	if (error || m->damaged)
		return error;
	struct raft_hard_state hard = wal_hard_state(*out);
	/* A save that was in flight may have replaced the tail with a shorter tail. */
	uint64_t last = wal_last(*out);
	bool replaced = v->replacing != 0 && last >= v->replacing && last < v->last;
	if (last < v->last && !replaced)
		violated("machine %u had entries up to %llu durable, and has them up to %llu now",
			 m->number, (unsigned long long)v->last, (unsigned long long)last);
	if (replaced)
		v->last = last;
	/* A reset that never returned may have reached the disk. */
	if (wal_first(*out) - 1 > v->last)
		v->base = v->last = wal_first(*out) - 1;
	if (hard.term < v->hard.term)
		violated("machine %u was in term %llu, and has forgotten it", m->number,
			 (unsigned long long)v->hard.term);
	if (hard.term < v->promised.term ||
	    (hard.term == v->promised.term && hard.vote != v->promised.candidate))
		violated("machine %u voted for %016llx in term %llu, and has forgotten it",
			 m->number, (unsigned long long)v->promised.candidate,
			 (unsigned long long)v->promised.term);
	return 0;
}

/* Entries that were being written when the machine died may or may not have survived. */
int __wrap_raft_restore(struct raft *r, const struct raft_entry *e)
{
	struct machine *m = machine_now();
	struct view *v = checks_view(m);
	if (!m->damaged && e->index > v->base && e->index <= v->last &&
	    v->terms[e->index] != e->term) {
		if (v->replacing == 0 || e->index < v->replacing)
			violated("machine %u had entry %llu of term %llu durable, and has it of "
				 "term %llu now",
				 m->number, (unsigned long long)e->index,
				 (unsigned long long)v->terms[e->index],
				 (unsigned long long)e->term);
		v->last = e->index - 1;
	}
	if (e->index > v->last) {
		v->terms = checks_reach(v->terms, &v->terms_capacity, e->index, sizeof(*v->terms));
		v->terms[e->index] = e->term;
		v->last = e->index;
	}
	checks_note_entry(m, e, UINT64_MAX);
	return __real_raft_restore(r, e);
}

/* A member's store must never get ahead of its durable log. A snapshot that is being received is
 * not that store yet. */
int __wrap_backend_commit(struct backend *b, const struct buffer *changes,
			  const struct state *state)
{
	const struct machine *m = machine_now();
	if (m->is_mirror || m->damaged || !m->store || b != m->store->mvcc->backend)
		return __real_backend_commit(b, changes, state);
	const struct view *v = checks_view(m);
	if (state->applied > v->base &&
	    (state->applied > v->last || v->terms[state->applied] != state->term))
		violated("machine %u commits entry %llu to its store, which its log lacks",
			 m->number, (unsigned long long)state->applied);
	return __real_backend_commit(b, changes, state);
}

/* Retains few log entries, so that members that were away need snapshots. */
uint64_t __wrap_trim_point(const struct trim_facts *facts)
{
	struct trim_facts f = *facts;
	uint64_t keep = machine_settings.keep_entries;
	if (f.last > keep && f.recent < f.last - keep)
		f.recent = f.last - keep;
	return __real_trim_point(&f);
}

/* Simulated clients write too little to fill the buffer. So some runs commit as under heavy load,
 * and in the others LMDB is up to 30 seconds behind the log. */
void __wrap_committer_request(struct mvcc *m, enum commit_urgency urgency)
{
	const bool hurries = machine_settings.commits_often && urgency == COMMIT_LAZY;
	__real_committer_request(m, hurries ? COMMIT_SOON : urgency);
}

/* Shrinks the entry cache, so that lagging followers must be served from the log on disk. */
int __wrap_raft_new(const struct raft_config *config, struct raft **out)
{
	struct raft_config c = *config;
	struct view *v = checks_view_now();
	c.cache_bytes_max = machine_settings.cache_bytes;
	/* Simulated clients are slow. With a slow pace, they count as load. */
	if (one_in(2))
		c.pace_ms = (uint32_t)draw_between(20, 80);
	/* A late answer to a read of an earlier boot must not match a read of this boot. */
	if (c.read_id_base <= v->read_id_base)
		violated("read ids from %llu on, which an earlier boot has given out",
			 (unsigned long long)c.read_id_base);
	v->read_id_base = c.read_id_base;
	v->listed = c.applied;
	v->votes_count = 0;
	v->saved = v->stored = v->install_save = 0;
	v->commit = 0;
	v->term = 0;
	v->role = RAFT_FOLLOWER;
	return __real_raft_new(&c, out);
}
