/* Tests TCP clients of a cluster that has a secret: what a seal covers, which clients are accepted,
 * and that no request runs twice.
 *
 * A "sealed" message is encrypted and authenticated. A client first gets a session, and numbers its
 * requests within it (`seq`). The endpoint's replay guard gives each message a verdict: PASS (run
 * it), REPLY (only send the guard's own reply, such as a new session), REPLAYED or REFUSED. */
#include "base/error.h"
#include "store/endpoint/endpoint.h"
#include "store/endpoint/listener.h"
#include "store/endpoint/replay_guard.h"
#include "store/client/channel.h"
#include "store/client/client.h"
#include "tests/lib/port.h"
#include "tests/lib/shorthand.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#define SECOND INT64_C(1000000000)
#define WAIT_MS 10000
#define BODY "put k v"

static const struct span none;
static const struct span body = {BODY, sizeof(BODY)};

static struct secret *secret_of(const char *content)
{
	struct secret *s = NULL;
	assert_int_equal(secret_new((struct span){content, strlen(content)}, &s), 0);
	return s;
}

/* --- the replay guard alone --- */

struct scene {
	struct secret *our_secret;
	struct secret *wrong_secret;
	struct replay_guard *guard;
	struct writer message;    /* The client's message. */
	struct writer reply;      /* The guard's answer. */
	struct sealed_head sent;  /* The header that the client has sent. */
	struct sealed_head asked; /* The header that the guard has decoded. */
	struct span passed;       /* The body that the guard has let through. */
};

static int setup(void **state)
{
	struct scene *s = calloc(1, sizeof(*s));
	s->our_secret = secret_of("this is our secret");
	s->wrong_secret = secret_of("this is their secret");
	s->guard = replay_guard_new(s->our_secret);
	*state = s;
	return 0;
}

static int teardown(void **state)
{
	struct scene *s = *state;
	replay_guard_free(s->guard);
	secret_free(s->our_secret);
	secret_free(s->wrong_secret);
	writer_free(&s->message);
	writer_free(&s->reply);
	free(s);
	return 0;
}

/* The replay guard unseals a message in place, so it gets a copy. */
static enum replay_guard_verdict guard_check_bytes(struct scene *s, const void *bytes, size_t size)
{
	static uint8_t copy[4096];
	memcpy(copy, bytes, size);
	return replay_guard_check(s->guard, copy, size, &s->asked, &s->passed, &s->reply);
}

static enum replay_guard_verdict guard_check(struct scene *s)
{
	return guard_check_bytes(s, s->message.data, s->message.size);
}

/* Requests a session, and stores its id in `session`. */
static void open_session(struct scene *s, uint8_t session[SEALED_SESSION_BYTES])
{
	struct sealed_head got;
	struct span text;
	s->sent = (struct sealed_head){.kind = SEALED_HELLO};
	sealed_encode(s->our_secret, &s->sent, /*request_nonce=*/NULL, none, none, &s->message);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLY);
	assert_int_equal(sealed_decode(s->our_secret, s->reply.data, s->reply.size, s->sent.nonce,
				       &got, &text),
			 0);
	assert_int_equal(got.kind, SEALED_SESSION);
	assert_int_equal(text.size, 0);
	memcpy(session, got.session, SEALED_SESSION_BYTES);
}

/* Seals BODY into s->message. */
static void make_request(struct scene *s, const struct secret *secret,
			 const uint8_t session[SEALED_SESSION_BYTES], uint64_t seq)
{
	s->sent = (struct sealed_head){.kind = SEALED_REQUEST, .seq = seq};
	memcpy(s->sent.session, session, SEALED_SESSION_BYTES);
	sealed_encode(secret, &s->sent, /*request_nonce=*/NULL, body, none, &s->message);
}

