/* gRPC over HTTP/2, by libnghttp2. Each HTTP/2 stream is one call.
 *
 * A response is HEADERS, then DATA with the messages, then trailers with the status. A call that
 * fails before its first message gets one HEADERS frame with the status. */
#include "base/alloc.h"
#include "ext/etcd/http/internal.h"
#include "ext/etcd/http/protobuf.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

/* The HTTP/2 flow control window: a client may send this many bytes without waiting, to one stream
 * and to the whole connection. */
#define STREAM_WINDOW_BYTES (2 << 20)
#define CONNECTION_WINDOW_BYTES (16 << 20)

/* Versions of libnghttp2 that lack this function have no such limit. */
#pragma weak nghttp2_option_set_stream_reset_rate_limit
// NOLINTNEXTLINE(readability-redundant-declaration)
void nghttp2_option_set_stream_reset_rate_limit(nghttp2_option *option, uint64_t burst,
						uint64_t rate);

struct grpc {
	nghttp2_session *session;
	/* These fields describe the request headers that are arriving. */
	const struct etcd_method *method;
	enum etcd_error refusal; /* The answer if no method has the path. */
	bool is_grpc;
	bool needs_leader;
	size_t token_size;
	char token[AUTH_TOKEN_TEXT_BYTES]; /* A longer token is cut, and so is malformed. */
};

static nghttp2_session *session_of(const struct call *call)
{
	return ((struct grpc *)call->connection->session)->session;
}

static bool text_is(const uint8_t *text, size_t size, const char *expected)
{
	return size == strlen(expected) && memcmp(text, expected, size) == 0;
}

/* Makes a header from static strings, which libnghttp2 then need not copy. */
static nghttp2_nv static_header(const char *name, const char *value)
{
	return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value),
			    NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

/* Writes the headers with a call's status, and returns their number, which is 1 or 2. */
static size_t status_headers(const struct call *call, nghttp2_nv *out)
{
	static const char *const codes[] = {"0", "1",  "2",  "3",  "4",  "5",  "6",  "7", "8",
					    "9", "10", "11", "12", "13", "14", "15", "16"};
	const struct etcd_error_info *info = etcd_error_info(call->status);

	out[0] = static_header("grpc-status", codes[info->grpc_code]);
	out[1] = static_header("grpc-message", info->text);
	return call->status == ETCD_OK ? 1 : 2;
}

/* Gives libnghttp2 a call's next output bytes, and the trailers once the call has finished. */
static ssize_t on_read_output(nghttp2_session *session, int32_t stream_id, uint8_t *out,
			      size_t room, uint32_t *flags, nghttp2_data_source *source, void *ctx)
{
	(void)ctx;
	struct call *call = source->ptr;
	size_t unread = byte_queue_size(&call->output), size = unread < room ? unread : room;
	nghttp2_nv trailers[2];

	if (size > 0) {
		memcpy(out, byte_queue_front(&call->output), size);
		call_take_output(call, size);
	}
	if (size < unread || !call->finished)
		return size > 0 ? (ssize_t)size : NGHTTP2_ERR_DEFERRED;
	*flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM; /* Trailers follow. */
	if (nghttp2_submit_trailer(session, stream_id, trailers, status_headers(call, trailers)))
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	return (ssize_t)size;
}

/* Tells libnghttp2 that a call has new output or has finished. The first time, sends headers. */
static void grpc_respond(struct call *call)
{
	const nghttp2_data_provider body = {.source.ptr = call, .read_callback = on_read_output};
	nghttp2_nv headers[4] = {static_header(":status", "200"),
				 static_header("content-type", "application/grpc")};
	bool status_only = byte_queue_size(&call->output) == 0;

	if (call->responded) {
		nghttp2_session_resume_data(session_of(call), call->stream_id);
		return;
	}
	call->responded = true;
	size_t count = 2 + (status_only ? status_headers(call, headers + 2) : 0);
	if (nghttp2_submit_response(session_of(call), call->stream_id, headers, count,
				    status_only ? NULL : &body) != 0)
		call->connection->closing = true;
}

