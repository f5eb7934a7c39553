/* The client library. A call is one request, which is retried on the configured nodes (endpoints)
 * until it is answered or times out; each attempt is a try. Connections (channels) are pooled. A
 * write is never resent if it may have been applied. call->on is the index of the endpoint being
 * tried, and call->no_failover forbids failing over to another. call->check_ns is its next timer,
 * and call->avoid has a bit for each endpoint tried in this round. */
#include "store/client/client.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "store/client/channel.h"
#include "base/login_uid.h"
#include "store/command/author.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#define MS INT64_C(1000000)
#define DENIED "the endpoint did not accept the secret"
/* The intervals at which a call checks for a refused or broken connection, while no descriptor
 * would report that (channel_is_armed). */
#define CHECK_CONNECTING_NS (2 * MS)
#define CHECK_SENT_NS (20 * MS)
/* A call pauses for ROUND_PAUSE_NS after all endpoints have failed. It pauses for BACKLOG_PAUSE_NS
 * if the listen backlog of an endpoint is full. */
#define ROUND_PAUSE_NS (50 * MS)
#define BACKLOG_PAUSE_NS (5 * MS)
#define TRY_MIN_NS (500 * MS)
#define CHANNELS_MAX (CLIENT_CALLS_MAX + 32)

enum call_state {
	/* The call has no connection to an endpoint. Its next attempt starts at `check_ns`. */
	CALL_WAITING = 1,
	/* The call has a connection to an endpoint, but the connection is not ready to send yet. */
	CALL_CONNECTING,
	CALL_SENT,
	CALL_ENDED /* The call is on the list `finished`. */
};

struct client_endpoint {
	struct address address;
	struct channel *idle;
	/* The number of open connections to this endpoint that are known to work, because they have
	 * carried a request. Idle connections count too. */
	unsigned connected;
	uint64_t answered;
	uint64_t failed;
};

struct client {
	bool signs;
	void (*waiting)(int64_t since_ns);
	/* The user who runs this process. It is looked up at the first write. */
	struct author author;
	int64_t timeout_ns;
	const struct secret *secret;
	struct balance balance;
	struct client_endpoint *endpoints;
	unsigned count;
	unsigned channels; /* The number of open channels to all endpoints. */
	int alarm;         /* The epoll descriptor that reports lost connections, or -1. */
	unsigned calls_count;
	LIST_HEAD(, client_call) calls; /* The calls in flight. */
	/* The finished calls whose completion callback has not run yet. */
	LIST_HEAD(, client_call) finished;
};

static int add_endpoint(struct client *c, const char *text, size_t size, uint32_t *weights,
			struct error *why)
{
	if (c->count == BALANCE_ENDPOINTS_MAX)
		return error_fail(why, -EINVAL, "more than %d endpoints", BALANCE_ENDPOINTS_MAX);
	int rc = address_parse(text, size, &c->endpoints[c->count].address, why);
	if (rc)
		return rc;
	weights[c->count] = c->endpoints[c->count].address.weight;
	c->count++;
	return 0;
}

int client_open(const struct client_config *config, struct client **out, struct error *why)
{
	uint32_t weights[BALANCE_ENDPOINTS_MAX];
	struct client *c = xcalloc(1, sizeof(*c));
	const char *text = config->endpoints;
	int rc = 0;

	c->endpoints = xcalloc(BALANCE_ENDPOINTS_MAX, sizeof(*c->endpoints));
	c->timeout_ns = config->timeout_ns;
	c->secret = config->secret;
	c->signs = config->signs;
	c->waiting = config->waiting;
	c->alarm = epoll_create1(EPOLL_CLOEXEC); /* On failure, calls poll for lost connections. */
	while (rc == 0) {
		size_t size = strcspn(text, ",");
		rc = add_endpoint(c, text, size, weights, why);
		text += size;
		if (*text++ != ',')
			break;
	}
	if (rc) {
		client_close(c);
		return rc;
	}
	balance_init(&c->balance, config->policy, weights, c->count, config->seed);
	*out = c;
	return 0;
}