/* The plaintext must not appear in the message. The answer is sealed from two pieces. */
static void sealed_request_and_its_answer_can_be_decrypted(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES];
	struct sealed_head got;
	struct span text;
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	assert_null(memmem(s->message.data, s->message.size, BODY, 5));
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
	assert_int_equal(s->passed.size, sizeof(BODY));
	assert_memory_equal(s->passed.data, BODY, sizeof(BODY));
	assert_true(replay_guard_seal(s->guard, &s->asked, (struct span){"do", 2},
				      (struct span){"ne", 2}, &s->reply));
	assert_int_equal(sealed_decode(s->our_secret, s->reply.data, s->reply.size, s->sent.nonce,
				       &got, &text),
			 0);
	assert_int_equal(got.kind, SEALED_ANSWER);
	assert_int_equal(text.size, 4);
	assert_memory_equal(text.data, "done", 4);
}

static void sealed_answer_is_valid_only_for_its_own_request(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES];
	struct sealed_head got;
	struct span text;
	struct writer copy = {0};
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
	replay_guard_seal(s->guard, &s->asked, body, none, &s->reply);
	/* A recorded reply is replayed as the reply to the next request, and then as a request. */
	make_request(s, s->our_secret, session, /*seq=*/2);
	writer_raw(&copy, s->reply.data, s->reply.size);
	assert_int_equal(
		sealed_decode(s->our_secret, copy.data, copy.size, s->sent.nonce, &got, &text),
		-EACCES);
	writer_clear(&copy);
	writer_raw(&copy, s->reply.data, s->reply.size);
	assert_int_equal(guard_check_bytes(s, copy.data, copy.size), REPLAY_GUARD_REFUSED);
	/* A request is not accepted as a reply either. */
	assert_int_equal(sealed_decode(s->our_secret, s->message.data, s->message.size,
				       s->sent.nonce, &got, &text),
			 -EBADMSG);
	writer_free(&copy);
}

/* Truncated requests are refused too. The refusals must not use up the number of the intact
 * request. */
static void sealed_request_with_any_flipped_bit_is_refused(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES], bad[256];
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	assert_true(s->message.size <= sizeof(bad));
	for (size_t bit = 0; bit < s->message.size * 8; bit++) {
		memcpy(bad, s->message.data, s->message.size);
		bad[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_int_equal(guard_check_bytes(s, bad, s->message.size), REPLAY_GUARD_REFUSED);
	}
	for (size_t size = 0; size < s->message.size; size++)
		assert_int_equal(guard_check_bytes(s, s->message.data, size), REPLAY_GUARD_REFUSED);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
}

static void wrong_or_missing_secret_gets_a_plaintext_refusal(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES];
	struct response r;
	open_session(s, session);
	make_request(s, s->wrong_secret, session, /*seq=*/1);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REFUSED);
	assert_int_equal(guard_check_bytes(s, BODY, sizeof(BODY)), REPLAY_GUARD_REFUSED);
	assert_int_equal(response_decode((struct span){s->reply.data, s->reply.size}, &r), 0);
	assert_int_equal(r.error, -EACCES);
	assert_non_null(memmem(r.text.data, r.text.size, "--secret", 8));
}

/* Numbers may skip, but must increase. */
static void replayed_or_reordered_request_is_rejected(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES], old[256];
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	size_t old_size = s->message.size;
	memcpy(old, s->message.data, old_size);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_PASS);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_REPLAYED);
	make_request(s, s->our_secret, session, /*seq=*/5);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_REPLAYED);
	make_request(s, s->our_secret, session, /*seq=*/4);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLAYED);
	make_request(s, s->our_secret, session, /*seq=*/6);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
}

/* The replay guard never accepts a request from a session that it has forgotten. An unknown session
 * id gets only a new session. */
static void request_from_an_evicted_session_or_earlier_boot_is_rejected(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES], other[SEALED_SESSION_BYTES], old[256];
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	size_t old_size = s->message.size;
	memcpy(old, s->message.data, old_size);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_PASS);
	for (unsigned i = 0; i < REPLAY_GUARD_SESSIONS - 1; i++)
		open_session(s, other);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_REPLAYED);
	open_session(s, other);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_REPLY);
	replay_guard_free(s->guard);
	s->guard = replay_guard_new(s->our_secret);
	assert_int_equal(guard_check_bytes(s, old, old_size), REPLAY_GUARD_REPLY);
	make_request(s, s->our_secret, other, /*seq=*/1);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLY);
}

/* REPLAY_GUARD_REPLY offers a new session instead of running the request. Lifting the limit does
 * not revive the request. */
