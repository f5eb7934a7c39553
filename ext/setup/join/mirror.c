/* Both sides of a mirror's join. The new machine sends one message (the knock) with a MAC made from
 * its token, and the member answers with the mirror's secret, encrypted. If the MAC is wrong, it
 * answers only with the magic bytes "tlyJ". A mirror is a read-only copy that is not in Raft. */
#include "ext/setup/join/mirror.h"

#include "base/clock.h"
#include "base/host_port.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/endpoint/upstreams.h"

#include <endian.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#define GREETING_BYTES 8u
#define REQUEST_ID_BYTES 4u
/* After this refusal, the new machine sends the same knock again. */
#define ASK_AGAIN "the member is still busy with the token: see tallyctl status"
#define ASK_AGAIN_MS 50

/* --- the member --- */

/* Appends the mirror's secret, derived from the cluster's by the steps (tickets) in the token. A
 * key rotation has two secrets (twins). Returns NULL, or the reason for a refusal. */
static const char *format_keys(const struct secret *secret, struct mvcc *m,
			       const struct token_terms *terms, struct writer *out)
{
	const struct span tickets = {terms->tickets, terms->tickets_size};
	struct keyring *keyring = keyring_of_member(secret);
	struct mirror_secret keys[SECRET_KEYS_MAX];
	const unsigned count = keyring_secrets(keyring, keys);
	struct labels revoked = {0};
	const char *refusal = NULL;

	if (mirror_secret_descend_twin(&keys[0], count > 1 ? &keys[1] : NULL, tickets) != 0 ||
	    labels_load(m, &revoked) != 0)
		refusal =
			"the member cannot derive the key: run tallyctl token --mirror LABEL again";
	else if (labels_revoked(&revoked, &keys[0].grant.label))
		refusal = "the token's label was revoked: run tallyctl token --mirror LABEL on a "
			  "member";
	for (unsigned i = 0; !refusal && i < count; i++)
		mirror_secret_format(&keys[i], out);
	labels_done(&revoked);
	keyring_secrets_wipe(keys);
	keyring_free(keyring);
	return refusal;
}

static void list_upstreams(struct store *s, char out[JOIN_OPTIONS_BYTES])
{
	struct upstreams u;

	upstreams_collect(s, &u);
	for (unsigned i = 0; i < u.count; i++)
		snprintf(out + strlen(out), JOIN_OPTIONS_BYTES - strlen(out), "%s%s", i ? "/" : "",
			 u.addresses[i]);
}

/* Returns NULL if the token is valid, or else the reason, which may be to ask again shortly. */
static const char *token_refusal(const struct join_gate *gate, const struct knock *k)
{
	if (token_expired(&k->terms, clock_wall_ns()))
		return "the token has expired: run tallyctl token --mirror LABEL on a member";
	const int error = gate->pass(gate->ctx, k); /* Consumes a single-use token. */
	if (error == -ENOENT)
		return JOIN_MIRROR_TOKEN_GONE;
	return error ? ASK_AGAIN : NULL;
}

/* Encodes a refusal, or what the mirror needs to start. `voters` lists the nodes to fetch from. */
static void encode_reply(const struct join_offer *offer, const struct join_gate *gate,
			 struct store *s, const struct knock *k, struct writer *out)
{
	struct admit_reply reply = {0};
	struct store_status status;
	struct writer key = {0};
	const char *refusal = token_refusal(gate, k);

	if (!refusal)
		refusal = format_keys(offer->secret, store_mvcc(s), &k->terms, &key);
	if (refusal) {
		snprintf(reply.refusal, sizeof(reply.refusal), "%s", refusal);
	} else {
		reply.secret = span_of_writer(&key);
		snprintf(reply.mountpoint, sizeof(reply.mountpoint), "%s", offer->mountpoint);
		snprintf(reply.options, sizeof(reply.options), "%s", offer->options);
		list_upstreams(s, reply.voters);
		store_status(s, &status);
		reply.cluster_id = status.cluster_id;
	}
	admit_reply_encode(out, &reply);
	writer_wipe(&key);
}

void join_mirror_answer(const struct join_offer *offer, const struct join_gate *gate,
			struct store *s, struct span message, struct writer *out)
{
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct writer reply = {0};
	struct session session;
	struct knock k;

	writer_clear(out);
	if (handshake_check_mirror(offer->secret, message, &k) != 0 ||
	    handshake_answer(&k, hello, &session) != 0) {
		store_count_refused(s, REFUSED_UNAUTHENTICATED);
		writer_raw(out, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES);
		return;
	}
	encode_reply(offer, gate, s, &k, &reply);
	writer_raw(out, hello, sizeof(hello));
	session_seal(&session, span_of_writer(&reply), out);
	explicit_bzero(&session, sizeof(session));
	writer_wipe(&reply);
}

/* --- the new machine --- */

/* Sends the knock as a nanomsg REQ socket (protocol 0x30) would: a greeting, a big-endian length,
 * and a request id, whose top bit marks the end of the routing header. */
