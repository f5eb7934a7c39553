/* The new machine's side of `tallyctl join`. It asks a member to connect back (the knock), agrees
 * on session keys through the member's reply (the hello), and requests admission. */
#include "ext/setup/join/client.h"

#include "base/clock.h"
#include "base/host_port.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

/* The joining machine asks the token's members, one by one, to connect back. It asks the next
 * member if none has connected after this time. */
#define NEXT_KNOCK_NS NS_PER_S
/* A member that connects back to the joining machine sends its handshake message immediately. A
 * connection that stays silent for this time is not from such a member, and is closed. */
#define HELLO_NS (2 * NS_PER_S)
/* The joining machine waits this long for the answer to its request. The member may need several
 * membership changes first, each with its own timeout=. */
#define REPLY_NS (120 * NS_PER_S)

struct attempt {
	struct handshake handshake;
	/* The knock, framed for a member's Raft port. */
	struct writer knock;
	struct join_conn listener;
	/* The connections over which members were asked to connect back. They stay open, because
	 * nanomsg drops the unread messages of a closed connection. */
	struct join_conn knocks[TOKEN_ADDRESSES_MAX];
	/* The first member to which the knock could be sent, or NULL. */
	const char *reached;
	/* The error of connecting to the first member that the join token names. */
	int first_error;
};

/* Builds the knock for a member's Raft port, framed as a nanomsg PUSH socket (protocol 0x50) would
 * send it over TCP: a greeting, a big-endian length, and the message. */
static void knock_build(struct attempt *a, const struct token *t, const char *address)
{
	static const uint8_t greeting[8] = {0, 'S', 'P', 0, 0, 0x50, 0, 0};
	struct writer body = {0};

	handshake_knock(&a->handshake, t, address, &body);
	uint64_t size = htobe64(body.size);
	writer_raw(&a->knock, greeting, sizeof(greeting));
	writer_raw(&a->knock, &size, sizeof(size));
	writer_raw(&a->knock, body.data, body.size);
	writer_free(&body);
}

static int knock_send(struct attempt *a, struct join_conn *c, const char *member)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];
	int error = host_port_resolve(member, numeric);

	if (!error)
		error = join_conn_connect(c, numeric);
	return error ? error : join_conn_write(c, a->knock.data, a->knock.size);
}

/* Accepts connections until a member answers the join's first message with a valid handshake.
 * Members may also connect to this port for Raft, if a dead member had the same address. */
static int await_hello(struct attempt *a, struct join_conn *c, int64_t wait_ns)
{
	uint8_t hello[HANDSHAKE_HELLO_BYTES];
	int error;

	join_conn_set_timeout(&a->listener, wait_ns);
	while ((error = join_conn_accept(&a->listener, c)) == 0) {
		join_conn_set_timeout(c, HELLO_NS);
		if (join_conn_read(c, hello, HANDSHAKE_MAGIC_BYTES) == 0 &&
		    memcmp(hello, HANDSHAKE_MAGIC, HANDSHAKE_MAGIC_BYTES) == 0 &&
		    join_conn_read(c, hello + HANDSHAKE_MAGIC_BYTES,
				   sizeof(hello) - HANDSHAKE_MAGIC_BYTES) == 0 &&
		    handshake_finish(&a->handshake, hello, &c->session) == 0)
			return 0;
		join_conn_close(c);
	}
	return error;
}

/* Knocks at each member that the token names, until one connects back on *c. */
static int knock_in_turn(struct attempt *a, struct join_conn *c, const struct token *t,
			 int64_t timeout_ns)
{
	for (unsigned i = 0; i < t->addresses_count; i++) {
		join_conn_set_timeout(&a->knocks[i], timeout_ns / t->addresses_count + NS_PER_S);
		int error = knock_send(a, &a->knocks[i], t->addresses[i]);
		if (i == 0)
			a->first_error = error;
		if (!error && !a->reached)
			a->reached = t->addresses[i];
		if (!error && await_hello(a, c, NEXT_KNOCK_NS) == 0)
			return 0;
	}
	if (!a->reached)
		return a->first_error;
	/* Only the members decide whether a token has expired. If it looks expired by this
	 * machine's clock, the wait for their answer is merely shortened. */
	return await_hello(a, c, token_expired(&t->terms, clock_wall_ns()) ? NS_PER_S : timeout_ns);
}

