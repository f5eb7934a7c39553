/* The endpoint: the thread that serves tallyctl on the unix socket and the client= port. It never
 * waits for the cluster: a request that needs a commit or a read barrier stays pending until the
 * store completes it. A held save is a write from this node's mount that is stored but not yet
 * applied; reads wait for it, so that a machine sees its own writes. */
#include "store/endpoint/endpoint.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/conn_limit.h"
#include "base/listen_port.h"
#include "base/log.h"
#include "base/random.h"
#include "store/datadir.h"
#include "store/mvcc/leap.h"
#include "store/members/identity.h"
#include "store/members/member_request.h"
#include "store/replica/history_io.h"
#include "store/ext.h"
#include "store/endpoint/handler.h"
#include "store/endpoint/listener.h"
#include "store/endpoint/local_author.h"
#include "store/endpoint/long_poll.h"
#include "store/endpoint/replay_guard.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

enum { UNIX_LISTENER, TCP_LISTENER, LISTENERS_MAX }; /* The indexes of endpoint.listeners. */
#define RECEIVE_BATCH 64
#define POLL_MS 1000
#define BIND_PAUSE_NS NS_PER_S
#define HEALTH_WAIT_NS INT64_C(3000000000)

/* A client request that waits for the store, or for a watch event. */
struct pending_request {
	/* This field must be first: the completion callback casts it to the whole struct. */
	struct store_op op;
	struct endpoint *endpoint;
	struct listener *listener;
	struct listener_route route;
	struct rpc_request request;
	/* The header of the request's encrypted message, with its session and nonce. `sealed.kind`
	 * is 0 if the request was not encrypted. */
	struct sealed_head sealed;
	void *message;    /* The received message. The spans of `request` point into this buffer. */
	struct span body; /* The encoded request within `message`. */
	struct hook_call call;
	/* The state of waiting for an event, if the request is a WATCH. */
	struct long_poll long_poll;
	/* Set if this write request waits for a read barrier before it is proposed: the command to
	 * propose afterwards. Otherwise NULL. */
	struct command *deferred;
	bool completed;
	STAILQ_ENTRY(pending_request) completed_link;
	LIST_ENTRY(pending_request) link;
};

struct endpoint {
	struct store *store;
	struct listener listeners[LISTENERS_MAX];
	unsigned listeners_count;
	/* The descriptor of the unix socket connection whose user matched the last request's
	 * author. It is checked first for the next request (local_author.h). */
	int local_client_fd;
	/* A descriptor of the data directory, through which the unix socket is reached if its path
	 * is too long. Otherwise -1. */
	int dir_fd;
	char socket_path[ADDRESS_URL_MAX];
	int64_t rebind_ns; /* When to retry creating the unix socket, or 0 if it exists. */
	int wake_fd;
	pthread_t thread;
	struct hooks hooks;
	struct hook_limit limit;
	struct hook_counters counters;
	/* The response that is being built. `head` receives its encoded header. */
	struct answer answer;
	struct writer head;
	struct listen_port port;
	struct conn_limit inbound; /* Limits the number of inbound TCP connections. */
	/* Authenticates the requests that arrive over TCP, and rejects replays. */
	struct replay_guard *replay_guard;
	struct writer sealed;
	struct ext_endpoint *ext;
	struct long_polls long_polls;
	bool (*mount_present)(void *ctx);
	void (*mount_losses)(void *ctx, struct writer *out);
	void *mount_ctx;
	/* A random ID by which clients can tell this FUSE mount from an earlier one. It is 0 until
	 * the three fields above are set. */
	_Atomic uint64_t mount_id;
	/* All requests that wait for the store. Only the endpoint thread uses this list. */
	LIST_HEAD(, pending_request) pending;
	/* This lock guards the fields below, and the `completed` flag of each pending request. */
	pthread_mutex_t lock;
	STAILQ_HEAD(, pending_request) completed;
	bool stopping;
};

static void endpoint_wake(struct endpoint *e)
{
	/* This fails only on overflow, and then the eventfd is already readable. */
	eventfd_write(e->wake_fd, 1);
}

