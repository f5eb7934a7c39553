/* Tests the exchange of frames between members over real loopback sockets.
 *
 * Each member sends over its own connection, and a frame carries the sender's boot epoch. A raw
 * socket plays a member that can send anything. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include "base/clock.h"
#include "base/error.h"
#include "raft/transport/frame.h"
#include "raft/transport/outbound.h"
#include "raft/transport/peer.h"
#include "tests/lib/port.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { A, B }; /* The two members' positions in struct pair. */
enum { ID_A = 1, ID_B = 2 };

#define CLUSTER 0xabcu
#define WAIT_MS 10000
#define STEP_MS 20

static struct secret *secret; /* The key of all members. */

/* Members 1 and 2, which know each other. */
struct pair {
	char address[2][64];
	struct peer_member members[2];
	struct peer_net *net[2];
};

static int open_net(struct pair *p, int which, uint64_t cluster, uint64_t epoch,
		    struct peer_net **out, struct error *why)
{
	struct peer_config config = {
		.cluster_id = cluster,
		.self = (uint64_t)which + 1,
		.epoch = epoch,
		.listen = p->address[which],
		.members = p->members,
		.members_count = 2,
		.secret = secret,
	};
	return peer_net_open(&config, out, why);
}

static void open_member(struct pair *p, int which, uint64_t cluster, uint64_t epoch)
{
	struct error why;
	int rc = open_net(p, which, cluster, epoch, &p->net[which], &why);
	if (rc != 0)
		fail_msg("peer_net_open: %d %s", rc, why.text);
}

static int setup(void **state)
{
	struct pair *p = calloc(1, sizeof(*p));
	for (int i = 0; i < 2; i++) {
		free_address(p->address[i]);
		p->members[i] = (struct peer_member){(uint64_t)i + 1, p->address[i]};
	}
	assert_int_equal(secret_new((struct span){"sixteen bytes it", 16}, &secret), 0);
	*state = p;
	return 0;
}

static int teardown(void **state)
{
	struct pair *p = *state;
	peer_net_close(p->net[A]);
	peer_net_close(p->net[B]);
	secret_free(secret);
	free(p);
	return 0;
}

static struct peer_stats stats(const struct peer_net *n)
{
	struct peer_stats s;
	peer_net_stats(n, &s);
	return s;
}

/* Waits up to `wait_ms` for a frame at `n`. */
static bool receive(struct peer_net *n, struct peer_frame *f, int wait_ms)
{
	int64_t until = clock_mono_ns() + wait_ms * INT64_C(1000000);
	do {
		struct pollfd pfd = {.fd = peer_net_fd(n), .events = POLLIN};
		if (peer_net_receive(n, f) == 1)
			return true;
		poll(&pfd, 1, STEP_MS);
	} while (clock_mono_ns() < until);
	return false;
}

/* Sends a frame with `text`, and retries until the connection is up. */
static void send_text(struct peer_net *n, uint64_t to, const char *text)
{
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	int rc;
	while ((rc = peer_net_send(n, to, PEER_RAFT, (struct span){text, strlen(text)})) ==
		       -EAGAIN &&
	       clock_mono_ns() < until)
		poll(NULL, 0, 1);
	assert_int_equal(rc, 0);
}

/* Opens a bare PUSH socket, which can send arbitrary bytes. */
static int open_raw_socket(const char *address)
{
	char url[80];
	int timeout_ms = WAIT_MS;
	int s = nn_socket(AF_SP, NN_PUSH);
	snprintf(url, sizeof(url), "tcp://%s", address);
	assert_true(s >= 0);
	assert_true(nn_connect(s, url) >= 0);
	assert_int_equal(
		nn_setsockopt(s, NN_SOL_SOCKET, NN_SNDTIMEO, &timeout_ms, sizeof(timeout_ms)), 0);
	return s;
}

static void push(int socket, const void *bytes, size_t size)
{
	assert_int_equal(nn_send(socket, bytes, size, 0), size);
}

struct small_frame {
	uint8_t bytes[PEER_FRAME_BYTES(4)];
};

