/* frame.h: encodes and verifies segment headers and frames, and classifies what a crash left at
 * the end of the log.
 *
 * These functions work on memory and do no I/O. They are private to the write-ahead log. wal.c
 * describes the format. */
#ifndef TALLY_RAFT_WAL_FRAME_H
#define TALLY_RAFT_WAL_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WAL_FORMAT 1u
#define WAL_HEAD_BYTES 4096u
#define WAL_SECTOR_BYTES 512u
/* Frames start at multiples of this size, so a frame header never crosses a disk sector. */
#define WAL_BLOCK_BYTES 64u
#define WAL_FRAME_HEAD_BYTES 40u
#define WAL_FRAME_TAIL_BYTES 8u

struct wal_head {
	/* True if the log restarts with this segment, as after a snapshot. All earlier segments
	 * are then obsolete. */
	bool resets_log;
	uint32_t number;
	uint32_t prev; /* The CRC of the last frame of the previous segment. */
	uint64_t cluster_id;
	uint64_t node_id;
	uint64_t bytes;
	/* The index of the log's next entry at the time this segment was started. */
	uint64_t first;
	uint64_t base_term; /* The term of the entry just before the segment's first index. */
	uint64_t seq;       /* The sequence number of the segment's first frame. */
	/* The CRC of the segment header. It is also the initial value for the CRC of each frame
	 * header in the segment. */
	uint32_t crc;
};

/* Encodes a segment header into the WAL_HEAD_BYTES at `out`, and sets head->crc. */
void wal_head_encode(struct wal_head *head, uint8_t *out);
/* Decodes a segment header. Returns -EBADMSG if it is corrupt. Returns -EPROTONOSUPPORT for an
 * unknown format, and then puts the format number into out->number. */
int wal_head_decode(const uint8_t *bytes, struct wal_head *out);

struct wal_frame {
	uint32_t size; /* The size of the frame's payload in bytes. */
	uint64_t seq;
	uint64_t mask;
	uint32_t prev;
	/* The CRC of the frame's payload as it is stored on disk, that is after the XOR with
	 * `mask`. */
	uint32_t check;
	/* The CRC of the frame header, which continues from the CRC of the segment header. The
	 * frame header contains the CRCs of the payload and of the previous frame, so this CRC
	 * covers all earlier frames too. */
	uint32_t crc;
};

/* Returns the size of a frame on disk, including header, padding and end mark. */
uint64_t wal_frame_extent(uint64_t payload_size);

/* The encoded bytes that surround a frame's payload on disk: the header before it, and the padding
 * and end mark after it. */
struct wal_sealed {
	struct wal_frame frame;
	uint8_t head[WAL_FRAME_HEAD_BYTES];
	uint8_t tail[WAL_BLOCK_BYTES + WAL_FRAME_TAIL_BYTES];
	size_t tail_size;
};

/* Encodes the header and trailer of a frame. `seed` is the segment header's CRC, and `prev` the
 * previous frame's. The payload may be XORed in place with a mask, so that no sector of zeros looks
 * like a torn write. wal_frame_mask with out->frame.mask restores it. */
void wal_frame_seal(uint32_t seed, uint64_t seq, uint32_t prev, uint8_t *payload, uint32_t size,
		    struct wal_sealed *out);
/* XORs a frame's payload with the repeated 8-byte mask. This removes long runs of zeros, which
 * would look like a torn write. A second call restores the payload, and a mask of 0 changes
 * nothing. */
void wal_frame_mask(uint8_t *payload, size_t size, uint64_t mask);
/* Decodes a frame header. `seed` is the segment header's CRC. Returns false if it is invalid. */
bool wal_frame_decode(uint32_t seed, const uint8_t *bytes, struct wal_frame *out);
/* Returns true if a complete, valid frame starts at `offset` in a segment that was read into
 * memory. The padding and the end mark are checked too. */
bool wal_frame_is_valid(uint32_t seed, const uint8_t *segment, uint64_t bytes, uint64_t offset,
			struct wal_frame *out);

enum wal_tail { WAL_TAIL_CLEAN, WAL_TAIL_TORN, WAL_TAIL_DAMAGED };

/* Classifies the end of the last segment, where no valid frame `seq` was found at `offset`: clean
 * (only zeros follow), torn (the last frame has sectors that are still zero), or else corrupt. */
enum wal_tail wal_tail_classify(uint32_t seed, const uint8_t *segment, uint64_t bytes,
				uint64_t offset, uint64_t seq);
bool wal_all_zero(const uint8_t *p, uint64_t size);

#endif