/* Explains why no member has connected back. Members ignore bad tokens, so this must guess. */
static void explain_silence(const struct attempt *a, const struct token *t, const char *address,
			    struct error *why)
{
	time_t expires = t->terms.expires_s;
	struct tm utc;
	char date[32];

	strftime(date, sizeof(date), "%FT%TZ", gmtime_r(&expires, &utc));
	if (token_expired(&t->terms, clock_wall_ns()))
		error_set(why, "the token expired at %s: run tallyctl token on a member", date);
	else if (a->reached)
		error_set(why,
			  "%s does not answer this token: either the token is from another cluster "
			  "(run tallyctl token there), or that machine cannot reach %s (see "
			  "--address)",
			  a->reached, address);
	else
		error_set(why,
			  "cannot reach %s%s: %s; check the firewall, and that the node is running",
			  t->addresses[0], t->addresses_count > 1 ? " or another member" : "",
			  a->first_error == -ENOENT ? "unknown host" : strerror(-a->first_error));
}

/* Listens on `listen`, and resolves `address`, at which members will connect, into `numeric`. */
static int listen_at(struct join_conn *listener, const char *address, const char *listen,
		     char numeric[HOST_PORT_NUMERIC_BYTES], struct error *why)
{
	char bound[HOST_PORT_NUMERIC_BYTES];
	int error = host_port_resolve_local(address, numeric);

	if (!error)
		error = host_port_resolve_local(listen, bound);
	if (!error)
		error = join_conn_listen(listener, bound);
	if (error)
		error_set(why, "cannot listen on %s: %s; give another --address", listen,
			  error == -EADDRNOTAVAIL ? "this machine does not have that address"
			  : error == -ENOENT      ? "unknown host"
						  : strerror(-error));
	return error;
}

/* Connects *c to a member. Members reach this machine at `address`, for which it binds `listen`. */
int join_connect(struct join_conn *c, const struct token *t, const char *address,
		 const char *listen, int64_t timeout_ns, struct error *why)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];
	struct attempt a = {.listener = *c}; /* Copies of *c inherit fd -1 and `cancelled`. */

	for (unsigned i = 0; i < TOKEN_ADDRESSES_MAX; i++)
		a.knocks[i] = *c;
	int error = listen_at(&a.listener, address, listen, numeric, why);
	if (!error) {
		knock_build(&a, t, numeric);
		error = knock_in_turn(&a, c, t, timeout_ns);
		if (error)
			explain_silence(&a, t, address, why);
	}
	for (unsigned i = 0; i < TOKEN_ADDRESSES_MAX; i++)
		join_conn_close(&a.knocks[i]);
	join_conn_close(&a.listener);
	writer_free(&a.knock);
	explicit_bzero(&a.handshake, sizeof(a.handshake));
	return error;
}

int join_admit(struct join_conn *c, const struct admit_request *q, struct admit_reply *out,
	       struct error *why)
{
	struct writer w = {0};
	struct span reply;

	/* A signal must not cancel the wait for the member's reply. The member may be adding the
	 * learner, and a request to undo that can only follow the reply. */
	c->cancelled = NULL;
	join_conn_set_timeout(c, REPLY_NS);
	admit_request_encode(&w, q);
	int error = join_conn_send(c, &w);
	if (!error)
		error = join_conn_receive(c, JOIN_MESSAGE_MAX, &reply);
	if (!error)
		error = admit_reply_decode(reply, out);
	if (error)
		error_set(why, "the member aborted the join: %s; try again", strerror(-error));
	else if (out->refusal[0])
		error_set(why, "%s", out->refusal);
	return !error && out->refusal[0] ? -EPERM : error;
}

static int send_outcome(struct join_conn *c, enum admit_outcome outcome)
{
	struct writer w = {0};

	join_conn_set_timeout(c, REPLY_NS);
	writer_u8(&w, outcome);
	return join_conn_send(c, &w);
}

int join_keep(struct join_conn *c)
{
	return send_outcome(c, ADMIT_KEEP);
}

/* Asks the member to remove the learner. Returns true once its one-byte reply confirms that. */
bool join_undo(struct join_conn *c)
{
	struct span done;

	return send_outcome(c, ADMIT_UNDO) == 0 && join_conn_receive(c, 1, &done) == 0;
}
