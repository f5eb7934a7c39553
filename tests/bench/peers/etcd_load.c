/* etcd_load.c: prints the operations per second of an etcd server on a loopback port.
 *
 * Usage: etcd_load PORT read|overwrite CLIENTS SECONDS
 *        etcd_load PORT fill CLIENTS KEYS       puts that many keys below many/
 *        etcd_load PORT repeat CLIENTS PUTS     puts the first of those keys that often
 *        etcd_load PORT walk 1 KEYS             reads that many of those keys, in pages of 500
 *        etcd_load PORT page CLIENTS SECONDS    reads the first 500 of those keys
 *        etcd_load PORT watch WATCHERS SECONDS  puts a key whenever all watchers have seen it
 *
 * Like etcd's own client, the program uses one gRPC connection and one stream per request. One
 * thread simulates all clients, which leaves the most CPU time to etcd. Keys and values match
 * tests/bench/load.h. Reads are linearizable, and a missing key is an error. If SECONDS is 0, the
 * program accesses each key once. If ETCD_TOKEN is set, each request carries that token. */
#include "base/clock.h"
#include "tests/bench/load.h"

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define GRPC_PREFIX_BYTES 5
#define PAGE_KEYS 500
#define WATCHERS_MAX 1000u
#define WATCHED_KEY "watched"
#define HEADER(name, value)                                                                        \
	((nghttp2_nv){(uint8_t *)(name), (uint8_t *)(value), strlen(name), strlen(value), 0})

struct client {
	unsigned number;
	unsigned count;
	uint8_t request[64 + BENCH_FILE_BYTES];
	size_t size;
	size_t sent;
	size_t received;
	bool ok;
	bool watches;
	uint8_t prefix[GRPC_PREFIX_BYTES]; /* The start of the message that a watcher receives. */
};

static enum operation { READ, OVERWRITE, FILL, PAGE, WATCH, REPEAT, WALK, OPERATIONS } operation;
static bool writes, once;
static const char *token;
static uint64_t answers, filled, keys;
static struct client clients[WATCHERS_MAX + 1]; /* With WATCH, the first client puts. */
static unsigned watchers;
static unsigned awaited; /* The responses that are missing before the watched key is put again. */

static int write_key(struct client *c, char *out)
{
	if (operation == FILL)
		return snprintf(out, 32, "many/%07llu", (unsigned long long)filled++);
	if (operation == REPEAT) {
		filled++;
		return snprintf(out, 32, "many/0000000");
	}
	/* A page begins at the last key of the page before, followed by a NUL. */
	if (operation == WALK && filled++ > 0)
		return 1 + snprintf(out, 32, "many/%07llu",
				    (unsigned long long)(filled - 1) * PAGE_KEYS - 1);
	if (operation == PAGE || operation == WALK || operation == WATCH)
		return snprintf(out, 32, operation == WATCH ? WATCHED_KEY : "many/");
	return snprintf(out, 32, "dbench/d%02u/f%03u", c->number, c->count++ % BENCH_FILES);
}

static int write_range_end(char *out)
{
	if (operation == PAGE)
		return snprintf(out, 32, "many0");
	return snprintf(out, 32, "many/%07llu", (unsigned long long)keys * PAGE_KEYS);
}

/* Returns true if the last argument is a number of requests or keys, and not a time. */
static bool is_counted(void)
{
	return operation == FILL || operation == REPEAT || operation == WALK;
}

/* Encodes a request. Field 1 is the key, and field 2 is the value of a put or the end of a range.
 * Field 3 of a range is its limit. A watcher wraps its key into field 1 of a WatchRequest. */