/* Returns a frame with the payload "data", and a sequence number of its own. */
static struct small_frame frame_of(uint64_t from, uint64_t to, uint64_t epoch)
{
	static uint64_t seq;
	struct small_frame f = {{0}};
	struct peer_frame_head h = {.kind = PEER_RAFT,
				    .size = 4,
				    .cluster_id = CLUSTER,
				    .from = from,
				    .to = to,
				    .epoch = epoch,
				    .seq = ++seq};
	memcpy(f.bytes + PEER_FRAME_PAYLOAD_AT, "data", 4);
	peer_frame_encode(&h, secret, f.bytes);
	return f;
}

/* Member 1 gets a frame from member 2 over the socket `answers`. */
static void answer(struct pair *p, int answers)
{
	const struct small_frame good = frame_of(/*from=*/2, /*to=*/1, /*epoch=*/1);
	struct peer_frame f;
	push(answers, good.bytes, sizeof(good.bytes));
	assert_true(receive(p->net[A], &f, WAIT_MS));
	peer_frame_done(&f);
}

/* Member 2 answers first. Otherwise a slow sender would consider the link dead, and drop its
 * backlog. */
static int send_largest(struct pair *p, int answers, const uint8_t *payload)
{
	answer(p, answers);
	return peer_net_send(p->net[A], ID_B, PEER_PROPOSE,
			     (struct span){payload, PEER_PAYLOAD_MAX});
}

static void a_frame_reaches_the_member_it_is_for(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/7);
	open_member(p, B, CLUSTER, /*epoch=*/8);
	send_text(p->net[A], ID_B, "hello");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	assert_int_equal(f.from, ID_A);
	assert_int_equal(f.epoch, 7);
	assert_int_equal(f.kind, PEER_RAFT);
	assert_int_equal(f.payload.size, 5);
	assert_memory_equal(f.payload.data, "hello", 5);
	peer_frame_done(&f);
	send_text(p->net[B], ID_A, "");
	assert_true(receive(p->net[A], &f, WAIT_MS));
	assert_int_equal(f.from, ID_B);
	assert_int_equal(f.payload.size, 0);
	peer_frame_done(&f);
	assert_int_equal(stats(p->net[A]).sent, 1);
	assert_int_equal(stats(p->net[B]).received, 1);
	assert_int_equal(peer_net_receive(p->net[A], &f), 0);
}

/* A sends eight frames of the largest size while B reads nothing. Polling A lets it send its
 * backlog. */
static void a_burst_over_a_busy_connection_arrives_whole_and_in_order(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	enum { COUNT = 8 };
	uint8_t *big = malloc(PEER_PAYLOAD_MAX);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[A], ID_B, "first");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	peer_frame_done(&f);
	int answers = open_raw_socket(p->address[A]);
	uint64_t dropped_connecting = stats(p->net[A]).dropped;
	for (int i = 0; i < COUNT; i++) {
		memset(big, i, PEER_PAYLOAD_MAX);
		assert_int_equal(send_largest(p, answers, big), 0);
	}
	nn_close(answers);
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	for (int i = 0; i < COUNT && clock_mono_ns() < until;) {
		struct peer_frame none;
		assert_int_equal(peer_net_receive(p->net[A], &none), 0);
		if (!receive(p->net[B], &f, STEP_MS))
			continue;
		assert_int_equal(f.payload.size, PEER_PAYLOAD_MAX);
		memset(big, i, PEER_PAYLOAD_MAX);
		assert_memory_equal(f.payload.data, big, PEER_PAYLOAD_MAX);
		peer_frame_done(&f);
		i++;
	}
	assert_int_equal(stats(p->net[B]).received, COUNT + 1);
	assert_int_equal(stats(p->net[A]).dropped, dropped_connecting);
	free(big);
}

/* A sends until its backlog is full, and one frame is dropped. All others must arrive, although A
 * is polled only when its descriptor is readable. */
static void the_fd_becomes_readable_when_the_send_backlog_can_drain(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	uint8_t *big = calloc(1, PEER_PAYLOAD_MAX);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[A], ID_B, "first");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	peer_frame_done(&f);
	int answers = open_raw_socket(p->address[A]);
	uint64_t dropped_connecting = stats(p->net[A]).dropped;
	int sent = 0;
	while (sent < 1000 && send_largest(p, answers, big) == 0)
		sent++;
	nn_close(answers);
	assert_in_range(sent, 7, 999);
	assert_int_equal(stats(p->net[A]).dropped, dropped_connecting + 1);
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	while (stats(p->net[B]).received < (uint64_t)sent + 1 && clock_mono_ns() < until) {
		/* The sender makes progress only when its file descriptor is readable. */
		struct pollfd pfd = {.fd = peer_net_fd(p->net[A]), .events = POLLIN};
		while (poll(&pfd, 1, 0) == 1 && stats(p->net[A]).sent < (uint64_t)sent + 1)
			assert_int_equal(peer_net_receive(p->net[A], &(struct peer_frame){0}), 0);
		if (!receive(p->net[B], &f, STEP_MS))
			continue;
		peer_frame_done(&f);
		until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	}
	assert_int_equal(stats(p->net[B]).received, (uint64_t)sent + 1);
	free(big);
}

