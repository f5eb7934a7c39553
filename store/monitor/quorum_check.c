#include "store/monitor/quorum_check.h"

/* A turn of the loop that takes longer counts as one of this length. */
#define TURN_NS INT64_C(100000000)
/* The loop sleeps for a second at most. */
#define PAUSE_NS INT64_C(1200000000)

void reach_tick(struct reach *r, int64_t now_ns)
{
	int64_t turn_ns = now_ns - r->now_ns;

	if (turn_ns > PAUSE_NS || r->now_ns == 0)
		r->resumed_ns = now_ns;
	r->now_ns = now_ns;
	r->listened_ns += turn_ns < TURN_NS ? turn_ns : TURN_NS;
	if (turn_ns > PAUSE_NS)
		r->paused_ns = r->listened_ns;
}

/* Takes the place of the member that was silent for the longest time, if it has none. */
void reach_hear(struct reach *r, uint64_t id)
{
	uint32_t at = 0;

	for (uint32_t i = 0; i < REACH_VOTERS_MAX && r->of[at].id != id; i++)
		if (r->of[i].id == id || r->of[i].heard_ns < r->of[at].heard_ns)
			at = i;
	r->of[at].id = id;
	r->of[at].heard_ns = r->listened_ns;
	r->of[at].at_ns = r->now_ns;
}

static bool reach_hears(const struct reach *r, uint64_t id, int64_t silence_ns)
{
	if (r->listened_ns - r->paused_ns < silence_ns)
		return true;
	for (uint32_t i = 0; i < REACH_VOTERS_MAX; i++)
		if (r->of[i].id == id)
			return r->listened_ns - r->of[i].heard_ns < silence_ns;
	return false;
}

static bool reach_majority(const struct reach *r, const uint64_t *voters, uint32_t count,
			   uint64_t self, int64_t silence_ns)
{
	uint32_t heard = 0;

	for (uint32_t i = 0; i < count; i++)
		heard += voters[i] == self || reach_hears(r, voters[i], silence_ns);
	return heard > count / 2;
}

bool reach_lost(const struct reach *r, const struct raft_members *m, uint64_t self,
		uint32_t election_ms)
{
	int64_t silence_ns = REACH_SILENCE_NS + (int64_t)election_ms * 1000000;

	if (m->voters_count == 0)
		return false;
	return !reach_majority(r, m->voters, m->voters_count, self, silence_ns) ||
	       (m->outgoing_count > 0 &&
		!reach_majority(r, m->outgoing, m->outgoing_count, self, silence_ns));
}

/* Counts the nodes that were heard after `since_ns`. With id 0, every node counts. */
static uint32_t reach_count_since(const struct reach *r, uint64_t id, int64_t since_ns)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < REACH_VOTERS_MAX; i++)
		count += r->of[i].id != 0 && (id == 0 || r->of[i].id == id) &&
			 r->of[i].at_ns > since_ns;
	return count;
}

static bool reach_majority_since(const struct reach *r, const uint64_t *voters, uint32_t count,
				 uint64_t self, int64_t since_ns)
{
	uint32_t heard = 0;

	for (uint32_t i = 0; i < count; i++)
		heard += voters[i] == self || reach_count_since(r, voters[i], since_ns) > 0;
	return count == 0 || heard > count / 2;
}

bool reach_timed_out(const struct reach *r, const struct raft_members *m, uint64_t self,
		     uint32_t strangers, int64_t timeout_ns)
{
	int64_t since_ns =
		r->now_ns - (timeout_ns > REACH_SILENCE_NS ? timeout_ns : REACH_SILENCE_NS);

	if (r->resumed_ns > since_ns)
		return false;
	if (m->voters_count == 0)
		return reach_count_since(r, 0, since_ns) < strangers;
	return !reach_majority_since(r, m->voters, m->voters_count, self, since_ns) ||
	       !reach_majority_since(r, m->outgoing, m->outgoing_count, self, since_ns);
}

void reach_restart(struct reach *r)
{
	r->resumed_ns = r->now_ns;
}