static void encode(struct client *c)
{
	uint8_t *at = c->request + GRPC_PREFIX_BYTES;
	if (c->watches) {
		*at++ = 0x0a;
		*at++ = 2 + strlen(WATCHED_KEY);
	}
	at[0] = 0x0a;
	at[1] = (uint8_t)write_key(c, (char *)at + 2);
	at += 2 + at[1];
	if (operation == PAGE || operation == WALK) {
		at[0] = 0x12;
		at[1] = (uint8_t)write_range_end((char *)at + 2);
		at += 2 + at[1];
		*at++ = 0x18;
		*at++ = 0x80 | (PAGE_KEYS & 0x7f);
		*at++ = PAGE_KEYS >> 7;
	}
	if (writes && !c->watches) {
		*at++ = 0x12;
		*at++ = 0x80 | (BENCH_FILE_BYTES & 0x7f);
		*at++ = BENCH_FILE_BYTES >> 7;
		at += BENCH_FILE_BYTES;
	}
	c->size = (size_t)(at - c->request);
	memcpy(c->request + 1, &(uint32_t){htonl((uint32_t)c->size - GRPC_PREFIX_BYTES)}, 4);
	c->sent = c->received = 0;
	c->ok = false;
}

static ssize_t on_body(nghttp2_session *s, int32_t stream, uint8_t *out, size_t room,
		       uint32_t *flags, nghttp2_data_source *from, void *ctx)
{
	(void)s, (void)stream, (void)ctx;
	struct client *c = from->ptr;
	size_t size = c->size - c->sent < room ? c->size - c->sent : room;
	memcpy(out, c->request + c->sent, size);
	c->sent += size;
	if (c->sent == c->size)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t)size;
}

static void ask(nghttp2_session *s, struct client *c)
{
	const char *method = c->watches ? "/etcdserverpb.Watch/Watch"
			     : writes   ? "/etcdserverpb.KV/Put"
					: "/etcdserverpb.KV/Range";
	const nghttp2_nv headers[] = {HEADER(":method", "POST"),
				      HEADER(":scheme", "http"),
				      HEADER(":path", method),
				      HEADER(":authority", "localhost"),
				      HEADER("content-type", "application/grpc"),
				      HEADER("te", "trailers"),
				      HEADER("token", token)};
	const size_t count = sizeof(headers) / sizeof(*headers) - (token[0] == '\0');
	const nghttp2_data_provider body = {.source.ptr = c, .read_callback = on_body};
	encode(c);
	if (nghttp2_submit_request(s, NULL, headers, count, &body, c) < 0)
		errx(1, "cannot open a stream");
}

static int on_header(nghttp2_session *s, const nghttp2_frame *f, const uint8_t *name,
		     size_t name_size, const uint8_t *value, size_t size, uint8_t flags, void *ctx)
{
	(void)name_size, (void)flags, (void)ctx;
	struct client *c = nghttp2_session_get_stream_user_data(s, f->hd.stream_id);
	if (strcmp((const char *)name, "grpc-status") == 0)
		c->ok = size == 1 && value[0] == '0';
	return 0;
}

static void await_one_less(nghttp2_session *s)
{
	if (--awaited > 0)
		return;
	answers++;
	awaited = watchers + 1;
	ask(s, &clients[0]);
}

/* Counts the messages that a watcher receives. `received` is the offset in the present one. */
static void watcher_receive(nghttp2_session *s, struct client *c, const uint8_t *data, size_t size)
{
	uint32_t length;

	while (size > 0) {
		if (c->received < GRPC_PREFIX_BYTES) {
			c->prefix[c->received++] = *data++;
			size--;
			continue;
		}
		memcpy(&length, c->prefix + 1, sizeof(length));
		size_t left = GRPC_PREFIX_BYTES + ntohl(length) - c->received;
		size_t taken = size < left ? size : left;
		c->received = taken == left ? 0 : c->received + taken;
		data += taken;
		size -= taken;
		if (taken == left)
			await_one_less(s);
	}
}

static int on_data(nghttp2_session *s, uint8_t flags, int32_t stream, const uint8_t *data,
		   size_t size, void *ctx)
{
	(void)flags, (void)ctx;
	struct client *c = nghttp2_session_get_stream_user_data(s, stream);
	if (c->watches)
		watcher_receive(s, c, data, size);
	else
		c->received += size;
	return 0;
}

