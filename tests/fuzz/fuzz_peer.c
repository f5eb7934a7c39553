/* Fuzzes the decoder of peer frames with raw bytes, and with bytes that have a valid tag. It also
 * fuzzes the replay window. */
#include "tests/fuzz/fuzz.h"

#include "raft/transport/frame.h"
#include "raft/transport/peer.h"
#include "raft/transport/replay_window.h"
#include "tests/lib/shorthand.h"

static struct secret *secret(void)
{
	static struct secret *s;
	if (!s)
		FUZZ_CHECK(secret_new((struct span){"a secret to be fuzzed", 21}, &s) == 0);
	return s;
}

/* With `seal`, the input is encrypted first, so that the checks behind the tag are reached. A valid
 * frame must then encode to the same header again. */
static void decode(const uint8_t *data, size_t size, bool seal)
{
	struct peer_frame_head h;
	uint8_t *frame = malloc(size + 1);

	memcpy(frame, data, size);
	if (seal && size >= PEER_FRAME_BYTES(0))
		secret_seal(secret(), SECRET_PEER, frame + PEER_FRAME_HEAD_BYTES,
			    (struct span){frame, PEER_FRAME_HEAD_BYTES},
			    frame + PEER_FRAME_PAYLOAD_AT, size - PEER_FRAME_BYTES(0));
	if (peer_frame_decode(frame, size, secret(), &h) == PEER_FRAME_GOOD) {
		FUZZ_CHECK(seal); /* No input has a valid authentication tag by chance. */
		FUZZ_CHECK(size == PEER_FRAME_BYTES(h.size) && h.size <= PEER_PAYLOAD_MAX);
		FUZZ_CHECK(memcmp(frame, data, size - SECRET_TAG_BYTES) == 0);
		peer_frame_encode(&h, secret(), frame);
		FUZZ_CHECK(memcmp(frame, data, PEER_FRAME_HEAD_BYTES) == 0);
	}
	free(frame);
}

static void window(struct reader in)
{
	struct peer_window w = {0};
	while (reader_left(&in) > 0) {
		uint64_t epoch = reader_u8(&in) % 4, seq = reader_u16(&in),
			 top = w.epoch == epoch ? w.top : 0, before = w.epoch;
		enum peer_window_verdict verdict = replay_window_accept(&w, epoch, seq);
		FUZZ_CHECK((verdict == PEER_WINDOW_OLD_EPOCH) == (epoch < before));
		FUZZ_CHECK(verdict == PEER_WINDOW_OLD_EPOCH ||
			   replay_window_accept(&w, epoch, seq) == PEER_WINDOW_SEEN);
		FUZZ_CHECK(verdict != PEER_WINDOW_SEEN || seq <= top);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 1 || size > PEER_PAYLOAD_MAX)
		return 0;
	uint8_t mode = data[0] % 4;
	data++, size--;
	if (mode == 3)
		window(reader_over(data, size));
	else
		decode(data, size, mode != 2);
	return 0;
}