void client_close(struct client *c)
{
	if (!c)
		return;
	ASSERT(c->calls_count == 0);
	for (unsigned i = 0; i < c->count; i++) {
		struct channel *next;
		for (struct channel *channel = c->endpoints[i].idle; channel; channel = next) {
			next = channel->next;
			channel_close(channel);
		}
		address_done(&c->endpoints[i].address);
	}
	if (c->alarm >= 0)
		close(c->alarm);
	free(c->endpoints);
	free(c);
}

static uint64_t endpoint_bit(unsigned i)
{
	return UINT64_C(1) << i;
}

static void call_set_error_text(struct client *c, struct client_call *call, const char *why)
{
	snprintf(call->why, sizeof(call->why), "%s: %s", c->endpoints[call->on].address.text, why);
}

static void drop_channel(struct client *c, struct client_call *call)
{
	if (!call->channel)
		return;
	if (call->state == CALL_SENT) /* Only then was it counted as a working connection. */
		c->endpoints[call->on].connected--;
	channel_close(call->channel);
	call->channel = NULL;
	c->channels--;
}

/* Returns a call's channel to the idle pool, or closes it if too many are open. */
static void release_channel(struct client *c, struct client_call *call)
{
	struct client_endpoint *e = &c->endpoints[call->on];

	if (c->channels > CHANNELS_MAX) {
		drop_channel(c, call);
		return;
	}
	call->channel->next = e->idle;
	e->idle = call->channel;
	call->channel = NULL;
}

/* Reuses an idle channel to the endpoint, closing any broken ones, or else opens a new channel. A
 * local endpoint is a unix socket, which needs no secret. */
static struct channel *acquire_channel(struct client *c, struct client_endpoint *e, int *error)
{
	char url[ADDRESS_URL_MAX];

	while (e->idle) {
		struct channel *channel = e->idle;
		e->idle = channel->next;
		e->connected--; /* call_send counts it again. */
		if (!channel_broken(channel))
			return channel;
		channel_close(channel);
		c->channels--;
	}
	*error = address_url(&e->address, url);
	struct channel *channel =
		*error ? NULL : channel_open(url, e->address.local ? NULL : c->secret, error);
	if (channel) {
		c->channels++;
		channel_set_alarm(channel, c->alarm);
	}
	return channel;
}

static void call_finish(struct client *c, struct client_call *call, int error)
{
	call->error = error;
	call->state = CALL_ENDED;
	LIST_REMOVE(call, link);
	LIST_INSERT_HEAD(&c->finished, call, link);
	c->calls_count--;
}

enum retry_target { SAME_ENDPOINT, OTHER_ENDPOINT };

/* Ends a failed attempt and schedules the next. With OTHER_ENDPOINT, the call moves on immediately,
 * or pauses if it has tried all endpoints. Otherwise it retries after a short pause. */
static void call_schedule_retry(struct client *c, struct client_call *call, int64_t now,
				enum retry_target target)
{
	if (call->channel)
		drop_channel(c, call);
	balance_finished(&c->balance, call->on);
	call->state = CALL_WAITING;
	call->check_ns = now;
	if (target == SAME_ENDPOINT) {
		call->check_ns = now + BACKLOG_PAUSE_NS;
		return;
	}
	call->avoid |= endpoint_bit(call->on);
	if (call->no_failover || __builtin_popcountll(call->avoid) >= (int)c->count) {
		call->avoid = 0;
		call->check_ns = now + ROUND_PAUSE_NS;
	}
}

/* Decides what happens after an attempt fails without a usable response, on the thread that owns
 * the client. The balancer backs off from the endpoint, and the call normally moves to another. The
 * exception is a write that was already sent: the node may have applied it, so a retry could apply
 * it twice. Such a call finishes immediately with `may_have_applied`, and with -ETIMEDOUT even if
 * the cause was a lost connection. */