static int on_close(nghttp2_session *s, int32_t stream, uint32_t error, void *ctx)
{
	(void)error, (void)ctx;
	struct client *c = nghttp2_session_get_stream_user_data(s, stream);
	size_t expected = writes ? 0 : BENCH_FILE_BYTES * (operation == READ ? 1 : PAGE_KEYS);
	if (!c->ok || c->watches || c->received < expected)
		errx(1, "etcd refused a request, or does not have the key");
	if (operation == WATCH) {
		await_one_less(s);
		return 0;
	}
	answers++;
	if (is_counted() ? filled < keys : !once || c->count < BENCH_FILES)
		ask(s, c);
	return 0;
}

static nghttp2_session *session_new(void)
{
	nghttp2_session_callbacks *callbacks;
	nghttp2_session *s;
	if (nghttp2_session_callbacks_new(&callbacks) != 0)
		abort();
	nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
	nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
	if (nghttp2_session_client_new(&s, callbacks, NULL) != 0)
		abort();
	nghttp2_session_callbacks_del(callbacks);
	nghttp2_submit_settings(
		s, 0, &(nghttp2_settings_entry){NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 4 << 20}, 1);
	nghttp2_session_set_local_window_size(s, 0, 0, 16 << 20);
	return s;
}

/* Sends all pending output in one write, and processes the input that has arrived. */
static void exchange(nghttp2_session *s, FILE *out)
{
	static uint8_t in[1 << 16];
	const uint8_t *data;
	for (ssize_t size; (size = nghttp2_session_mem_send(s, &data)) > 0;)
		fwrite(data, 1, (size_t)size, out);
	ssize_t size = fflush(out) == 0 ? read(fileno(out), in, sizeof(in)) : -1;
	if (size <= 0 || nghttp2_session_mem_recv(s, in, (size_t)size) < 0)
		errx(1, "etcd does not answer");
}

static FILE *connect_to(uint16_t port)
{
	static char buffer[1 << 16];
	const struct sockaddr_in address = {.sin_family = AF_INET,
					    .sin_port = htons(port),
					    .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	if (connect(fd, (const struct sockaddr *)&address, sizeof(address)) != 0)
		err(1, "port %u", port);
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){.tv_sec = 30},
		   sizeof(struct timeval));
	FILE *out = fdopen(fd, "w");
	setvbuf(out, buffer, _IOFBF, sizeof(buffer));
	return out;
}

static double rate(nghttp2_session *s, FILE *out, double seconds)
{
	int64_t began_ns = clock_mono_ns();
	answers = 0;
	while ((double)(clock_mono_ns() - began_ns) < seconds * 1e9)
		exchange(s, out);
	return (double)answers * 1e9 / (double)(clock_mono_ns() - began_ns);
}

int main(int argc, char **argv)
{
	static const char *const names[] = {"read",  "overwrite", "fill", "page",
					    "watch", "repeat",    "walk"};
	unsigned long count = argc == 5 ? strtoul(argv[3], NULL, 10) : 0;
	while (count > 0 && operation < OPERATIONS && strcmp(argv[2], names[operation]) != 0)
		operation++;
	if (count < 1 || count > (operation == WATCH ? WATCHERS_MAX : BENCH_CLIENTS_MAX) ||
	    operation == OPERATIONS)
		errx(2,
		     "usage: etcd_load PORT read|overwrite|fill|repeat|walk|page|watch CLIENTS N");
	double seconds = strtod(argv[4], NULL);
	FILE *out = connect_to((uint16_t)strtoul(argv[1], NULL, 10));
	nghttp2_session *s = session_new();
	token = getenv("ETCD_TOKEN") ? getenv("ETCD_TOKEN") : "";
	writes = operation != READ && operation != PAGE && operation != WALK;
	once = seconds == 0 || is_counted();
	keys = is_counted() ? (uint64_t)seconds : count * BENCH_FILES;
	if (operation == WALK)
		keys /= PAGE_KEYS;
	awaited = watchers = operation == WATCH ? (unsigned)count : 0;
	for (unsigned i = 0; i < count; i++) {
		struct client *c = &clients[watchers ? i + 1 : i];
		c->number = i;
		c->watches = watchers > 0;
		ask(s, c);
	}
	while (once ? answers < keys : watchers && answers == 0)
		exchange(s, out);
	if (!once) {
		rate(s, out, seconds / 10); /* Warm up. */
		printf("%.0f\n", rate(s, out, seconds));
	}
	return 0;
}
