/* backend.h: the interface to LMDB, which has four databases. Integers in keys are big-endian, so
 * that LMDB sorts them by value.
 *
 *   database  key                                           value
 *   records   u64 main, u32 sub                             encoded record, u32 CRC32C of it
 *   blocks    u64 ino, u32 block, u64 main, u32 CRC32C      content, or nothing for a hole
 *   metas     's' and "state"                               struct state
 *             'u' and a name                                value, u32 CRC32C of key and value
 *             'l' and a name                                value, u32 CRC32C of key and value
 *   stages    u64 origin, u64 epoch, u64 number, u32 chunk  chunk, u32 CRC32C of key and chunk
 *
 * A block that is history may be packed, and has another value then (pack/entry.h).
 *
 * The 'u' values come from mvcc_put_meta. The 'l' values are local to this node, and are not part
 * of a snapshot.
 *
 * Reads use read transactions from a pool. Their results point into LMDB's memory map, and are
 * valid until the transaction ends. Only one thread writes. Errors are negative errnos, and only
 * backend_errno converts LMDB's codes. */
#ifndef TALLY_STORE_MVCC_BACKEND_BACKEND_H
#define TALLY_STORE_MVCC_BACKEND_BACKEND_H

#include "base/error.h"
#include "store/mvcc/buffer.h"
#include "store/mvcc/record.h"
#include "store/mvcc/state.h"

#include <lmdb.h>
#include <pthread.h>

#define BACKEND_READERS_MAX 256
#define BACKEND_META_NAME_MAX 500u
/* The advice at the end of each error message about a corrupt LMDB file. */
#define BACKEND_REMEDY "see \"Damaged data\" in tallyctl help failures"

struct backend {
	MDB_env *env;
	MDB_dbi records;
	MDB_dbi blocks;
	MDB_dbi metas;
	MDB_dbi stages;
	/* A second descriptor of data.mdb, beside LMDB's own. An fsync on it reveals whether the
	 * kernel lost an earlier write. */
	int fd;
	bool no_sync;
	pthread_mutex_t pool_lock;
	pthread_cond_t pool_returned;
	/* Idle read transactions, which have been reset and can be renewed. */
	MDB_txn *pool[BACKEND_READERS_MAX];
	size_t pool_count;
	/* The number of read transactions that exist, whether idle or in use. */
	size_t readers_count;
	bool retired;
};

/* If backend_config.cluster_id has this value, backend_open accepts the store of any cluster. */
#define BACKEND_ANY_CLUSTER UINT64_MAX

struct backend_config {
	const char *dir;
	uint64_t map_bytes;
	uint64_t cluster_id;
	bool no_sync;
	const char *file; /* The file's name in `dir`, or NULL for data.mdb. */
};

/* Opens an existing LMDB store, and validates it before any write. If there is none, creates a
 * store with the global counters `fresh` and the records in `first`. *out receives the store's
 * counters. */
int backend_open(struct backend *b, const struct backend_config *config, const struct state *fresh,
		 const struct buffer *first, struct state *out, struct error *why);
/* Reads the global counters of the store in `dir`, as mvcc_peek describes. */
int backend_peek(const char *dir, struct state *out, struct error *why);
/* Closes LMDB. No transaction may be in use. Call it also after backend_open has failed. */
void backend_close(struct backend *b);
/* Closes and frees a malloc'ed backend as soon as its last read transaction has ended. No new
 * transaction may begin after this call. */
void backend_retire(struct backend *b);

/* Copies all entries to a new file, renames that over the file of `from`, and leaves it open in
 * `to`. Only the thread that writes to LMDB may call this. `gives_up` is polled every few MiB, and
 * cancels the copy with -EINTR. On success, all later writes must go to `to`, and *sync_error is
 * nonzero if the rename could not be made durable. */
int backend_rewrite(struct backend *from, struct backend *to, bool (*gives_up)(void *ctx),
		    void *ctx, int *sync_error);
/* Removes what an unfinished backend_rewrite has left in a store's directory. */
void backend_remove_copy(const char *dir);

/* Commits a write buffer and the store's global counters to LMDB atomically. -EAGAIN means that the
 * disk is full, nothing was lost, and the call may be repeated. */
int backend_commit(struct backend *b, const struct buffer *changes, const struct state *state);
/* Syncs LMDB's meta page. Without this sync, a power cut can undo the last commit. */
int backend_sync(struct backend *b);
/* Extends the file to its last allocated page, if it ends earlier. An error is harmless. */
void backend_extend(struct backend *b);
/* Returns the size of the LMDB file up to its last allocated page. */
uint64_t backend_file_bytes(struct backend *b);
/* Returns the size of the memory map, which is less than asked for if address space is short. */
uint64_t backend_map_bytes(struct backend *b);
/* Sets *out to the size of the LMDB file minus its free pages. *staged is the part that holds
 * chunks of large writes that span several log entries. Only the thread that writes to LMDB may
 * call this function. */
