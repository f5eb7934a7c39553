/* frame.h: encodes and decodes a frame, which is one network message between cluster members. A
 * frame is encrypted and authenticated. peer.c describes the format. Private to
 * raft/transport. */
#ifndef TALLY_RAFT_TRANSPORT_FRAME_H
#define TALLY_RAFT_TRANSPORT_FRAME_H

#include "base/secret.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PEER_FRAME_HEAD_BYTES 64u
/* The offset of the payload in a frame, and the size of a whole frame. */
#define PEER_FRAME_PAYLOAD_AT (PEER_FRAME_HEAD_BYTES + SECRET_NONCE_BYTES)
#define PEER_FRAME_BYTES(payload_bytes) (PEER_FRAME_PAYLOAD_AT + (payload_bytes) + SECRET_TAG_BYTES)
#define PEER_FRAME_FORMAT 1u
#define PEER_SEAL_NONE 0u
#define PEER_SEAL_XCHACHA20_POLY1305 1u

struct peer_frame_head {
	uint8_t kind;
	uint8_t upgrades;
	uint32_t size; /* The size of the payload in bytes. */
	uint64_t cluster_id;
	uint64_t from;
	uint64_t to;
	uint64_t epoch;
	uint64_t seq;
};

/* Writes the header, and encrypts the frame. The caller has already copied the payload into it. */
void peer_frame_encode(const struct peer_frame_head *h, const struct secret *secret,
		       uint8_t *frame);

enum peer_frame_verdict {
	PEER_FRAME_GOOD,
	PEER_FRAME_MALFORMED, /* The frame is truncated, or has an unknown format. */
	/* The frame is unencrypted, as from a node of 0.9.0 without secret=. */
	PEER_FRAME_UNSEALED,
	/* Authentication failed: the sender has another secret, or the frame was altered. */
	PEER_FRAME_FORGED
};

/* Verifies a frame and decrypts it in place. Fills *out only if the frame is good. */
enum peer_frame_verdict peer_frame_decode(uint8_t *frame, size_t size, const struct secret *secret,
					  struct peer_frame_head *out);

#endif