static void request_delayed_beyond_the_limit_is_rejected(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES];
	open_session(s, session);
	make_request(s, s->our_secret, session, /*seq=*/1);
	replay_guard_limit_delay(s->guard, /*delay_ns=*/1);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLY);
	replay_guard_limit_delay(s->guard, /*delay_ns=*/0);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLY);
}

/* The guard keeps only REPLAY_GUARD_SESSIONS sessions, and twice as many are opened. */
static void active_session_is_not_evicted_by_idle_sessions(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES], other[SEALED_SESSION_BYTES];
	open_session(s, session);
	for (unsigned i = 0; i < 2 * REPLAY_GUARD_SESSIONS; i++) {
		open_session(s, other);
		if (i % 1000 == 0) {
			make_request(s, s->our_secret, session, i + 1);
			assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
		}
	}
}

/* Sends one piece of a large request, and expects the reply that allows the next piece. */
static void assert_part_accepted(struct scene *s, const uint8_t session[SEALED_SESSION_BYTES],
				 uint64_t seq, const char *piece)
{
	struct sealed_head got;
	struct span text;
	s->sent = (struct sealed_head){.kind = SEALED_PART, .seq = seq};
	memcpy(s->sent.session, session, SEALED_SESSION_BYTES);
	sealed_encode(s->our_secret, &s->sent, /*request_nonce=*/NULL,
		      (struct span){piece, strlen(piece)}, none, &s->message);
	assert_int_equal(guard_check(s), REPLAY_GUARD_REPLY);
	assert_int_equal(sealed_decode(s->our_secret, s->reply.data, s->reply.size, s->sent.nonce,
				       &got, &text),
			 0);
	assert_int_equal(got.kind, SEALED_ANSWER);
	assert_int_equal(text.size, 0);
}

static void parts_of_a_large_request_are_collected_per_session(void **state)
{
	struct scene *s = *state;
	uint8_t session[SEALED_SESSION_BYTES], other[SEALED_SESSION_BYTES];
	open_session(s, session);
	open_session(s, other);
	assert_part_accepted(s, session, /*seq=*/1, "one ");
	assert_part_accepted(s, other, /*seq=*/1, "something else");
	assert_part_accepted(s, session, /*seq=*/2, "two ");
	make_request(s, s->our_secret, session, /*seq=*/3);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
	struct writer parts = replay_guard_take_parts(s->guard, &s->asked);
	assert_int_equal(parts.size, 8);
	assert_memory_equal(parts.data, "one two ", 8);
	writer_free(&parts);
	/* The next request has no pieces. */
	make_request(s, s->our_secret, session, /*seq=*/4);
	assert_int_equal(guard_check(s), REPLAY_GUARD_PASS);
	assert_int_equal(replay_guard_take_parts(s->guard, &s->asked).size, 0);
}

/* --- the whole path: client, endpoint and store of one node --- */

struct node {
	char dir[64];
	char tcp[64];
	struct secret *our_secret;
	struct secret *wrong_secret;
	struct store *store;
	struct endpoint *endpoint;
	struct client *client;
	struct error why;
};

static void node_open(struct node *n, const struct secret *secret)
{
	const struct store_config config = {.data = n->dir,
					    .name = "n1",
					    .timeout_ns = 5 * SECOND,
					    .heartbeat_ms = 20,
					    .election_ms = 100,
					    .max_file = 64u << 20,
					    .quota = 1u << 30,
					    .secret = secret};
	if (store_open(&config, &n->store, &n->why) ||
	    endpoint_start(n->store, n->dir, n->tcp[0] ? n->tcp : NULL, &n->endpoint, &n->why))
		fail_msg("%s", n->why.text);
}

static int node_setup(void **state)
{
	const char *tmp = getenv("TMPDIR");
	struct node *n = calloc(1, sizeof(*n));
	snprintf(n->dir, sizeof(n->dir), "%.40s/seal-XXXXXX", tmp ? tmp : "/tmp");
	if (!mkdtemp(n->dir))
		return -1;
	n->our_secret = secret_of("this is our secret");
	n->wrong_secret = secret_of("this is their secret");
	free_address(n->tcp);
	*state = n;
	return 0;
}

