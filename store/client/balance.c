/* Chooses the node (endpoint) for a client's next request, and backs off exponentially from those
 * that have failed. Sets of endpoints, such as `among` and `avoid`, are bit masks. A trial is a
 * request that tests a failed endpoint. */
#include "store/client/balance.h"

#include "base/assertion.h"

#include <errno.h>
#include <string.h>

int balance_policy_parse(const char *text, enum balance_policy *out)
{
	static const char *const names[] = {"round_robin", "random", "least_connections",
					    "weighted"};

	for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		if (strcasecmp(text, names[i]) == 0) {
			*out = (enum balance_policy)i;
			return 0;
		}
	}
	return -EINVAL;
}

/* Returns the next pseudo-random number. The generator is splitmix64. */
static uint64_t random_next(uint64_t *state)
{
	uint64_t z = (*state += UINT64_C(0x9e3779b97f4a7c15));
	z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
	return z ^ (z >> 31);
}

static uint64_t balance_bit(unsigned i)
{
	return UINT64_C(1) << i;
}

static unsigned pick_round_robin(struct balance *b, uint64_t among)
{
	while (!(among & balance_bit(b->cursor)))
		b->cursor = (b->cursor + 1) % b->count;
	unsigned picked = b->cursor;
	b->cursor = (b->cursor + 1) % b->count;
	return picked;
}

static unsigned pick_random(struct balance *b, uint64_t among)
{
	unsigned nth = (unsigned)(random_next(&b->random) % (unsigned)__builtin_popcountll(among));

	while (nth-- > 0)
		among &= among - 1; /* Clear the lowest set bit. */
	return (unsigned)__builtin_ctzll(among);
}

/* Picks the endpoint with the fewest requests in flight, and breaks ties by round robin. */
static unsigned pick_least(struct balance *b, uint64_t among)
{
	uint64_t least = 0;
	uint32_t fewest = UINT32_MAX;

	for (unsigned i = 0; i < b->count; i++) {
		if (!(among & balance_bit(i)) || b->endpoints[i].outstanding > fewest)
			continue;
		if (b->endpoints[i].outstanding < fewest)
			least = 0;
		fewest = b->endpoints[i].outstanding;
		least |= balance_bit(i);
	}
	return pick_round_robin(b, least);
}

/* Smooth weighted round robin: adds each weight to its endpoint's credit, picks the highest credit,
 * and subtracts the total weight from that one. */
static unsigned pick_weighted(struct balance *b, uint64_t among)
{
	int64_t total = 0;
	int best = -1;

	for (unsigned i = 0; i < b->count; i++) {
		if (!(among & balance_bit(i)))
			continue;
		struct balance_endpoint *e = &b->endpoints[i];
		e->credit += e->weight;
		total += e->weight;
		if (best < 0 || e->credit > b->endpoints[best].credit)
			best = (int)i;
	}
	ASSERT(best >= 0);
	b->endpoints[best].credit -= total;
	return (unsigned)best;
}

static unsigned pick_among(struct balance *b, uint64_t among)
{
	ASSERT(among);
	switch (b->policy) {
	case BALANCE_RANDOM:
		return pick_random(b, among);
	case BALANCE_LEAST_CONNECTIONS:
		return pick_least(b, among);
	case BALANCE_WEIGHTED:
		return pick_weighted(b, among);
	case BALANCE_ROUND_ROBIN:
		break;
	}
	return pick_round_robin(b, among);
}

/* Returns the endpoint whose back-off ends first, or -1 if the set `among` is empty. */
static int pick_earliest(const struct balance *b, uint64_t among)
{
	int best = -1;

	for (unsigned i = 0; i < b->count; i++) {
		if ((among & balance_bit(i)) &&
		    (best < 0 || b->endpoints[i].until_ns < b->endpoints[best].until_ns))
			best = (int)i;
	}
	return best;
}

void balance_init(struct balance *b, enum balance_policy policy, const uint32_t *weights,
		  unsigned count, uint64_t seed)
{
	ASSERT(count > 0 && count <= BALANCE_ENDPOINTS_MAX);
	*b = (struct balance){.policy = policy,
			      .count = count,
			      .cursor = (unsigned)(seed % count),
			      .random = seed};
	uint64_t total = 0;
	for (unsigned i = 0; i < count; i++) {
		ASSERT(weights[i] > 0);
		b->endpoints[i].weight = weights[i];
		total += weights[i];
	}
	if (policy != BALANCE_WEIGHTED)
		return;
	/* Start at a random point of the cycle, so that short-lived clients spread their load. */
	for (uint64_t turns = seed % total; turns > 0; turns--)
		balance_pick(b, 0, 0); /* Avoid none; the time does not matter yet. */
}

/* Picks a healthy endpoint, else the first to leave its back-off. Ignores an `avoid` of all. */
unsigned balance_pick(struct balance *b, uint64_t avoid, int64_t now_ns)
{
	uint64_t all = b->count == 64 ? UINT64_MAX : balance_bit(b->count) - 1;
	uint64_t healthy = 0;

	for (unsigned i = 0; i < b->count; i++) {
		if (b->endpoints[i].failures == 0 || b->endpoints[i].until_ns <= now_ns)
			healthy |= balance_bit(i);
	}
	if (healthy & ~avoid)
		return pick_among(b, healthy & ~avoid);
	int earliest = pick_earliest(b, all & ~avoid);
	if (earliest >= 0)
		return (unsigned)earliest;
	return healthy ? pick_among(b, healthy) : (unsigned)pick_earliest(b, all);
}

static int64_t backoff_ns(uint32_t failures)
{
	int64_t ns = BALANCE_BACKOFF_NS;

	for (uint32_t i = 1; i < failures && ns < BALANCE_BACKOFF_MAX_NS; i++)
		ns *= 2;
	return ns < BALANCE_BACKOFF_MAX_NS ? ns : BALANCE_BACKOFF_MAX_NS;
}

void balance_started(struct balance *b, unsigned i, int64_t now_ns)
{
	struct balance_endpoint *e = &b->endpoints[i];

	ASSERT(i < b->count);
	e->outstanding++;
	/* This request tests whether an endpoint that has failed works again. Other requests avoid
	 * the endpoint meanwhile. */
	if (e->failures > 0) {
		e->trial = true;
		e->until_ns = now_ns + backoff_ns(e->failures);
	}
}

void balance_finished(struct balance *b, unsigned i)
{
	ASSERT(i < b->count && b->endpoints[i].outstanding > 0);
	b->endpoints[i].outstanding--;
}

void balance_failed(struct balance *b, unsigned i, int64_t now_ns)
{
	struct balance_endpoint *e = &b->endpoints[i];

	ASSERT(i < b->count);
	/* Concurrent requests that fail together count as one failure of the endpoint. */
	if (e->failures > 0 && e->until_ns > now_ns && !e->trial)
		return;
	e->trial = false;
	e->failures++;
	e->until_ns = now_ns + backoff_ns(e->failures);
}

void balance_ok(struct balance *b, unsigned i)
{
	ASSERT(i < b->count);
	b->endpoints[i].failures = 0;
	b->endpoints[i].trial = false;
}