static void grpc_send(struct call *call, const struct outgoing *response)
{
	struct writer *out = &call->output.buffer;

	grpc_prefix_write(out, response->size);
	if (response->message)
		protobuf_c_message_pack(response->message, writer_reserve(out, response->size));
	else
		writer_raw(out, response->packed.data, response->size);
	grpc_respond(call);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
	(void)session, (void)frame;
	struct grpc *g = ((struct conn *)ctx)->session;

	g->method = NULL;
	g->refusal = ETCD_UNIMPLEMENTED;
	g->is_grpc = g->needs_leader = false;
	g->token_size = 0;
	return 0;
}

/* Records the request headers that matter, for grpc_open_stream. `token` beats `authorization`. */
static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
		     size_t name_size, const uint8_t *value, size_t size, uint8_t flags, void *ctx)
{
	(void)session, (void)frame, (void)flags;
	static const char content_type[] = "application/grpc";
	struct grpc *g = ((struct conn *)ctx)->session;

	if (text_is(name, name_size, ":path")) {
		for (const struct etcd_method *m = etcd_methods; m->name && !g->method; m++)
			if (m->grpc_path && text_is(value, size, m->grpc_path))
				g->method = m;
		if (!g->method)
			g->refusal = etcd_error_for_path((struct span){value, size});
	} else if (text_is(name, name_size, "content-type")) {
		g->is_grpc = size >= strlen(content_type) &&
			     text_is(value, strlen(content_type), content_type);
	} else if (text_is(name, name_size, "hasleader")) { /* Asks to fail without a leader. */
		g->needs_leader = text_is(value, size, "true");
	} else if (text_is(name, name_size, "token") ||
		   (text_is(name, name_size, "authorization") && g->token_size == 0)) {
		g->token_size = size < sizeof(g->token) ? size : sizeof(g->token);
		memcpy(g->token, value, g->token_size);
	}
	return 0;
}

/* Starts the call for a stream whose request headers are complete. */
static int grpc_open_stream(struct conn *c, int32_t stream_id)
{
	const struct grpc *g = c->session;
	const nghttp2_nv unsupported = static_header(":status", "415"); /* Unsupported Media Type */

	if (!g->is_grpc)
		return nghttp2_submit_response(g->session, stream_id, &unsupported, 1, NULL);
	/* A call that the client has reset may still wait for the store. Such calls count against a
	 * limit too, so that resets can't pile them up. */
	if (c->calls_count >= 2 * ETCD_STREAMS_MAX)
		return nghttp2_submit_rst_stream(g->session, 0, stream_id, NGHTTP2_REFUSED_STREAM);
	struct call *call = call_open(c, g->method);
	call->stream_id = stream_id;
	call->needs_leader = g->needs_leader;
	call_set_token(call, (struct span){g->token, g->token_size});
	if (!g->method)
		etcd_call_finish(&call->public, g->refusal);
	return nghttp2_session_set_stream_user_data(g->session, stream_id, call);
}

static bool ends_stream(const nghttp2_frame *frame)
{
	return (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
	       (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
}

static int on_frame_received(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
	if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST &&
	    grpc_open_stream(ctx, frame->hd.stream_id) != 0)
		return NGHTTP2_ERR_CALLBACK_FAILURE;
	if (ends_stream(frame)) {
		struct call *call =
			nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
		if (call)
			call_end_input(call);
	}
	return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id, const uint8_t *data,
		   size_t size, void *ctx)
{
	(void)flags, (void)ctx;
	struct call *call = nghttp2_session_get_stream_user_data(session, stream_id);

	if (call)
		call_receive(call, (struct span){data, size});
	return 0;
}

/* After the trailers, tells a client that is still sending to stop (RFC 9113, section 8.1). */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *ctx)
{
	(void)ctx;
	if (ends_stream(frame) &&
	    nghttp2_session_get_stream_remote_close(session, frame->hd.stream_id) == 0)
		nghttp2_submit_rst_stream(session, 0, frame->hd.stream_id, NGHTTP2_NO_ERROR);
	return 0;
}

