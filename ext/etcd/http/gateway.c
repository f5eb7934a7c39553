/* etcd's JSON gateway, and pages such as /metrics, over HTTP/1.1 with llhttp. A connection has
 * one call at a time.
 *
 * A request body is buffered completely; for a stream, it may hold several JSON messages. Each
 * response of a stream is one HTTP chunk, because some clients parse each chunk separately.
 * pages_only marks the metrics= port. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/etcd/http/internal.h"
#include "ext/etcd/http/json.h"
#include "ext/etcd/http/parser.h"

#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

/* The limit on an HTTP request body. It exceeds the limit on a gRPC request, because base64 makes
 * keys and values a third longer. */
#define BODY_BYTES_MAX (ETCD_REQUEST_BYTES_MAX / 2 * 3)
/* The limit on the requests that a client sends before it has the previous response. */
#define PIPELINED_BYTES_MAX (256u << 10)
/* The limit on the URL and the headers of a request, which llhttp leaves to its caller. */
#define HEAD_BYTES_MAX (80u << 10)
#define SIZE_DIGITS 10

/* The first bytes of a URL or header, which the HTTP parser delivers in pieces. */
struct prefix {
	char text[64];
	size_t size;
};

struct http_request {
	struct prefix url;
	struct prefix header_name;
	size_t head_bytes; /* The input since the start of the request, or the last of its body. */
	bool expects_continue;
	bool from_browser;
	bool needs_leader;
	bool too_large;
	bool in_token; /* True while the pieces of a token arrive. */
	size_t token_size;
	char token[AUTH_TOKEN_TEXT_BYTES]; /* A longer token is cut, and so is malformed. */
	struct writer body;
};

struct gateway {
	llhttp_t parser;
	struct http_request request;
	/* Pipelined requests, which are parsed only after the current call has ended. */
	struct byte_queue input;
	struct call *call;
	bool owes_continue; /* The client waits for "100 Continue" before it sends the body. */
	bool keep_alive;
	bool chunked; /* False for HTTP/1.0, where the end of the connection ends a stream. */
};

static struct gateway *gateway_of(const llhttp_t *parser)
{
	return ((struct conn *)parser->data)->session;
}

static void write_text(struct writer *out, const char *text)
{
	writer_raw(out, text, strlen(text));
}

/* Returns the reason phrase of RFC 9110, which etcd also puts into its JSON. llhttp has none. */
static const char *status_text(unsigned status)
{
	static const struct {
		unsigned status;
		const char *text;
	} phrases[] = {{200, "OK"},
		       {400, "Bad Request"},
		       {401, "Unauthorized"},
		       {403, "Forbidden"},
		       {404, "Not Found"},
		       {405, "Method Not Allowed"},
		       {408, "Request Timeout"},
		       {429, "Too Many Requests"},
		       {431, "Request Header Fields Too Large"},
		       {500, "Internal Server Error"},
		       {501, "Not Implemented"},
		       {503, "Service Unavailable"}};

	for (size_t i = 0; i < sizeof(phrases) / sizeof(*phrases); i++)
		if (phrases[i].status == status)
			return phrases[i].text;
	return "Error";
}

/* Writes the status line and the headers, without the empty line. writer_line adds the last LF. */
static void write_head(struct call *call, unsigned status, const char *content_type)
{
	struct gateway *g = call->connection->session;
	struct writer *out = &call->output.buffer;

	call->responded = true;
	g->keep_alive &= !call->server->draining_ns;
	writer_line(out, "HTTP/1.1 %u %s\r\nContent-Type: %s\r\nConnection: %s\r", status,
		    status_text(status), content_type, g->keep_alive ? "keep-alive" : "close");
	if (status == HTTP_STATUS_METHOD_NOT_ALLOWED)
		write_text(out, "Allow: GET, HEAD\r\n");
}

/* HTTP gives the size of a body in decimal, and that of a chunk in hexadecimal. */
enum size_of { SIZE_OF_BODY, SIZE_OF_CHUNK };

/* Writes an HTTP body's or chunk's size into the SIZE_DIGITS bytes that were reserved for it before
 * the size was known. */
