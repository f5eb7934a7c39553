/* Tests sealed frames between members: which frames are accepted, and the window that rejects
 * replays.
 *
 * A sealed frame is encrypted and authenticated with the cluster's secret. `epoch` identifies the
 * sender's boot, and `seq` numbers its frames within that. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "raft/transport/frame.h"
#include "raft/transport/peer.h"
#include "raft/transport/replay_window.h"
#include "tests/lib/port.h"
#include "tests/lib/shorthand.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CLUSTER 0xabcu
#define WAIT_MS 10000
#define PAYLOAD "vote for me"

static struct secret *secret_from(const char *content)
{
	struct secret *s = NULL;
	assert_int_equal(secret_new((struct span){content, strlen(content)}, &s), 0);
	return s;
}

/* Two secrets, a listening member 1 whose only peer is member 2, and a bare socket to member 1. */
struct scene {
	struct secret *ours;
	struct secret *theirs;
	char address[64];
	struct peer_net *net;
	int socket;
};

static int setup(void **state)
{
	struct scene *s = calloc(1, sizeof(*s));
	s->ours = secret_from("this is our secret");
	s->theirs = secret_from("this is their secret");
	s->socket = -1;
	free_address(s->address);
	*state = s;
	return 0;
}

static int teardown(void **state)
{
	struct scene *s = *state;
	if (s->socket >= 0)
		nn_close(s->socket);
	peer_net_close(s->net);
	secret_free(s->ours);
	secret_free(s->theirs);
	free(s);
	return 0;
}

static void listen_with(struct scene *s, const struct secret *secret)
{
	char url[80], peer[64];
	struct error why;
	int timeout_ms = WAIT_MS;
	free_address(peer);
	const struct peer_member members[2] = {{1, s->address}, {2, peer}};
	struct peer_config config = {
		.cluster_id = CLUSTER,
		.self = 1,
		.epoch = 1,
		.listen = s->address,
		.members = members,
		.members_count = 2,
		.secret = secret,
	};
	if (peer_net_open(&config, &s->net, &why) != 0)
		fail_msg("%s", why.text);
	s->socket = nn_socket(AF_SP, NN_PUSH);
	snprintf(url, sizeof(url), "tcp://%s", s->address);
	assert_true(nn_connect(s->socket, url) >= 0);
	assert_int_equal(nn_setsockopt(s->socket, NN_SOL_SOCKET, NN_SNDTIMEO, &timeout_ms,
				       sizeof(timeout_ms)),
			 0);
}

struct frame {
	uint8_t bytes[256];
	size_t size;
};

static struct frame frame_of(const struct secret *secret, uint64_t epoch, uint64_t seq)
{
	struct peer_frame_head h = {.kind = PEER_RAFT,
				    .size = sizeof(PAYLOAD),
				    .cluster_id = CLUSTER,
				    .from = 2,
				    .to = 1,
				    .epoch = epoch,
				    .seq = seq};
	struct frame f = {.size = PEER_FRAME_BYTES(sizeof(PAYLOAD))};
	memcpy(f.bytes + PEER_FRAME_PAYLOAD_AT, PAYLOAD, sizeof(PAYLOAD));
	peer_frame_encode(&h, secret, f.bytes);
	return f;
}

/* Returns a frame as a node of 0.9.0 without secret= sends it: seal 0, a CRC, and plain text. */
static struct frame unsealed_frame_of(const struct scene *s, uint64_t epoch, uint64_t seq)
{
	struct frame f = frame_of(s->ours, epoch, seq);
	f.bytes[5] = PEER_SEAL_NONE;
	const uint32_t crc = crc32c(crc32c(0, f.bytes, 60), PAYLOAD, sizeof(PAYLOAD));
	memcpy(f.bytes + 60, &crc, sizeof(crc));
	memcpy(f.bytes + PEER_FRAME_HEAD_BYTES, PAYLOAD, sizeof(PAYLOAD));
	f.size = PEER_FRAME_HEAD_BYTES + sizeof(PAYLOAD);
	return f;
}

