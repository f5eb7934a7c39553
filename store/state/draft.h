/* draft.h: a tree that is prepared in many commands, and then takes the place of a path in one
 * revision.
 *
 * A draft is replicated state. It has a lease, whose id is its name, and each step renews this
 * lease. When the lease ends, the draft goes with all that it holds. docs/internals/trees.md tells
 * the rest. The formats stand in draft.c. */
#ifndef TALLY_STORE_STATE_DRAFT_H
#define TALLY_STORE_STATE_DRAFT_H

#include "store/command/tree.h"

#include <pthread.h>

#define DRAFTS_MAX 64u
#define DRAFT_TTL_S 30u
/* The data of one step, which must fit into a log entry. */
#define DRAFT_DATA_MAX (384u << 10)
/* One revision has all its records in memory. They may take this much, each counted as
 * DRAFT_KEY_COST, its key and its inline content. */
#define DRAFT_RECORDS_BYTES_MAX (1u << 30)
#define DRAFT_KEY_COST 512u

/* All but the first two fail with -ESRCH if there is no such draft, and with -EINVAL if the step
 * does not fit the draft. */
enum draft_verb {
	/* Begins a draft of `count` entries for `path`. Its TREE_PAST entries refer to `revision`.
	 * -ENODATA, -ERANGE: the revision is compacted, or still to come. -EMFILE: there are
	 * DRAFTS_MAX. -ENOSPC: `growth` does not fit the quota. -EALREADY: an overlapping tree
	 * awaits its confirmation. */
	DRAFT_PUBLISH = 1,
	/* Begins a draft that holds `path` as it was at `revision`.
	 * -ENOENT: it was not there then, is not there now, and the rollback cancels no undo. */
	DRAFT_ROLLBACK,
	/* `data`: the next entries. -E2BIG. */
	DRAFT_ENTRIES,
	/* `data`: the next blocks, in the order of entries and numbers, without gaps in a file.
	 * -ENOSPC. */
	DRAFT_BLOCKS,
	/* The draft becomes the tree, which is undone after `confirm_s` unless that is 0. The reply
	 * is a draft_outcome. -ENOSPC, -E2BIG, -EALREADY; -ENOTDIR: a file is in the way above the
	 * path. -EDQUOT: the undo would not fit the disks, or one revision. */
	DRAFT_COMMIT,
	/* The tree that was published as `revision` stays. The lease of the command is ignored. */
	DRAFT_CONFIRM
};

/* The value of a COMMAND_DRAFT. */
struct draft_step {
	uint8_t verb; /* enum draft_verb */
	uint32_t count;
	uint32_t confirm_s;
	uint64_t revision;
	uint64_t growth; /* of the live data, as the client expects it */
	struct span path;
	struct span data;
};
void draft_step_encode(struct writer *w, const struct draft_step *s);
/* Borrows from `bytes`. -EBADMSG if malformed. */
int draft_step_decode(struct span bytes, struct draft_step *out);

struct draft_block {
	uint32_t entry; /* the first name of its file, counted from 0 */
	uint32_t number;
	struct span data;
};
/* A block of zeros is encoded as a hole, without data. */
void draft_block_encode(struct writer *w, const struct draft_block *b);
void draft_block_decode(struct reader *r, struct draft_block *out);

struct draft_outcome {
	/* not 0: old content is being copied, nothing has changed yet, and the step has to be
	 * repeated */
	uint64_t left_bytes;
	uint64_t added; /* keys */
	uint64_t changed;
	uint64_t deleted;
};
void draft_outcome_encode(struct writer *w, const struct draft_outcome *o);
void draft_outcome_decode(struct reader *r, struct draft_outcome *out);

/* --- what the store keeps --- */

struct draft {
	uint64_t lease;
	uint64_t cluster_id; /* in which it began */
	bool restores;       /* it holds the tree of `revision`, and no entries of its own */
	uint64_t revision;   /* compaction stops here */
	/* not 0: it undoes revision + 1 at this time of the cluster, or when its lease ends */
	int64_t undo_ns;
	uint64_t first_ino; /* entry i has the inode number first_ino + i, if it needs a new one */
	uint32_t count;
	uint32_t chunks; /* of entries */
	uint64_t entries_bytes;
	uint64_t blocks_bytes;
	uint32_t block_entry; /* where uploaded blocks go on */
	uint32_t block_number;
	struct span path;
};

struct drafts {
	struct draft all[DRAFTS_MAX];
	uint32_t count;
	void *memory; /* of the paths */
};
/* Any thread. -EBADMSG, or an error of store/mvcc/mvcc.h; there are none then. End them with
 * drafts_done in any case. An undo from a restored backup comes as a plain draft that needs no
 * revision. The end of its lease only frees what it holds. */
int drafts_load(struct mvcc *m, struct drafts *out);
void drafts_done(struct drafts *d);
/* Between mvcc_begin and mvcc_end. Drafts whose lease is 0 are left out. */
void drafts_save(struct mvcc *m, const struct drafts *d);
/* The undo of a tree that overlaps `path`; NULL if there is none. */
const struct draft *drafts_unconfirmed(const struct drafts *d, struct span path);

/* A copy of the drafts without their paths, for threads that must not wait for the disk. Apply
 * keeps it up to date. Any thread may read it. */
struct draft_cache {
	pthread_mutex_t mutex;
	struct drafts drafts;
};
/* Drafts whose lease is 0 are left out. */
void draft_cache_set(struct draft_cache *c, const struct drafts *d);
/* `out` needs no drafts_done. */
void draft_cache_get(struct draft_cache *c, struct drafts *out);
/* The oldest revision that a draft needs; UINT64_MAX if there is none. */
uint64_t draft_cache_oldest(struct draft_cache *c);

#endif
