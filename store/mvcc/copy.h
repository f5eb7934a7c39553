/* copy.h: copies records and blocks from one store to another, as the feed for mirrors does.
 *
 * The receiving store is opened with mvcc_config.sparse. It holds some of the source's keys, under
 * the source's revision numbers. So its history has gaps: revisions without any record. An inode
 * number can also disappear from such a store and reappear later.
 *
 * Threads and errors are as in mvcc.h. */
#ifndef TALLY_STORE_MVCC_COPY_H
#define TALLY_STORE_MVCC_COPY_H

#include "store/mvcc/mvcc.h"

/* --- Reads. Any thread may call these functions. --- */

bool mvcc_is_sparse(const struct mvcc *m);
/* Gets the current revision and its time, in one step. */
void mvcc_now(struct mvcc *m, uint64_t *revision, int64_t *time_ns);
/* Returns the time of the newest revision, plus the time since this node applied it. That is a
 * lower bound for the clock that stamped it, whatever this machine's own clock says. */
int64_t mvcc_present_time(const struct mvcc *m);
/* Returns the current revision, unless mvcc_skip has raised it since the store was opened. The
 * result is then the last revision before that gap. */
uint64_t mvcc_stored_revision(const struct mvcc *m);
/* Works like mvcc_events, but gives one event for each record. It also reports the root and the
 * records with RECORD_TOUCH, and it reports a rename as a delete and a put. */
int mvcc_records(struct mvcc *m, struct rev *from, uint32_t records_max,
		 void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);
/* Reads the record that is stored under `rev`. Returns -ENODATA if the revision `bound`, at which
 * the record was found, has been compacted since. */
int mvcc_load(struct mvcc *m, struct rev rev, uint64_t bound, struct record *out);
/* Returns the newest revision up to `revision` that has a record in this store. The result is never
 * below the compact revision, unless `revision` is. */
uint64_t mvcc_last_stored(struct mvcc *m, uint64_t revision);

/* Returns the number of blocks that hold a record's content. */
uint32_t record_blocks(const struct record *r);
struct mvcc_block {
	uint64_t
		main; /* The revision that stored the block, or 0 if the store has no such block. */
	uint32_t crc; /* The CRC32C of the block's bytes, which is 0 for a hole. */
	bool hole;
};
/* Describes one block of the file version `r`. If `data` is not NULL, the block's bytes are
 * verified and appended to it. Returns -ESTALE as mvcc_read does. */
int mvcc_get_block(struct mvcc *m, const struct record *r, uint32_t block, struct writer *data,
		   struct mvcc_block *out);

/* --- Writes. One thread at a time may call these functions. --- */

/* Works like mvcc_begin, for a command whose changes get the number `revision`. It must be above
 * the current revision. Blocks may be put in earlier commands than their records, under the same
 * number. No reader sees them until then. */
void mvcc_begin_at(struct mvcc *m, uint64_t revision);
/* Raises the current revision over revisions that have no record in this store. Call it outside of
 * a command. The new revision reaches the disk only when a later command is committed. */
void mvcc_skip(struct mvcc *m, uint64_t revision, int64_t time_ns);

/* --- Building a new store from records in any order. One thread owns the builder. --- */

struct mvcc_build;

/* Creates an empty store in `dir`, and removes any store that was there. A full disk gives -ENOSPC,
 * here and below. After any error, only mvcc_build_close may follow. */
int mvcc_build_open(const char *dir, int64_t time_ns, struct mvcc_build **out);
/* Stores a record under r->stored, which no other record may have. */
int mvcc_build_record(struct mvcc_build *b, const struct record *r);
/* Stores a block of the file version `r`. Holes need no call. */
int mvcc_build_block(struct mvcc_build *b, const struct record *r, uint32_t block,
		     struct span data);
/* Makes the store durable, with `revision` as its only revision. The root's record must be the
 * first record of that revision. mvcc_open accepts the store after mvcc_build_close. */
int mvcc_build_finish(struct mvcc_build *b, uint64_t cluster_id, uint64_t revision,
		      uint64_t applied);
/* Frees the builder, which may be NULL. The directory stays. */
void mvcc_build_close(struct mvcc_build *b);

#endif
