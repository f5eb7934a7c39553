/* pace.c: under load, the leader sends only urgent messages directly. It batches the rest every
 * pace_ms, in one message per member.
 *
 * Messages are the main cost of small writes and reads. So entries and heartbeats go first to
 * the members that formed the last majority (the "thrifty" mode of EPaxos, SOSP 2013). If one of
 * them fails, the others take over after pace_ms. Raft tolerates delayed messages, so safety is
 * not affected. */
#include "raft/core/core.h"

/* The leader counts as under load if it completes this many commits or read confirmations within
 * this many batching intervals (pace_ms). */
#define LOAD_QUORUMS 16

static uint64_t pace_window_ms(const struct raft *r)
{
	return (uint64_t)LOAD_QUORUMS * r->pace_ms;
}

/* Counts a commit or read round, to detect load. Voters whose slot in `values` (an index or a
 * round) is at least `reached` formed its majority, and are marked `quick`. */
void core_pace_quorum(struct raft *r, const uint64_t *values, uint64_t reached)
{
	for (uint32_t i = 0; i < r->members_count; i++) {
		struct progress *p = &r->members[i];
		p->quick = p->voter && values[i] >= reached;
	}
	if (r->now_ms - r->pace.counted_ms >= pace_window_ms(r)) {
		r->pace.counted_ms = r->now_ms;
		r->pace.quorums = 0;
	}
	if (++r->pace.quorums >= LOAD_QUORUMS)
		r->pace.load_ms = r->now_ms + pace_window_ms(r);
}

/* Exempts the member `id` from batching for a while, because a client waits there. */
void raft_expedite(struct raft *r, uint64_t id)
{
	struct progress *p = core_member(r, id);
	if (!p)
		return;
	p->attended_ms = r->now_ms + pace_window_ms(r);
	r->flush = true;
}

/* Decides whether this flush holds back the messages that are not urgent (pace.holds). */
void core_pace_begin(struct raft *r)
{
	bool changes = r->transfer_to || !configuration_committed(r) || configuration_left_out(r);

	r->pace.holds = r->now_ms < r->pace.load_ms && r->now_ms < r->pace.due_ms &&
			!r->heartbeat_wanted && !changes;
	if (!r->pace.holds)
		r->pace.due_ms = r->now_ms + r->pace_ms;
}

enum pace core_pace(const struct raft *r, const struct progress *p)
{
	if (!r->pace.holds || r->now_ms < p->attended_ms || p->state != PROGRESS_REPLICATE)
		return PACE_ALL;
	return p->quick || r->now_ms < p->lease_end_ms ? PACE_URGENT : PACE_NOTHING;
}