static void patch_size(struct writer *out, size_t offset, enum size_of what, size_t size)
{
	char digits[32];

	snprintf(digits, sizeof(digits), what == SIZE_OF_CHUNK ? "%0*zx" : "%*zu", SIZE_DIGITS,
		 size);
	memcpy(out->data + offset, digits, SIZE_DIGITS);
}

/* Begins the body of a whole response, and returns the offset for body_end. */
static size_t body_begin(struct call *call, unsigned status, const char *content_type)
{
	struct writer *out = &call->output.buffer;

	write_head(call, status, content_type);
	write_text(out, "Content-Length: ");
	writer_reserve(out, SIZE_DIGITS);
	write_text(out, "\r\n\r\n");
	return out->size;
}

/* Fills in Content-Length, and drops the body again if the request was a HEAD. */
static void body_end(struct call *call, size_t offset)
{
	struct writer *out = &call->output.buffer;

	patch_size(out, offset - 4 - SIZE_DIGITS, SIZE_OF_BODY,
		   out->size - offset); /* 4: CRLF CRLF */
	if (((struct gateway *)call->connection->session)->parser.method == HTTP_HEAD)
		out->size = offset;
}

/* Writes the headers of a streamed response, unless they have been written already. */
static void stream_begin(struct call *call)
{
	struct gateway *g = call->connection->session;

	if (call->responded)
		return;
	g->keep_alive &= g->chunked; /* Without chunks, only closing can mark the end. */
	write_head(call, 200, JSON_TYPE);
	write_text(&call->output.buffer,
		   g->chunked ? "Transfer-Encoding: chunked\r\n\r\n" : "\r\n");
}

/* Begins one message of a stream, and returns the offset for chunk_end. */
static size_t chunk_begin(struct call *call)
{
	struct writer *out = &call->output.buffer;

	stream_begin(call);
	if (((struct gateway *)call->connection->session)->chunked) {
		writer_reserve(out, SIZE_DIGITS);
		write_text(out, "\r\n");
	}
	return out->size;
}

/* Fills in the chunk's size, which is before the CRLF that precedes `offset`, and ends it. */
static void chunk_end(struct call *call, size_t offset)
{
	struct writer *out = &call->output.buffer;

	if (!((struct gateway *)call->connection->session)->chunked)
		return;
	patch_size(out, offset - 2 - SIZE_DIGITS, SIZE_OF_CHUNK, out->size - offset);
	write_text(out, "\r\n");
}

/* Writes a response as JSON, unpacking it first if it is already encoded as protobuf. */
static void write_message(struct writer *out, const struct outgoing *response)
{
	if (response->message) {
		etcd_json_encode(out, response->message);
		return;
	}
	ProtobufCMessage *message = protobuf_c_message_unpack(response->type, NULL, response->size,
							      response->packed.data);
	if (!message)
		abort_because("cannot unpack a response for the JSON gateway");
	etcd_json_encode(out, message);
	protobuf_c_message_free_unpacked(message, NULL);
}

static void gateway_send(struct call *call, const struct outgoing *response)
{
	struct writer *out = &call->output.buffer;

	if (call->public.method->stream) {
		size_t offset = chunk_begin(call);
		write_text(out, "{\"result\":");
		write_message(out, response);
		write_text(out, "}\n");
		chunk_end(call, offset);
	} else {
		size_t offset = body_begin(call, 200, JSON_TYPE);
		write_message(out, response);
		body_end(call, offset);
	}
}

void etcd_call_send_page(struct etcd_call *public, unsigned status, const char *content_type,
			 const char *text)
{
	struct call *call = call_of(public);

	if (call->finished)
		return;
	ASSERT(call->connection->protocol == &gateway_protocol);
	size_t offset = body_begin(call, status, content_type);
	write_text(&call->output.buffer, text);
	body_end(call, offset);
	call->finished = true;
	conn_want_flush(call->connection);
}

static void finish_with_error_page(struct call *call, const struct etcd_error_info *error)
{
	size_t offset = body_begin(call, error->http_status, JSON_TYPE);

	writer_line(&call->output.buffer, "{\"error\":\"%s\",\"code\":%u,\"message\":\"%s\"}",
		    error->text, error->grpc_code, error->text);
	body_end(call, offset);
}

