/* draft.h: a draft is a directory tree that is uploaded in many commands, and then replaces a
 * path in one revision.
 *
 * Drafts are replicated state. A draft is identified by its lease, which each step renews. The
 * draft and its data are deleted when the lease ends. draft.c describes the formats. */
#ifndef TALLY_STORE_TABLES_DRAFT_H
#define TALLY_STORE_TABLES_DRAFT_H

#include "store/command/tree.h"

#include <pthread.h>

/* This error is part of the wire format. */
#define DRAFT_NOT_FOUND (-ESRCH)
/* The error for a tree with IDs from before the cluster went by names (store/owners/legacy.h). */
#define DRAFT_HAS_OLD_NUMBERS (-EOWNERDEAD)

#define DRAFTS_MAX 64u
#define DRAFT_TTL_S 30u
/* The maximum data size of one draft step, which must fit into a log entry. */
#define DRAFT_DATA_MAX (384u << 10)
/* The memory limit for the records of a draft's revision. Each record counts as DRAFT_KEY_COST
 * plus its key and inline content. */
#define DRAFT_RECORDS_BYTES_MAX (1u << 30)
#define DRAFT_KEY_COST 512u

/* The commands that build and commit a draft, the hidden tree of `tallyctl publish` or `rollback`.
 * A command that continues a draft fails with DRAFT_NOT_FOUND if the draft does not exist, and with
 * -EINVAL if it does not fit the draft. */
enum draft_verb {
	/* Starts a draft of `count` entries for `path`. Its TREE_PAST entries refer to
	 * `revision`. Errors:
	 *
	 * -ENODATA   The revision is compacted.
	 * -ERANGE    The revision is in the future.
	 * -ESTALE    The revision is from before the last restore or recovery (mvcc/leap.h).
	 * -EMFILE    There are DRAFTS_MAX drafts already.
	 * -ENOSPC    `growth` exceeds the quota.
	 * -EALREADY  An overlapping tree awaits its confirmation. */
	DRAFT_PUBLISH = 1,
	/* Starts a draft that restores `path` as of `revision`. Fails with -ENOENT if the path
	 * exists neither then nor now, unless the step cancels the automatic undo of an unconfirmed
	 * publish. */
	DRAFT_ROLLBACK,
	/* Adds the tree entries in `data` to the draft. Can fail with -E2BIG. */
	DRAFT_ENTRIES,
	/* Adds the file blocks in `data`, ordered by entry and block number, without gaps in a
	 * file. Can fail with -ENOSPC. */
	DRAFT_BLOCKS,
	/* Replaces the path by the draft, and replies with a draft_outcome. A nonzero confirm_s
	 * undoes the change after that time unless it is confirmed. Fails with -ENOSPC, -E2BIG,
	 * -EALREADY, or -ENOTDIR if a parent is a file. -EDQUOT means that the undo would not
	 * fit the disks or one revision. */
	DRAFT_COMMIT,
	/* Confirms the tree that was published as `revision`, which cancels its undo. The
	 * command's lease is ignored. */
	DRAFT_CONFIRM,
	/* Starts a draft that restores `count` individual paths. `revision` is the oldest revision
	 * that a name refers to. The commit fails with -ESTALE if a name has changed, and with
	 * -ENOTEMPTY if a directory to be removed has other children. */
	DRAFT_REVERT,
	/* Adds the names in `data` (struct draft_name) to such a draft. Can fail with -E2BIG. */
	DRAFT_NAMES,
	/* Commits like DRAFT_COMMIT, but replaces no files. Fails with -EEXIST
	 * unless the path is missing, or an empty directory that is unchanged since `revision` of
	 * the draft. */
	DRAFT_COMMIT_NEW,
	/* Commits like DRAFT_COMMIT, but fails with -ESTALE if a key at or below the path was
	 * added, changed or deleted since `revision` of the draft. It needs format 7. */
	DRAFT_COMMIT_IF_UNCHANGED
};

/* One path that `tallyctl undo` restores (DRAFT_REVERT). The list of paths is sorted, and includes
 * all their ancestors and the root. */
struct draft_name {
	struct span key;
	uint64_t revision; /* The name gets the state that it had at this revision. */
	/* The revision of the name's last change (record.modified), or 0 if the name must be
	 * absent. The commit compares this value with the store. */
	uint64_t expected;
};
void draft_name_encode(struct writer *w, const struct draft_name *n);
void draft_name_decode(struct reader *r, struct draft_name *out);