static void frames_for_an_offline_member_are_dropped_instead_of_queued(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	for (int i = 0; i < 10; i++)
		assert_int_equal(peer_net_send(p->net[A], ID_B, PEER_RAFT, (struct span){"x", 1}),
				 -EAGAIN);
	assert_int_equal(stats(p->net[A]).dropped, 10);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[A], ID_B, "now");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	assert_memory_equal(f.payload.data, "now", 3);
	peer_frame_done(&f);
}

/* A node has no link to itself either. */
static void peer_net_send_refuses_oversized_frames_and_unknown_peers(void **state)
{
	struct pair *p = *state;
	uint8_t *big = calloc(1, PEER_PAYLOAD_MAX + 1);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	assert_int_equal(
		peer_net_send(p->net[A], ID_B, PEER_RAFT, (struct span){big, PEER_PAYLOAD_MAX + 1}),
		-EMSGSIZE);
	assert_int_equal(peer_net_send(p->net[A], /*to=*/3, PEER_RAFT, (struct span){big, 1}),
			 -ENOENT);
	assert_int_equal(peer_net_send(p->net[A], ID_A, PEER_RAFT, (struct span){big, 1}), -ENOENT);
	free(big);
}

/* Waits until the counter at offset `field` of struct peer_stats is `value`. No frame may be
 * accepted, or refused for another reason. */
static void assert_counter_reaches(struct peer_net *n, size_t field, uint64_t value)
{
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	struct peer_frame f;
	struct peer_stats s;
	do {
		if (receive(n, &f, 1))
			fail_msg("a frame was accepted");
		s = stats(n);
	} while (*(uint64_t *)((char *)&s + field) < value && clock_mono_ns() < until);
	assert_int_equal(*(uint64_t *)((char *)&s + field), value);
	assert_int_equal(s.foreign + s.malformed + s.stale, value);
}

static void a_frame_of_another_cluster_is_counted_and_dropped(void **state)
{
	struct pair *p = *state;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER + 1, /*epoch=*/1);
	send_text(p->net[B], ID_A, "intruder");
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, foreign), 1);
	assert_int_equal(stats(p->net[A]).received, 0);
}

static void malformed_bytes_are_counted_and_dropped(void **state)
{
	struct pair *p = *state;
	struct small_frame good = frame_of(/*from=*/2, /*to=*/1, /*epoch=*/1);
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	int s = open_raw_socket(p->address[A]);
	uint64_t bad = 0;
	/* A flipped bit in the magic or the format is refused. test_peer_seal.c flips the rest. */
	for (size_t i = 0; i < 5; i++) {
		struct small_frame broken = good;
		broken.bytes[i] ^= (uint8_t)(1u << i % 8);
		push(s, broken.bytes, sizeof(broken.bytes));
		bad++;
	}
	/* A frame of the wrong length is refused. */
	for (size_t size = 0; size < sizeof(good.bytes); size += 5) {
		push(s, good.bytes, size);
		bad++;
	}
	uint8_t longer[sizeof(good.bytes) + 1] = {0};
	memcpy(longer, good.bytes, sizeof(good.bytes));
	push(s, longer, sizeof(longer));
	bad++;
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, malformed), bad);
	push(s, good.bytes, sizeof(good.bytes));
	assert_true(receive(p->net[A], &f, WAIT_MS));
	assert_memory_equal(f.payload.data, "data", 4);
	peer_frame_done(&f);
	nn_close(s);
}