static void try_failed(struct client *c, struct client_call *call, int64_t now, const char *why)
{
	call_set_error_text(c, call, why);
	c->endpoints[call->on].failed++;
	c->endpoints[call->on].address.failures++;
	balance_failed(&c->balance, call->on, now);
	if (call->state == CALL_SENT && request_writes(call->type)) {
		drop_channel(c, call);
		balance_finished(&c->balance, call->on);
		call->may_have_applied = true;
		call_finish(c, call, -ETIMEDOUT);
		return;
	}
	call_schedule_retry(c, call, now, OTHER_ENDPOINT);
}

/* Handles an endpoint that rejects the client's secret, or denies its user access. The call tries
 * the other endpoints, and fails with -EACCES when all have rejected it. */
static void try_denied(struct client *c, struct client_call *call, int64_t now, const char *why)
{
	call->denied |= endpoint_bit(call->on);
	if (!call->no_failover && __builtin_popcountll(call->denied) < (int)c->count) {
		try_failed(c, call, now, why);
		return;
	}
	call_set_error_text(c, call, why);
	c->endpoints[call->on].failed++;
	drop_channel(c, call);
	balance_finished(&c->balance, call->on);
	call_finish(c, call, -EACCES);
}

/* Returns when to check a sent call next. It must poll if a lost connection would not wake it. */
static int64_t call_next_check(const struct client_call *call, int64_t now)
{
	if (!channel_is_armed(call->channel))
		return now + CHECK_SENT_NS;
	return request_writes(call->type) ? call->deadline_ns : call->try_deadline_ns;
}

static bool call_send(struct client *c, struct client_call *call, int64_t now)
{
	if (channel_send(call->channel, span_of_writer(&call->bytes)))
		return false;
	call->state = CALL_SENT;
	call->check_ns = call_next_check(call, now);
	c->endpoints[call->on].connected++;
	return true;
}

/* Starts an attempt on the next endpoint. It gets only a share of the timeout, to leave time for
 * the others, unless the call is tied to one endpoint. */
static void call_try(struct client *c, struct client_call *call, int64_t now)
{
	int64_t share = c->timeout_ns / c->count;
	int error = 0;
	bool use_requested =
		call->endpoint != CLIENT_ANY &&
		(call->no_failover || !(call->avoid & endpoint_bit((unsigned)call->endpoint)));

	call->on = use_requested ? (unsigned)call->endpoint
				 : balance_pick(&c->balance, call->avoid, now);
	balance_started(&c->balance, call->on, now);
	call->state = CALL_CONNECTING;
	call->check_ns = now + CHECK_CONNECTING_NS;
	call->ready = false;
	call->try_deadline_ns =
		call->no_failover
			? call->deadline_ns
			: MIN(call->deadline_ns, now + (share > TRY_MIN_NS ? share : TRY_MIN_NS));
	int access_error = address_check_access(&c->endpoints[call->on].address);
	if (access_error) {
		try_denied(c, call, now,
			   access_error == -EACCES
				   ? "permission denied: this command needs root, or the "
				     "user who started the node"
				   : "there is no such data directory");
		return;
	}
	call->channel = acquire_channel(c, &c->endpoints[call->on], &error);
	if (!call->channel)
		try_failed(c, call, now, strerror(-error));
	else
		call_send(c, call, now);
}

/* Sends the request if the connection is ready, and otherwise checks whether it has failed. */
static void call_connecting(struct client *c, struct client_call *call, int64_t now)
{
	if (call_send(c, call, now))
		return;
	call->check_ns = now + CHECK_CONNECTING_NS;
	if (channel_denied(call->channel)) {
		const char *advice = c->secret ? secret_advice(c->secret) : NULL;
		char why[sizeof(call->why)];
		snprintf(why, sizeof(why), DENIED ": %s",
			 advice ? advice : "it has a different one, or none");
		try_denied(c, call, now, why);
	} else if (now >= call->try_deadline_ns) {
		try_failed(c, call, now, "connection timed out");
	} else if (channel_refused(call->channel)) {
		/* The endpoint has refused the connection. If other connections to it work, its
		 * listen backlog is merely full, so retry the same endpoint. */
		if (c->endpoints[call->on].connected > 0)
			call_schedule_retry(c, call, now, SAME_ENDPOINT);
		else
			try_failed(c, call, now, "connection refused");
	} else if (channel_broken(call->channel)) {
		try_failed(c, call, now, "connection lost");
	}
}

