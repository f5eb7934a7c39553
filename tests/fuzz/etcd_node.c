/* Starts the node of etcd_node.h on the first free port. */
#include "tests/fuzz/etcd_node.h"

#include "base/error.h"
#include "ext/etcd/http/server.h"
#include "ext/metrics/pages.h"
#include "tests/fuzz/fuzz.h"

#include <arpa/inet.h>
#include <errno.h>
#include <unistd.h>

static struct store *node;
static struct http_server *server;
static struct sockaddr_in address = {.sin_family = AF_INET};

static void stop(void)
{
	http_server_stop(server);
	store_close(node);
}

static void write_metrics(void *ctx, struct writer *out)
{
	(void)ctx;
	writer_line(out, "tallyfs_healthy 1");
}

static void start(void)
{
	static const struct pages pages = {.write_metrics = write_metrics};
	static struct hook_counters counters;
	const struct store_config config = {.data = fuzz_path("node"),
					    .name = "n1",
					    .timeout_ns = INT64_C(5000000000),
					    .heartbeat_ms = 50,
					    .election_ms = 500,
					    .max_file = 1u << 20,
					    .quota = 1u << 30};
	char text[32];
	struct error why;
	const struct http_config etcd = {
		.address = text, .pages = pages_open(&pages), .root = "", .counters = &counters};
	uint16_t port = 12379;

	FUZZ_CHECK(store_open(&config, &node, &why) == 0);
	do
		snprintf(text, sizeof(text), "127.0.0.1:%u", ++port);
	while (http_server_start(node, &etcd, &server, &why) != 0 && port < 12479);
	FUZZ_CHECK(server);
	address.sin_port = htons(port);
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	atexit(stop);
}

int etcd_node_connect(void)
{
	if (!server)
		start();
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	/* libFuzzer's timer interrupts system calls. Linux goes on connecting meanwhile. */
	FUZZ_CHECK(TEMP_FAILURE_RETRY(connect(fd, (struct sockaddr *)&address, sizeof(address))) ==
		   0);
	return fd;
}