/* Runs on a thread of the store. It only queues the finished request for the endpoint thread. */
static void pending_completed(struct store_op *op)
{
	struct pending_request *req = (struct pending_request *)op;
	struct endpoint *e = req->endpoint;

	pthread_mutex_lock(&e->lock);
	bool first = STAILQ_EMPTY(&e->completed);
	req->completed = true;
	STAILQ_INSERT_TAIL(&e->completed, req, completed_link);
	/* Wake the endpoint thread before unlocking, because the endpoint may be freed right after
	 * the unlock. */
	if (first)
		endpoint_wake(e);
	pthread_mutex_unlock(&e->lock);
}

/* Sends e->answer to the client, encrypted if its request was. */
static void send_response(struct endpoint *e, struct pending_request *incoming)
{
	const struct span none = {NULL, 0};
	struct hook_call *call = &incoming->call;
	struct answer *a = &e->answer;

	a->head.type = call->type;
	writer_clear(&e->head);
	response_encode_head(&e->head, &a->head);
	struct span head = {e->head.data, e->head.size}, kvs = {a->kvs.data, a->kvs.size};
	/* Update the request counters before sending the response. A client that has its response
	 * then finds the request in the metrics. */
	call->error = a->head.error;
	call->response_bytes = e->head.size + a->kvs.size;
	call->ended_ns = clock_mono_ns();
	hooks_after(&e->hooks, call);
	if (replay_guard_seal(e->replay_guard, &incoming->sealed, head, kvs, &e->sealed))
		listener_reply(incoming->listener, &incoming->route, span_of_writer(&e->sealed),
			       none);
	else
		listener_reply(incoming->listener, &incoming->route, head, kvs);
	/* Free the buffers after a large response, so that an idle endpoint holds little memory. */
	if (a->kvs.capacity > 2 * PROTOCOL_PAGE_BYTES)
		writer_free(&a->kvs);
	if (e->sealed.capacity > 2 * PROTOCOL_PAGE_BYTES)
		writer_free(&e->sealed);
}

/* Copies a request to the heap and lists it as pending, so that it can wait for the store. */
static struct pending_request *pending_request_add(struct endpoint *e,
						   const struct pending_request *from)
{
	struct pending_request *req = xmalloc(sizeof(*req));

	*req = *from;
	req->op.done = pending_completed;
	req->endpoint = e;
	LIST_INSERT_HEAD(&e->pending, req, link);
	return req;
}

static void pending_request_remove(struct pending_request *req)
{
	LIST_REMOVE(req, link);
	listener_message_free(req->message);
	writer_free(&req->op.result.reply);
	free(req->deferred);
	free(req);
}

/* Refuses a watch that continues after a revision that a restore has lost, and returns true. The
 * leap is the revision at which the restored store resumed counting; a watch may start there. */
static bool refuse_lost_watch(struct store *s, uint64_t from, struct answer *out)
{
	struct mvcc *m = store_mvcc(s);

	if (!mvcc_is_lost(m, from) || !handler_refuses_lost(s, from - 1, out))
		return false;
	/* Tell the client where to resume. The leap itself has no events. */
	out->head.revision = mvcc_last_leap(m) + 1;
	return true;
}

/* Starts a WATCH request. Returns true if it must wait for an event, and false if its response is
 * ready. */
static bool start_long_poll(struct endpoint *e, struct pending_request *incoming)
{
	struct long_polls *polls = &e->long_polls;
	struct long_poll watch;
	int64_t now_ns = incoming->call.began_ns;

	if (handler_read_blocked(e->store, &incoming->request, &e->answer) ||
	    refuse_lost_watch(e->store, incoming->request.rev, &e->answer) ||
	    !long_poll_begin(polls, &watch, &incoming->request, now_ns, &e->answer))
		return false;
	if (long_poll_answer(polls, &watch, now_ns, &e->answer)) {
		long_poll_end(polls, &watch);
		return false;
	}
	struct pending_request *parked = xmalloc(sizeof(*parked));
	*parked = *incoming;
	parked->long_poll = watch;
	long_poll_wait(polls, &parked->long_poll);
	return true;
}

