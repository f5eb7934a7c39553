/* Tests the HTTP port of metrics=, and the alert rules and the dashboard that use it.
 *
 * - In scripts, $d1 is the data directory of node n1, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - mirror_sync waits until a mirror has every write.
 * - With degraded=serial, a node without a quorum or a working disk reads its own replica instead
 *   of failing. */
#include "store/datadir.h"
#include "ext/reports/copy_report.h"
#include "ext/etcd/http/server.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { N1, N2 }; /* The indexes of the nodes. */

static int ports[CLUSTER_NODES_MAX];
static char answer[1 << 18];

static struct cluster *new_cluster_with_metrics_ports(int count)
{
	skip_unless_mounts_work();
	struct cluster *c = cluster_new(count, DEFAULT_OPTIONS);
	for (int i = 0; i < count; i++) {
		ports[i] = free_port();
		snprintf(c->nodes[i].options, sizeof(c->nodes[i].options), "metrics=127.0.0.1:%d",
			 ports[i]);
	}
	return c;
}

/* Connects to the node from 127.0.0.`host`. Returns the socket, or -1 if nothing listens. */
static int connect_from(unsigned host, int node)
{
	struct sockaddr_in from = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(0x7f000000 + host)};
	struct sockaddr_in to = {.sin_family = AF_INET,
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
				 .sin_port = htons((uint16_t)ports[node])};
	struct timeval limit = {.tv_sec = CLUSTER_WAIT_MS / 1000};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&from, sizeof(from)), 0);
	if (connect(fd, (struct sockaddr *)&to, sizeof(to)) == 0)
		return fd;
	close(fd);
	return -1;
}

/* Returns the status code, or 0 without an answer. Headers and body are in `answer`. */
static int http_status(int node, const char *request)
{
	int fd = connect_from(1, node), code = 0;
	size_t size = 0;

	if (fd < 0)
		return 0;
	dprintf(fd, "%s HTTP/1.1\r\n\r\n", request);
	shutdown(fd, SHUT_WR); /* The answer must come although the client has closed its side. */
	for (ssize_t got; (got = read(fd, answer + size, sizeof(answer) - 1 - size)) > 0;)
		size += (size_t)got;
	answer[size] = '\0';
	close(fd);
	return sscanf(answer, "HTTP/%*s %d", &code) == 1 ? code : 0;
}

static bool is_ready(void *node)
{
	return http_status(*(int *)node, "GET /readyz") == 200;
}

static bool lacks_a_leader(void *node)
{
	return http_status(*(int *)node, "GET /readyz") == 503 &&
	       strstr(answer, "\r\n\r\nno leader");
}

static void await(bool (*condition)(void *node), int node)
{
	if (!wait_until(condition, &node, CLUSTER_WAIT_MS))
		cluster_fail("n%d answers: %s", node + 1, answer);
}

/* n1 needs n2 for a quorum, so it is ready only while n2 runs, or with degraded=serial. /livez and
 * /metrics always answer. n2 has no mount, and so no FUSE metrics. */
static void readyz_succeeds_only_while_the_node_can_serve_reads(void **state)
{
	(void)state;
	struct cluster *c = new_cluster_with_metrics_ports(2);
	c->nodes[N2].nomount = true;
	node_start(c, N1);
	assert_int_equal(http_status(N1, "GET /livez"), 200);
	assert_int_equal(http_status(N1, "GET /readyz"), 503);

	node_start(c, N2);
	await(is_ready, N1);
	await(is_ready, N2);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
	assert_int_equal(http_status(N2, "GET /metrics"), 200);
	assert_non_null(strstr(answer, "\ntallyfs_raft_members 2\n"));
	assert_null(strstr(answer, "tallyfs_fuse_"));

	node_kill(c, N2);
	assert_int_equal(http_status(N1, "GET /readyz"), 503);
	await(lacks_a_leader, N1);
	assert_int_equal(http_status(N1, "GET /livez"), 200);
	assert_int_equal(http_status(N1, "GET /metrics"), 200);
	assert_non_null(strstr(answer, "\ntallyfs_healthy 0\n"));

	assert_int_equal(node_terminate(c, N1), 0);
	snprintf(c->options, sizeof(c->options), "degraded=serial");
	node_start(c, N1);
	await(is_ready, N1);
	assert_true(file_is(path("%s/f", c->nodes[N1].mount), "x"));
}

/* Starts the member n1, and n2 as its mirror. */
static struct cluster *member_and_mirror(void)
{
	struct cluster *c = new_cluster_with_metrics_ports(1);

	cluster_secret(c);
	c->nodes[N1].client_port = free_port();
	cluster_start(c);
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
	ports[1] = free_port();
	mirror_sync(c, mirror_up(c, mirror_key_file(c, /*node=*/0, "all"), /*upstreams=*/"1",
				 formatted("metrics=127.0.0.1:%d", ports[1])));
	return c;
}

static void mirror_stays_ready_without_any_member(void **state)
{
	(void)state;
	struct cluster *c = member_and_mirror();
	await(is_ready, N2);
	node_kill(c, N1);
	assert_int_equal(node_terminate(c, N2), 0);
	node_start(c, N2);
	await(is_ready, N2);
	mirror_await_status(c, N2, "health", "not following");
	assert_int_equal(http_status(N2, "GET /readyz"), 200);
}