/* Ends a response. An error becomes the HTTP status, or the last chunk if the stream has begun. */
static void gateway_finish(struct call *call)
{
	const struct etcd_error_info *error = etcd_error_info(call->status);
	struct writer *out = &call->output.buffer;

	if (call->status != ETCD_OK && !call->responded) {
		finish_with_error_page(call, error);
		return;
	}
	stream_begin(call);
	if (call->status != ETCD_OK) {
		size_t offset = chunk_begin(call);
		writer_line(out,
			    "{\"error\":{\"grpc_code\":%u,\"http_code\":%u,\"message\":\"%s\","
			    "\"http_status\":\"%s\"}}",
			    error->grpc_code, error->http_status, error->text,
			    status_text(error->http_status));
		chunk_end(call, offset);
	}
	if (((struct gateway *)call->connection->session)->chunked)
		write_text(out, "0\r\n\r\n"); /* The empty chunk ends the body. */
}

static bool is_get(unsigned http_method)
{
	return http_method == HTTP_GET || http_method == HTTP_HEAD;
}

/* Looks up a GET by its whole path, and a POST by the part after the API version, or returns NULL.
 * Only GET paths begin with a slash in the table, so a POST must not match those. */
static const struct etcd_method *find_method(const struct etcd_method *table, unsigned http_method,
					     const char *path)
{
	static const char *const versions[] = {"/v3/", "/v3beta/", "/v3alpha/"};
	const char *wanted = is_get(http_method) && path[0] == '/' ? path : NULL;

	for (size_t i = 0; i < sizeof(versions) / sizeof(*versions); i++) {
		size_t size = strlen(versions[i]);
		if (http_method == HTTP_POST && strncmp(path, versions[i], size) == 0 &&
		    path[size] != '/')
			wanted = path + size;
	}
	for (const struct etcd_method *m = table; wanted && m->name; m++)
		for (size_t i = 0; i < 2 && m->json_paths[i]; i++)
			if (strcmp(m->json_paths[i], wanted) == 0)
				return m;
	return NULL;
}

/* The port of etcd= has the pages too, unless one of its methods has the same path. */
static const struct etcd_method *route(const struct http_server *s, unsigned http_method,
				       const char *path)
{
	const struct etcd_method *m =
		s->pages_only ? NULL : find_method(etcd_methods, http_method, path);

	return m ? m : find_method(s->pages, http_method, path);
}

/* Converts the JSON body into gRPC messages for the call. A page such as /metrics has no request
 * type, and gets one empty message to start it. */
static enum etcd_error feed_call(struct call *call, const struct http_request *request)
{
	const struct etcd_method *method = call->public.method;
	struct writer framed = {0};

	if (!method)
		return etcd_error_for_path(
			(struct span){request->url.text, strlen(request->url.text)});
	if (!method->request_type) {
		call_receive(call,
			     (struct span){(uint8_t[GRPC_PREFIX_BYTES]){0}, GRPC_PREFIX_BYTES});
		return ETCD_OK;
	}
	if (request->too_large)
		return ETCD_REQUEST_TOO_LARGE;
	/* Requests from web browsers are refused. Any web page could otherwise make a visitor's
	 * browser write keys through a port that the browser can reach. */
	if (request->from_browser)
		return ETCD_PERMISSION_DENIED;
	enum etcd_error error =
		etcd_json_decode(method->request_type, etcd_takes_many_requests(method),
				 (struct span){request->body.data, request->body.size}, &framed);
	if (!error) {
		call_receive(call, (struct span){framed.data, framed.size});
		call_end_input(call);
	}
	writer_free(&framed);
	return error;
}

static void prefix_append(struct prefix *p, const char *data, size_t size)
{
	size_t room = sizeof(p->text) - 1 - p->size, taken = size < room ? size : room;

	memcpy(p->text + p->size, data, taken);
	p->size += taken;
	p->text[p->size] = '\0';
}