static int node_teardown(void **state)
{
	struct node *n = *state;
	char dir[64];
	client_close(n->client);
	endpoint_stop(n->endpoint);
	if (n->store)
		store_close(n->store);
	secret_free(n->our_secret);
	secret_free(n->wrong_secret);
	memcpy(dir, n->dir, sizeof(dir));
	free(n);
	dir_remove(dir);
	return 0;
}

/* Makes a call over these endpoints with this secret. Returns the error of the call, or else the
 * error of the response. */
static int ask(struct node *n, const char *endpoints, const struct secret *secret,
	       const struct rpc_request *r, struct client_call *call)
{
	const struct client_config config = {
		.endpoints = endpoints, .timeout_ns = 10 * SECOND, .secret = secret};
	client_close(n->client);
	assert_int_equal(client_open(&config, &n->client, &n->why), 0);
	*call = (struct client_call){.endpoint = CLIENT_ANY};
	int rc = client_call(n->client, call, r);
	return rc ? rc : call->response.error;
}

static struct span span_of(const char *text)
{
	return (struct span){text, strlen(text)};
}

static uint64_t refused_count(const struct node *n)
{
	struct store_status status;
	store_status(n->store, &status);
	return status.requests_refused;
}

/* The value is large enough to be sent in many pieces. */
static void a_client_with_the_secret_reads_and_writes(void **state)
{
	struct node *n = *state;
	struct client_call call;
	node_open(n, n->our_secret);
	size_t size = 5u << 20;
	char *big = malloc(size);
	memset(big, 'b', size);
	assert_int_equal(ask(n, n->tcp, n->our_secret,
			     &(struct rpc_request){.type = REQUEST_PUT,
						   .key = span_of("k"),
						   .value = {big, size}},
			     &call),
			 0);
	client_call_done(&call);
	/* Makes many calls in one session, with large and small responses. */
	for (int i = 0; i < 20; i++) {
		const struct rpc_request r = {.type = REQUEST_GET,
					      .key = span_of(i % 2 ? "k" : "none")};
		assert_int_equal(client_call(n->client, &call, &r), 0);
		assert_int_equal(call.response.kvs_count, i % 2);
		if (i % 2) {
			assert_int_equal(call.response.kvs[0].value.size, size);
			assert_memory_equal(call.response.kvs[0].value.data, big, size);
		}
		client_call_done(&call);
	}
	assert_int_equal(refused_count(n), 0);
	free(big);
}

static void client_with_a_wrong_or_missing_secret_is_refused_and_counted(void **state)
{
	struct node *n = *state;
	struct client_call call;
	const struct rpc_request r = {
		.type = REQUEST_PUT, .key = span_of("k"), .value = span_of("v")};
	node_open(n, n->our_secret);
	assert_int_equal(ask(n, n->tcp, /*secret=*/NULL, &r, &call), -EACCES);
	assert_non_null(memmem(call.response.text.data, call.response.text.size, "--secret", 8));
	client_call_done(&call);
	assert_int_equal(refused_count(n), 1);
	assert_int_equal(ask(n, n->tcp, n->wrong_secret, &r, &call), -EACCES);
	assert_false(call.may_have_applied);
	assert_non_null(strstr(call.why, "did not accept the secret"));
	client_call_done(&call);
	assert_int_equal(refused_count(n), 2);
	/* The local endpoint is guarded by the mode of its socket. */
	assert_int_equal(ask(n, n->dir, /*secret=*/NULL, &r, &call), 0);
	client_call_done(&call);
	assert_int_equal(ask(n, n->dir, n->wrong_secret, &r, &call), 0);
	client_call_done(&call);
	assert_int_equal(refused_count(n), 2);
}

static void assert_written_once(struct node *n, const char *key)
{
	const struct rpc_request get = {.type = REQUEST_GET, .key = span_of(key)};
	struct client_call call;

	assert_int_equal(ask(n, n->tcp, n->our_secret, &get, &call), 0);
	assert_int_equal(call.response.kvs[0].version, 1);
	client_call_done(&call);
}

