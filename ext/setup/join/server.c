/* A member's side of `tallyctl join`. The new machine's first message (the knock) proves that it
 * has a token. A thread, in one of a few slots, then connects back, admits the machine as a Raft
 * learner, and sends it the cluster's secret. */
#include "ext/setup/join/server.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/thread.h"
#include "ext/setup/join/admit.h"
#include "ext/setup/join/connection.h"
#include "ext/setup/join/mirror.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The limit on connecting, the handshake and the request together, and on sending a reply. */
#define STEP_NS (10 * NS_PER_S)
/* The limit on the new node's start, which includes copying all files. */
#define SETUP_NS (86400 * NS_PER_S)
#define CHECK_MS 20

struct slot {
	struct join_server *server;
	struct knock knock;
	pthread_t thread;
	/* True while this slot has a thread, until pthread_join(3) has reaped it. */
	bool used;
	bool admits;       /* True once the thread may change the membership. */
	atomic_bool ended; /* True once the thread has done its work. */
	/* For a mirror's single-use token: -EAGAIN, and then the result of consuming it. */
	atomic_int use_result;
	atomic_bool collected; /* True once the machine has asked for that result. */
};

struct join_server {
	struct join_offer offer;
	pthread_mutex_t lock; /* This lock guards `store`, `admits` and thread starts. */
	struct store *store;
	atomic_bool stopping;
	struct slot slots[JOIN_SERVER_SESSIONS_MAX];
};

static bool server_stopping(void *ctx)
{
	return ((struct join_server *)ctx)->stopping;
}

/* Connects back to the joining machine, and receives its request. The request is encrypted with
 * fresh session keys, so an attacker who replays the machine's first message gets no further. */
static int receive_request(struct join_conn *c, const struct knock *k, struct admit_request *out)
{
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	struct span message;

	join_conn_set_timeout(c, STEP_NS);
	int error = join_conn_connect(c, k->address);
	if (!error)
		error = handshake_answer(k, hello, &c->session);
	if (!error)
		error = join_conn_write(c, hello, sizeof(hello));
	if (!error)
		error = join_conn_receive(c, 2 * sizeof(*out), &message); /* A generous limit. */
	return error ? error : admit_request_decode(message, out);
}

static int check_token(struct join_server *j, const struct knock *k, char why[JOIN_WHY_BYTES])
{
	if (token_expired(&k->terms, clock_wall_ns()))
		snprintf(why, JOIN_WHY_BYTES,
			 "the token has expired: run tallyctl token on a member");
	else if (store_check_clock(j->store) != 0) /* Then the expiry can't be trusted. */
		snprintf(why, JOIN_WHY_BYTES,
			 "the clock of the member that answers is wrong: see tallyctl status");
	return why[0] ? -EKEYEXPIRED : 0;
}

/* Admits or refuses a machine that asks to join, and sends the reply. Returns true if the machine
 * was admitted. */
static bool answer_request(struct join_server *j, struct join_conn *c, const struct knock *k,
			   const struct admit_request *q, struct join_changes *admission)
{
	struct admit_reply reply = {0};
	struct writer w = {0};
	struct span secret = {0};
	struct error why;
	int error = check_token(j, k, reply.refusal);

	if (!error && (error = secret_file_read(j->offer.secret_file, &secret, &why)) != 0)
		snprintf(reply.refusal, JOIN_WHY_BYTES, "%.*s", JOIN_WHY_BYTES - 1, why.text);
	if (!error)
		error = admit_learner(j->store, &k->terms, q, admission, &reply);
	if (!error) {
		reply.secret = secret;
		snprintf(reply.mountpoint, sizeof(reply.mountpoint), "%s", j->offer.mountpoint);
		snprintf(reply.options, sizeof(reply.options), "%s", j->offer.options);
	}
	log_info("join of %s at %s: %s", q->who.name, q->who.address,
		 error ? reply.refusal : "accepted, sending the cluster's key");
	admit_reply_encode(&w, &reply);
	secret_file_free(secret);
	join_conn_set_timeout(c, STEP_NS);
	join_conn_send(c, &w); /* If this fails, await_outcome undoes the admission. */
	return !error;
}