/* Sends the response to a WATCH request that has been waiting, and frees the request. */
static void watch_answered(void *ctx, struct long_poll *watch)
{
	struct endpoint *e = ctx;
	struct pending_request *parked =
		(struct pending_request *)((char *)watch -
					   offsetof(struct pending_request, long_poll));

	send_response(e, parked);
	long_poll_end(&e->long_polls, watch);
	listener_message_free(parked->message);
	free(parked);
}

/* Starts a membership change. Returns false if it is refused, with the reason in e->answer. */
static bool submit_member_change(struct endpoint *e, struct pending_request *incoming)
{
	struct member_request q;

	if (handler_member_request(&incoming->request, random_nonzero(), &q, &e->answer))
		return false;
	store_member_request(e->store, &q, &pending_request_add(e, incoming)->op);
	return true;
}

/* Limits how long a health check waits for its read barrier. A node without a quorum can then
 * report that problem before tallyctl times out. */
static void limit_health_wait(struct endpoint *e, struct pending_request *req)
{
	pthread_mutex_lock(&e->lock);
	if (!req->completed)
		store_interrupt(e->store, &req->op, req->call.began_ns + HEALTH_WAIT_NS);
	pthread_mutex_unlock(&e->lock);
}

/* Submits a write to the store. A node that has never caught up first passes a read barrier, to
 * learn the cluster's command format and free space. */
static void submit_write(struct endpoint *e, struct pending_request *req, const struct command *c)
{
	if (store_complete(e->store)) {
		store_submit(e->store, c, &req->op);
		return;
	}
	req->deferred = xmalloc(sizeof(*c));
	*req->deferred = *c;
	store_barrier(e->store, &req->op);
}

/* Submits a write that submit_write has postponed until after a read barrier. */
static void submit_deferred(struct endpoint *e, struct pending_request *req)
{
	req->op = (struct store_op){.done = pending_completed};
	req->completed = false;
	store_submit(e->store, req->deferred, &req->op);
	free(req->deferred);
	req->deferred = NULL;
}

/* Starts a write. On the unix socket, the claimed author is verified first. Returns false if the
 * request is refused, with the reason in e->answer. */
static bool start_write(struct endpoint *e, struct pending_request *incoming)
{
	struct command c;

	if (request_info(incoming->request.type)->access == WRITES_MEMBERS)
		return submit_member_change(e, incoming);
	if (handler_command(e->store, &incoming->request, &c, &e->answer))
		return false;
	if (incoming->listener == &e->listeners[UNIX_LISTENER])
		local_author_check(e->socket_path, &e->local_client_fd, &c.author);
	submit_write(e, pending_request_add(e, incoming), &c);
	return true;
}

/* Starts a health check, and returns true if it waits for a read barrier. A known problem is
 * reported immediately, because the barrier would wait for a quorum, or for catching up. */
static bool start_health_check(struct endpoint *e, struct pending_request *incoming)
{
	handler_read(e->store, &incoming->request, &e->answer);
	if (e->answer.head.error || !store_complete(e->store))
		return false;
	struct pending_request *req = pending_request_add(e, incoming);
	store_barrier(e->store, &req->op);
	limit_health_wait(e, req);
	return true;
}

/* Answers STATUS, with the extra report that the request selects. */
static void answer_status(struct endpoint *e, const struct rpc_request *r)
{
	handler_read(e->store, r, &e->answer);
	if (r->detail == STATUS_MOUNT_ID)
		e->answer.head.mount_id = e->mount_id && e->mount_present(e->mount_ctx)
						  ? e->mount_id
						  : PROTOCOL_UNMOUNTED;
	if (r->detail == STATUS_MOUNT_ID)
		writer_line(&e->answer.text, "failed_reads: %" PRIu64,
			    store_failed_reads(e->store));
	if (r->detail == STATUS_LOSSES && e->mount_id)
		e->mount_losses(e->mount_ctx, &e->answer.text);
	if (r->detail == STATUS_LOSSES)
		port_states_text(&e->answer.text);
	if (r->detail == STATUS_DISK_USAGE)
		history_space_text(e->store, &e->answer.text);
	if (r->detail == STATUS_ROLLBACKS)
		history_rollbacks_text(e->store, &e->answer.text);
	if (r->detail == STATUS_CUTS || r->detail == STATUS_DISK_USAGE)
		handler_add_cuts(e->store, r->key, &e->answer);
	e->answer.head.text = span_of_writer(&e->answer.text);
}