static int on_url(llhttp_t *parser, const char *data, size_t size)
{
	prefix_append(&gateway_of(parser)->request.url, data, size);
	return 0;
}

static int on_header_name(llhttp_t *parser, const char *data, size_t size)
{
	gateway_of(parser)->request.in_token = false;
	prefix_append(&gateway_of(parser)->request.header_name, data, size);
	return 0;
}

/* Records the few headers that matter. A value may arrive in several pieces, so the name is cleared
 * after the first, and `in_token` tells whether later pieces continue a token. */
static int on_header_value(llhttp_t *parser, const char *data, size_t size)
{
	struct http_request *request = &gateway_of(parser)->request;

	if (strcasecmp(request->header_name.text, "Authorization") == 0 ||
	    strcasecmp(request->header_name.text, "Grpc-Metadata-Token") == 0) {
		request->in_token = true;
		request->token_size = 0;
	}
	if (request->in_token) {
		size_t taken = MIN(size, sizeof(request->token) - request->token_size);
		memcpy(request->token + request->token_size, data, taken);
		request->token_size += taken;
	}
	/* Only the first piece of a value gets here with its name, so "true" may be cut short. */
	if (strcasecmp(request->header_name.text, "Grpc-Metadata-Hasleader") == 0)
		request->needs_leader = size > 0 && size <= 4 && memcmp(data, "true", size) == 0;
	request->expects_continue |= strcasecmp(request->header_name.text, "Expect") == 0;
	request->from_browser |= strcasecmp(request->header_name.text, "Origin") == 0;
	request->header_name = (struct prefix){0};
	return 0;
}

static int on_headers_complete(llhttp_t *parser)
{
	struct gateway *g = gateway_of(parser);

	/* A request for another protocol, such as h2c, is answered in HTTP/1.1. */
	parser->upgrade = 0;
	g->owes_continue = g->request.expects_continue;
	return 0;
}

/* Buffers the body. An oversized one (on the metrics= port, any) is read to its end and dropped, so
 * that the client gets to see the response. */
static int on_body(llhttp_t *parser, const char *data, size_t size)
{
	struct http_request *request = &gateway_of(parser)->request;

	request->head_bytes = 0;
	request->too_large |= request->body.size + size > BODY_BYTES_MAX ||
			      ((struct conn *)parser->data)->server->pages_only;
	if (request->too_large)
		writer_free(&request->body);
	else
		writer_raw(&request->body, data, size);
	return 0;
}

/* Starts the call for a complete request, and pauses the parser until that call has ended. */
static int on_message_complete(llhttp_t *parser)
{
	struct gateway *g = gateway_of(parser);
	struct conn *c = parser->data;
	bool pages_only = c->server->pages_only;
	char *path = g->request.url.text;
	/* etcd's health pages take these query parameters to check only the local node. */
	bool serializable =
		strstr(path, "serializable=true") || strstr(path, "exclude=linearizable_read");

	path[strcspn(path, "?")] = '\0';
	g->owes_continue = false;
	g->keep_alive = llhttp_should_keep_alive(parser) && !pages_only;
	g->chunked = parser->http_major == 1 && parser->http_minor >= 1;
	g->call = call_open(c, route(c->server, parser->method, path));
	g->call->public.serializable = serializable;
	g->call->needs_leader = g->request.needs_leader;
	call_set_token(g->call, (struct span){g->request.token, g->request.token_size});
	enum etcd_error error = feed_call(g->call, &g->request);
	if (error && !pages_only)
		etcd_call_finish(&g->call->public, error);
	else if (error && is_get(parser->method))
		etcd_call_send_page(&g->call->public, 404, PLAIN_TEXT_TYPE,
				    "not found: try /metrics, /livez or /readyz\n");
	else if (error)
		etcd_call_send_page(&g->call->public, 405, PLAIN_TEXT_TYPE, "use GET or HEAD\n");
	writer_free(&g->request.body);
	g->request = (struct http_request){0};
	return parser_pause(parser);
}

static const llhttp_settings_t settings = {.on_url = on_url,
					   .on_header_field = on_header_name,
					   .on_header_value = on_header_value,
					   .on_headers_complete = on_headers_complete,
					   .on_body = on_body,
					   .on_message_complete = on_message_complete};