/* Returns true if a reply with this error should be retried on another endpoint. */
static bool should_fail_over(const struct client *c, const struct client_call *call, int error)
{
	if (error == -EBUSY) /* The node did not run the request, so even a write is safe. */
		return true;
	if (call->no_failover || c->count == 1 || request_writes(call->type))
		return false;
	/* A read gets -ENOSPC from a member that has fallen behind because its disk is full. */
	return error == -ESHUTDOWN || error == -ETIMEDOUT || error == -EIO || error == -ENOSPC;
}

/* Returns true if a reply has the type of the call's request. An error of type 0 also matches: an
 * endpoint sends it if it cannot decode the request. */
static bool is_answer_to(const struct client_call *call, const struct response *r)
{
	return r->type == call->type || (r->type == 0 && r->error);
}

/* Finishes a call with its response, or retries it if the error calls for another endpoint. */
static void call_answered(struct client *c, struct client_call *call, int64_t now, void *message,
			  struct span body)
{
	struct response response = {0};

	if (response_decode(body, &response) || !is_answer_to(call, &response)) {
		response_done(&response);
		channel_message_free(message);
		try_failed(c, call, now, "malformed answer");
		return;
	}
	if (should_fail_over(c, call, response.error)) {
		snprintf(call->why, sizeof(call->why), "%s: %.*s",
			 c->endpoints[call->on].address.text, (int)response.text.size,
			 response.text.data ? (const char *)response.text.data : "");
		if (response.error != -EBUSY) /* A busy endpoint is healthy: no back-off. */
			balance_failed(&c->balance, call->on, now);
		response_done(&response);
		channel_message_free(message);
		release_channel(c, call);
		call_schedule_retry(c, call, now, OTHER_ENDPOINT);
		return;
	}
	c->endpoints[call->on].answered++;
	balance_ok(&c->balance, call->on);
	balance_finished(&c->balance, call->on);
	release_channel(c, call);
	call->response = response;
	call->message = message;
	call->endpoint = (int)call->on;
	call_finish(c, call, 0);
}

/* Checks a sent call for its response, a lost connection, or (reads only) the attempt's timeout. */
static void call_sent(struct client *c, struct client_call *call, int64_t now)
{
	void *message = NULL;
	struct span body = {NULL, 0};

	/* Check for a broken connection before reading the reply. In the opposite order, a reply
	 * that arrives just before the connection breaks could be missed. */
	bool broken = false;
	if (now >= call->check_ns) {
		call->check_ns = call_next_check(call, now);
		broken = channel_broken(call->channel);
	}
	size_t sent_bytes = call->channel->rest_at;
	int received = channel_receive(call->channel, &message, &body);
	/* The endpoint has acknowledged one piece of a large request. Extend the call's deadline,
	 * because the network may just be slow. */
	if (received == 0 && call->channel->rest_at != sent_bytes)
		call->deadline_ns = call->try_deadline_ns = now + c->timeout_ns;
	if (received > 0)
		call_answered(c, call, now, message, body);
	else if (broken || received < 0)
		try_failed(c, call, now,
			   request_writes(call->type)
				   ? "connection lost: the write may have been applied"
				   : "connection lost");
	else if (now >= call->try_deadline_ns && !request_writes(call->type))
		try_failed(c, call, now, "no answer in time");
}

