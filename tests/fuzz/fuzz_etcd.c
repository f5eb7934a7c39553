/* Fuzzes the gRPC and JSON input of etcd's API.
 *
 * The first byte chooses a mode and a method. The rest is all that a client sends, or one request
 * in JSON or protobuf. Each goes to the server of a single node, through its socket. */
#include "tests/fuzz/etcd_node.h"
#include "tests/fuzz/fuzz.h"

#include "ext/etcd/http/protobuf.h"

#include <sys/socket.h>
#include <unistd.h>

/* Sends the bytes on a new connection, and waits until the server has closed it. */
static void converse(const void *data, size_t size)
{
	char response[4096];
	int fd = etcd_node_connect();

	send(fd, data, size, MSG_NOSIGNAL);
	shutdown(fd, SHUT_WR);
	while (read(fd, response, sizeof(response)) > 0)
		;
	close(fd);
}

static void post(const struct etcd_method *m, struct span body)
{
	struct writer w = {0};

	writer_line(&w, "POST /v3/%s HTTP/1.1\r\nContent-Length: %zu\r\n\r", m->json_paths[0],
		    body.size);
	writer_raw(&w, body.data, body.size);
	converse(w.data, w.size);
	writer_free(&w);
}

static void write_frame(struct writer *w, uint8_t type, uint8_t flags, const struct writer *payload)
{
	const uint8_t head[9] = {payload->size >> 16 & 0xff,
				 payload->size >> 8 & 0xff,
				 payload->size & 0xff,
				 type,
				 flags,
				 0,
				 0,
				 0,
				 1};

	writer_raw(w, head, sizeof(head));
	writer_raw(w, payload->data, payload->size);
}

static void call(const struct etcd_method *m, struct span message)
{
	static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
	static const char headers[] = "\0\14content-type\20application/grpc\0\5:path";
	struct writer w = {0}, payload = {0};

	writer_raw(&w, preface, sizeof(preface) - 1);
	writer_raw(&payload, headers, sizeof(headers) - 1);
	writer_u8(&payload, (uint8_t)strlen(m->grpc_path));
	writer_raw(&payload, m->grpc_path, strlen(m->grpc_path));
	write_frame(&w, 1, 4, &payload); /* HEADERS, END_HEADERS */
	writer_clear(&payload);
	grpc_prefix_write(&payload, message.size);
	writer_raw(&payload, message.data, message.size);
	write_frame(&w, 0, 1, &payload); /* DATA, END_STREAM */
	converse(w.data, w.size);
	writer_free(&payload);
	writer_free(&w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t methods = 0;

	if (size < 1)
		return 0;
	while (etcd_methods[methods].name)
		methods++;
	const struct etcd_method *m = &etcd_methods[data[0] / 3 % methods];
	const struct span input = {data + 1, size - 1};
	if (data[0] % 3 == 0)
		converse(input.data, input.size);
	else if (data[0] % 3 == 1 && m->json_paths[0])
		post(m, input);
	else if (m->grpc_path)
		call(m, input);
	return 0;
}
