/* links.c: derives the state of each connection from the transport's counters. */
#include "store/health/links.h"

/* A failed connection or a rejected frame counts for this long. */
#define RECENT_NS INT64_C(4000000000)
/* The transport reconnects to a silent member. A connection counts as up during so short a gap. */
#define GAP_NS INT64_C(1200000000)

/* Stores the counter's new value, and returns true if the counter has risen recently. */
static bool counter_rises(struct link_counter *c, uint64_t count, int64_t now_ns)
{
	if (count > c->count)
		c->rose_ns = now_ns;
	c->count = count;
	return c->rose_ns != 0 && now_ns - c->rose_ns < RECENT_NS;
}

/* Guesses why a connected member is not heard, from the kinds of frames rejected recently. */
static enum link_state link_blame(struct link_monitor *m, struct peer_net *net, int64_t now_ns)
{
	struct peer_stats stats;

	peer_net_stats(net, &stats);
	bool forged = counter_rises(&m->forged, stats.forged, now_ns);
	bool unsealed = counter_rises(&m->unsealed, stats.unsealed, now_ns);
	bool foreign = counter_rises(&m->foreign, stats.foreign, now_ns);
	if (forged)
		return LINK_WRONG_SECRET;
	if (unsealed)
		return LINK_SECRET_MISSING;
	return foreign ? LINK_OTHER_CLUSTER : LINK_CONNECTED;
}

/* Adds a sample to the history. Returns true if at least 10 of the last 64 were bad, including one
 * of the last 16. That ignores a single burst, and a problem that is over. */
static bool sample_is_persistent(uint64_t *history, bool bad)
{
	*history = *history << 1 | bad;
	return __builtin_popcountll(*history) >= 10 && (uint16_t)*history != 0;
}

/* Returns true if 2 % of the packets between two samples were lost. TCP itself causes some loss
 * when it fills a line. */
static bool has_lost_packets(const struct peer_link *before, const struct peer_link *now)
{
	return now->packets_lost > before->packets_lost &&
	       now->packets_lost - before->packets_lost > (now->packets - before->packets) / 50;
}

struct link_report link_monitor_sample(struct link_monitor *m, struct peer_net *net, uint32_t index,
				       uint64_t id, bool heard, int64_t now_ns)
{
	struct link_history *h = &m->of[index];
	struct link_report r = {.id = id, .heard = heard};
	struct peer_link link;
	enum link_state blamed = link_blame(m, net, now_ns);

	if (h->id != id)
		*h = (struct link_history){.id = id};
	if (!peer_net_link(net, id, &link))
		return r;
	r.lossy = sample_is_persistent(&h->lossy, has_lost_packets(&h->last, &link));
	r.slow = sample_is_persistent(&h->slow, link.round_trip_ms >= LINK_SLOW_MS);
	h->last = link;
	bool fails = counter_rises(&h->errors, link.connect_errors, now_ns);
	if (link.connected)
		h->connected_ns = now_ns;
	if (h->connected_ns != 0 && now_ns - h->connected_ns < GAP_NS)
		r.state = heard ? LINK_CONNECTED : blamed;
	else if (link.unresolved)
		r.state = LINK_UNRESOLVED;
	else
		r.state = fails ? LINK_REFUSED : LINK_NO_ANSWER;
	return r;
}

const char *link_state_text(uint8_t state)
{
	static const char *const texts[LINK_STATES] = {
		[LINK_UNKNOWN] = "",
		[LINK_CONNECTED] = "its port is open, but none of its messages arrive",
		[LINK_UNRESOLVED] = "its host name does not resolve",
		[LINK_REFUSED] = "connection refused, or no route to it",
		[LINK_NO_ANSWER] = "no answer from its address",
		[LINK_WRONG_SECRET] = "wrong key: its secret= differs",
		[LINK_SECRET_MISSING] = "wrong key: it runs 0.9.0 or older without secret=",
		[LINK_OTHER_CLUSTER] = "it belongs to another cluster"};

	return state < LINK_STATES ? texts[state] : "";
}
