/* protocol.h: the payloads of PEER_SNAPSHOT frames, by which one member sends a snapshot to
 * another. Private to store/.
 *
 *   OFFER  sender to receiver  announces a snapshot
 *   PULL   receiver to sender  requests a range of chunks
 *   CHUNK  sender to receiver  carries one chunk
 *   OVER   either direction    ends the transfer
 *
 * The receiver requests a few chunks ahead, so it sets the pace. It also requests lost chunks
 * again. The sender holds a read transaction and its position. protocol.c describes the format. */
#ifndef TALLY_STORE_SNAPSHOT_PROTOCOL_H
#define TALLY_STORE_SNAPSHOT_PROTOCOL_H

#include "store/mvcc/dump.h"

enum transfer_kind { TRANSFER_OFFER = 1, TRANSFER_PULL = 2, TRANSFER_CHUNK = 3, TRANSFER_OVER = 4 };

enum transfer_outcome {
	TRANSFER_TAKEN = 1, /* The receiver has installed the snapshot. */
	/* The receiver declines the snapshot, because it has already applied all log entries that
	 * the snapshot covers. */
	TRANSFER_NEEDLESS = 2,
	/* The receiver declines the snapshot for now, because it is loading a different
	 * snapshot. */
	TRANSFER_BUSY = 3,
	TRANSFER_FAILED = 4, /* The receiver found the snapshot damaged, or could not store it. */
	/* The sender has no open snapshot with the requested id for this receiver. */
	TRANSFER_GONE = 5
};

/* No snapshot has this id. An OVER with it tells the sender that the receiver has space again, so
 * that the next offer need not wait. */
#define TRANSFER_ID_ROOM 0u

struct transfer_frame {
	uint8_t kind;
	uint64_t id; /* The id that the sender gave the snapshot. */
	/* In an OFFER, which announces a snapshot to the receiver: the snapshot's description
	 * (manifest). */
	struct span manifest;
	/* In a request for chunks (PULL): the number of the first chunk requested. In a CHUNK: the
	 * number of this chunk, from 0. */
	uint64_t number;
	/* In a request for chunks (PULL): the sender may send all chunks with numbers below
	 * `until`. */
	uint64_t until;
	/* In a request for chunks (PULL): true if the sender must restart at chunk `number`, which
	 * follows the position `at`. The receiver sets it when it starts, and after a loss. */
	bool again;
	struct dump_position at;
	bool last;    /* In a CHUNK: true for the last chunk of the snapshot. */
	uint32_t sum; /* In a CHUNK: the checksum of all chunks up to and including this one. */
	struct span chunk;
	/* In an OVER, which ends a transfer: why it has ended, as an enum transfer_outcome. */
	uint8_t outcome;
};

void transfer_encode(struct writer *w, const struct transfer_frame *f);
/* Decodes a payload. The spans in *out borrow from `bytes`. Returns 0 or -EBADMSG. */
int transfer_decode(struct span bytes, struct transfer_frame *out);

#endif