int backend_used_bytes(struct backend *b, uint64_t *out, uint64_t *staged);
/* Returns the space of the free pages to the file system, if it can punch holes and no read is in
 * progress. Only the thread that writes to LMDB may call this, and only right after backend_sync,
 * because the commit before the last still uses some of these pages. */
void backend_punch_free_pages(struct backend *b);

/* The records and blocks that compaction deletes in one LMDB transaction. */
struct removal {
	const struct rev *records;
	size_t records_count;
	const struct stored_block *blocks;
	size_t blocks_count;
	/* The encoded position of the compaction pass, which is stored in the same transaction as
	 * the deletions. If it is empty, the position in LMDB stays unchanged. */
	struct span progress;
};
/* Preallocates `bytes` beyond the end of the file, if less than half of that is left, and frees any
 * excess. This is best effort, so errors are ignored. Only the thread that commits may call it. */
void backend_allocate_ahead(struct backend *b, uint64_t bytes);
/* Deletes records and blocks atomically. Returns -EAGAIN if the disk is full, like
 * backend_commit. */
int backend_remove(struct backend *b, const struct removal *what);

/* Begins a read transaction, reusing a pooled one if any. Blocks at BACKEND_READERS_MAX. */
int backend_begin(struct backend *b, MDB_txn **out);
/* Returns a read transaction to the pool. The last one of a retired backend also frees `b`. */
void backend_end(struct backend *b, MDB_txn *txn);

/* Unmaps the pages that reads have touched, as mvcc_release_pages describes. `txn` is a read
 * transaction. Pointers into the map stay valid. */
void backend_release_pages(struct backend *b, MDB_txn *txn);

/* Looks up the encoded record at a revision. Returns -ENOENT if there is none, and -EIO if its
 * checksum is wrong. */
int backend_find_record(struct backend *b, MDB_txn *txn, struct rev rev, struct span *out);
/* Looks up the newest version of a file block whose revision is at most id->main. A packed block
 * gives -EIO, so read the content of files with pack_read. */
int backend_find_block(struct backend *b, MDB_txn *txn, const struct block_id *id,
		       struct span *out);
/* Gets only the revision of a file block's newest version at or below id->main, without its
 * content. */
int backend_find_block_main(struct backend *b, MDB_txn *txn, const struct block_id *id,
			    uint64_t *out);
int backend_find_meta(struct backend *b, MDB_txn *txn, struct span name, struct span *out);
int backend_find_stage(struct backend *b, MDB_txn *txn, const struct stage_id *id, uint32_t chunk,
		       struct span *out);

/* What the callback of a scan returns, unless it fails with a negative errno. */
enum scan_result { SCAN_CONTINUE, SCAN_STOP, SCAN_BATCH_FULL };

/* Calls `fn` for the records from the revision `from` on, in order. Stops at the first nonzero
 * result of `fn`, and returns that result. */
int backend_scan_records(struct backend *b, MDB_txn *txn, struct rev from,
			 int (*fn)(void *ctx, struct rev rev, struct span bytes), void *ctx);
/* Describes one version of a file block in LMDB, without its content. */
struct stored_block {
	struct block_id id;
	uint32_t crc;
	uint16_t bytes; /* The size of its value in LMDB. */
	bool hole;
};
/* Describes the newest version of a file block whose revision is at most id->main. */
int backend_describe_block(struct backend *b, MDB_txn *txn, const struct block_id *id,
			   struct stored_block *out);
/* An entry pairs a version of a file block with its LMDB value, which may be packed or damaged. */
struct block_entry {
	struct stored_block block;
	struct span value;
};
/* Works like backend_describe_block, and also gets the value. */
int backend_find_block_entry(struct backend *b, MDB_txn *txn, const struct block_id *id,
			     struct block_entry *out);
/* Calls `fn` for the blocks from `from` on, in key order, until `fn` returns nonzero. The scan
 * continues into the blocks of other files. */
int backend_scan_blocks(struct backend *b, MDB_txn *txn, const struct block_id *from,
			int (*fn)(void *ctx, const struct stored_block *block), void *ctx);
int backend_each_record(struct backend *b, int (*fn)(void *ctx, struct rev rev, struct span bytes),
			void *ctx);
