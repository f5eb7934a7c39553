/* The life of a call (one RPC or stream): delivers its requests to the method, and passes responses
 * to gRPC or the JSON gateway. A call is freed once that protocol has detached from it, and it
 * waits for no step: a read barrier, a command, or the next turn of the event loop. Hooks count and
 * limit calls. A stream is congested while its client reads too slowly. */
#include "base/alloc.h"
#include "base/clock.h"
#include "ext/etcd/http/internal.h"
#include "ext/etcd/http/protobuf.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Each call counts as this many bytes plus its buffers. That covers its state in libnghttp2. */
#define CALL_MEMORY_BYTES 4096u
/* A stream counts as congested once its client has left this much output unread. It then gets no
 * more requests or events. */
#define CALL_CONGESTED_BYTES (64u << 10)
/* Once a connection uses this much memory, each of its streams that has any unread output gets no
 * more requests or events. */
#define CONNECTION_CONGESTED_BYTES (8u << 20)
/* The limit on the bytes of a stream's requests that have arrived, but that its method has not
 * handled yet. */
#define CALL_INPUT_BYTES_MAX (2 * ETCD_REQUEST_BYTES_MAX)
/* A stream gets this many requests in one turn of the loop, and their answers share one write. */
#define CALL_REQUESTS_PER_TURN 64u

/* Sets a call's memory use, and adjusts the totals, from which closed connections are excluded. */
static void call_set_memory(struct call *call, size_t memory)
{
	struct conn *c = call->connection;

	if (c->state == CONNECTION_CLOSED)
		return;
	c->memory += memory - call->memory;
	call->server->memory += memory - call->memory;
	call->memory = memory;
}

static void call_count_memory(struct call *call)
{
	call_set_memory(call, CALL_MEMORY_BYTES + call->input.buffer.capacity +
				      call->output.buffer.capacity + call->request_memory);
}

struct call *call_open(struct conn *c, const struct etcd_method *method)
{
	struct call *call = xcalloc(1, sizeof(*call) + (method ? method->state_size : 0));

	call->public = (struct etcd_call){.service = &c->server->service,
					  .method = method,
					  .user = c->user,
					  .host = c->host,
					  .common_name = c->common_name,
					  .state = call->state};
	call->server = c->server;
	call->connection = c;
	call->attached = true;
	call->hook = (struct hook_call){.type = REQUEST_TYPES,
					.name = method ? method->name : "etcd_unimplemented",
					.waits = method && (method->stream || method->waits),
					.began_ns = c->server->now_ns};
	call->hooked = method && method->uncounted; /* Uncounted methods skip hooks_before. */
	if (method && !method->uncounted) /* Each method's counter follows tallyctl's types. */
		call->hook.type += (uint8_t)(method - etcd_methods + 1);
	TAILQ_INSERT_TAIL(&c->calls, call, connection_link);
	c->calls_count++;
	call_count_memory(call);
	return call;
}

void call_set_token(struct call *call, struct span text)
{
	if (text.size == 0)
		return;
	struct auth_token *token = xmalloc(sizeof(*token));
	auth_token_parse(text, token);
	call->public.token = token;
}

void call_wake(struct call *call)
{
	if (!call->ready)
		TAILQ_INSERT_TAIL(&call->server->ready, call, ready_link);
	call->ready = true;
}

void call_receive(struct call *call, struct span bytes)
{
	if (call->finished || call->input_done)
		return;
	if (byte_queue_size(&call->input) + bytes.size > CALL_INPUT_BYTES_MAX) {
		etcd_call_finish(&call->public, ETCD_TOO_MANY_REQUESTS);
		return;
	}
	writer_raw(&call->input.buffer, bytes.data, bytes.size);
	call_count_memory(call);
	call_wake(call);
}

void call_end_input(struct call *call)
{
	call->input_ended = true;
	call_wake(call);
}

void call_take_output(struct call *call, size_t size)
{
	byte_queue_take(&call->output, size);
	call_count_memory(call);
	if (call->congested && byte_queue_size(&call->output) == 0)
		call_wake(call);
}

void call_detach(struct call *call)
{
	if (!call->attached)
		return;
	call->attached = false;
	/* Disconnecting is the normal way to end a stream or a wait, so it is not an error. */
	if (!call->finished && !call->hook.waits)
		call->status = ETCD_CANCELED;
	call->finished = true;
	writer_free(&call->input.buffer);
	writer_free(&call->output.buffer);
	call->input.taken = call->output.taken = 0;
	call_count_memory(call);
	call_wake(call);
}