static enum peer_frame_verdict verdict(struct frame f, const struct secret *secret)
{
	struct peer_frame_head h;
	return peer_frame_decode(f.bytes, f.size, secret, &h);
}

static void push(struct scene *s, const struct frame *f)
{
	assert_int_equal(nn_send(s->socket, f->bytes, f->size, 0), f->size);
}

static bool receive(struct scene *s, struct peer_frame *f, int wait_ms)
{
	int64_t until = clock_mono_ns() + wait_ms * INT64_C(1000000);
	do {
		struct pollfd pfd = {.fd = peer_net_fd(s->net), .events = POLLIN};
		if (peer_net_receive(s->net, f) == 1)
			return true;
		poll(&pfd, 1, 20);
	} while (clock_mono_ns() < until);
	return false;
}

static void assert_frame_accepted(struct scene *s)
{
	struct peer_frame f;
	assert_true(receive(s, &f, WAIT_MS));
	assert_int_equal(f.payload.size, sizeof(PAYLOAD));
	assert_memory_equal(f.payload.data, PAYLOAD, sizeof(PAYLOAD));
	peer_frame_done(&f);
}

/* Sends a valid frame after the rejected ones, and returns the counters. Frames stay in order, so
 * all earlier frames have been checked by then. */
static struct peer_stats stats_after(struct scene *s, const struct frame *good)
{
	struct peer_stats stats;
	push(s, good);
	assert_frame_accepted(s);
	peer_net_stats(s->net, &stats);
	return stats;
}

static void a_sealed_frame_hides_its_payload_and_opens_for_the_same_secret(void **state)
{
	struct scene *s = *state;
	struct frame f = frame_of(s->ours, /*epoch=*/1, /*seq=*/1);
	struct peer_frame_head h;
	assert_null(memmem(f.bytes, f.size, PAYLOAD, 6));
	assert_int_equal(peer_frame_decode(f.bytes, f.size, s->ours, &h), PEER_FRAME_GOOD);
	assert_int_equal(h.seq, 1);
	assert_memory_equal(f.bytes + PEER_FRAME_PAYLOAD_AT, PAYLOAD, sizeof(PAYLOAD));
}

static void a_sealed_frame_with_any_bit_flipped_or_truncated_is_refused(void **state)
{
	struct scene *s = *state;
	const struct frame good = frame_of(s->ours, /*epoch=*/1, /*seq=*/1);
	for (size_t bit = 0; bit < good.size * 8; bit++) {
		struct frame bad = good;
		bad.bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
		assert_int_not_equal(verdict(bad, s->ours), PEER_FRAME_GOOD);
	}
	for (size_t size = 0; size < good.size; size++) {
		struct frame bad = good;
		bad.size = size;
		assert_int_not_equal(verdict(bad, s->ours), PEER_FRAME_GOOD);
	}
}

/* Checks the verdict for a change to each header field. A changed header counts as a forgery, not
 * as a frame of another cluster or boot. */
static void a_sealed_frame_with_a_modified_header_is_refused(void **state)
{
	struct scene *s = *state;
	static const struct {
		size_t offset;
		enum peer_frame_verdict verdict;
	} fields[] = {
		{0, PEER_FRAME_MALFORMED}, {4, PEER_FRAME_MALFORMED}, {5, PEER_FRAME_UNSEALED},
		{6, PEER_FRAME_FORGED},    {7, PEER_FRAME_FORGED},    {8, PEER_FRAME_MALFORMED},
		{12, PEER_FRAME_FORGED},   {16, PEER_FRAME_FORGED},   {24, PEER_FRAME_FORGED},
		{32, PEER_FRAME_FORGED},   {40, PEER_FRAME_FORGED},   {48, PEER_FRAME_FORGED},
		{56, PEER_FRAME_FORGED},   {60, PEER_FRAME_FORGED},   {64, PEER_FRAME_FORGED},
		{88, PEER_FRAME_FORGED},
	};
	for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
		struct frame bad = frame_of(s->ours, /*epoch=*/1, /*seq=*/1);
		bad.bytes[fields[i].offset] ^= 1;
		assert_int_equal(verdict(bad, s->ours), fields[i].verdict);
	}
}