/* 9 is no member. The third frame claims to come from the receiver itself. */
static void a_frame_for_another_node_or_from_no_member_is_foreign(void **state)
{
	struct pair *p = *state;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	int s = open_raw_socket(p->address[A]);
	struct small_frame f = frame_of(/*from=*/2, /*to=*/9, /*epoch=*/1);
	push(s, f.bytes, sizeof(f.bytes));
	f = frame_of(/*from=*/9, /*to=*/1, /*epoch=*/1);
	push(s, f.bytes, sizeof(f.bytes));
	f = frame_of(/*from=*/1, /*to=*/1, /*epoch=*/1);
	push(s, f.bytes, sizeof(f.bytes));
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, foreign), 3);
	nn_close(s);
}

static void a_frame_of_an_older_boot_is_stale(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	int s = open_raw_socket(p->address[A]);
	for (uint64_t epoch = 4; epoch <= 5; epoch++) {
		struct small_frame raw = frame_of(/*from=*/2, /*to=*/1, epoch);
		push(s, raw.bytes, sizeof(raw.bytes));
		assert_true(receive(p->net[A], &f, WAIT_MS));
		assert_int_equal(f.epoch, epoch);
		peer_frame_done(&f);
	}
	struct small_frame raw = frame_of(/*from=*/2, /*to=*/1, /*epoch=*/4);
	push(s, raw.bytes, sizeof(raw.bytes));
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, stale), 1);
	nn_close(s);
}

/* Garbage within the limit is counted. 2 MiB exceed PEER_PAYLOAD_MAX, so nanomsg closes that
 * connection, and B must still get through. */
static void a_message_too_large_for_the_transport_does_no_harm(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	uint8_t *huge = calloc(1, 2 << 20);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	int s = open_raw_socket(p->address[A]);
	push(s, huge, PEER_PAYLOAD_MAX);
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, malformed), 1);
	push(s, huge, 2 << 20);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[B], ID_A, "alive");
	assert_true(receive(p->net[A], &f, WAIT_MS));
	assert_memory_equal(f.payload.data, "alive", 5);
	peer_frame_done(&f);
	nn_close(s);
	free(huge);
}

/* Acts as the peer of a PUSH socket that accepts the connection and its data, but never answers.
 * Returns the connection, or -1 if none came in time. */
static int take_connection(int listener, int wait_ms)
{
	static const uint8_t hello[8] = {0, 'S', 'P', 0, 0, 0x51, 0, 0};
	struct pollfd pfd = {.fd = listener, .events = POLLIN};
	if (poll(&pfd, 1, wait_ms) != 1)
		return -1;
	int fd = accept(listener, NULL, NULL);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, hello, sizeof(hello)), sizeof(hello));
	return fd;
}

/* Sends frames for `during_ms`. Returns true if a second connection arrived meanwhile. Member 2
 * keeps answering over the socket `answers`, unless that is -1. */
static bool reconnects_within(struct pair *p, int listener, int during_ms, int answers)
{
	int64_t until = clock_mono_ns() + during_ms * INT64_C(1000000);
	while (clock_mono_ns() < until) {
		peer_net_send(p->net[A], ID_B, PEER_RAFT, (struct span){"x", 1});
		if (answers >= 0)
			answer(p, answers);
		int fd = take_connection(listener, 50);
		if (fd < 0)
			continue;
		close(fd);
		return true;
	}
	return false;
}

static void a_link_reconnects_if_the_peer_stops_answering(void **state)
{
	struct pair *p = *state;
	int port;
	int listener = listen_on_free_port(&port);
	snprintf(p->address[B], sizeof(p->address[B]), "127.0.0.1:%d", port);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	int first = take_connection(listener, WAIT_MS);
	assert_true(first >= 0);
	/* The sender does not reconnect while the member answers, although the answers use the
	 * member's own connection. */
	int answers = open_raw_socket(p->address[A]);
	assert_false(reconnects_within(p, listener, /*during_ms=*/3000, answers));
	nn_close(answers);
	assert_true(reconnects_within(p, listener, WAIT_MS, -1));
	close(first);
	close(listener);
}

static void a_port_that_another_node_has_is_refused_in_one_line(void **state)
{
	struct pair *p = *state;
	struct peer_net *other = NULL;
	char expected[320];
	struct error why = {0};
	open_member(p, A, CLUSTER, /*epoch=*/1);
	assert_int_equal(open_net(p, A, CLUSTER, /*epoch=*/1, &other, &why), -EADDRINUSE);
	assert_null(other);
	snprintf(expected, sizeof(expected),
		 "listen=%s: the port is in use by another program; stop it or choose another port",
		 p->address[A]);
	assert_string_equal(why.text, expected);
}

