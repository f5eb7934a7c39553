/* Tests the limit on inbound connections, and what happens when file descriptors run out.
 *
 * conn_limit_enforce closes the connections beyond LIMIT, and returns how many. Its second argument
 * counts all connections that the port has ever accepted. It scans only if that count has changed,
 * and at most once per CONN_LIMIT_PAUSE_NS. */
#include "base/clock.h"
#include "base/conn_limit.h"
#include "base/dir_sync.h"
#include "base/fd_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define CONNECTIONS 12
#define LIMIT 8u
#define MESSAGE "more than a greeting"

/* A listening socket and its connections. The test owns both ends of each connection. */
struct scene {
	int listener;
	char address[32];
	int theirs[CONNECTIONS];
	int ours[CONNECTIONS];
	struct conn_limit limit;
};

/* The last `others` connections come from a different address. */
static void open_scene_with(struct scene *s, int others)
{
	struct sockaddr_in other = {.sin_family = AF_INET};
	struct sockaddr_in at = {.sin_family = AF_INET};
	socklen_t size = sizeof(at);
	at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	*s = (struct scene){.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
	assert_int_equal(bind(s->listener, (struct sockaddr *)&at, sizeof(at)), 0);
	assert_int_equal(listen(s->listener, CONNECTIONS), 0);
	assert_int_equal(getsockname(s->listener, (struct sockaddr *)&at, &size), 0);
	snprintf(s->address, sizeof(s->address), "127.0.0.1:%u", ntohs(at.sin_port));
	for (int i = 0; i < CONNECTIONS; i++) {
		s->theirs[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
		other.sin_addr.s_addr =
			htonl(i < CONNECTIONS - others ? INADDR_LOOPBACK : INADDR_LOOPBACK + 1);
		assert_int_equal(bind(s->theirs[i], (struct sockaddr *)&other, sizeof(other)), 0);
		assert_int_equal(connect(s->theirs[i], (struct sockaddr *)&at, sizeof(at)), 0);
		s->ours[i] = accept(s->listener, NULL, NULL);
		assert_true(s->ours[i] >= 0);
	}
	conn_limit_open(&s->limit, s->address, LIMIT);
}

static void open_scene(struct scene *s)
{
	open_scene_with(s, /*others=*/0);
}

static void close_scene(struct scene *s)
{
	conn_limit_close(&s->limit);
	for (int i = 0; i < CONNECTIONS; i++) {
		close(s->theirs[i]);
		close(s->ours[i]);
	}
	close(s->listener);
}

static void send_data(struct scene *s, int i)
{
	char heard[sizeof(MESSAGE)];
	assert_int_equal(write(s->theirs[i], MESSAGE, sizeof(MESSAGE)), sizeof(MESSAGE));
	assert_int_equal(recv(s->ours[i], heard, sizeof(heard), MSG_WAITALL), sizeof(heard));
}

static bool is_connected(const struct scene *s, int i)
{
	struct pollfd pfd = {.fd = s->theirs[i], .events = POLLIN};
	return poll(&pfd, 1, 0) == 0;
}

static void silent_connections_are_closed_first(void **state)
{
	struct scene s;
	(void)state;
	open_scene(&s);
	/* The oldest connections send data. */
	for (int i = 0; i < 6; i++)
		send_data(&s, i);
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS, /*now_ns=*/1),
			 CONNECTIONS - LIMIT);
	int left = 0;
	for (int i = 0; i < CONNECTIONS; i++) {
		left += is_connected(&s, i);
		assert_true(i >= 6 || is_connected(&s, i));
	}
	assert_int_equal(left, LIMIT);
	/* A later scan does not count the closed connections again. */
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS + 1, 1 + CONN_LIMIT_PAUSE_NS), 0);
	close_scene(&s);
}

/* The other host's three connections stay, although they are the silent ones. */
static void flooding_host_loses_only_its_own_connections(void **state)
{
	struct scene s;
	(void)state;
	open_scene_with(&s, /*others=*/3);
	for (int i = 0; i < CONNECTIONS - 3; i++)
		send_data(&s, i);
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS, /*now_ns=*/1),
			 CONNECTIONS - LIMIT);
	for (int i = CONNECTIONS - 3; i < CONNECTIONS; i++)
		assert_true(is_connected(&s, i));
	close_scene(&s);
}

/* The lowered limit makes each scan visible, by one closed connection. */
static void only_a_new_connection_causes_a_scan(void **state)
{
	struct scene s;
	(void)state;
	open_scene(&s);
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS, /*now_ns=*/1),
			 CONNECTIONS - LIMIT);
	s.limit.max = LIMIT - 1;
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS, 1 + CONN_LIMIT_PAUSE_NS), 0);
	/* A connection that arrives during the pause is not forgotten. */
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS + 1, /*now_ns=*/2), 0);
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS + 1, 1 + CONN_LIMIT_PAUSE_NS), 1);
	close_scene(&s);
}