/* Starts a read. Returns true if it must wait, and false if its response is in e->answer. */
static bool start_read(struct endpoint *e, struct pending_request *incoming)
{
	const struct rpc_request *r = &incoming->request;

	/* These types need the state of the endpoint, which the handlers do not see. */
	switch (r->type) {
	case REQUEST_WATCH:
		return start_long_poll(e, incoming);
	case REQUEST_HEALTH:
		return start_health_check(e, incoming);
	case REQUEST_STATUS:
		answer_status(e, r);
		return false;
	}
	if (ext_must_ask(e->store, r)) {
		ext_ask(e->store, r, &pending_request_add(e, incoming)->op);
		return true;
	}
	if (handler_needs_barrier(e->store, r)) {
		store_barrier(e->store, &pending_request_add(e, incoming)->op);
		return true;
	}
	if (request_info(r->type)->access == READS_FILES && store_has_held_saves(e->store)) {
		store_await_held_saves(e->store, &pending_request_add(e, incoming)->op);
		return true;
	}
	handler_read(e->store, r, &e->answer);
	return false;
}

/* Starts one client request; every authenticated RPC passes through here, on the endpoint thread.
 * That thread serves all clients, so it does not wait for the cluster: a request is either answered
 * now, or parked until answer_completed or long_polls_serve responds. Returns true if it was
 * parked, in which case it has been copied from *incoming and owns the message buffer. Malformed
 * and refused requests also pass the hooks, so that they appear in the metrics. */
static bool dispatch_request(struct endpoint *e, struct pending_request *incoming, bool stopping)
{
	struct hook_call *call = &incoming->call;
	int malformed = request_decode(incoming->body, &incoming->request);
	bool waits = false;

	call->type = malformed ? 0 : incoming->request.type;
	int rc = hooks_before(&e->hooks, call);
	if (rc == 0 && stopping)
		rc = -EBUSY;
	answer_clear(&e->answer);
	handler_mirror_consistency(e->store, &incoming->request);
	if (rc)
		answer_refuse(&e->answer, rc,
			      stopping ? "the node is stopping" : "the node is busy: try again");
	else if (malformed == -ENAMETOOLONG)
		answer_refuse(&e->answer, malformed, "the key is too long: the limit is %u bytes",
			      MVCC_KEY_MAX);
	else if (malformed)
		answer_refuse(
			&e->answer, malformed,
			"malformed request, or a request from an incompatible version of tallyfs");
	else if (!handler_refuses(e->store, &incoming->request, &e->answer))
		waits = request_writes(call->type) ? start_write(e, incoming)
						   : start_read(e, incoming);
	if (!waits)
		send_response(e, incoming);
	return waits;
}

/* Reassembles a large request that the client has sent in several pieces. */
static void join_parts(struct endpoint *e, struct pending_request *incoming)
{
	struct writer parts = replay_guard_take_parts(e->replay_guard, &incoming->sealed);

	if (parts.size > 0) {
		void *whole = listener_message_join(span_of_writer(&parts), incoming->body);
		incoming->body = (struct span){whole, parts.size + incoming->body.size};
		incoming->call.request_bytes += parts.size;
		listener_message_free(incoming->message);
		incoming->message = whole;
	}
	writer_free(&parts);
}

/* Answers a joining mirror through the join server's callback. Returns false for other messages. */
static bool answer_mirror_join(struct endpoint *e, struct pending_request *incoming)
{
	const struct store_config *config = store_settings(e->store);

	if (!config->other_request ||
	    !config->other_request(config->other_ctx, incoming->body, &e->sealed))
		return false;
	listener_reply(incoming->listener, &incoming->route, span_of_writer(&e->sealed),
		       (struct span){NULL, 0});
	return true;
}