/* One step of a draft, which is encoded as the value of a COMMAND_DRAFT. */
struct draft_step {
	uint8_t verb; /* enum draft_verb */
	uint32_t count;
	uint32_t confirm_s;
	uint64_t revision;
	uint64_t growth; /* The client's estimate of how many bytes of live data the draft adds. */
	struct span path;
	struct span data;
	struct span message; /* For the revision that the step makes, or empty. Needs format 9. */
};
/* Returns true for one line of 1 to MVCC_MESSAGE_MAX bytes, without a NUL. */
bool draft_message_valid(struct span message);
void draft_step_encode(struct writer *w, const struct draft_step *s);
/* Decodes a draft step, which borrows from `bytes`. Returns -EBADMSG if the input is malformed. */
int draft_step_decode(struct span bytes, struct draft_step *out);

struct draft_block {
	/* The index, from 0, of the first tree entry that names this block's file. */
	uint32_t entry;
	uint32_t number;
	struct span data;
};
/* A block of zeros is encoded as a hole, without data. */
void draft_block_encode(struct writer *w, const struct draft_block *b);
void draft_block_decode(struct reader *r, struct draft_block *out);

struct draft_outcome {
	/* The bytes of old content that remain to be copied. If nonzero, the tree is unchanged,
	 * and the client must repeat the commit step. */
	uint64_t left_bytes;
	uint64_t added; /* The numbers of keys that the draft adds, changes and deletes. */
	uint64_t changed;
	uint64_t deleted;
	uint64_t leased; /* The number of keys that the draft skips because they have a lease. */
	/* The first DRAFT_LEASED_KEYS_MAX of these keys, each with a length prefix. In a decoded
	 * outcome, they are borrowed from the input. */
	struct span leased_keys;
};
#define DRAFT_LEASED_KEYS_MAX 16u
/* Encodes the reply to a commit. `leased` counts the keys skipped because they have a lease. */
void draft_outcome_encode(struct writer *w, const struct draft_outcome *o);
void draft_outcome_decode(struct reader *r, struct draft_outcome *out);

/* --- The stored state of drafts --- */

struct draft {
	uint64_t lease;
	uint64_t cluster_id; /* The id of the cluster in which the draft was started. */
	/* True if the draft restores the tree of `revision`, and has no uploaded entries. */
	bool restores;
	/* True if the draft restores only the names that were uploaded (DRAFT_REVERT). */
	bool by_name;
	/* The old revision from which this draft takes the files that are not uploaded. Compaction
	 * must keep that revision readable. */
	uint64_t revision;
	/* If nonzero, this draft is the automatic rollback of an unconfirmed `tallyctl publish`,
	 * which made revision `revision` + 1. The rollback runs at this cluster time, or when the
	 * draft's lease ends. */
	int64_t undo_ns;
	/* The first of the inode numbers that are preallocated for the draft's files. If entry i of
	 * the tree needs a new inode, it gets first_ino + i. */
	uint64_t first_ino;
	uint32_t count;
	uint32_t chunks; /* The number of stored chunks of tree entries. */
	uint64_t entries_bytes;
	uint64_t blocks_bytes;
	/* The position at which the upload of file content continues: the index of the file in the
	 * draft's list of entries, and the block number within that file. */
	uint32_t block_entry;
	uint32_t block_number;
	struct span path;
};

struct drafts {
	struct draft all[DRAFTS_MAX];
	uint32_t count;
	void *memory; /* The buffer that the drafts' paths point into. */
};
/* Loads all drafts, on any thread. Returns 0, or -EBADMSG or an mvcc.h error with no drafts. Always
 * call drafts_done afterwards. If the store was restored from a backup, pending automatic undos of
 * publishes are cancelled. The end of their leases then only frees their data. */
int drafts_load(struct mvcc *m, struct drafts *out);
void drafts_done(struct drafts *d);
/* Stores all drafts whose lease is not 0. Call it between mvcc_begin and mvcc_end. */
void drafts_save(struct mvcc *m, const struct drafts *d);
/* Returns the draft that will undo an unconfirmed publish of a tree that overlaps `path`, or
 * NULL. */
const struct draft *drafts_unconfirmed(const struct drafts *d, struct span path);

/* A copy of the drafts without their paths, for threads that must not wait for the disk. Apply
 * keeps it up to date. Any thread may read it. */
struct draft_cache {
	pthread_mutex_t mutex;
	struct drafts drafts;
};
/* Replaces the cached drafts by those in `d` whose lease is not 0. */
void draft_cache_set(struct draft_cache *c, const struct drafts *d);
/* Copies the cached drafts to `out`, which needs no drafts_done. */
void draft_cache_get(struct draft_cache *c, struct drafts *out);
bool draft_cache_has(struct draft_cache *c, uint64_t lease);
/* Returns the oldest revision that any draft needs, or UINT64_MAX if there is no draft. */
uint64_t draft_cache_oldest(struct draft_cache *c);

#endif