static void a_port_that_another_program_has_is_refused(void **state)
{
	struct pair *p = *state;
	struct error why = {0};
	int port;
	int fd = listen_on_free_port(&port);
	snprintf(p->address[A], sizeof(p->address[A]), "127.0.0.1:%d", port);
	assert_int_equal(open_net(p, A, CLUSTER, /*epoch=*/1, &p->net[A], &why), -EADDRINUSE);
	assert_non_null(strstr(why.text, "in use"));
	close(fd);
	open_member(p, A, CLUSTER, /*epoch=*/1);
}

static void a_port_can_be_reused_immediately_after_a_close(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	for (uint64_t epoch = 2; epoch < 5; epoch++) {
		/* Frames sent into the closed connection are lost, so the test resends until one
		 * arrives. */
		int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
		bool heard = false;
		while (!heard && clock_mono_ns() < until) {
			send_text(p->net[B], ID_A, "again");
			heard = receive(p->net[A], &f, STEP_MS);
		}
		assert_true(heard);
		peer_frame_done(&f);
		peer_net_close(p->net[A]);
		p->net[A] = NULL;
		open_member(p, A, CLUSTER, epoch);
	}
}

static void a_malformed_address_is_refused_and_named_in_the_error(void **state)
{
	static const char *const bad[] = {"",
					  "127.0.0.1",
					  ":7701",
					  "127.0.0.1:",
					  "127.0.0.1:0",
					  "127.0.0.1:65536",
					  "127.0.0.1:77x",
					  "127.0.0.1:-1",
					  "a b:1",
					  "::1:7701"};
	struct pair *p = *state;
	char listen[64];
	struct error why;
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		snprintf(listen, sizeof(listen), "%s", p->address[A]);
		snprintf(p->address[A], sizeof(p->address[A]), "%s", bad[i]);
		assert_int_equal(open_net(p, A, CLUSTER, /*epoch=*/1, &p->net[A], &why), -EINVAL);
		assert_non_null(strstr(why.text, "listen="));
		assert_non_null(strstr(why.text, bad[i]));
		snprintf(p->address[A], sizeof(p->address[A]), "%s", listen);
		p->members[B].address = bad[i];
		assert_int_equal(open_net(p, A, CLUSTER, /*epoch=*/1, &p->net[A], &why), -EINVAL);
		assert_non_null(strstr(why.text, "member address"));
		p->members[B].address = p->address[B];
	}
}

static void an_address_of_another_machine_cannot_be_listened_on(void **state)
{
	struct pair *p = *state;
	struct error why;
	snprintf(p->address[A], sizeof(p->address[A]), "192.0.2.1:7701");
	assert_int_equal(open_net(p, A, CLUSTER, /*epoch=*/1, &p->net[A], &why), -EADDRNOTAVAIL);
	assert_string_equal(why.text,
			    "listen=192.0.2.1:7701: this machine does not have that address");
}

static void an_address_may_use_a_host_name(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	char port[16];
	snprintf(port, sizeof(port), "%s", strchr(p->address[A], ':'));
	snprintf(p->address[A], sizeof(p->address[A]), "localhost%s", port);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[B], ID_A, "named");
	assert_true(receive(p->net[A], &f, WAIT_MS));
	peer_frame_done(&f);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* --- links that change --- */

/* The first members to learn their cluster id send frames to members that do not know it yet. */
static void a_node_without_a_cluster_id_counts_no_frame_as_foreign(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	struct error why;
	struct peer_config config = {
		.cluster_id = 0, .self = 99, .listen = p->address[A], .secret = secret};
	assert_int_equal(peer_net_open(&config, &p->net[A], &why), 0);
	int s = open_raw_socket(p->address[A]);
	struct small_frame raw = frame_of(/*from=*/2, /*to=*/1, /*epoch=*/1);
	push(s, raw.bytes, sizeof(raw.bytes));
	struct peer_frame_head join = {.kind = PEER_JOIN,
				       .size = 4,
				       .cluster_id = CLUSTER,
				       .from = 2,
				       .to = 99,
				       .epoch = 1,
				       .seq = 2};
	peer_frame_encode(&join, secret, raw.bytes);
	push(s, raw.bytes, sizeof(raw.bytes));
	assert_true(receive(p->net[A], &f, WAIT_MS));
	assert_int_equal(f.kind, PEER_JOIN);
	peer_frame_done(&f);
	assert_int_equal(stats(p->net[A]).foreign, 0);
	nn_close(s);
}