/* Fails a call whose overall deadline has passed. A write that was sent may still be applied. */
static void call_expired(struct client *c, struct client_call *call, int64_t now)
{
	bool sent = call->state == CALL_SENT;

	if (call->state != CALL_WAITING) {
		/* Keep the error of an earlier attempt: it says more than this timeout. */
		if (sent || !call->why[0])
			call_set_error_text(c, call,
					    sent ? "no answer in time" : "connection timed out");
		c->endpoints[call->on].failed++;
		balance_failed(&c->balance, call->on, now);
		balance_finished(&c->balance, call->on);
		drop_channel(c, call);
	}
	call->may_have_applied = sent && request_writes(call->type);
	call_finish(c, call, -ETIMEDOUT);
}

/* Runs one step of a call's state machine, if its socket is ready or a timer is due. */
static void call_advance(struct client *c, struct client_call *call, int64_t now)
{
	if (call->ready || now >= call->check_ns || now >= call->try_deadline_ns) {
		call->ready = false;
		if (call->state == CALL_SENT)
			call_sent(c, call, now);
		else if (call->state == CALL_CONNECTING)
			call_connecting(c, call, now);
		else if (now < call->deadline_ns && now >= call->check_ns)
			call_try(c, call, now);
	}
}

/* Encodes a request. A request that changes files also names this process's user as the author.
 * Other requests skip the user lookup, because the user database may be on a tallyfs mount that is
 * blocked until a membership change. */
static void client_encode(struct client *c, struct rpc_request r, struct writer *out)
{
	if (c->signs && request_info(r.type)->access == WRITES_FILES) {
		struct author *a = &c->author;
		if (!a->known) {
			*a = (struct author){.known = true, .uid = getuid()};
			users_look_up(a->uid, a->user);
			a->login_uid = a->uid == 0 ? login_uid_of_self() : 0; /* Who ran sudo. */
			if (a->login_uid != 0)
				users_look_up(a->login_uid, a->login);
		}
		r.author = *a;
	}
	request_encode(out, &r);
}

int client_submit(struct client *c, struct client_call *call, const struct rpc_request *r)
{
	int64_t now = clock_mono_ns();

	if (c->calls_count >= CLIENT_CALLS_MAX)
		return -EBUSY;
	ASSERT(call->endpoint == CLIENT_ANY ||
	       (call->endpoint >= 0 && (unsigned)call->endpoint < c->count));
	writer_clear(&call->bytes);
	client_encode(c, *r, &call->bytes);
	call->type = r->type;
	call->state = CALL_WAITING;
	call->finished = false;
	call->may_have_applied = false;
	call->why[0] = '\0';
	call->avoid = 0;
	call->denied = 0;
	call->check_ns = now;
	call->deadline_ns = call->try_deadline_ns = now + c->timeout_ns;
	LIST_INSERT_HEAD(&c->calls, call, link);
	c->calls_count++;
	call_try(c, call, now);
	return 0;
}

/* Runs the callbacks of finished calls. It detaches the list first, since they may submit calls. */
static unsigned complete_finished_calls(struct client *c)
{
	unsigned count = 0;
	struct client_call *call = LIST_FIRST(&c->finished);

	LIST_INIT(&c->finished);
	while (call) {
		struct client_call *next = LIST_NEXT(call, link);
		call->finished = true;
		count++;
		if (call->done)
			call->done(call);
		call = next;
	}
	return count;
}

/* Reads the epoll descriptor that reports possibly lost connections, and wakes their calls. */
static void read_alarm(struct client *c, int64_t now)
{
	struct epoll_event events[CLIENT_CALLS_MAX];
	const int count = epoll_wait(c->alarm, events, CLIENT_CALLS_MAX, 0);

	for (struct client_call *call = LIST_FIRST(&c->calls); call; call = LIST_NEXT(call, link))
		for (int i = 0; i < count && call->state == CALL_SENT; i++)
			if (events[i].data.fd == call->channel->send_fd)
				call->check_ns = now;
}