static int send_knock(struct join_conn *c, struct span knock)
{
	static const uint8_t greeting[GREETING_BYTES] = {0, 'S', 'P', 0, 0, 0x30, 0, 0};
	static const uint8_t request_id[REQUEST_ID_BYTES] = {0x80, 0, 0, 1};
	struct writer w = {0};

	writer_raw(&w, greeting, sizeof(greeting));
	writer_u64(&w, 0); /* The length, filled in below. */
	const size_t begin = w.size;
	writer_raw(&w, request_id, sizeof(request_id));
	writer_raw(&w, knock.data, knock.size);
	const uint64_t size = htobe64(w.size - begin);
	memcpy(w.data + GREETING_BYTES, &size, sizeof(size));
	int error = join_conn_write(c, w.data, w.size);
	writer_free(&w);
	return error;
}

/* Reads a nanomsg REP socket's answer into c->received, skipping its greeting and request id. */
static int receive_answer(struct join_conn *c)
{
	uint8_t head[GREETING_BYTES + sizeof(uint64_t) + REQUEST_ID_BYTES];
	uint64_t size;
	int error = join_conn_read(c, head, sizeof(head));

	if (error)
		return error;
	memcpy(&size, head + GREETING_BYTES, sizeof(size));
	size = be64toh(size) - REQUEST_ID_BYTES;
	if (size == 0 || size > JOIN_MESSAGE_MAX)
		return -EPROTO;
	return join_conn_read(c, writer_reserve(&c->received, size), size);
}

/* Completes the handshake, and decrypts the member's reply. Returns -EPERM if that is a refusal. */
static int open_answer(struct join_conn *c, struct handshake *h, struct admit_reply *out)
{
	uint8_t *answer = c->received.data;
	struct span reply;

	if (c->received.size < HANDSHAKE_HELLO_BYTES ||
	    handshake_finish(h, answer, &c->session) != 0 ||
	    session_open(&c->session, answer + HANDSHAKE_HELLO_BYTES,
			 c->received.size - HANDSHAKE_HELLO_BYTES, &reply) != 0)
		return -EACCES;
	if (admit_reply_decode(reply, out) != 0)
		return -EPROTO;
	return out->refusal[0] ? -EPERM : 0;
}

/* Sends one knock. `h` is passed by value, because a successful handshake wipes it. */
static int ask_once(struct join_conn *c, const char *numeric, struct span knock, struct handshake h,
		    struct admit_reply *out)
{
	int error = join_conn_connect(c, numeric);

	if (!error)
		error = send_knock(c, knock);
	if (!error)
		error = receive_answer(c);
	if (!error)
		error = open_answer(c, &h, out);
	explicit_bzero(&h, sizeof(h));
	return error;
}

/* Asks one member, repeating the same knock while the member is consuming a single-use token. */
static int ask_member(struct join_conn *c, const struct token *t, const char *member,
		      int64_t patience_ns, struct admit_reply *out)
{
	const int64_t deadline_ns = clock_mono_ns() + patience_ns;
	char numeric[HOST_PORT_NUMERIC_BYTES];
	struct writer knock = {0};
	struct handshake h;
	int error = host_port_resolve(member, numeric);

	handshake_knock(&h, t, "", &knock); /* No address: the member does not connect back. */
	for (bool again = !error; again;) {
		join_conn_set_timeout(c, patience_ns);
		error = ask_once(c, numeric, span_of_writer(&knock), h, out);
		again = error == -EPERM && strcmp(out->refusal, ASK_AGAIN) == 0 &&
			clock_mono_ns() < deadline_ns;
		if (again) {
			join_conn_close(c);
			poll(NULL, 0, ASK_AGAIN_MS);
		}
	}
	explicit_bzero(&h, sizeof(h));
	writer_free(&knock);
	return error;
}

int join_mirror_ask(struct join_conn *c, const struct token *t, int64_t timeout_ns,
		    struct admit_reply *out, struct error *why)
{
	const char *denier = NULL; /* A member that answered, but rejected the token's MAC. */
	int first_error = 0;

	for (unsigned i = 0; i < t->addresses_count; i++) {
		int error = ask_member(c, t, t->addresses[i],
				       timeout_ns / t->addresses_count + NS_PER_S, out);
		if (error == -EPERM && out->refusal[0])
			error_set(why, "%s", out->refusal);
		if (!error || (error == -EPERM && out->refusal[0]))
			return error;
		first_error = i == 0 ? error : first_error;
		denier = error == -EACCES && c->received.size > 0 ? t->addresses[i] : denier;
		join_conn_close(c);
	}
	if (denier)
		error_set(why,
			  "%s does not accept this token: it is from another cluster, or the "
			  "cluster's key has changed; run tallyctl token --mirror LABEL again",
			  denier);
	else
		error_set(why,
			  "cannot reach %s%s: %s; check the firewall, and that the node is running",
			  t->addresses[0], t->addresses_count > 1 ? " or another member" : "",
			  first_error == -ENOENT ? "unknown host" : strerror(-first_error));
	return denier ? -EACCES : -ETIMEDOUT;
}
