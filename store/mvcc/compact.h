/* compact.h: deletes the data that no readable revision needs. Compaction runs on the backend
 * thread.
 *
 * A pass scans the records in LMDB in order of revision, up to the committed compact revision. It
 * deletes a record if its key has a newer record at or below the compact revision. It also deletes
 * tombstones below the compact revision. A tombstone at exactly that revision stays, because the
 * revision is still readable. The index entry of a deleted record is removed too.
 *
 * The order has three benefits. Neighbours in LMDB are deleted together, so few pages are written.
 * Each key loses its oldest index entry first. Later records are still present when an earlier
 * record is examined.
 *
 * Deleting a record of a large file also deletes blocks. If the file still exists, each block
 * retains its newest version at or below the compact revision. If the file was deleted, all its
 * blocks are deleted. A file counts as deleted if its key gets a tombstone or another inode, and
 * the same command stores no other record of the file. Pinned versions (pins.h) retain their
 * blocks and the bases of these (pack/pack.h), and are revisited when they are unpinned.
 *
 * Each step does a bounded amount of work. Blocks are deleted first, in separate transactions.
 * Their records are deleted last, in the transaction that stores the progress. So after a crash,
 * the pass resumes from the stored progress and finds the remaining work again. */
#ifndef TALLY_STORE_MVCC_COMPACT_H
#define TALLY_STORE_MVCC_COMPACT_H

#include "store/mvcc/buffer.h"
#include "store/mvcc/pack/pack.h"

#include <stdatomic.h>

struct index_node;

/* A pending task to delete the obsolete blocks of one file. */
struct prune {
	uint64_t ino;
	/* For each block of the file, compaction keeps the newest version at or below this
	 * revision, and deletes the older ones. If the top bit is set, the file was gone at that
	 * revision, so the newest version goes too. */
	uint64_t bound;
};

struct prunes {
	struct prune *items;
	size_t count;
	size_t capacity;
};

/* A record that compaction will delete, and its key's node in the in-memory index. A hollow record
 * has no node. */
struct victim {
	struct rev rev;
	struct index_node *node;
};

#define COMPACT_VICTIMS_MAX 1024u
#define COMPACT_PRUNED 256u

/* The progress through the list of files whose obsolete blocks are being deleted. */
struct pruned_to {
	/* The position of the current file in the list of files whose obsolete blocks compaction
	 * deletes. `block` is the next block to examine in that file. */
	size_t prune;
	struct block_id block;
	/* True if compaction has kept an older version of the file block that it is examining. A
	 * newer hole must then be kept too, because it hides that version. */
	bool older_kept;
	/* True if a block of the current file was retained only because a reader pins it. */
	bool exempt;
	/* True if a block of the current file is the base of a pinned block. */
	bool has_base;
};

struct compaction {
	uint64_t committed; /* The compact revision in the last LMDB commit. */
	uint64_t done;      /* The compact revision of the last compaction pass that finished. */
	/* The compact revision of the running pass, or 0 if no pass is running. */
	uint64_t compact_rev;
	struct rev at; /* The revision at which the running compaction pass continues its scan. */
	/* True once the running compaction pass has scanned all records up to its compact
	 * revision. */
	bool over;
	/* True if the running compaction pass has deleted anything. LMDB must then also record that
	 * the pass has finished. */
	bool changed;
	uint64_t visited; /* The number of records that the running compaction pass has examined. */
	uint64_t visited_last;
	struct victim victims[COMPACT_VICTIMS_MAX];
	size_t victims_count;
	/* The files whose obsolete blocks compaction must delete before it deletes their records,
	 * which `victims` lists. */
	struct prunes prunes;
	struct pruned_to to;
	/* The files with obsolete blocks that were retained because readers pin them. */
	struct prunes deferred;
	struct pack_bases bases; /* The blocks that pinned blocks are packed against. */
	/* True if a reader has released its pin on a file in `deferred`. Compaction then examines
	 * those files again. */
	atomic_bool released;
	/* A direct-mapped cache of the inode numbers whose blocks this compaction pass has already
	 * queued for deletion. */
	uint64_t pruned[COMPACT_PRUNED];
	/* Compaction distinguishes a renamed file from a deleted one by whether the same revision
	 * stored another record of its inode. The array `moved` caches the sorted inode numbers
	 * with such a record for one revision, which is this one. */
	uint64_t moved_main;
	uint64_t *moved;
	size_t moved_count;
	size_t moved_capacity;
};

struct mvcc;

/* Loads the stored compaction progress from LMDB. mvcc_open calls it after rebuilding the index. */
int compaction_load(struct mvcc *m);
void compaction_free(struct compaction *c);
/* Tells compaction that this compact revision has been committed to LMDB. */
void compaction_raise(struct compaction *c, uint64_t compact_rev);
/* Returns true if compaction has any work to do. */
bool compaction_pending(const struct compaction *c);
/* Returns true if a compaction pass or a deletion of blocks is in progress. */
bool compaction_runs(const struct compaction *c);
/* Does a bounded amount of compaction. Returns 0, -EAGAIN if the disk is full, or another negative
 * errno. */
int compaction_step(struct mvcc *m);

#endif
