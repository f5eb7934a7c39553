/* internal.h: the fields of struct wal, and the functions that the files of the write-ahead log
 * share. Other modules must not include this header. */
#ifndef TALLY_RAFT_WAL_INTERNAL_H
#define TALLY_RAFT_WAL_INTERNAL_H

#include "base/error.h"
#include "raft/wal/frame.h"
#include "raft/wal/index.h"
#include "raft/wal/record.h"
#include "raft/wal/segment.h"
#include "raft/wal/wal.h"

#include <stdbool.h>

/* The next segment: a temporary file that becomes the next segment. Its first `filled` bytes have
 * been filled with zeros. */
struct wal_next_segment {
	uint64_t bytes; /* The space that the file has allocated. */
	/* The descriptor of the file that is being prepared as the next segment, or -1 if there is
	 * no such file. */
	int fd;
	uint64_t filled;
	/* True after the next segment file could not be filled with zeros in advance. That segment
	 * is then created on demand. */
	bool gave_up;
};

/* The log's read cache. It holds a byte range of one segment, and the most recently verified
 * frame. */
struct wal_window {
	/* The descriptor of the cached segment, or -1 if no segment is open for reading. */
	int fd;
	uint32_t segment;
	uint64_t start;
	size_t size;
	uint8_t *data;
	size_t capacity;
	bool checked;
	/* The offset of the most recently verified frame, in units of WAL_BLOCK_BYTES. */
	uint32_t block;
	struct span payload;
	/* The original payload of the cached frame, if it was XORed with a mask on disk to avoid
	 * sectors of zeros. Other frames need no such copy. */
	struct writer plain;
};

struct wal {
	struct wal_disk disk;
	uint64_t cluster_id;
	uint64_t node_id;
	uint64_t segment_bytes;

	/* The log's segments, ordered by number and without gaps. New frames go to the last
	 * segment. */
	struct wal_segment *segments;
	uint32_t segments_count;
	uint32_t segments_capacity;
	int fd; /* The descriptor of the last segment. */
	/* The offset in the last segment at which the next frame is written. */
	uint64_t offset;
	uint64_t seq;  /* The sequence number of the next frame. */
	uint32_t prev; /* The CRC of the last frame that was written. */
	struct wal_next_segment next_segment;
	/* The number of small frames that must still be appended before log segments are filled
	 * with zeros in advance again. */
	uint32_t frames_until_zeros;
	/* This many bytes at the end of the last segment were allocated without writing zeros. */
	uint64_t unwritten_bytes;
	/* True if the last segment is copy-on-write, and so takes no votes on a full disk. A quiet
	 * node would use it for months, so the log leaves it as soon as another one fits. */
	bool segment_is_cow;

	struct raft_hard_state hard;
	uint64_t epoch;
	uint64_t last;
	uint64_t last_term;
	/* The disk positions of all entries. index.first is the first index in the log. */
	struct wal_index index;
	/* True if the replay at startup has found a record that overwrites an entry of an already
	 * removed segment. That shows that a crash interrupted the removal of old segments, and
	 * that those read so far are obsolete. */
	bool needs_removed_segment;

	struct wal_window window;
	struct writer scratch;
	uint64_t syncs; /* The number of frames that were synced since the log was opened. */
	/* The negative errno of a disk failure, or 0. After a failure, all saves fail. */
	int error;
};

static inline struct wal_segment *wal_current(const struct wal *w)
{
	return &w->segments[w->segments_count - 1];
}

/* Reads and verifies all segments, and rebuilds the log's state in memory (replay.c). For a new
 * log, segments_count stays 0. */
int wal_replay(struct wal *w, struct error *why);
/* Truncates the log on disk at the corruption that wal_replay has found. Later segments are removed
 * newest first, so that a crash leaves no gap. The caller must then reopen the log. */
int wal_cut_damage(struct wal *w);

/* Writes and syncs encoded records, in frames of at most about 4 MiB (append.c). `records` may
 * be modified during the call, but is restored. *done must start at 0, and counts the bytes that
 * are durable.
 *
 * After -ENOSPC, the next call must pass the same records and *done. Any other error is final, and
 * all later saves fail. */
int wal_append(struct wal *w, uint8_t *records, size_t size, size_t *done);
/* Deletes the file that was prepared as the next segment, to free its disk space. */
void wal_drop_next(struct wal *w);
/* Applies the records of a frame to the log's in-memory index, hard state and boot epoch. Returns
 * -EBADMSG if a record is malformed or an entry leaves a gap. */
int wal_apply_frame(struct wal *w, struct wal_segment *s, uint64_t frame_offset,
		    struct span payload);
void wal_push_segment(struct wal *w, const struct wal_segment *s);
/* Starts a new segment that is large enough for a frame of `extent` bytes. */
int wal_begin_segment(struct wal *w, uint64_t extent);
/* Starts a segment with which the log restarts, so that all earlier segments are obsolete. The
 * next entry is index + 1, and entry `index` has the term `term`. */
int wal_begin_reset_segment(struct wal *w, uint64_t index, uint64_t term);

enum wal_load { WAL_BUSY, WAL_IDLE };

/* Returns true if the next segment file should be filled with zeros now. An idle writer thread
 * starts that when the current segment is half full, and a busy one at three quarters. */
bool wal_prepare_due(const struct wal *w, enum wal_load load);
/* Tries to allocate the next segment once half of the current one is used. So the log has space for
 * votes whenever another program fills the disk. */
void wal_reserve(struct wal *w);

/* Removes the `count` oldest segments, starting with the oldest (wal.c). */
int wal_drop_segments(struct wal *w, uint32_t count);

/* Empties the log in memory, so that it continues after the entry (index, term) (reset.c). */
void wal_set_base(struct wal *w, uint64_t index, uint64_t term);
/* Removes the segments that became obsolete when a snapshot last replaced the log. */
int wal_drop_obsolete(struct wal *w);

/* Closes the segment in the log's read cache, and frees the cache's memory (read.c). */
void wal_window_free(struct wal_window *v);
/* Drops a segment from the read cache. Call it before the segment file is removed. */
void wal_window_forget(struct wal_window *v, uint32_t segment);

#endif
