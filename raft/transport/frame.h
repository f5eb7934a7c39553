/* frame.h: encodes and decodes a frame, which is one network message between cluster members. A
 * sealed frame is encrypted and authenticated. peer.c describes the format. Private to
 * raft/transport. */
#ifndef TALLY_RAFT_TRANSPORT_FRAME_H
#define TALLY_RAFT_TRANSPORT_FRAME_H

#include "base/secret.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PEER_FRAME_HEAD_BYTES 64u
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

/* Returns the size of a whole frame. `secret` is NULL for an unencrypted frame. */
size_t peer_frame_bytes(const struct secret *secret, size_t payload_bytes);
/* Returns the offset of the payload in a frame. */
size_t peer_frame_payload(const struct secret *secret);
/* Writes the header, and encrypts or checksums the frame. The caller has already copied the
 * payload into `frame`. */
void peer_frame_encode(const struct peer_frame_head *h, const struct secret *secret,
		       uint8_t *frame);

enum peer_frame_verdict {
	PEER_FRAME_GOOD,
	PEER_FRAME_MALFORMED, /* The frame is truncated, has an unknown format, or fails its CRC. */
	/* The frame is unencrypted although this node has a secret, or the reverse. */
	PEER_FRAME_UNSEALED,
	/* Authentication failed: the sender has another secret, or the frame was altered. */
	PEER_FRAME_FORGED
};

/* Verifies a frame and decrypts it in place. Fills *out only if the frame is good. */
enum peer_frame_verdict peer_frame_decode(uint8_t *frame, size_t size, const struct secret *secret,
					  struct peer_frame_head *out);

#endif
