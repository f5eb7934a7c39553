/*
 * balance.h: chooses the endpoint for the next request. The module is pure: the caller supplies the
 * time and a random seed.
 *
 * An endpoint that has failed is skipped during a back-off. The back-off starts at
 * BALANCE_BACKOFF_NS and doubles up to BALANCE_BACKOFF_MAX_NS. Afterwards the endpoint gets one
 * request at a time until a request succeeds. If all endpoints have failed, the balancer picks the
 * endpoint whose back-off ends first.
 */
#ifndef TALLY_STORE_CLIENT_BALANCE_H
#define TALLY_STORE_CLIENT_BALANCE_H

#include <stdbool.h>
#include <stdint.h>

#define BALANCE_ENDPOINTS_MAX 64
#define BALANCE_BACKOFF_NS INT64_C(500000000)
#define BALANCE_BACKOFF_MAX_NS INT64_C(10000000000)

enum balance_policy {
	BALANCE_ROUND_ROBIN,
	BALANCE_RANDOM,
	/* Picks the endpoint with the fewest requests in flight. Ties are broken by round robin. */
	BALANCE_LEAST_CONNECTIONS,
	/* Smooth weighted round robin: each endpoint gets requests in proportion to its weight. */
	BALANCE_WEIGHTED
};

/* Parses round_robin, random, least_connections or weighted. Returns -EINVAL otherwise. */
int balance_policy_parse(const char *text, enum balance_policy *out);

struct balance_endpoint {
	uint32_t weight;
	uint32_t outstanding;
	/*
	 * The counter of weighted round robin. Each pick adds the endpoint's weight to it. The
	 * picked endpoint then loses the sum of all weights.
	 */
	int64_t credit;
	uint32_t failures; /* The number of consecutive failures of this endpoint. */
	/* The balancer skips the endpoint until this time, if `failures` is above 0. */
	int64_t until_ns;
	bool trial; /* True while a request probes whether the failed endpoint has recovered. */
};

struct balance {
	enum balance_policy policy;
	unsigned count;
	unsigned cursor; /* The index of the endpoint that round robin tries next. */
	uint64_t random;
	struct balance_endpoint endpoints[BALANCE_ENDPOINTS_MAX];
};

/* Initializes a balancer for 1 to BALANCE_ENDPOINTS_MAX endpoints. All weights must be above 0. The
 * seed chooses the first endpoint of round robin, and feeds the random policy. */
void balance_init(struct balance *b, enum balance_policy policy, const uint32_t *weights,
		  unsigned count, uint64_t seed);
/* Returns the endpoint for the next request: a healthy one by the policy, or else the one whose
 * back-off ends first. Bit i of `avoid` excludes endpoint i, unless no other endpoint is left. */
unsigned balance_pick(struct balance *b, uint64_t avoid, int64_t now_ns);
/* Records that endpoint i gets a request. If it has failed before, this one is a probe (trial). */
void balance_started(struct balance *b, unsigned i, int64_t now_ns);
/* Records that a request to endpoint i has ended, with any result. */
void balance_finished(struct balance *b, unsigned i);
/* Records that endpoint i could not serve a request, and doubles its back-off. The failure of a
 * probe (trial) counts even during a back-off. */
void balance_failed(struct balance *b, unsigned i, int64_t now_ns);
/* Records that endpoint i has served a request. A regular error reply counts as served. */
void balance_ok(struct balance *b, unsigned i);

#endif
