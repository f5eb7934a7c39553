/* frame.c: encodes, encrypts and verifies the frames between members. peer.c has the format. */
#include "raft/transport/frame.h"

#include "raft/transport/peer.h"

#include <string.h>

/* The bytes "tlyP" in little-endian order. */
#define MAGIC 0x50796c74u

struct image {
	uint32_t magic;
	uint8_t format;
	uint8_t seal;
	uint8_t kind;
	uint8_t upgrades;
	uint32_t size;
	uint32_t reserved1;
	uint64_t cluster_id;
	uint64_t from;
	uint64_t to;
	uint64_t epoch;
	uint64_t seq;
	uint64_t reserved2;
};
_Static_assert(sizeof(struct image) == PEER_FRAME_HEAD_BYTES,
	       "the header is sent as it lies in memory");

void peer_frame_encode(const struct peer_frame_head *h, const struct secret *secret, uint8_t *frame)
{
	struct image i = {
		.magic = MAGIC,
		.format = PEER_FRAME_FORMAT,
		.seal = PEER_SEAL_XCHACHA20_POLY1305,
		.kind = h->kind,
		.upgrades = h->upgrades,
		.size = h->size,
		.cluster_id = h->cluster_id,
		.from = h->from,
		.to = h->to,
		.epoch = h->epoch,
		.seq = h->seq,
	};
	uint8_t *payload = frame + PEER_FRAME_PAYLOAD_AT;
	uint8_t *nonce = frame + sizeof(i);

	memcpy(frame, &i, sizeof(i));
	secret_random(nonce, SECRET_NONCE_BYTES);
	secret_seal(secret, SECRET_PEER, nonce, (struct span){frame, sizeof(i)}, payload, i.size);
}

static bool is_known(const struct image *i)
{
	return i->magic == MAGIC && i->format == PEER_FRAME_FORMAT &&
	       (i->seal == PEER_SEAL_NONE || i->seal == PEER_SEAL_XCHACHA20_POLY1305);
}

static bool fields_valid(const struct image *i)
{
	return i->kind >= PEER_RAFT && i->kind <= PEER_FLEET && i->upgrades <= PEER_UPGRADES_MAX &&
	       i->reserved1 == 0 && i->reserved2 == 0;
}

enum peer_frame_verdict peer_frame_decode(uint8_t *frame, size_t size, const struct secret *secret,
					  struct peer_frame_head *out)
{
	struct image i;

	if (size < sizeof(i))
		return PEER_FRAME_MALFORMED;
	memcpy(&i, frame, sizeof(i));
	if (!is_known(&i))
		return PEER_FRAME_MALFORMED;
	if (i.seal == PEER_SEAL_NONE)
		return PEER_FRAME_UNSEALED;
	if (i.size > PEER_PAYLOAD_MAX || size != PEER_FRAME_BYTES(i.size))
		return PEER_FRAME_MALFORMED;
	/* The header is untrusted until the tag, which also covers it, has been verified. */
	if (!secret_open(secret, SECRET_PEER, frame + sizeof(i), (struct span){frame, sizeof(i)},
			 frame + PEER_FRAME_PAYLOAD_AT, i.size))
		return PEER_FRAME_FORGED;
	if (!fields_valid(&i))
		return PEER_FRAME_MALFORMED;
	*out = (struct peer_frame_head){
		.kind = i.kind,
		.upgrades = i.upgrades,
		.size = i.size,
		.cluster_id = i.cluster_id,
		.from = i.from,
		.to = i.to,
		.epoch = i.epoch,
		.seq = i.seq,
	};
	return PEER_FRAME_GOOD;
}