/* Decrypts and checks a message from TCP. Returns true if the message holds a request to handle. */
static bool authenticate_request(struct endpoint *e, struct pending_request *incoming, size_t size)
{
	incoming->body = (struct span){incoming->message, size};
	/* On the unix socket, the file mode is the only access check. */
	if (incoming->listener == &e->listeners[UNIX_LISTENER])
		return true;
	if (answer_mirror_join(e, incoming) ||
	    ext_endpoint_takes(e->ext, &incoming->route, incoming->body))
		return false;
	enum replay_guard_verdict verdict =
		replay_guard_check(e->replay_guard, incoming->message, size, &incoming->sealed,
				   &incoming->body, &e->sealed);
	/* Count the rejected message before replying, so that a client that has the reply finds the
	 * rejection in the metrics. */
	if (verdict == REPLAY_GUARD_REFUSED || verdict == REPLAY_GUARD_REPLAYED)
		store_count_refused(e->store, verdict == REPLAY_GUARD_REPLAYED
						      ? REFUSED_REPLAY
						      : REFUSED_UNAUTHENTICATED);
	if (verdict == REPLAY_GUARD_REPLY || verdict == REPLAY_GUARD_REFUSED)
		listener_reply(incoming->listener, &incoming->route, span_of_writer(&e->sealed),
			       (struct span){NULL, 0});
	if (verdict == REPLAY_GUARD_PASS)
		join_parts(e, incoming);
	return verdict == REPLAY_GUARD_PASS;
}

/* Handles a bounded batch of requests. A request that has to wait keeps its message buffer. */
static void receive_requests(struct endpoint *e, struct listener *l, bool stopping)
{
	for (int i = 0; i < RECEIVE_BATCH; i++) {
		struct pending_request incoming = {.listener = l};
		size_t size = 0;
		if (listener_receive(l, &incoming.route, &incoming.message, &size) != 1)
			return;
		incoming.call.request_bytes = size;
		incoming.call.began_ns = clock_mono_ns();
		if (!authenticate_request(e, &incoming, size) ||
		    !dispatch_request(e, &incoming, stopping))
			listener_message_free(incoming.message);
	}
}

/* Responds to the requests that the store has finished. A write that has only passed its read
 * barrier (submit_write) is submitted now instead. */
static void answer_completed(struct endpoint *e)
{
	uint64_t count;

	(void)!read(e->wake_fd, &count, sizeof(count));
	pthread_mutex_lock(&e->lock);
	struct pending_request *req = STAILQ_FIRST(&e->completed);
	STAILQ_INIT(&e->completed);
	pthread_mutex_unlock(&e->lock);
	while (req) {
		struct pending_request *next = STAILQ_NEXT(req, completed_link);
		int error = req->op.result.error;
		if (req->deferred && !error) {
			submit_deferred(e, req);
			req = next;
			continue;
		}
		/* The endpoint interrupts a health check that takes too long, and any request when
		 * the node stops. */
		if (error == -EINTR)
			req->op.result.error =
				req->request.type == REQUEST_HEALTH ? -ETIMEDOUT : -ESHUTDOWN;
		/* This node has failed, but the other members may have received the command. So the
		 * client must treat the answer like a timeout, and not like a refusal. */
		if (error == -EIO && req->op.sequence != 0) /* It was proposed. */
			answer_refuse(
				&e->answer, -ETIMEDOUT,
				"this node is out of service; the write may still take effect");
		else
			handler_done(e->store, &req->request, &req->op.result, &e->answer);
		send_response(e, req);
		pending_request_remove(req);
		req = next;
	}
}

static void cancel_pending(struct endpoint *e)
{
	pthread_mutex_lock(&e->lock);
	for (struct pending_request *req = LIST_FIRST(&e->pending); req;
	     req = LIST_NEXT(req, link)) {
		if (!req->completed)
			store_cancel(e->store, &req->op);
	}
	pthread_mutex_unlock(&e->lock);
}

static bool endpoint_is_stopping(struct endpoint *e)
{
	pthread_mutex_lock(&e->lock);
	bool stopping = e->stopping;
	pthread_mutex_unlock(&e->lock);
	return stopping;
}

