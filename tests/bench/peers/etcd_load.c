/* etcd_load.c: prints the operations per second of an etcd server on a loopback port.
 *
 * Usage: etcd_load PORT read|overwrite CLIENTS SECONDS
 *
 * Like etcd's own client, the program uses one gRPC connection and one stream per request. One
 * thread simulates all clients, which leaves the most CPU time to etcd. Keys and values match
 * tests/bench/load.h. Reads are linearizable, and a missing key is an error. If SECONDS is 0, the
 * program accesses each key once. */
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
};

static bool writes, once;
static uint64_t answers;

/* Encodes a RangeRequest or a PutRequest. Field 1 is the key, and field 2 of a put is the value. */
static void encode(struct client *c)
{
	uint8_t *at = c->request + GRPC_PREFIX_BYTES;
	at[0] = 0x0a;
	at[1] = (uint8_t)snprintf((char *)at + 2, 32, "dbench/d%02u/f%03u", c->number,
				  c->count++ % BENCH_FILES);
	at += 2 + at[1];
	if (writes) {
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
	const char *method = writes ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Range";
	const nghttp2_nv headers[] = {HEADER(":method", "POST"),
				      HEADER(":scheme", "http"),
				      HEADER(":path", method),
				      HEADER(":authority", "localhost"),
				      HEADER("content-type", "application/grpc"),
				      HEADER("te", "trailers")};
	const nghttp2_data_provider body = {.source.ptr = c, .read_callback = on_body};
	encode(c);
	if (nghttp2_submit_request(s, NULL, headers, sizeof(headers) / sizeof(*headers), &body, c) <
	    0)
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

static int on_data(nghttp2_session *s, uint8_t flags, int32_t stream, const uint8_t *data,
		   size_t size, void *ctx)
{
	(void)flags, (void)data, (void)ctx;
	((struct client *)nghttp2_session_get_stream_user_data(s, stream))->received += size;
	return 0;
}

static int on_close(nghttp2_session *s, int32_t stream, uint32_t error, void *ctx)
{
	(void)error, (void)ctx;
	struct client *c = nghttp2_session_get_stream_user_data(s, stream);
	if (!c->ok || (!writes && c->received < BENCH_FILE_BYTES))
		errx(1, "etcd refused a request, or does not have the key");
	answers++;
	if (!once || c->count < BENCH_FILES)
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
	nghttp2_submit_settings(s, 0, NULL, 0);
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
	static struct client clients[BENCH_CLIENTS_MAX];
	unsigned long count = argc == 5 ? strtoul(argv[3], NULL, 10) : 0;
	if (count < 1 || count > BENCH_CLIENTS_MAX)
		errx(2, "usage: etcd_load PORT read|overwrite CLIENTS SECONDS");
	double seconds = strtod(argv[4], NULL);
	FILE *out = connect_to((uint16_t)strtoul(argv[1], NULL, 10));
	nghttp2_session *s = session_new();
	writes = strcmp(argv[2], "overwrite") == 0;
	once = seconds == 0;
	for (unsigned i = 0; i < count; i++) {
		clients[i].number = i;
		ask(s, &clients[i]);
	}
	while (once && answers < count * BENCH_FILES)
		exchange(s, out);
	if (!once) {
		rate(s, out, seconds / 10); /* Warm up. */
		printf("%.0f\n", rate(s, out, seconds));
	}
	return 0;
}