/* Waits for the new machine's report that its node has started. If the machine gives up or dies,
 * removes its learner and confirms that. If this member is stopping (-EINTR), the learner stays. */
static void await_outcome(struct join_server *j, struct join_conn *c, const struct admit_request *q,
			  const struct join_changes *admission)
{
	struct writer done = {0};
	struct span outcome;

	join_conn_set_timeout(c, SETUP_NS);
	int error = join_conn_receive(c, 1, &outcome); /* One byte: an enum admit_outcome. */
	if (error == -EINTR ||
	    (!error && span_equal(outcome, (struct span){&(uint8_t){ADMIT_KEEP}, 1})))
		return;
	error = admit_undo(j->store, q, admission);
	/* If the machine took over an existing member, no learner was added. */
	if (admission->added)
		log_info("join of %s was not finished: %s", q->who.name,
			 error ? "it may still be a member" : "it was rolled back");
	if (error)
		return;
	writer_u8(&done, ADMIT_UNDO);
	join_conn_set_timeout(c, STEP_NS);
	join_conn_send(c, &done);
}

/* Waits up to STEP_NS for an earlier join from the same address: if that was killed, its learner is
 * still being removed. Then sets `admits`, which makes later joins wait for this one. */
static void await_earlier_join(struct slot *own)
{
	struct join_server *j = own->server;
	int64_t deadline_ns = clock_mono_ns() + STEP_NS;

	while (!own->admits) {
		bool busy = false;
		pthread_mutex_lock(&j->lock);
		for (struct slot *s = j->slots; s < j->slots + JOIN_SERVER_SESSIONS_MAX; s++)
			busy |= s->admits && !s->ended &&
				!strcmp(s->knock.address, own->knock.address);
		own->admits = !busy || j->stopping || clock_mono_ns() >= deadline_ns;
		pthread_mutex_unlock(&j->lock);
		poll(NULL, 0, own->admits ? 0 : CHECK_MS);
	}
}

/* The thread of one join, from connecting back until the new node serves or its join is undone. */
static void *slot_run(void *ctx)
{
	struct slot *slot = ctx;
	struct join_server *j = slot->server;
	struct join_conn c = {.fd = -1, .cancelled = server_stopping, .ctx = j};
	struct admit_request q;
	struct join_changes admission;
	int error = receive_request(&c, &slot->knock, &q);

	if (error)
		log_debug("join from %s: %s", slot->knock.address, strerror(-error));
	else
		await_earlier_join(slot);
	if (!error && answer_request(j, &c, &slot->knock, &q, &admission))
		await_outcome(j, &c, &q, &admission);
	join_conn_close(&c);
	slot->ended = true;
	return NULL;
}

/* Returns a free slot for the thread that serves a join. Returns NULL if there is none, or if a
 * thread already serves the same handshake. */
static struct slot *slot_for(struct join_server *j, const struct knock *k)
{
	struct slot *found = NULL;

	for (struct slot *slot = j->slots; slot < j->slots + JOIN_SERVER_SESSIONS_MAX; slot++) {
		if (slot->used && slot->ended) {
			pthread_join(slot->thread, NULL);
			slot->used = false;
		}
		if (!slot->used)
			found = slot;
		else if (memcmp(slot->knock.public_key, k->public_key, HANDSHAKE_KEY_BYTES) == 0)
			return NULL;
	}
	return found;
}

/* The entry point of a join on a member. The Raft transport calls it for each message that is not a
 * Raft frame, so the input is unauthenticated and the call must not block. It only checks the MAC
 * and the expiry, and leaves the rest to a new thread (slot_run). A valid knock is silently dropped
 * if it is a duplicate, all slots are busy, or the server is not running. It still returns true
 * then, as for an expired token, so that the message is not counted as malformed. */