static void a_frame_decodes_only_with_the_senders_secret(void **state)
{
	struct scene *s = *state;
	assert_int_equal(verdict(frame_of(s->theirs, /*epoch=*/1, /*seq=*/1), s->ours),
			 PEER_FRAME_FORGED);
	assert_int_equal(verdict(unsealed_frame_of(s, /*epoch=*/1, /*seq=*/1), s->ours),
			 PEER_FRAME_UNSEALED);
}

static void a_member_with_a_secret_refuses_unsealed_and_forged_frames(void **state)
{
	struct scene *s = *state;
	struct frame bare = unsealed_frame_of(s, /*epoch=*/9, /*seq=*/1),
		     wrong = frame_of(s->theirs, /*epoch=*/9, /*seq=*/2),
		     good = frame_of(s->ours, /*epoch=*/1, /*seq=*/1);
	struct frame touched = frame_of(s->ours, /*epoch=*/1, /*seq=*/2);
	/* Changes the epoch. If the receiver believed it, all later frames would seem to be from an
	 * older boot. */
	touched.bytes[40] ^= 0x80;
	listen_with(s, s->ours);
	push(s, &bare);
	push(s, &wrong);
	push(s, &touched);
	struct peer_stats stats = stats_after(s, &good);
	assert_int_equal(stats.unsealed, 1);
	assert_int_equal(stats.forged, 2);
	assert_int_equal(stats.foreign + stats.malformed + stats.stale + stats.replayed, 0);
	assert_int_equal(stats.received, 1);
}

static void a_replayed_sealed_frame_is_refused(void **state)
{
	struct scene *s = *state;
	struct frame first = frame_of(s->ours, /*epoch=*/5, /*seq=*/1),
		     second = frame_of(s->ours, /*epoch=*/5, /*seq=*/2),
		     third = frame_of(s->ours, /*epoch=*/5, /*seq=*/3);
	listen_with(s, s->ours);
	push(s, &second);
	assert_frame_accepted(s);
	/* A late frame, as after a reconnect, is accepted if it has not been seen before. */
	push(s, &first);
	assert_frame_accepted(s);
	push(s, &first);
	push(s, &second);
	struct peer_stats stats = stats_after(s, &third);
	assert_int_equal(stats.replayed, 2);
	/* A new boot counts from 1 again. Frames of the old boot are no longer accepted. */
	struct frame reborn = frame_of(s->ours, /*epoch=*/6, /*seq=*/1),
		     old = frame_of(s->ours, /*epoch=*/5, /*seq=*/4),
		     next = frame_of(s->ours, /*epoch=*/6, /*seq=*/2);
	push(s, &reborn);
	assert_frame_accepted(s);
	push(s, &old);
	stats = stats_after(s, &next);
	assert_int_equal(stats.stale, 1);
	assert_int_equal(stats.replayed, 2);
	assert_int_equal(stats.received, 5);
}

static void no_port_is_opened_without_a_secret(void **state)
{
	struct scene *s = *state;
	struct error why;
	struct peer_config config = {.cluster_id = CLUSTER, .self = 1, .listen = s->address};
	assert_int_equal(peer_net_open(&config, &s->net, &why), -EACCES);
	assert_non_null(strstr(why.text, "needs secret="));
	config.secret = s->ours;
	assert_int_equal(peer_net_open(&config, &s->net, &why), 0);
}

/* Opens one of two members that know each other. */
static struct peer_net *open_member(const struct peer_member members[2], uint64_t self,
				    const struct secret *secret)
{
	struct error why;
	struct peer_net *n = NULL;
	struct peer_config config = {.cluster_id = CLUSTER,
				     .self = self,
				     .epoch = 1,
				     .listen = members[self - 1].address,
				     .members = members,
				     .members_count = 2,
				     .secret = secret};
	if (peer_net_open(&config, &n, &why) != 0)
		fail_msg("%s", why.text);
	return n;
}