/* Queues a response for the client. Unless the call is a stream, this finishes it. */
static void call_send(struct call *call, const struct outgoing *response)
{
	if (response->size > ETCD_RESPONSE_BYTES_MAX)
		etcd_call_finish(&call->public, ETCD_RESPONSE_TOO_LARGE);
	if (call->finished)
		return;
	call->finished = !call->public.method->stream;
	call->hook.response_bytes += response->size;
	call->connection->protocol->send(call, response);
	call_count_memory(call);
	conn_want_flush(call->connection);
	/* Checks the memory limit after each message. One change can queue a large event on
	 * thousands of watch streams before the event loop runs again. */
	limits_enforce_memory(call->server);
}

void etcd_call_send(struct etcd_call *call, const ProtobufCMessage *response)
{
	call_send(call_of(call),
		  &(struct outgoing){.type = response->descriptor,
				     .message = response,
				     .size = protobuf_c_message_get_packed_size(response)});
}

void etcd_call_send_packed(struct etcd_call *call, const ProtobufCMessageDescriptor *type,
			   struct span packed)
{
	call_send(call_of(call),
		  &(struct outgoing){.type = type, .packed = packed, .size = packed.size});
}

void etcd_call_finish(struct etcd_call *public, enum etcd_error error)
{
	struct call *call = call_of(public);

	if (call->finished)
		return;
	call->finished = true;
	call->status = error;
	call->connection->protocol->finish(call);
	conn_want_flush(call->connection);
}

bool etcd_call_congested(struct etcd_call *public)
{
	struct call *call = call_of(public);
	size_t unread = byte_queue_size(&call->output);

	if (unread >= CALL_CONGESTED_BYTES ||
	    (unread > 0 && call->connection->memory >= CONNECTION_CONGESTED_BYTES))
		call->congested = true;
	return call->congested;
}

bool etcd_call_closed(const struct etcd_call *call)
{
	return call_of(call)->finished;
}

Etcd__ResponseHeader etcd_header(const struct etcd_service *service, uint64_t revision)
{
	Etcd__ResponseHeader header = ETCD__RESPONSE_HEADER__INIT;
	const struct store_ids ids = store_ids(service->store);

	header.cluster_id = ids.cluster;
	header.member_id = ids.member;
	header.raft_term = ids.term;
	header.revision = (int64_t)revision;
	return header;
}

/* Passes a new call through the hooks that count and limit requests (store/endpoint/hooks.h). This
 * happens once for each call. */
static enum etcd_error call_enter_hooks(struct call *call, size_t request_bytes)
{
	if (call->hooked)
		return ETCD_OK;
	call->hooked = true;
	call->hook.request_bytes = request_bytes;
	return etcd_error_from_errno(hooks_before(&call->server->hooks, &call->hook));
}

static void call_free_request(struct call *call)
{
	protobuf_c_message_free_unpacked((ProtobufCMessage *)call->public.request, NULL);
	call->public.request = NULL;
	call->request_memory = 0;
}

/* Frees a call. One that never got a request still passes the hooks, so that it is counted. */
static void call_release(struct call *call)
{
	const struct etcd_method *method = call->public.method;

	if (method && method->release)
		method->release(&call->public);
	call_enter_hooks(call, 0);
	call->hook.error = call->status == ETCD_OK ? 0 : -EIO; /* The hooks only count failures. */
	call->hook.ended_ns = clock_mono_ns();
	hooks_after(&call->server->hooks, &call->hook);
	call_free_request(call);
	call_set_memory(call, 0);
	if (call->ready)
		TAILQ_REMOVE(&call->server->ready, call, ready_link);
	TAILQ_REMOVE(&call->connection->calls, call, connection_link);
	call->connection->calls_count--;
	free((void *)call->public.token);
	free(call);
}

/* Decodes the request of `size` bytes at the front of call->input, and passes it to the method. The
 * first request is refused if the client requires a leader and there is none. A stream with more
 * input is woken again, since a run delivers only some of its requests. */
