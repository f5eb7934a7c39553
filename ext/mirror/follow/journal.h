/* journal.h: a mirror's write-ahead log, DATA/journal. It holds the revisions that the store may
 * not have made durable yet.
 *
 * The journal is a series of batches, each with one or more whole revisions. A batch is synced
 * before its revisions become visible, and stays until the store has been flushed. A crash
 * therefore never loses what a reader has seen. A large revision also accumulates here, instead of
 * in memory, until it is complete.
 *
 * One thread owns the journal. Errors are negative errnos. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_JOURNAL_H
#define TALLY_EXT_MIRROR_FOLLOW_JOURNAL_H

#include "store/mvcc/mvcc.h"

/* Once the applied batches have this size, the store is flushed and the journal is emptied. */
#define JOURNAL_FULL_BYTES (256u << 10)

struct journal {
	int fd;

	/* The current batch. The batches before it have been applied. */
	uint64_t start;
	uint32_t start_crc;
	uint64_t size;
	uint32_t crc; /* The checksum of all frames so far. */
	bool sealed;  /* True if the batch is complete and durable. */

	uint64_t padded_end; /* The file has zeros from the last frame up to this offset. */
	uint64_t found_end;  /* The end of the batches that journal_open has found. */
	bool found_applied;  /* True if the previous process had applied all of them. */
	size_t unflushed;    /* The bytes that replay.c has put into the store since a flush. */
};

/* Whether more items follow in a batch, or these seal it. */
enum journal_part { JOURNAL_MORE, JOURNAL_LAST };
/* Without a sync, a power cut may bring the old content of an emptied journal back. */
enum journal_sync { JOURNAL_NO_SYNC, JOURNAL_SYNC };

/* Opens or creates the journal. It keeps the sealed batches, makes the first of them current, and
 * drops whatever follows them. */
int journal_open(struct journal *j, const char *data);
void journal_close(struct journal *j);
/* Adds the items of one answer to a batch that is not sealed. After an error, call
 * journal_drop unless `size` is still 0. */
int journal_append(struct journal *j, struct span items, enum journal_part part);
/* Calls `fn` for the items of each journal_append of the current batch, in order, until it returns
 * an error. */
int journal_each(const struct journal *j, int (*fn)(void *ctx, struct span items), void *ctx);
/* Advances past a batch that has been applied to `store`. The next batch is empty, unless
 * journal_open found one on disk. If the journal is full, calls journal_retire instead. */
int journal_next(struct journal *j, struct mvcc *store);
/* Drops the frames of a batch that is not sealed. */
int journal_drop(struct journal *j);
/* Flushes the store, and then works like journal_clear. If the flush fails, nothing changes. */
int journal_retire(struct journal *j, struct mvcc *store, enum journal_sync sync);
/* Empties the journal. */
int journal_clear(struct journal *j, enum journal_sync sync);

#endif
