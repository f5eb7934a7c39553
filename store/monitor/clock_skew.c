/* The payload of a PEER_CLOCK frame (little-endian): i64 asked_ns, i64 wall_ns, neither below 0.
 * Valid if no byte is left over. */
#include "store/monitor/clock_skew.h"

#include <errno.h>
#include <stdlib.h>

#define ROUND_TRIP_MAX_NS INT64_C(1000000000)

void clocks_encode(struct writer *w, const struct clocks_note *note)
{
	writer_u64(w, (uint64_t)note->asked_ns);
	writer_u64(w, (uint64_t)note->wall_ns);
}

int clocks_decode(struct span frame, struct clocks_note *out)
{
	struct reader r = reader_over(frame.data, frame.size);
	struct clocks_note note = {.asked_ns = (int64_t)reader_u64(&r)};
	note.wall_ns = (int64_t)reader_u64(&r);
	if (!reader_done(&r) || note.asked_ns < 0 || note.wall_ns < 0)
		return -EBADMSG;
	*out = note;
	return 0;
}

/* With id 0: a free place. */
static const struct clocks_member *clocks_find(const struct clocks *c, uint64_t id)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (c->members[i].id == id)
			return &c->members[i];
	return NULL;
}

void clocks_hear(struct clocks *c, uint64_t from, const struct clocks_note *answer, int64_t mono_ns)
{
	int64_t round_trip_ns = mono_ns - answer->asked_ns;
	if (round_trip_ns < 0 || round_trip_ns > ROUND_TRIP_MAX_NS)
		return;
	const struct clocks_member *place = clocks_find(c, from);
	if (!place)
		place = clocks_find(c, 0);
	if (place)
		c->members[place - c->members] =
			(struct clocks_member){from, answer->wall_ns + round_trip_ns / 2 - mono_ns};
}

void clocks_keep(struct clocks *c, const struct raft_members *members)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (!raft_members_has(members, c->members[i].id))
			c->members[i].id = 0;
}

bool clocks_of(const struct clocks *c, uint64_t id, int64_t mono_ns, int64_t *wall_ns)
{
	const struct clocks_member *m = clocks_find(c, id);
	if (m)
		*wall_ns = mono_ns + m->ahead_ns;
	return m != NULL;
}

static int earlier(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

bool clocks_agree(const struct clocks *c, const struct raft_members *members, uint64_t self,
		  struct clocks_now now, int64_t *least_ns, int64_t *most_ns)
{
	int64_t times[RAFT_MEMBERS_MAX + 1] = {now.wall_ns};
	uint32_t all = 1, heard = 1;
	for (uint32_t i = 0; i < members->voters_count; i++) {
		if (members->voters[i] == self)
			continue;
		all++;
		heard += clocks_of(c, members->voters[i], now.mono_ns, &times[heard]);
	}
	uint32_t majority = all / 2 + 1;
	if (heard < majority)
		return false;
	qsort(times, heard, sizeof(times[0]), earlier);
	*least_ns = times[heard - majority];
	*most_ns = times[majority - 1];
	return true;
}

int64_t clocks_date(int64_t agreed_ns, int64_t own_ns)
{
	return llabs(own_ns - agreed_ns) <= ROUND_TRIP_MAX_NS / 2 ? own_ns : agreed_ns;
}