static int on_stream_closed(nghttp2_session *session, int32_t stream_id, uint32_t error, void *ctx)
{
	(void)error, (void)ctx;
	struct call *call = nghttp2_session_get_stream_user_data(session, stream_id);

	if (call)
		call_detach(call);
	return 0;
}

static nghttp2_session *session_new(struct conn *c)
{
	nghttp2_session_callbacks *callbacks;
	nghttp2_option *option;
	nghttp2_session *session;

	alloc_check(nghttp2_session_callbacks_new(&callbacks) == 0);
	alloc_check(nghttp2_option_new(&option) == 0);
	nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_received);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
	nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
	/* Some of etcd's Go clients send an :authority that is no valid host name. */
	nghttp2_option_set_no_http_messaging(option, 1);
	nghttp2_option_set_no_closed_streams(option, 1); /* Don't keep them in memory. */
	/* Clients end each watch with a reset, and by default the 1,001st ends the connection.
	 * grpc_open_stream limits the work that resets can leave behind. */
	if (nghttp2_option_set_stream_reset_rate_limit)
		nghttp2_option_set_stream_reset_rate_limit(option, UINT64_MAX, 0);
	alloc_check(nghttp2_session_server_new2(&session, callbacks, c, option) == 0);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(callbacks);
	return session;
}

static void grpc_open(struct conn *c)
{
	const nghttp2_settings_entry settings[] = {
		{NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, ETCD_STREAMS_MAX},
		{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW_BYTES}};
	struct grpc *g = xcalloc(1, sizeof(*g));

	c->session = g;
	g->session = session_new(c);
	alloc_check(nghttp2_submit_settings(g->session, 0, settings, 2) == 0);
	/* The zeros are no flags, and stream 0, which stands for the whole connection. */
	alloc_check(nghttp2_session_set_local_window_size(g->session, 0, 0,
							  CONNECTION_WINDOW_BYTES) == 0);
}

static bool grpc_receive(struct conn *c, struct span bytes)
{
	nghttp2_session *session = ((struct grpc *)c->session)->session;

	/* The connection is closed if too many frames wait to be sent. A client that reads slowly
	 * could otherwise make libnghttp2 queue any number of RST_STREAM frames. */
	return nghttp2_session_mem_recv(session, bytes.data, bytes.size) >= 0 &&
	       nghttp2_session_get_outbound_queue_size(session) <= 16 * ETCD_STREAMS_MAX;
}

static bool grpc_produce(struct conn *c, struct writer *out)
{
	nghttp2_session *session = ((struct grpc *)c->session)->session;
	size_t limit = out->size + CONNECTION_WRITE_BYTES;
	const uint8_t *data;
	ssize_t size = 0;

	while (out->size < limit && (size = nghttp2_session_mem_send(session, &data)) > 0)
		writer_raw(out, data, (size_t)size);
	if (!nghttp2_session_want_read(session) && !nghttp2_session_want_write(session)) {
		c->closing = true;
		c->lingers = c->server->draining_ns != 0; /* A reset could lose the last answers. */
	}
	return size >= 0;
}

/* GOAWAY names the last call that will be answered, so the client can safely repeat later ones. */
static void grpc_drain(struct conn *c)
{
	nghttp2_session *session = ((struct grpc *)c->session)->session;

	nghttp2_submit_goaway(session, 0, nghttp2_session_get_last_proc_stream_id(session),
			      NGHTTP2_NO_ERROR, NULL, 0);
}

static void grpc_close(struct conn *c)
{
	nghttp2_session_del(((struct grpc *)c->session)->session);
	free(c->session);
}

const struct protocol grpc_protocol = {.open = grpc_open,
				       .receive = grpc_receive,
				       .produce = grpc_produce,
				       .send = grpc_send,
				       .finish = grpc_respond,
				       .drain = grpc_drain,
				       .close = grpc_close};