bool join_server_knock(void *server, struct span message)
{
	struct join_server *j = server;
	struct knock k;
	int error = handshake_check(j->offer.secret, message, clock_wall_ns(), &k);

	if (error)
		return error == -EKEYEXPIRED;
	pthread_mutex_lock(&j->lock);
	struct slot *slot = j->store && !j->stopping ? slot_for(j, &k) : NULL;
	if (slot) {
		*slot = (struct slot){.server = j, .knock = k};
		slot->used = thread_start(&slot->thread, "join", slot_run, slot) == 0;
	}
	pthread_mutex_unlock(&j->lock);
	return true;
}

/* The thread that consumes a mirror's single-use token. It then keeps the slot, with `use_result`,
 * until a repeated knock has collected that, or STEP_NS has passed. */
static void *slot_use_token(void *ctx)
{
	struct slot *slot = ctx;
	char why[JOIN_WHY_BYTES] = "";

	slot->use_result = admit_use_token(slot->server->store, &slot->knock.terms, why);
	for (const int64_t end_ns = clock_mono_ns() + STEP_NS;
	     !slot->collected && !slot->server->stopping && clock_mono_ns() < end_ns;)
		poll(NULL, 0, CHECK_MS);
	slot->ended = true;
	return NULL;
}

/* Checks a mirror's token without blocking. Consuming a single-use token is a write, so a thread
 * does it, and the repeated knock gets -EAGAIN until the result is known. */
static int check_mirror_token(void *server, const struct knock *k)
{
	struct join_server *j = server;
	struct slot *own = NULL; /* The slot that an earlier copy of this knock started. */
	bool single_use = false;

	pthread_mutex_lock(&j->lock);
	for (struct slot *s = j->slots; s < j->slots + JOIN_SERVER_SESSIONS_MAX; s++)
		if (s->used && s->knock.terms.role == TOKEN_MIRROR &&
		    secret_equal(s->knock.psk, k->psk, TOKEN_PSK_BYTES) &&
		    memcmp(s->knock.public_key, k->public_key, HANDSHAKE_KEY_BYTES) == 0)
			own = s;
	const int error = own ? own->use_result
			      : token_check_record(store_mvcc(j->store), &k->terms, &single_use);
	if (own && error != -EAGAIN)
		own->collected = true;
	struct slot *slot = single_use && !j->stopping ? slot_for(j, k) : NULL;
	if (slot) {
		*slot = (struct slot){.server = j, .knock = *k, .use_result = -EAGAIN};
		slot->used = thread_start(&slot->thread, "join", slot_use_token, slot) == 0;
	}
	pthread_mutex_unlock(&j->lock);
	return single_use ? -EAGAIN : error;
}

/* Answers a mirror's knock on the client= port. Returns false for any other message. */
bool join_server_knock_mirror(void *server, struct span message, struct writer *answer)
{
	struct join_server *j = server;

	if (message.size < HANDSHAKE_MAGIC_BYTES ||
	    memcmp(message.data, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES) != 0)
		return false;
	join_mirror_answer(&j->offer, &(struct join_gate){j, check_mirror_token}, j->store, message,
			   answer);
	return true;
}

struct join_server *join_server_new(const struct join_offer *offer)
{
	struct join_server *j = xcalloc(1, sizeof(*j));

	j->offer = *offer;
	pthread_mutex_init(&j->lock, NULL);
	return j;
}

void join_server_start(struct join_server *j, struct store *s)
{
	pthread_mutex_lock(&j->lock);
	j->store = s;
	pthread_mutex_unlock(&j->lock);
}

void join_server_stop(struct join_server *j)
{
	if (!j)
		return;
	pthread_mutex_lock(&j->lock);
	j->stopping = true;
	pthread_mutex_unlock(&j->lock);
	for (unsigned i = 0; i < JOIN_SERVER_SESSIONS_MAX; i++)
		if (j->slots[i].used)
			pthread_join(j->slots[i].thread, NULL);
}

void join_server_free(struct join_server *j)
{
	if (j)
		pthread_mutex_destroy(&j->lock);
	free(j);
}
