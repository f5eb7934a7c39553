/* Rejects forged and replayed requests over TCP. Each client gets a randomly named session, and
 * numbers its encrypted (sealed) requests; each number is accepted only once. A large request
 * arrives in pieces (parts), which its session buffers. */
#include "store/endpoint/replay_guard.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "store/client/channel.h"
#include "store/protocol/protocol.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The session of one TCP client, within which its requests are numbered. The first four bytes of
 * the session's name are its index in the session table. */
struct rpc_session {
	uint8_t name[SEALED_SESSION_BYTES];
	/* The sequence number of the last request that was accepted in this session. */
	uint64_t seq;
	/* A logical timestamp of the session's last use, by which the least recently used session
	 * is evicted. It is the count of messages that the endpoint had received by then. 0 marks a
	 * free slot. */
	uint64_t used;
	int64_t used_ns; /* The session was created or last used at this monotonic time. */
	struct writer parts;
};

struct replay_guard {
	const struct secret *secret;
	uint64_t messages;
	/* The longest time that a request may be in transit, or 0 for no limit. */
	int64_t delay_ns_max;
	/* The total size of the `parts` of all sessions. */
	size_t parts_bytes;
	struct rpc_session sessions[REPLAY_GUARD_SESSIONS];
};

struct replay_guard *replay_guard_new(const struct secret *secret)
{
	struct replay_guard *g = xcalloc(1, sizeof(*g));

	g->secret = secret;
	return g;
}

void replay_guard_limit_delay(struct replay_guard *g, int64_t delay_ns)
{
	g->delay_ns_max = delay_ns;
}

static void evict_session(struct replay_guard *g, struct rpc_session *s)
{
	g->parts_bytes -= s->parts.size;
	writer_free(&s->parts);
	*s = (struct rpc_session){0};
}

void replay_guard_free(struct replay_guard *g)
{
	for (uint32_t i = 0; g && i < REPLAY_GUARD_SESSIONS; i++)
		evict_session(g, &g->sessions[i]);
	free(g);
}

static struct rpc_session *find_rpc_session(struct replay_guard *g, const uint8_t *name)
{
	uint32_t slot;

	memcpy(&slot, name, sizeof(slot)); /* A session's name begins with its index. */
	if (slot >= REPLAY_GUARD_SESSIONS)
		return NULL;
	struct rpc_session *s = &g->sessions[slot];
	return s->used > 0 && secret_equal(s->name, name, SEALED_SESSION_BYTES) ? s : NULL;
}

/* Creates a session in a free slot, or else in that of the least recently used session. */
static struct rpc_session *new_rpc_session(struct replay_guard *g)
{
	uint32_t oldest = 0;

	for (uint32_t i = 1; i < REPLAY_GUARD_SESSIONS && g->sessions[oldest].used > 0; i++)
		if (g->sessions[i].used < g->sessions[oldest].used)
			oldest = i;
	struct rpc_session *s = &g->sessions[oldest];
	evict_session(g, s);
	s->used = g->messages;
	s->used_ns = clock_mono_ns();
	secret_random(s->name, sizeof(s->name));
	memcpy(s->name, &oldest, sizeof(oldest)); /* The name begins with the index. */
	return s;
}

/* Builds the reply to a message that failed authentication. The reply is not encrypted, because the
 * client lacks the secret key. A client trusts such a reply only during its handshake. */
static enum replay_guard_verdict reject_unsealed(struct writer *reply, const char *text)
{
	writer_clear(reply);
	response_encode_head(reply,
			     &(struct response){.error = -EACCES, .text = {text, strlen(text)}});
	return REPLAY_GUARD_REFUSED;
}

/* Creates a session, and builds the encrypted reply that tells the client its name. */
static enum replay_guard_verdict
reply_new_session(struct replay_guard *g, const struct sealed_head *received, struct writer *reply)
{
	struct sealed_head h = {.kind = SEALED_SESSION};

	memcpy(h.session, new_rpc_session(g)->name, sizeof(h.session));
	sealed_encode(g->secret, &h, received->nonce, (struct span){NULL, 0},
		      (struct span){NULL, 0}, reply);
	return REPLAY_GUARD_REPLY;
}

/* Returns the least recently used session that holds a partial request. */
static struct rpc_session *oldest_session_with_parts(struct replay_guard *g)
{
	struct rpc_session *s = NULL;