static bool parser_has_failed(const struct gateway *g)
{
	return llhttp_get_errno(&g->parser) != HPE_OK && llhttp_get_errno(&g->parser) != HPE_PAUSED;
}

static bool request_is_bad(const struct gateway *g)
{
	return parser_has_failed(g) || g->request.head_bytes == HEAD_BYTES_MAX;
}

/* Answers a malformed or oversized request, and ends the connection. */
static void refuse_request(struct conn *c, struct writer *out)
{
	const bool too_large = !parser_has_failed(c->session);
	const unsigned status = too_large ? 431 : 400;
	const char *text = too_large ? "the URL and the headers exceed 80 KiB\n"
				     : "the request is not valid HTTP/1.1\n";

	writer_line(out, "HTTP/1.1 %u %s\r\nContent-Type: " PLAIN_TEXT_TYPE "\r", status,
		    status_text(status));
	writer_line(out, "Connection: close\r\nContent-Length: %zu\r\n\r", strlen(text));
	write_text(out, text);
	c->closing = c->lingers = true; /* Drop further input, so that no reset loses this. */
}

/* Parses input up to the end of the next request. Returns false if too much input is waiting. */
static bool gateway_parse(struct conn *c)
{
	struct gateway *g = c->session;

	while (!g->call && !c->closing && !request_is_bad(g) && byte_queue_size(&g->input) > 0) {
		const char *data = (const char *)byte_queue_front(&g->input);
		size_t size =
			MIN(byte_queue_size(&g->input), HEAD_BYTES_MAX - g->request.head_bytes);
		g->request.head_bytes += size;
		byte_queue_take(&g->input, parser_execute(&g->parser, &settings, data, size));
	}
	c->session_memory = g->input.buffer.capacity + g->request.body.capacity;
	return byte_queue_size(&g->input) <= PIPELINED_BYTES_MAX;
}

static bool gateway_receive(struct conn *c, struct span bytes)
{
	writer_raw(&((struct gateway *)c->session)->input.buffer, bytes.data, bytes.size);
	return gateway_parse(c);
}

/* Moves the call's output to `out`. After its last byte, parses the next pipelined request. */
static bool gateway_produce(struct conn *c, struct writer *out)
{
	struct gateway *g = c->session;

	if (g->owes_continue)
		write_text(out, "HTTP/1.1 100 Continue\r\n\r\n");
	g->owes_continue = false;
	if (request_is_bad(g) && !c->closing)
		refuse_request(c, out);
	if (!g->call)
		return true;
	size_t unread = byte_queue_size(&g->call->output);
	size_t size = unread < CONNECTION_WRITE_BYTES ? unread : CONNECTION_WRITE_BYTES;
	if (size > 0) {
		writer_raw(out, byte_queue_front(&g->call->output), size);
		call_take_output(g->call, size);
	}
	if (size < unread || !g->call->finished)
		return true;
	call_detach(g->call);
	g->call = NULL;
	c->closing = !g->keep_alive;
	llhttp_resume(&g->parser);
	if (byte_queue_size(&g->input) > 0 && !c->closing)
		conn_want_flush(c);
	c->closing |= !gateway_parse(c);
	return true;
}

static void gateway_open(struct conn *c)
{
	struct gateway *g = xcalloc(1, sizeof(*g));

	llhttp_init(&g->parser, HTTP_REQUEST, &settings);
	/* A probe made with printf(1) and nc(1) may end its lines with LF alone. */
	llhttp_set_lenient_optional_cr_before_lf(&g->parser, c->server->pages_only);
	g->parser.data = c;
	c->session = g;
}

static void gateway_close(struct conn *c)
{
	struct gateway *g = c->session;

	writer_free(&g->request.body);
	writer_free(&g->input.buffer);
	free(g);
}

const struct protocol gateway_protocol = {.open = gateway_open,
					  .receive = gateway_receive,
					  .produce = gateway_produce,
					  .send = gateway_send,
					  .finish = gateway_finish,
					  .close = gateway_close};