static enum etcd_error call_deliver(struct call *call, size_t size)
{
	const struct etcd_method *method = call->public.method;
	const struct span packed = {byte_queue_front(&call->input) + GRPC_PREFIX_BYTES, size};
	bool first = !call->hooked;
	enum etcd_error error = call_enter_hooks(call, size);

	if (!error && first && call->needs_leader && !store_ids(call->public.service->store).leader)
		error = ETCD_NO_LEADER;
	call_free_request(call);
	if (!error && method->request_type)
		error = protobuf_decode(method->request_type, packed, &call->public.request,
					&call->request_memory);
	byte_queue_take(&call->input, GRPC_PREFIX_BYTES + size);
	call->input_seen = byte_queue_size(&call->input);
	call_count_memory(call);
	if (error)
		return error;
	call->input_done = !etcd_takes_many_requests(method);
	if (!call->input_done && (byte_queue_size(&call->input) > 0 || call->input_ended))
		call_wake(call);
	etcd_methods_request(&call->public);
	return ETCD_OK;
}

/* A request that is incomplete or invalid stays in the input, for call_next_input. */
bool etcd_call_take_request(struct etcd_call *public,
			    bool (*takes)(struct etcd_call *call, const ProtobufCMessage *request))
{
	struct call *call = call_of(public);
	const ProtobufCMessage *request = NULL;

	if (call->finished || call->input_seen < GRPC_PREFIX_BYTES)
		return false;
	const uint8_t *prefix = byte_queue_front(&call->input);
	const struct span packed = {prefix + GRPC_PREFIX_BYTES, grpc_prefix_size(prefix)};
	if (prefix[0] != 0 ||
	    packed.size > MIN(call->input_seen - GRPC_PREFIX_BYTES, ETCD_REQUEST_BYTES_MAX) ||
	    protobuf_decode(public->method->request_type, packed, &request, &(size_t){0}))
		return false;
	const bool taken = takes(public, request);
	protobuf_c_message_free_unpacked((ProtobufCMessage *)request, NULL);
	if (taken) {
		byte_queue_take(&call->input, GRPC_PREFIX_BYTES + packed.size);
		call->input_seen -= GRPC_PREFIX_BYTES + packed.size;
		call->request_memory += sizeof(struct store_op);
		call_count_memory(call);
	}
	return taken;
}

/* Passes the next request or the end of the input to the method, if either has arrived. */
static enum etcd_error call_next_input(struct call *call)
{
	const struct etcd_method *method = call->public.method;
	size_t available = byte_queue_size(&call->input);

	if (available >= GRPC_PREFIX_BYTES) {
		const uint8_t *prefix = byte_queue_front(&call->input);
		size_t size = grpc_prefix_size(prefix);
		if (prefix[0] != 0) /* gRPC's compression flag. */
			return prefix[0] == 1 ? ETCD_NO_COMPRESSION : ETCD_MALFORMED;
		if (size > ETCD_REQUEST_BYTES_MAX)
			return ETCD_REQUEST_TOO_LARGE;
		if (available - GRPC_PREFIX_BYTES >= size)
			return call_deliver(call, size);
	}
	if (!call->input_ended)
		return ETCD_OK;
	if (available > 0 || !etcd_takes_many_requests(method))
		return ETCD_MALFORMED;
	call->input_done = true;
	if (method->input_closed)
		method->input_closed(&call->public);
	return ETCD_OK;
}

static bool call_takes_input(struct call *call)
{
	return !call->finished && call->step == STEP_NONE && !call->input_done &&
	       !etcd_call_congested(&call->public);
}

void call_run(struct call *call)
{
	if (!call->attached && call->step == STEP_NONE) {
		call_release(call);
		return;
	}
	if (call->finished)
		return;
	if (call->congested && byte_queue_size(&call->output) > 0)
		return;
	/* Once the client has read a stream's output, its next request is handled before more
	 * events are sent. Events could otherwise fill the output again, and starve the request. */
	bool drained = call->congested;
	call->congested = false;
	for (unsigned i = 0; i < CALL_REQUESTS_PER_TURN && call_takes_input(call); i++) {
		const size_t before = byte_queue_size(&call->input);
		enum etcd_error error = call_next_input(call);
		if (error)
			etcd_call_finish(&call->public, error);
		if (byte_queue_size(&call->input) == before)
			break;
	}
	if (drained && !call->finished && call->public.method->drained)
		call->public.method->drained(&call->public);
}
