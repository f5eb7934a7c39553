/* catch_up.c: decides when a learner may become a voter. The commit that follows a promotion may
 * need the new voter, and then waits until its whole backlog has crossed the link.
 *
 * The backlog is counted in bytes, and includes those that were sent but not acknowledged, because
 * they may still be queued in a slow link. Under load it is never empty, so the leader measures how
 * much the link carries, in rounds (Raft thesis, 4.2.1). A round ends when the learner has stored
 * the log as of the round's start. A backlog no larger than the last round is no slower. */
#include "raft/core/core.h"

/* A backlog of this size needs no measurement. It takes half a second at 1 Mbit/s. */
#define SMALL_BACKLOG_BYTES (64u << 10)
/* Rounds get smaller as long as the learner gains on the load. If this many have exceeded the
 * election timeout without getting smaller, the link or the disk is that slow for every write, and
 * waiting longer would not help. */
#define SLOW_ROUNDS_MAX 10

/* Ends the member's round if it has reached end_index, and begins the next if it lacks entries. */
void catch_up_advance(const struct raft *r, struct progress *p)
{
	struct catch_up_round *c = &p->catch_up;
	if (p->match < c->end_index)
		return;
	if (c->end_index != 0) {
		if (r->now_ms - c->began_ms <= r->election_ms)
			c->slow_count = 0;
		else if (c->slow_count == 0 || c->bytes >= c->last_bytes)
			c->slow_count++;
		c->last_bytes = c->bytes;
	}
	c->end_index = p->match < r->log.last ? r->log.last : 0;
	c->began_ms = r->now_ms;
	c->bytes = 0;
}

/* Returns true if the member has acknowledged all but `bytes_max` of the log. Entries that have
 * left the cache unsent have waited for long, and count as too many. */
static bool backlog_fits(const struct raft *r, const struct progress *p, uint64_t bytes_max)
{
	uint64_t bytes = p->inflight_bytes;
	if (p->next < log_view_window_first(&r->log))
		return false;
	for (uint64_t i = p->next; i <= r->log.last && bytes <= bytes_max; i++)
		bytes += log_view_at(&r->log, i)->size + ENTRY_HEADER_BYTES;
	return bytes <= bytes_max;
}

bool catch_up_is_done(const struct raft *r, const struct progress *p)
{
	const struct catch_up_round *c = &p->catch_up;
	const bool settled = c->slow_count == 0 || c->slow_count >= SLOW_ROUNDS_MAX;
	const uint64_t carried = settled ? least(c->last_bytes, RAFT_INFLIGHT_BYTES_MAX) : 0;

	return p->state == PROGRESS_REPLICATE && core_replied_recently(r, p) &&
	       backlog_fits(r, p, greatest(carried, SMALL_BACKLOG_BYTES));
}
