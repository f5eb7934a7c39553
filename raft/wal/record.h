/* record.h: the records in a frame's payload, which are hard states, entries and boot epochs.
 * This header is private to the write-ahead log. wal.c describes the format. */
#ifndef TALLY_RAFT_WAL_RECORD_H
#define TALLY_RAFT_WAL_RECORD_H

#include "base/codec.h"
#include "raft/raft.h"

enum wal_record_kind { WAL_RECORD_HARD = 1, WAL_RECORD_ENTRY = 2, WAL_RECORD_EPOCH = 3 };

struct wal_record {
	enum wal_record_kind kind;
	uint32_t offset; /* The byte offset of this record in the reader's input. */
	struct raft_hard_state hard;
	/* The decoded log entry. Its data points into the reader's input. */
	struct raft_entry entry;
	uint64_t epoch;
};

void wal_record_hard(struct writer *w, const struct raft_hard_state *hard);
void wal_record_entry(struct writer *w, const struct raft_entry *entry);
void wal_record_epoch(struct writer *w, uint64_t epoch);
/* Encodes a hard state, which may be NULL, and entries. The hard state comes first, so that an
 * entry is never durable before the term in which it arrived. */
void wal_record_save(struct writer *w, const struct raft_hard_state *hard,
		     const struct raft_entry *entries, uint32_t count);

/* Decodes the next record. Returns false at the end of the input or for a malformed record.
 * reader_done tells these two cases apart. */
bool wal_record_next(struct reader *r, struct wal_record *out);

#endif