static int endpoint_poll_ms(const struct endpoint *e)
{
	int64_t left_ns = long_polls_deadline_ns(&e->long_polls) - clock_mono_ns();

	if (left_ns <= 0)
		return 0;
	return left_ns < POLL_MS * NS_PER_MS ? (int)(left_ns / NS_PER_MS) + 1 : POLL_MS;
}

/* Creates the unix socket. If the disk has no space or inode for it, the node runs without one,
 * because it can still vote and serve its mount. The endpoint's thread then retries. */
static int listen_local(struct endpoint *e)
{
	char url[sizeof("ipc://") + ADDRESS_URL_MAX];

	snprintf(url, sizeof(url), "ipc://%s", e->socket_path);
	int rc = listener_open(url, PROTOCOL_MESSAGE_MAX, &e->listeners[UNIX_LISTENER]);
	if (rc == 0 && chmod(e->socket_path, 0600) < 0) {
		rc = -errno;
		listener_close(&e->listeners[UNIX_LISTENER]);
	}
	e->rebind_ns = rc ? clock_mono_ns() + BIND_PAUSE_NS : 0;
	return rc;
}

/* The event loop. After a stop request, it runs until all pending requests are answered. */
static void *endpoint_run(void *ctx)
{
	struct endpoint *e = ctx;
	bool stopping = false;

	while (!stopping || !LIST_EMPTY(&e->pending)) {
		if (e->rebind_ns && clock_mono_ns() >= e->rebind_ns && listen_local(e) == 0)
			log_info("the control socket has been created");
		listen_port_tick(&e->port, clock_mono_ns());
		struct pollfd fds[1 + LISTENERS_MAX] = {{.fd = e->wake_fd, .events = POLLIN}};
		for (unsigned i = 0; i < e->listeners_count; i++)
			fds[1 + i] =
				(struct pollfd){.fd = e->listeners[i].receive_fd, .events = POLLIN};
		if (poll(fds, 1 + e->listeners_count, endpoint_poll_ms(e)) < 0)
			continue;
		if (!stopping && endpoint_is_stopping(e)) {
			stopping = true;
			cancel_pending(e);
			long_polls_stop(&e->long_polls, -ESHUTDOWN, "the node is stopping",
					&e->answer, watch_answered, e);
		}
		if (fds[0].revents)
			answer_completed(e);
		for (unsigned i = 0; i < e->listeners_count; i++) {
			if (fds[1 + i].revents)
				receive_requests(e, &e->listeners[i], stopping);
		}
		if (store_readable(e->store)) /* Nonzero is an error. */
			long_polls_stop(&e->long_polls, -EIO,
					"watch: this node has diverged from the others", &e->answer,
					watch_answered, e);
		long_polls_serve(&e->long_polls, clock_mono_ns(), &e->answer, watch_answered, e);
		if (e->listeners_count == LISTENERS_MAX) /* There is a TCP listener. */
			conn_limit_enforce(&e->inbound,
					   listener_accepted(&e->listeners[TCP_LISTENER]),
					   clock_mono_ns());
	}
	return NULL;
}

/* Replaces any stale unix socket by a new one. A full disk only causes a warning (listen_local). */
static int bind_local(struct endpoint *e, const char *data_dir, struct error *why)
{
	char url[ADDRESS_URL_MAX];

	int rc = address_ipc_url(data_dir, url, &e->dir_fd);
	if (rc == 0) {
		snprintf(e->socket_path, sizeof(e->socket_path), "%s", url + strlen("ipc://"));
		if (unlink(e->socket_path) < 0 && errno != ENOENT)
			rc = -errno;
	}
	e->listeners[e->listeners_count++] = (struct listener){.socket = -1, .receive_fd = -1};
	if (rc == 0) {
		datadir_release_sockets(data_dir); /* Frees space reserved for a full disk. */
		rc = listen_local(e);
		datadir_reserve_sockets(data_dir);
	}
	if (rc == -ENOSPC || rc == -EDQUOT)
		log_warn("cannot create %s/ctl: %s; local commands can't reach this node until you "
			 "free some space",
			 data_dir, strerror(-rc));
	else if (rc)
		return error_fail(why, rc, "cannot listen on %s/ctl: %s", data_dir, strerror(-rc));
	return 0;
}

