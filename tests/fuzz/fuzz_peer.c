/* Fuzzes the decoder of peer frames with raw bytes, with valid CRCs and with a secret. It also
 * fuzzes the replay window. */
#include "tests/fuzz/fuzz.h"

#include "base/crc32c.h"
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

/* A valid frame without a key must encode to the same bytes again. */
static void decode(const uint8_t *data, size_t size, const struct secret *key)
{
	struct peer_frame_head h;
	uint8_t *frame = malloc(size + 1), *again = malloc(size + 1);

	memcpy(frame, data, size);
	enum peer_frame_verdict verdict = peer_frame_decode(frame, size, key, &h);
	/* No input has a valid authentication tag by chance. */
	FUZZ_CHECK(!key || verdict != PEER_FRAME_GOOD);
	if (verdict == PEER_FRAME_GOOD) {
		FUZZ_CHECK(size == peer_frame_bytes(key, h.size) && h.size <= PEER_PAYLOAD_MAX);
		if (!key) {
			memcpy(again, data, size);
			peer_frame_encode(&h, NULL, again);
			FUZZ_CHECK(memcmp(again, data, size) == 0);
		}
	}
	free(frame);
	free(again);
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
	if (mode == 0) {
		decode(data, size, NULL);
	} else if (mode == 1) {
		fuzz_weak_crc = true;
		decode(data, size, NULL);
		fuzz_weak_crc = false;
	} else if (mode == 2) {
		decode(data, size, secret());
	} else {
		window(reader_over(data, size));
	}
	return 0;
}