/* An attacker without the secret replays a recorded request, over the same connection and over
 * another. */
static void a_replayed_write_is_not_applied_again(void **state)
{
	struct node *n = *state;
	char url[80];
	int error = 0;
	struct writer request = {0};
	struct store_status status;
	node_open(n, n->our_secret);
	snprintf(url, sizeof(url), "tcp://%s", n->tcp);
	struct channel *c = channel_open(url, n->our_secret, &error);
	struct channel *attacker = channel_open(url, /*secret=*/NULL, &error);
	assert_true(c && attacker);
	request_encode(&request, &(struct rpc_request){.type = REQUEST_PUT,
						       .key = span_of("k"),
						       .value = span_of("v")});
	const struct span bytes = {request.data, request.size};
	void *message = NULL;
	struct span got;
	for (int i = 0; i < WAIT_MS && channel_send(c, bytes) != 0; i++)
		poll(NULL, 0, 1);
	struct writer recorded = {0};
	writer_raw(&recorded, c->sealed.data, c->sealed.size);
	for (int i = 0; i < WAIT_MS && channel_receive(c, &message, &got) != 1; i++)
		poll(NULL, 0, 1);
	assert_non_null(message);
	channel_message_free(message);
	store_status(n->store, &status);
	uint64_t revision = status.revision;
	const struct span again = {recorded.data, recorded.size};
	for (int i = 0; i < WAIT_MS && channel_send(attacker, again) != 0; i++)
		poll(NULL, 0, 1);
	for (int i = 0; i < WAIT_MS && status.requests_replayed == 0; i++) {
		poll(NULL, 0, 1);
		store_status(n->store, &status);
	}
	assert_int_equal(status.requests_replayed, 1);
	assert_int_equal(status.revision, revision);
	channel_close(c);
	channel_close(attacker);
	/* The next boot of the node does not apply the request either. */
	endpoint_stop(n->endpoint);
	n->endpoint = NULL;
	store_close(n->store);
	node_open(n, n->our_secret);
	store_status(n->store, &status);
	attacker = channel_open(url, /*secret=*/NULL, &error);
	assert_non_null(attacker);
	for (int i = 0; i < WAIT_MS && channel_send(attacker, again) != 0; i++)
		poll(NULL, 0, 1);
	for (int i = 0; i < WAIT_MS && channel_receive(attacker, &message, &got) != 1; i++)
		poll(NULL, 0, 1);
	assert_true(is_sealed(got));
	channel_message_free(message);
	channel_close(attacker);
	assert_written_once(n, "k");
	writer_free(&request);
	writer_free(&recorded);
}

/* nanomsg buffers a whole message before the endpoint can check its seal. So it accepts only small
 * pieces (64 KiB), or a stranger could use up its memory. */
static void endpoint_disconnects_a_peer_that_announces_a_large_message(void **state)
{
	struct node *n = *state;
	struct sockaddr_in at = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(strrchr(n->tcp, ':') + 1, NULL, 10))};
	/* These bytes are the greeting of a REQ socket, and the size field of a 1 MiB message. */
	static const uint8_t begin[] = {0, 'S', 'P', 0, 0, 0x30, 0, 0, 0, 0, 0, 0, 0, 0x10, 0, 0};
	uint8_t greeting[8];
	node_open(n, n->our_secret);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(connect(fd, (struct sockaddr *)&at, sizeof(at)), 0);
	assert_int_equal(write(fd, begin, sizeof(begin)), sizeof(begin));
	assert_int_equal(recv(fd, greeting, sizeof(greeting), MSG_WAITALL), sizeof(greeting));
	struct pollfd pfd = {.fd = fd, .events = POLLIN};
	assert_int_equal(poll(&pfd, 1, WAIT_MS), 1);
	assert_true(read(fd, greeting, 1) <= 0);
	close(fd);
}

static void an_endpoint_over_tcp_needs_a_secret(void **state)
{
	struct node *n = *state;
	char tcp[64];
	memcpy(tcp, n->tcp, sizeof(tcp));
	n->tcp[0] = '\0';
	node_open(n, /*secret=*/NULL);
	endpoint_stop(n->endpoint);
	n->endpoint = NULL;
	assert_int_equal(endpoint_start(n->store, n->dir, tcp, &n->endpoint, &n->why), -EACCES);
	assert_non_null(strstr(n->why.text, "needs secret="));
}