/* The `bind` callback of e->port. A "wide" port listens on all addresses, because the configured
 * one is not available yet. One that is already wide needs no new bind. */
static int bind_port(void *ctx, const char *numeric, enum port_state state)
{
	struct endpoint *e = ctx;
	char all[HOST_PORT_NUMERIC_BYTES];

	if (port_state_is_wide(state) && port_state_is_wide(e->port.state))
		return 0;
	snprintf(all, sizeof(all), "%s%s", numeric[0] == '[' ? "[::]" : "0.0.0.0",
		 strrchr(numeric, ':'));
	int rc = listener_bind(&e->listeners[TCP_LISTENER],
			       port_state_is_wide(state) ? all : numeric);
	if (rc == 0)
		conn_limit_tune_listener(&e->inbound);
	return rc;
}

/* Listens on the client= port. A node with keys for mirrors also serves mirrors there (feed). */
static int listen_tcp(struct endpoint *e, const char *address, bool may_widen)
{
	int rc = listener_open(NULL, SEALED_PIECE_MAX + SEALED_OVERHEAD_BYTES,
			       &e->listeners[TCP_LISTENER]);

	if (rc)
		return rc;
	conn_limit_open(&e->inbound, address, ENDPOINT_CONNECTIONS_MAX);
	e->port = (struct listen_port){
		.kind = PORT_CLIENT, .may_widen = may_widen, .bind = bind_port, .ctx = e};
	if ((rc = listen_port_open(&e->port, address))) {
		listen_port_close(&e->port);
		listener_close(&e->listeners[TCP_LISTENER]);
		return rc;
	}
	e->listeners_count++;
	return 0;
}

/* Opens the port of client=. A bare ":PORT" takes the host of listen=, or else that of the member
 * address, in which case the port may become wide. If a ":PORT" fails, that is only a warning. */
static int bind_tcp(struct endpoint *e, const char *data_dir, const char *address,
		    struct error *why)
{
	const char *listen = store_settings(e->store)->listen;
	const bool port_only = address[0] == ':';
	char own[STORE_ADDRESS_MAX] = "", whole[STORE_ADDRESS_MAX];

	if (port_only)
		identity_read_address(data_dir, own);
	int rc = port_only ? host_port_join(listen ? listen : own, address, whole, sizeof(whole))
			   : host_port_parse(address, 0, whole, sizeof(whole));
	if (rc && !port_only)
		return error_fail(why, rc, "client=%s: not HOST:PORT", address);
	if (rc == 0 && !store_settings(e->store)->secret && !store_mirror(e->store))
		return error_fail(
			why, -EACCES,
			"client=%s needs secret=: without a key, every user of this machine could "
			"change all files",
			address);
	if (rc == 0)
		rc = listen_tcp(e, whole, port_only && !listen);
	if (rc && port_only)
		log_warn("client=%s: cannot listen: %s; this node serves no mirrors", address,
			 strerror(-rc));
	if (rc == 0 || port_only)
		return 0;
	const char *reason = rc == -EADDRINUSE ? "the port is in use" : strerror(-rc);
	return error_fail(why, rc, "client=%s: cannot listen: %s", address, reason);
}

static void endpoint_free(struct endpoint *e)
{
	ext_endpoint_stop(e->ext);
	long_polls_close(&e->long_polls);
	for (unsigned i = 0; i < e->listeners_count; i++)
		listener_close(&e->listeners[i]);
	if (e->socket_path[0])
		unlink(e->socket_path);
	/* Close this after the listeners: nanomsg unlinks the unix socket through it. */
	if (e->dir_fd >= 0)
		close(e->dir_fd);
	if (e->wake_fd >= 0)
		close(e->wake_fd);
	listen_port_close(&e->port);
	conn_limit_close(&e->inbound);
	replay_guard_free(e->replay_guard);
	answer_free(&e->answer);
	writer_free(&e->sealed);
	writer_free(&e->head);
	pthread_mutex_destroy(&e->lock);
	free(e);
}