static void peer_net_set_members_removes_and_adds_links(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	open_member(p, A, CLUSTER, /*epoch=*/1);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	/* The only member is the node itself. */
	assert_int_equal(peer_net_set_members(p->net[A], &p->members[A], 1), 0);
	assert_int_equal(peer_net_send(p->net[A], ID_B, PEER_RAFT, (struct span){"x", 1}), -ENOENT);
	send_text(p->net[B], ID_A, "x");
	assert_counter_reaches(p->net[A], offsetof(struct peer_stats, foreign), 1);
	assert_int_equal(peer_net_set_members(p->net[A], p->members, 2), 0);
	send_text(p->net[B], ID_A, "y");
	assert_true(receive(p->net[A], &f, WAIT_MS));
	assert_true(f.known);
	peer_frame_done(&f);
	send_text(p->net[A], ID_B, "z");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	peer_frame_done(&f);
}

/* B listens at a new address, which A reaches only after peer_net_set_members. */
static void a_link_reconnects_when_the_members_address_changes(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	char old[64];
	open_member(p, A, CLUSTER, /*epoch=*/1);
	memcpy(old, p->address[B], sizeof(old));
	free_address(p->address[B]);
	open_member(p, B, CLUSTER, /*epoch=*/1); /* No member knows this address. */
	assert_int_equal(peer_net_send(p->net[A], ID_B, PEER_RAFT, (struct span){"x", 1}), -EAGAIN);
	assert_int_equal(peer_net_set_members(p->net[A], p->members, 2), 0);
	send_text(p->net[A], ID_B, "y");
	assert_true(receive(p->net[B], &f, WAIT_MS));
	assert_memory_equal(f.payload.data, "y", 1);
	peer_frame_done(&f);
}

static void one_invalid_member_address_does_not_block_the_other_links(void **state)
{
	struct pair *p = *state;
	struct peer_member members[3] = {{3, "nonsense"}, p->members[A], p->members[B]};
	open_member(p, A, CLUSTER, /*epoch=*/1);
	assert_int_equal(peer_net_set_members(p->net[A], members, 3), -EINVAL);
	assert_int_equal(peer_net_send(p->net[A], /*to=*/3, PEER_RAFT, (struct span){"x", 1}),
			 -ENOENT);
	open_member(p, B, CLUSTER, /*epoch=*/1);
	send_text(p->net[A], ID_B, "y");
}

/* The node 99 is no member, and at first has no cluster id. Of its three frames, only the join
 * request may arrive, whichever id it is sent to. */
static void a_non_member_may_send_only_join_and_member_list_frames(void **state)
{
	struct pair *p = *state;
	struct peer_frame f;
	char address[64];
	struct error why;
	free_address(address);
	open_member(p, A, CLUSTER, /*epoch=*/1);
	struct peer_config config = {
		.cluster_id = 0, .self = 99, .listen = address, .secret = secret};
	assert_int_equal(peer_net_open(&config, &p->net[B], &why), 0);
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	bool heard = false;
	while (!heard && clock_mono_ns() < until) {
		peer_net_send_to(p->net[B], p->address[A], /*to=*/5, PEER_RAFT,
				 (struct span){"r", 1});
		peer_net_send_to(p->net[B], p->address[A], /*to=*/5, PEER_MEMBERS,
				 (struct span){"m", 1});
		peer_net_send_to(p->net[B], p->address[A], /*to=*/5, PEER_JOIN,
				 (struct span){"j", 1});
		heard = receive(p->net[A], &f, /*wait_ms=*/50);
	}
	assert_true(heard);
	assert_int_equal(f.kind, PEER_JOIN);
	assert_int_equal(f.from, 99);
	assert_false(f.known);
	peer_frame_done(&f);
	/* The connection may have come up between two sends, so the join frame may have been the
	 * first to arrive. */
	while (stats(p->net[A]).foreign == 0 && clock_mono_ns() < until) {
		peer_net_send_to(p->net[B], p->address[A], /*to=*/5, PEER_RAFT,
				 (struct span){"r", 1});
		if (receive(p->net[A], &f, STEP_MS)) {
			assert_int_equal(f.kind, PEER_JOIN);
			peer_frame_done(&f);
		}
	}
	assert_true(stats(p->net[A]).foreign >= 1);
	/* An unknown node of the same cluster may send the list of members. */
	peer_net_become(p->net[B], CLUSTER, 99, /*epoch=*/1);
	heard = false;
	while (!heard && clock_mono_ns() < until) {
		peer_net_send_to(p->net[B], p->address[A], /*to=*/1, PEER_MEMBERS,
				 (struct span){"m", 1});
		while (!heard && receive(p->net[A], &f, /*wait_ms=*/50)) {
			heard = f.kind == PEER_MEMBERS;
			peer_frame_done(&f);
		}
	}
	assert_true(heard);
	assert_false(f.known);
}