static void send_payload(struct peer_net *n, uint64_t to)
{
	int64_t until = clock_mono_ns() + WAIT_MS * INT64_C(1000000);
	while (peer_net_send(n, to, PEER_RAFT, (struct span){PAYLOAD, sizeof(PAYLOAD)}) ==
		       -EAGAIN &&
	       clock_mono_ns() < until)
		poll(NULL, 0, 1);
}

static void frames_on_a_recreated_link_do_not_count_as_replays(void **state)
{
	struct scene *s = *state;
	char second[64];
	struct peer_stats stats;
	free_address(second);
	const struct peer_member members[2] = {{1, s->address}, {2, second}};
	s->net = open_member(members, /*self=*/1, s->ours);
	struct peer_net *other = open_member(members, /*self=*/2, s->ours);
	for (int i = 0; i < 10; i++) {
		send_payload(other, /*to=*/1);
		assert_frame_accepted(s);
	}
	/* The other member removes member 1 and adds it again, within one boot. */
	assert_int_equal(peer_net_set_members(other, &members[1], 1), 0);
	assert_int_equal(peer_net_set_members(other, members, 2), 0);
	for (int i = 0; i < 3; i++) {
		send_payload(other, /*to=*/1);
		assert_frame_accepted(s);
	}
	peer_net_stats(s->net, &stats);
	assert_int_equal(stats.replayed, 0);
	peer_net_close(other);
}

/* --- the replay window, compared with a table of all sequence numbers --- */

/* A number is refused if it was taken before, or lies a whole window below the highest. A new epoch
 * starts afresh. */
static void the_replay_window_refuses_repeated_and_too_old_numbers(void **state)
{
	struct peer_window w = {0};
	enum { NUMBERS = 80000 };
	static bool taken[NUMBERS];
	uint64_t top = 0;
	(void)state;
	srandom(7);
	for (int i = 0; i < 200000; i++) {
		/* Most numbers are near the highest one so far, and a few jump far ahead. */
		uint64_t behind = PEER_WINDOW_FRAMES * 3 / 2;
		uint64_t near = top + 8 > behind ? top + 8 - (uint64_t)random() % behind
						 : (uint64_t)random() % (top + 8) + 1;
		uint64_t seq = random() % 5000 == 0 ? top + (uint64_t)random() % behind : near;
		if (seq >= NUMBERS)
			break;
		bool left = seq + PEER_WINDOW_FRAMES <= top;
		enum peer_window_verdict expected =
			left || taken[seq] ? PEER_WINDOW_SEEN : PEER_WINDOW_NEW;
		assert_int_equal(replay_window_accept(&w, /*epoch=*/3, seq), expected);
		taken[seq] = true;
		top = seq > top ? seq : top;
	}
	assert_in_range(top, NUMBERS / 2, NUMBERS);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/2, top + 1), PEER_WINDOW_OLD_EPOCH);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/4, /*seq=*/1), PEER_WINDOW_NEW);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/4, /*seq=*/1), PEER_WINDOW_SEEN);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/4, UINT64_MAX), PEER_WINDOW_NEW);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/4, UINT64_MAX), PEER_WINDOW_SEEN);
	assert_int_equal(replay_window_accept(&w, /*epoch=*/4, /*seq=*/2), PEER_WINDOW_SEEN);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(a_sealed_frame_hides_its_payload_and_opens_for_the_same_secret),
		STORY(a_sealed_frame_with_any_bit_flipped_or_truncated_is_refused),
		STORY(a_sealed_frame_with_a_modified_header_is_refused),
		STORY(a_frame_decodes_only_with_the_senders_secret),
		STORY(a_member_with_a_secret_refuses_unsealed_and_forged_frames),
		STORY(a_replayed_sealed_frame_is_refused),
		STORY(no_port_is_opened_without_a_secret),
		STORY(frames_on_a_recreated_link_do_not_count_as_replays),
		STORY(the_replay_window_refuses_repeated_and_too_old_numbers),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