static struct endpoint *endpoint_new(struct store *s)
{
	struct endpoint *e = xcalloc(1, sizeof(*e));

	e->store = s;
	e->replay_guard = replay_guard_new(store_settings(s)->secret);
	replay_guard_limit_delay(e->replay_guard, store_settings(s)->timeout_ns);
	e->dir_fd = -1;
	e->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	STAILQ_INIT(&e->completed);
	pthread_mutex_init(&e->lock, NULL);
	long_polls_open(&e->long_polls, store_watch(s), e->wake_fd);
	e->limit = (struct hook_limit){.in_flight_max = ENDPOINT_IN_FLIGHT_MAX,
				       .bytes_max = ENDPOINT_IN_FLIGHT_BYTES_MAX,
				       .watches_max = ENDPOINT_WATCHES_MAX};
	/* The limit comes last, so that the requests it rejects are still counted and traced. */
	hooks_add(&e->hooks, hook_count(&e->counters));
	hooks_add(&e->hooks, hook_trace());
	hooks_add(&e->hooks, hook_limit(&e->limit));
	return e;
}

int endpoint_start(struct store *s, const char *data_dir, const char *client_address,
		   struct endpoint **out, struct error *why)
{
	struct endpoint *e = endpoint_new(s);
	int rc = e->wake_fd < 0 ? -EMFILE : 0;

	if (rc)
		error_set(why, "cannot serve clients: %s", strerror(-rc));
	else
		rc = bind_local(e, data_dir, why);
	if (rc == 0 && client_address)
		rc = bind_tcp(e, data_dir, client_address, why);
	if (rc == 0) {
		const bool has_tcp = e->listeners_count == LISTENERS_MAX;
		rc = ext_endpoint_start(s, data_dir, has_tcp ? &e->listeners[TCP_LISTENER] : NULL,
					&e->ext);
		if (rc == 0)
			rc = -pthread_create(&e->thread, NULL, endpoint_run, e);
		if (rc)
			error_set(why, "cannot serve clients: %s", strerror(-rc));
	}
	if (rc) {
		endpoint_free(e);
		return rc;
	}
	*out = e;
	return 0;
}

void endpoint_stop(struct endpoint *e)
{
	if (!e)
		return;
	pthread_mutex_lock(&e->lock);
	e->stopping = true;
	endpoint_wake(e);
	pthread_mutex_unlock(&e->lock);
	pthread_join(e->thread, NULL);
	endpoint_free(e);
}

/* Publishes the mount's callbacks to the endpoint thread, which uses them once mount_id is set. */
void endpoint_show_mount(struct endpoint *e, bool (*present)(void *ctx),
			 void (*losses)(void *ctx, struct writer *out), void *ctx)
{
	e->mount_present = present;
	e->mount_losses = losses;
	e->mount_ctx = ctx;
	e->mount_id = random_nonzero();
}

struct hook_counters *endpoint_counters(struct endpoint *e)
{
	return &e->counters;
}

bool endpoint_metrics(const struct endpoint *e, unsigned type, struct endpoint_metrics *out)
{
	_Static_assert((int)HOOK_LATENCIES == (int)HISTOGRAM_BUCKETS, "the same buckets");
	if (type >= HOOK_TYPES || (type >= REQUEST_TYPES && !e->counters.types[type].name))
		return false;
	const struct hook_counter *c = &e->counters.types[type];
	*out = (struct endpoint_metrics){
		.type = type < REQUEST_TYPES ? request_type_name((uint8_t)type) : c->name,
		.requests = atomic_load(&c->requests),
		.errors = atomic_load(&c->errors),
		.request_bytes = atomic_load(&c->request_bytes),
		.response_bytes = atomic_load(&c->response_bytes),
		.durations.sum_ns = atomic_load(&c->latency_us_sum) * 1000,
	};
	for (unsigned i = 0; i < HOOK_LATENCIES; i++)
		out->durations.buckets[i] = atomic_load(&c->latency[i]);
	return true;
}