	for (uint32_t i = 0; i < REPLAY_GUARD_SESSIONS; i++)
		if (g->sessions[i].parts.size > 0 && (!s || g->sessions[i].used < s->used))
			s = &g->sessions[i];
	return s;
}

/* Buffers one piece of a request that is too large for one message. If the buffered pieces exceed
 * their memory limit, a client's whole session is evicted, never a single piece. So a request with
 * a missing piece is never executed. */
static enum replay_guard_verdict accept_part(struct replay_guard *g, struct rpc_session *s,
					     const struct sealed_head *received, struct span piece,
					     struct writer *reply)
{
	struct sealed_head h = {.kind = SEALED_ANSWER, .seq = received->seq};

	if (s->parts.size + piece.size > PROTOCOL_MESSAGE_MAX) {
		evict_session(g, s);
		return reply_new_session(g, received, reply);
	}
	writer_raw(&s->parts, piece.data, piece.size);
	g->parts_bytes += piece.size;
	while (g->parts_bytes > REPLAY_GUARD_PARTS_BYTES_MAX)
		evict_session(g, oldest_session_with_parts(g));
	memcpy(h.session, received->session, sizeof(h.session));
	sealed_encode(g->secret, &h, received->nonce, (struct span){NULL, 0},
		      (struct span){NULL, 0}, reply);
	return REPLAY_GUARD_REPLY;
}

/* Accepts an authenticated request unless it is a replay. If its session is unknown, or the request
 * was delayed too long, it is not executed, and the client gets a new session. */
static enum replay_guard_verdict accept_request(struct replay_guard *g,
						const struct sealed_head *received,
						struct span body, struct writer *reply)
{
	struct rpc_session *s = find_rpc_session(g, received->session);

	if (!s)
		return reply_new_session(g, received, reply);
	if (received->seq <= s->seq)
		return REPLAY_GUARD_REPLAYED;
	/* Compute a lower bound for the time that the network has delayed this request. A client
	 * sends a session's first request immediately, and each later request within
	 * CHANNEL_IDLE_NS of the previous one. Any time beyond that was spent in transit. */
	int64_t now_ns = clock_mono_ns();
	int64_t delay_ns = now_ns - s->used_ns - (s->seq == 0 ? 0 : CHANNEL_IDLE_NS);
	if (g->delay_ns_max > 0 && delay_ns > g->delay_ns_max) {
		evict_session(g, s);
		return reply_new_session(g, received, reply);
	}
	s->used_ns = now_ns;
	s->seq = received->seq;
	s->used = g->messages;
	return received->kind == SEALED_PART ? accept_part(g, s, received, body, reply)
					     : REPLAY_GUARD_PASS;
}

/* Returns the earlier pieces of the request that has just been accepted. The caller frees them. */
struct writer replay_guard_take_parts(struct replay_guard *g, const struct sealed_head *received)
{
	struct rpc_session *s = find_rpc_session(g, received->session);
	struct writer parts = s ? s->parts : (struct writer){0};

	if (s)
		s->parts = (struct writer){0};
	g->parts_bytes -= parts.size;
	return parts;
}

enum replay_guard_verdict replay_guard_check(struct replay_guard *g, uint8_t *message, size_t size,
					     struct sealed_head *received, struct span *body,
					     struct writer *reply)
{
	*received = (struct sealed_head){0};
	if (!is_sealed((struct span){message, size}))
		return reject_unsealed(reply,
				       "this node accepts only requests that are authenticated "
				       "with the cluster's secret (--secret FILE)");
	g->messages++;
	if (sealed_decode(g->secret, message, size, NULL, received, body))
		return reject_unsealed(reply, "the request uses another secret, or was altered in "
					      "transit; check --secret");
	return received->kind == SEALED_HELLO ? reply_new_session(g, received, reply)
					      : accept_request(g, received, *body, reply);
}

/* Encrypts the response `head` + `rest` into `out`, or returns false if the request was plain. */
bool replay_guard_seal(const struct replay_guard *g, const struct sealed_head *received,
		       struct span head, struct span rest, struct writer *out)
{
	struct sealed_head h = {.kind = SEALED_ANSWER, .seq = received->seq};

	if (received->kind == 0)
		return false;
	memcpy(h.session, received->session, sizeof(h.session));
	sealed_encode(g->secret, &h, received->nonce, head, rest, out);
	return true;
}