int backend_each_meta(struct backend *b, MDB_txn *txn,
		      int (*fn)(void *ctx, struct span name, struct span value), void *ctx);
int backend_each_stage(struct backend *b,
		       void (*fn)(void *ctx, const struct stage_id *id, uint32_t chunk), void *ctx);

/* Converts an LMDB result, which may also be a positive errno, to 0 or a negative errno. */
int backend_errno(int rc);

/* --- Snapshots: these functions read and fill whole databases in key order. --- */

enum backend_database {
	BACKEND_RECORDS = 1,
	BACKEND_BLOCKS = 2,
	BACKEND_METAS = 3,
	BACKEND_STAGES = 4
};
#define BACKEND_DATABASES 4

/* Calls `fn` for the entries of a database after the key `after`, or for all if `after` is empty.
 * Stops at the first nonzero result of `fn`, and returns that result. */
int backend_walk(struct backend *b, MDB_txn *txn, enum backend_database which, struct span after,
		 int (*fn)(void *ctx, struct span key, struct span value), void *ctx);
/* Gets the number of entries in a database, and the total size of its pages. */
int backend_size(struct backend *b, MDB_txn *txn, enum backend_database which, uint64_t *entries,
		 uint64_t *bytes);
/* Looks up one of the store's own values in the `metas` database. `key` includes its prefix: 's'
 * for the global counters, or 'l' for a value local to this node. */
int backend_find_internal(struct backend *b, MDB_txn *txn, const char *key, struct span *out);

/* Opens or creates an LMDB store that a snapshot is loaded into. backend_open refuses this store
 * until the load has finished and has written the store's global counters. */
int backend_open_filling(struct backend *b, const struct backend_config *config, struct error *why);
/* Begins a write transaction for loading a snapshot. The same thread must commit or abort it. */
int backend_fill_begin(struct backend *b, MDB_txn **out);
/* Appends an entry to a database. Returns -EBADMSG if its key does not sort after all existing
 * keys. */
int backend_fill_append(struct backend *b, MDB_txn *txn, enum backend_database which,
			struct span key, struct span value);
/* Stores one of the store's own values in the `metas` database. `key` includes its prefix: 's' for
 * the global counters, or 'l' for a value local to this node. */
int backend_fill_internal(struct backend *b, MDB_txn *txn, const char *key, struct span value);
/* Stores an entry at any place in a database. */
int backend_fill_put(MDB_txn *txn, MDB_dbi dbi, struct span key, struct span value);
int backend_fill_commit(MDB_txn *txn);
void backend_fill_abort(MDB_txn *txn);

/* --- Helpers that the files which use LMDB share. --- */

/* Commits a write transaction if `rc`, the LMDB result of its writes, is 0. Otherwise aborts it.
 * Returns -EAGAIN if the disk is full, or another negative errno, as backend_commit does. */
int backend_write_end(struct backend *b, MDB_txn *txn, int rc);
/* Writes the buffered changes and the store's global counters into an open write transaction.
 * Returns an LMDB code. */
int backend_write(struct backend *b, MDB_txn *txn, const struct buffer *changes,
		  const struct state *state);
/* Stores a value, followed by the CRC of its key and value. Returns an LMDB code. */
int backend_put_checked(MDB_txn *txn, MDB_dbi dbi, const void *key, size_t key_size,
			struct span value);
/* Stores an encoded record at any revision, followed by its CRC. Returns an LMDB code. */
int backend_put_record(struct backend *b, MDB_txn *txn, struct rev rev, struct span bytes);
/* Verifies a stored record and strips its checksum. Returns -EIO if the checksum is wrong. */
int backend_check_record(struct span stored, struct span *out);
/* Verifies a value that backend_put_checked stored, and strips its checksum. Returns -EIO if the
 * checksum is wrong. */
int backend_check_keyed(const void *key, size_t key_size, struct span stored, struct span *out);

#define RECORD_KEY_BYTES 12u
/* The size of a block's LMDB key. Its last 4 bytes are the CRC of the block's content. */
#define BLOCK_KEY_BYTES 24u
#define STAGE_KEY_BYTES 28u
#define META_STATE "sstate"
/* The key under which compaction stores its progress (store/mvcc/compact.c). */
#define META_PROGRESS "lcompaction"

void backend_record_key(uint8_t *key, struct rev rev);
void backend_block_key(uint8_t *key, const struct block_id *id, uint32_t crc);
void backend_stage_key(uint8_t *key, const struct stage_id *id, uint32_t chunk);
uint64_t backend_key_u64(const uint8_t *p);
uint32_t backend_key_u32(const uint8_t *p);

#endif
