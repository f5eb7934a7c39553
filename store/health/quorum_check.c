/* quorum_check.c: decides whether this node has lost contact with a majority of the voters. Silence
 * is measured in time spent listening (`listened_ns`), so a pause of this process is not blamed on
 * others. */
#include "store/health/quorum_check.h"

/* A member's silence is measured only while this node is reading from the network. Each iteration
 * of the event loop counts for at most this long, so that a stall of this process does not make
 * others seem silent. */
#define TURN_NS INT64_C(100000000)
/* A short pause looks like a sleep of the loop. So no silence counts before this node has
 * listened for this long, which lets it read the frames that arrived during a pause. */
#define LISTEN_MIN_NS (3 * TURN_NS)

void quorum_check_tick(struct quorum_check *r, int64_t now_ns)
{
	int64_t turn_ns = now_ns - r->now_ns;

	if (turn_ns > QUORUM_CHECK_PAUSE_NS || r->now_ns == 0)
		r->resumed_ns = now_ns;
	r->now_ns = now_ns;
	r->listened_ns += turn_ns < TURN_NS ? turn_ns : TURN_NS;
	if (turn_ns > QUORUM_CHECK_PAUSE_NS)
		r->paused_ns = r->listened_ns;
}

/* A sender without a slot takes that of the node that has been silent the longest. */
void quorum_check_record(struct quorum_check *r, uint64_t id)
{
	uint32_t at = 0;

	for (uint32_t i = 0; i < QUORUM_CHECK_VOTERS_MAX && r->of[at].id != id; i++)
		if (r->of[i].id == id || r->of[i].heard_ns < r->of[at].heard_ns)
			at = i;
	r->of[at].id = id;
	r->of[at].heard_ns = r->listened_ns;
	r->of[at].at_ns = r->now_ns;
}

/* Returns true if `id` was heard within `silence_ns`, or if it is too early to tell. */
static bool quorum_check_hears(const struct quorum_check *r, uint64_t id, int64_t silence_ns)
{
	if (r->listened_ns - r->paused_ns < silence_ns)
		return true;
	for (uint32_t i = 0; i < QUORUM_CHECK_VOTERS_MAX; i++)
		if (r->of[i].id == id)
			return r->listened_ns - r->of[i].heard_ns < silence_ns;
	return false;
}

static bool quorum_check_majority(const struct quorum_check *r, const uint64_t *voters,
				  uint32_t count, uint64_t self, int64_t silence_ns)
{
	uint32_t heard = 0;

	for (uint32_t i = 0; i < count; i++)
		heard += voters[i] == self || quorum_check_hears(r, voters[i], silence_ns);
	return heard > count / 2;
}

static bool quorum_check_silent(const struct quorum_check *r, const struct raft_members *m,
				uint64_t self, int64_t silence_ns)
{
	return !quorum_check_majority(r, m->voters, m->voters_count, self, silence_ns) ||
	       (m->outgoing_count > 0 &&
		!quorum_check_majority(r, m->outgoing, m->outgoing_count, self, silence_ns));
}

bool quorum_check_lost(const struct quorum_check *r, const struct raft_members *m, uint64_t self,
		       uint32_t election_ms)
{
	int64_t silence_ns = QUORUM_CHECK_SILENCE_NS + (int64_t)election_ms * 1000000;

	return m->voters_count > 0 && quorum_check_silent(r, m, self, silence_ns);
}

/* Counts the nodes heard from after `since_ns`: only the node `id`, or all if `id` is 0. */
static uint32_t quorum_check_count_since(const struct quorum_check *r, uint64_t id,
					 int64_t since_ns)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < QUORUM_CHECK_VOTERS_MAX; i++)
		count += r->of[i].id != 0 && (id == 0 || r->of[i].id == id) &&
			 r->of[i].at_ns > since_ns;
	return count;
}

static bool quorum_check_majority_since(const struct quorum_check *r, const uint64_t *voters,
					uint32_t count, uint64_t self, int64_t since_ns)
{
	uint32_t heard = 0;

	for (uint32_t i = 0; i < count; i++)
		heard += voters[i] == self || quorum_check_count_since(r, voters[i], since_ns) > 0;
	return count == 0 || heard > count / 2;
}

/* Returns true if no majority was heard for `timeout_ns`. While `m` has no voters, hearing any
 * `strangers` nodes counts as a majority. */
bool quorum_check_timed_out(const struct quorum_check *r, const struct raft_members *m,
			    uint64_t self, uint32_t strangers, int64_t timeout_ns)
{
	int64_t since_ns =
		r->now_ns -
		(timeout_ns > QUORUM_CHECK_SILENCE_NS ? timeout_ns : QUORUM_CHECK_SILENCE_NS);

	if (r->resumed_ns > since_ns)
		return false;
	if (m->voters_count == 0)
		return quorum_check_count_since(r, 0, since_ns) < strangers;
	/* After a short pause of this process, first read the frames that have queued up. */
	if (!quorum_check_silent(r, m, self, LISTEN_MIN_NS))
		return false;
	return !quorum_check_majority_since(r, m->voters, m->voters_count, self, since_ns) ||
	       !quorum_check_majority_since(r, m->outgoing, m->outgoing_count, self, since_ns);
}

void quorum_check_restart(struct quorum_check *r)
{
	r->resumed_ns = r->now_ns;
}