/* Writes the node's /metrics to a file, and returns its path. */
static const char *save_metrics(const struct cluster *c, int node)
{
	const char *file = path("%s/metrics%d", c->dir, node);

	assert_int_equal(http_status(node, "GET /metrics"), 200);
	assert_non_null(strstr(answer, "\r\nContent-Type: text/plain; version=0.0.4"));
	assert_non_null(strstr(answer, "\nprocess_resident_memory_bytes "));
	assert_int_equal(file_write(file, strstr(answer, "\r\n\r\n") + 4), 0);
	return file;
}

/* Reports a healthy copy, whose name needs quoting, until the returned descriptor is closed. */
static int report_copy(struct cluster *c, const char *file)
{
	uint8_t bytes[COPY_REPORT_FILE_BYTES];

	assert_script_prints(c, "mkdir -p $d1/" DATADIR_COPY_REPORTS, "");
	int fd = open(path("%s/" DATADIR_COPY_REPORTS "/%s", c->nodes[N1].data, file),
		      O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(fcntl(fd, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK}), 0);
	copy_report_file_encode(&(struct copy_report){.path = "a\"b"}, bytes);
	assert_int_equal(write(fd, bytes, sizeof(bytes)), sizeof(bytes));
	return fd;
}

/* monitoring.py checks the rules against the metrics of a member and a mirror. Two fake reports of
 * the same copy make the metrics of copies appear. */
static void alerts_and_dashboard_fit_the_real_metrics(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = member_and_mirror();
	const int one = report_copy(c, "one"), two = report_copy(c, "two");
	assert_script_succeeds(
		c, "until [ $(ctl1 status --verbose | grep -c '^a.*b .* ok') = 2 ]; do sleep 0.1; "
		   "done");
	run_command(&r,
		    (const char *[]){"python3", "tests/system/monitoring.py", save_metrics(c, N1),
				     save_metrics(c, N2), NULL},
		    /*input=*/NULL, 0, 4 * CLUSTER_WAIT_MS);
	close(one);
	close(two);
	if (r.status != 0)
		cluster_fail("%s%s", r.err, r.out);
	run_result_free(&r);
}

/* One address takes all connections that the server allows, and another sends half a request. A
 * third must still be served, and the server must close the others. */
static void idle_http_connections_block_no_request_and_are_closed(void **state)
{
	(void)state;
	int silent[PAGES_CONNECTIONS_MAX];
	char byte;
	struct cluster *c = new_cluster_with_metrics_ports(1);
	cluster_start(c);
	for (unsigned i = 0; i < PAGES_CONNECTIONS_MAX; i++)
		silent[i] = connect_from(2, N1);
	int stalled = connect_from(3, N1);
	dprintf(stalled, "GET /liv");
	assert_int_equal(http_status(N1, "HEAD /livez"), 200);
	assert_string_equal(strstr(answer, "\r\n\r\n"), "\r\n\r\n");
	assert_int_equal(http_status(N1, "GET /../etc/passwd"), 404);
	assert_int_equal(http_status(N1, "POST /metrics"), 405);
	assert_non_null(strstr(answer, "\r\nAllow: GET, HEAD\r\n"));
	assert_int_equal(read(stalled, &byte, 1), 0);
	close(stalled);
	for (unsigned i = 0; i < PAGES_CONNECTIONS_MAX; i++) {
		assert_int_equal(read(silent[i], &byte, 1), 0);
		close(silent[i]);
	}
}

/* Neither etcd's JSON paths nor the HTTP/2 greeting of gRPC are accepted. */
static void metrics_port_does_not_serve_the_etcd_api(void **state)
{
	(void)state;
	static const char http2[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
	char reply[256] = "";
	struct cluster *c = new_cluster_with_metrics_ports(1);
	cluster_start(c);
	assert_int_equal(http_status(N1, "POST /v3/kv/range"), 405);
	assert_int_equal(http_status(N1, "GET /version"), 404);
	int fd = connect_from(1, N1);
	dprintf(fd, "%s", http2);
	assert_in_range(recv(fd, reply, sizeof(reply) - 1, MSG_WAITALL), 1, sizeof(reply) - 2);
	assert_non_null(strstr(reply, "HTTP/1.1 400 Bad Request"));
	close(fd);
}

static void metrics_port_in_use_is_refused(void **state)
{
	(void)state;
	struct run_result r;
	struct cluster *c = new_cluster_with_metrics_ports(1);
	int port, taken = listen_on_free_port(&port);
	run_shell(&r, "%s %s %s -f -o metrics=127.0.0.1:%d", tallyfs_binary(), c->nodes[N1].data,
		  c->nodes[N1].mount, port);
	close(taken);
	assert_int_equal(r.status, 1);
	assert_non_null(strstr(
		r.err,
		formatted("tallyfs: metrics=127.0.0.1:%d: Address already in use; give a free port",
			  port)));
	assert_false(mount_answers(c->nodes[N1].mount));
	run_result_free(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(readyz_succeeds_only_while_the_node_can_serve_reads,
					  cluster_teardown),
		cmocka_unit_test_teardown(mirror_stays_ready_without_any_member, cluster_teardown),
		cmocka_unit_test_teardown(alerts_and_dashboard_fit_the_real_metrics,
					  cluster_teardown),
		cmocka_unit_test_teardown(idle_http_connections_block_no_request_and_are_closed,
					  cluster_teardown),
		cmocka_unit_test_teardown(metrics_port_does_not_serve_the_etcd_api,
					  cluster_teardown),
		cmocka_unit_test_teardown(metrics_port_in_use_is_refused, cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