/* Waits for the next event on the watch's connection, and handles it. */
static bool watch_reports_exit(struct exit_watch *w, const char *address)
{
	assert_int_equal(poll(&(struct pollfd){.fd = w->fd, .events = POLLIN}, 1, WAIT_MS), 1);
	return outbound_exited(w, address, /*epoll_fd=*/-1);
}

/* Accepts a connection of the watch, exchanges greetings, and returns it. */
static int greet_watch(int listener, struct exit_watch *w, const char *address)
{
	int fd = accept(listener, NULL, NULL);
	assert_int_equal(write(fd, "greeting", 8), 8);
	assert_false(watch_reports_exit(w, address));
	return fd;
}

/* The watch keeps a connection to a member. It reports an exit if that closes, and a new one is
 * refused. The test plays the member. */
static void an_exit_is_reported_once_and_a_reset_connection_never(void **state)
{
	const char *address = ((struct pair *)*state)->address[B];
	const struct sockaddr_in at = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(strrchr(address, ':') + 1, NULL, 10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct exit_watch w = {.fd = -1};
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
	assert_int_equal(bind(listener, (const struct sockaddr *)&at, sizeof(at)), 0);
	assert_int_equal(listen(listener, 1), 0);
	assert_false(outbound_exited(&w, address, /*epoll_fd=*/-1));
	close(greet_watch(listener, &w, address)); /* Unread data makes this a reset. */
	assert_false(watch_reports_exit(&w, address));

	int connection = greet_watch(listener, &w, address);
	close(listener);
	close(connection);
	assert_false(watch_reports_exit(&w, address)); /* It connects again first. */
	assert_true(watch_reports_exit(&w, address));
	assert_false(watch_reports_exit(&w, address));
	outbound_exited(&w, "", /*epoll_fd=*/-1);
	assert_int_equal(w.fd, -1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_frame_reaches_the_member_it_is_for),
		TEST(a_burst_over_a_busy_connection_arrives_whole_and_in_order),
		TEST(the_fd_becomes_readable_when_the_send_backlog_can_drain),
		TEST(frames_for_an_offline_member_are_dropped_instead_of_queued),
		TEST(peer_net_send_refuses_oversized_frames_and_unknown_peers),
		TEST(a_frame_of_another_cluster_is_counted_and_dropped),
		TEST(malformed_bytes_are_counted_and_dropped),
		TEST(a_frame_for_another_node_or_from_no_member_is_foreign),
		TEST(a_node_without_a_cluster_id_counts_no_frame_as_foreign),
		TEST(a_frame_of_an_older_boot_is_stale),
		TEST(a_message_too_large_for_the_transport_does_no_harm),
		TEST(a_link_reconnects_if_the_peer_stops_answering),
		TEST(a_port_that_another_node_has_is_refused_in_one_line),
		TEST(a_port_that_another_program_has_is_refused),
		TEST(a_port_can_be_reused_immediately_after_a_close),
		TEST(a_malformed_address_is_refused_and_named_in_the_error),
		TEST(an_address_of_another_machine_cannot_be_listened_on),
		TEST(an_address_may_use_a_host_name),
		TEST(peer_net_set_members_removes_and_adds_links),
		TEST(a_link_reconnects_when_the_members_address_changes),
		TEST(one_invalid_member_address_does_not_block_the_other_links),
		TEST(a_non_member_may_send_only_join_and_member_list_frames),
		TEST(an_exit_is_reported_once_and_a_reset_connection_never),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