static void connection_limit_does_not_affect_other_ports(void **state)
{
	struct scene s, other;
	(void)state;
	open_scene(&s);
	open_scene(&other);
	assert_int_equal(conn_limit_enforce(&s.limit, CONNECTIONS, /*now_ns=*/1),
			 CONNECTIONS - LIMIT);
	for (int i = 0; i < CONNECTIONS; i++)
		assert_true(is_connected(&other, i));
	close_scene(&other);
	close_scene(&s);
}

/* For a listening socket, TCP_INFO has the backlog in tcpi_sacked. */
static unsigned backlog_of(const struct scene *s)
{
	struct tcp_info info;
	socklen_t size = sizeof(info);
	assert_int_equal(getsockopt(s->listener, IPPROTO_TCP, TCP_INFO, &info, &size), 0);
	return info.tcpi_sacked;
}

/* nanomsg's own backlog is 100. */
static void the_backlog_grows_on_this_port_alone(void **state)
{
	struct scene s, other;
	(void)state;
	open_scene(&s);
	open_scene(&other);
	conn_limit_tune_listener(&s.limit);
	assert_true(backlog_of(&s) > 100);
	assert_int_equal(backlog_of(&other), CONNECTIONS);
	close_scene(&other);
	close_scene(&s);
}

static void accepted_connections_get_keepalives(void **state)
{
	struct scene s;
	struct sockaddr_in at;
	int enabled = 0, idle_s = 0;
	(void)state;
	open_scene(&s);
	conn_limit_tune_listener(&s.limit);
	assert_int_equal(getsockname(s.listener, (void *)&at, &(socklen_t){sizeof(at)}), 0);
	const int theirs = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(connect(theirs, (struct sockaddr *)&at, sizeof(at)), 0);
	const int ours = accept(s.listener, NULL, NULL);
	getsockopt(ours, SOL_SOCKET, SO_KEEPALIVE, &enabled, &(socklen_t){sizeof(int)});
	getsockopt(ours, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, &(socklen_t){sizeof(int)});
	assert_true(enabled);
	assert_int_equal(idle_s, 30);
	close(ours);
	close(theirs);
	close_scene(&s);
}

struct hog {
	int first; /* The last descriptor below the lowered limit. */
	struct rlimit was;
};

/* Lowers the limit so that no descriptor is free until h->first is closed. */
static void exhaust_descriptors(struct hog *h)
{
	struct rlimit few;
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &h->was), 0);
	h->first = dup(0);
	few = (struct rlimit){(rlim_t)h->first + 1, h->was.rlim_max};
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
	assert_int_equal(dup(0), -1);
	assert_int_equal(errno, EMFILE);
}

static void *give_back(void *arg)
{
	struct hog *h = arg;
	poll(NULL, 0, 50);
	close(h->first);
	return NULL;
}

/* Another thread frees one after 50 ms. */
static void directory_sync_waits_for_a_free_file_descriptor(void **state)
{
	struct hog h;
	pthread_t thread;
	(void)state;
	exhaust_descriptors(&h);
	assert_int_equal(pthread_create(&thread, NULL, give_back, &h), 0);
	int rc = dir_sync_entries("/");
	pthread_join(thread, NULL);
	setrlimit(RLIMIT_NOFILE, &h.was);
	assert_int_equal(rc, 0);
}

/* fd_limit_wait returns true if the failed call should be repeated, and counts its pauses in
 * `waits`. */
static void fd_limit_wait_waits_only_for_descriptors_or_memory(void **state)
{
	unsigned waits = 0;
	(void)state;
	assert_false(fd_limit_wait(EIO, &waits));
	assert_false(fd_limit_wait(ENOSPC, &waits));
	assert_int_equal(waits, 0);
	assert_true(fd_limit_wait(ENFILE, &waits));
	assert_true(fd_limit_wait(ENOMEM, &waits));
	assert_int_equal(waits, 2);
}

static void fd_limit_raise_lifts_the_soft_limit_to_the_maximum(void **state)
{
	struct rlimit was, now;
	(void)state;
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &was), 0);
	now = (struct rlimit){200, was.rlim_max};
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &now), 0);
	fd_limit_raise();
	unsigned limit = fd_limit_get();
	setrlimit(RLIMIT_NOFILE, &was);
	assert_int_equal(limit, was.rlim_max < FD_LIMIT_MAX ? was.rlim_max : FD_LIMIT_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(silent_connections_are_closed_first),
		cmocka_unit_test(flooding_host_loses_only_its_own_connections),
		cmocka_unit_test(only_a_new_connection_causes_a_scan),
		cmocka_unit_test(connection_limit_does_not_affect_other_ports),
		cmocka_unit_test(the_backlog_grows_on_this_port_alone),
		cmocka_unit_test(accepted_connections_get_keepalives),
		cmocka_unit_test(directory_sync_waits_for_a_free_file_descriptor),
		cmocka_unit_test(fd_limit_wait_waits_only_for_descriptors_or_memory),
		cmocka_unit_test(fd_limit_raise_lifts_the_soft_limit_to_the_maximum),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