/* Waits for a socket or the next timer, and marks the ready calls. Returns false after a signal. */
static bool poll_channels(struct client *c, int64_t now, int64_t until, const sigset_t *mask)
{
	struct pollfd fds[CLIENT_CALLS_MAX + 1];
	struct client_call *call_of_fd[CLIENT_CALLS_MAX];
	unsigned count = 0;

	for (struct client_call *call = LIST_FIRST(&c->calls); call; call = LIST_NEXT(call, link)) {
		until = MIN(until, MIN(call->check_ns, call->deadline_ns));
		if (call->state == CALL_WAITING)
			continue;
		int fd = call->state == CALL_SENT ? call->channel->receive_fd
						  : channel_ready_fd(call->channel);
		call_of_fd[count] = call;
		fds[count++] = (struct pollfd){.fd = fd, .events = POLLIN};
	}
	int64_t ns = until > now ? until - now : 0;
	struct timespec timeout = {.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
	fds[count] = (struct pollfd){.fd = c->alarm, .events = POLLIN};
	if (ppoll(fds, count + 1, &timeout, mask) < 0)
		return errno != EINTR;
	for (unsigned i = 0; i < count; i++)
		call_of_fd[i]->ready = fds[i].revents != 0;
	if (fds[count].revents)
		read_alarm(c, now);
	return true;
}

/* Runs until calls finish or time is up, and returns how many did. `mask` is that of ppoll(2). */
unsigned client_run_unblocking(struct client *c, int64_t timeout_ns, const sigset_t *mask)
{
	int64_t now = clock_mono_ns();
	int64_t until = now + timeout_ns;

	for (;;) {
		struct client_call *next;
		for (struct client_call *call = LIST_FIRST(&c->calls); call; call = next) {
			next = LIST_NEXT(call, link);
			if (now >= call->deadline_ns && !call->ready)
				call_expired(c, call, now);
			else
				call_advance(c, call, now);
		}
		unsigned done = complete_finished_calls(c);
		if (done > 0 || LIST_EMPTY(&c->calls) || now >= until)
			return done;
		if (!poll_channels(c, now, until, mask) && mask)
			return 0;
		now = clock_mono_ns();
	}
}

/* Works like client_run_unblocking, but calls c->waiting each second, and with 0 at the end. */
unsigned client_run(struct client *c, int64_t timeout_ns)
{
	if (!c->waiting)
		return client_run_unblocking(c, timeout_ns, NULL);

	const int64_t since_ns = clock_mono_ns();
	int64_t left_ns = timeout_ns;
	unsigned done;

	while ((done = client_run_unblocking(c, MIN(left_ns, NS_PER_S), NULL)) == 0 &&
	       !LIST_EMPTY(&c->calls) && (left_ns = since_ns + timeout_ns - clock_mono_ns()) > 0)
		c->waiting(since_ns);
	c->waiting(0);
	return done;
}

int client_call(struct client *c, struct client_call *call, const struct rpc_request *r)
{
	int rc = client_submit(c, call, r);

	if (rc)
		return rc;
	while (!call->finished)
		client_run(c, c->timeout_ns);
	return call->error;
}

void client_cancel(struct client *c, struct client_call *call)
{
	ASSERT(!call->finished);
	if (call->state == CALL_CONNECTING || call->state == CALL_SENT)
		balance_finished(&c->balance, call->on);
	drop_channel(c, call);
	if (call->state != CALL_ENDED)
		call_finish(c, call, -EINTR);
	LIST_REMOVE(call, link); /* Take it off c->finished, so that no callback runs. */
}

void client_call_done(struct client_call *call)
{
	response_done(&call->response);
	channel_message_free(call->message);
	call->message = NULL;
	writer_free(&call->bytes);
}

unsigned client_endpoints(const struct client *c)
{
	return c->count;
}

void client_stats(const struct client *c, unsigned endpoint, struct client_stats *out)
{
	const struct client_endpoint *e = &c->endpoints[endpoint];

	ASSERT(endpoint < c->count);
	*out = (struct client_stats){.name = e->address.text,
				     .answered = e->answered,
				     .failed = e->failed,
				     .outstanding = c->balance.endpoints[endpoint].outstanding};
}