/* An endpoint behind a slow link. It accepts each message of a request after a delay. */
struct slow {
	struct scene *scene;
	struct listener listener;
};

/* Answers each piece after 100 ms, until the request is complete. */
static void *answer_slowly(void *arg)
{
	struct slow *slow = arg;
	struct scene *s = slow->scene;
	const struct timespec while_away = {.tv_nsec = 100000000};
	enum replay_guard_verdict verdict = REPLAY_GUARD_REPLY;
	struct writer head = {0};

	response_encode_head(&head, &(struct response){.type = REQUEST_PUT});
	while (verdict == REPLAY_GUARD_REPLY) {
		struct pollfd ready = {.fd = slow->listener.receive_fd, .events = POLLIN};
		struct listener_route route;
		void *message = NULL;
		size_t size = 0;
		if (poll(&ready, 1, WAIT_MS) != 1)
			break;
		if (listener_receive(&slow->listener, &route, &message, &size) != 1)
			continue;
		nanosleep(&while_away, NULL);
		verdict = replay_guard_check(s->guard, message, size, &s->asked, &s->passed,
					     &s->reply);
		if (verdict == REPLAY_GUARD_PASS)
			replay_guard_seal(s->guard, &s->asked, (struct span){head.data, head.size},
					  none, &s->reply);
		listener_reply(&slow->listener, &route, (struct span){s->reply.data, s->reply.size},
			       none);
		listener_message_free(message);
	}
	writer_free(&head);
	return NULL;
}

/* All pieces of the request together take longer than the timeout. The timeout is 1 s, and the 12
 * pieces take 100 ms each. */
static void timeout_applies_to_each_part_of_a_large_request(void **state)
{
	static char value[12 * SEALED_PIECE_MAX];
	struct slow slow = {.scene = *state};
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct client *client;
	pthread_t thread;
	char address[64], url[80];
	struct error why;
	free_address(address);
	snprintf(url, sizeof(url), "tcp://%s", address);
	assert_int_equal(
		listener_open(url, SEALED_PIECE_MAX + SEALED_OVERHEAD_BYTES, &slow.listener), 0);
	assert_int_equal(pthread_create(&thread, NULL, answer_slowly, &slow), 0);
	const struct client_config config = {
		.endpoints = address, .timeout_ns = SECOND, .secret = slow.scene->our_secret};
	assert_int_equal(client_open(&config, &client, &why), 0);
	const struct rpc_request put = {
		.type = REQUEST_PUT, .key = span_of("k"), .value = {value, sizeof(value)}};
	int error = client_call(client, &call, &put);
	client_call_done(&call);
	client_close(client);
	pthread_join(thread, NULL);
	listener_close(&slow.listener);
	assert_int_equal(error, 0);
}

int main(void)
{
#define GATE(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define NODE(f) cmocka_unit_test_setup_teardown(f, node_setup, node_teardown)
	const struct CMUnitTest tests[] = {
		GATE(sealed_request_and_its_answer_can_be_decrypted),
		GATE(sealed_answer_is_valid_only_for_its_own_request),
		GATE(sealed_request_with_any_flipped_bit_is_refused),
		GATE(wrong_or_missing_secret_gets_a_plaintext_refusal),
		GATE(replayed_or_reordered_request_is_rejected),
		GATE(request_from_an_evicted_session_or_earlier_boot_is_rejected),
		GATE(active_session_is_not_evicted_by_idle_sessions),
		GATE(request_delayed_beyond_the_limit_is_rejected),
		GATE(parts_of_a_large_request_are_collected_per_session),
		GATE(timeout_applies_to_each_part_of_a_large_request),
		NODE(a_client_with_the_secret_reads_and_writes),
		NODE(client_with_a_wrong_or_missing_secret_is_refused_and_counted),
		NODE(endpoint_disconnects_a_peer_that_announces_a_large_message),
		NODE(a_replayed_write_is_not_applied_again),
		NODE(an_endpoint_over_tcp_needs_a_secret),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
