/* index.h: an in-memory map from log index to the entry's position on disk. It takes 12 bytes
 * for each entry, and is private to the write-ahead log. */
#ifndef TALLY_RAFT_WAL_INDEX_H
#define TALLY_RAFT_WAL_INDEX_H

#include <stddef.h>
#include <stdint.h>

struct wal_position {
	uint32_t segment; /* The number of the segment that contains the entry. */
	/* The offset in the segment file of the frame that contains the entry, in units of
	 * WAL_BLOCK_BYTES. */
	uint32_t block;
	uint32_t record; /* The byte offset of the entry's record in the frame's payload. */
};

struct wal_index {
	/* Element i is the disk position of the log entry with index first + i. */
	struct wal_position *positions;
	uint64_t first;
	size_t count;
	size_t capacity;
};

void wal_index_free(struct wal_index *x);
/* Empties the map from log indexes to disk positions. The next entry to be added must have the
 * index `first`. */
void wal_index_reset(struct wal_index *x, uint64_t first);
/* Records the position of entry `index`, and drops all later entries from the map of positions.
 * `index` must be in [first, first + count]. */
void wal_index_put(struct wal_index *x, uint64_t index, struct wal_position position);
/* Forgets the disk positions of the log entries below the index `first`. */
void wal_index_trim(struct wal_index *x, uint64_t first);
/* Returns the disk position of a log entry, or NULL if the entry is not in the log. */
const struct wal_position *wal_index_find(const struct wal_index *x, uint64_t index);

#endif
