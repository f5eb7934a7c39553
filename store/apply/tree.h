/* tree.h: plans the commit of a draft, which replaces a whole tree. Private to
 * store/apply/.
 *
 * swap_read loads the wanted tree, and swap_diff compares it with the present tree. swap_plan
 * then adds the differences to the plan. Each function returns 0 or an error of DRAFT_COMMIT. */
#ifndef TALLY_STORE_APPLY_TREE_H
#define TALLY_STORE_APPLY_TREE_H

#include "store/apply/plan.h"
#include "store/tables/draft.h"

/* What happens to one key when `tallyctl publish` or `rollback` replaces a directory tree. */
enum fate {
	/* The key is left alone, because it is the same in the old and the new tree. */
	FATE_KEEP,
	FATE_ATTRIBUTES, /* The file keeps its inode, and gets new attributes. */
	FATE_EDIT,       /* The file keeps its inode, and gets new content. */
	FATE_NEW         /* The key gets a new inode. */
};

/* One key of the tree that a draft describes. */
struct wanted {
	struct tree_entry entry;
	uint64_t revision; /* The revision that a TREE_PAST entry refers to. */
	/* The index of the tree entry that holds this file's first hard link, which may be this
	 * entry itself. The fields below are valid only in that first entry. */
	uint32_t first;
	uint32_t names;
	/* For a directory that `tallyctl publish` uploads: the most bytes of ACLs (extended
	 * attributes) that a new file or directory in it inherits. */
	uint32_t inherited_bytes;
	bool public;  /* True for a directory if all users can search it and all its ancestors. */
	uint8_t fate; /* enum fate */
	/* True if all names of the file stay as they are now, or stay absent, because of a lease.
	 * The fate is then FATE_KEEP. */
	bool left;
	bool same_content; /* True if the present file is known to have the wanted content. */
	bool has_entries;  /* True for a directory with an entry that is not left alone. */
	/* The buffer for the new content of a large file that keeps its inode (FATE_EDIT). */
	void *content;
};

/* The state of replacing one directory tree, for `tallyctl publish` or `rollback`. The caller sets
 * the first three fields, and zeroes the rest. The plan borrows memory from this struct. */
struct swap {
	struct plan *p;
	const struct draft *draft;
	struct writer entries;
	bool rewrites_record; /* True if the draft has new content for COPY_OWNERS. */
	struct wanted *wanted;
	uint32_t count;
	/* The keys to delete, because the current tree has them and the new tree does not. Each has
	 * a length prefix. */
	struct writer unwanted;
	/* The number of keys in the directory tree before it is replaced. */
	uint32_t present;
	int64_t growth; /* The change in the size of the live data, in bytes. */
	/* The bytes of records that replacing the tree will store. DRAFT_RECORDS_BYTES_MAX limits
	 * them. */
	uint64_t records_bytes;
	/* True if replacing the tree adds or changes any key, and false if it only deletes keys. */
	bool puts;
	/* The bytes of records that would have to be stored to bring the replaced tree back. */
	uint64_t undo_records_bytes;
	uint64_t undo_blocks_bytes;
	uint64_t compared_bytes;
	uint64_t versions_read; /* The old versions that swap_leave_leased has looked at. */
	uint64_t copied_bytes;
	uint64_t edited_bytes;
	/* The file blocks that this command copies from an old revision, for the files that get a
	 * new inode in the new tree. */
	struct writer blocks;
	struct draft_outcome outcome;
	struct writer leased_keys; /* The memory behind outcome.leased_keys. */
};

static inline bool swap_leaves(const struct swap *s, const struct wanted *w)
{
	return s->wanted[w->first].left;
}

/* Returns the id under which the list of a draft's files is stored, using the same chunk storage as
 * large writes. The id's boot epoch is 0, which no node has, so it can't collide with the id of a
 * write. */
static inline struct stage_id draft_stage(const struct draft *d)
{
	return (struct stage_id){.origin = d->lease};
}

/* Returns DRAFT_HAS_OLD_NUMBERS if an entry could give a file to the wrong account. */
int swap_check_owners(struct swap *s);
/* Loads the draft's entries: the old tree for a rollback, or else the uploaded list. */
int swap_read(struct swap *s, const struct command *c);
/* Loads the paths that `tallyctl undo` restores, like swap_read. It also checks that none has
 * changed meanwhile, or is in a published tree that awaits confirmation. */
int swap_read_names(struct swap *s, const struct drafts *drafts);
/* An mvcc_stage_read callback that appends each chunk to the writer `ctx`. */
int swap_add_chunk(void *ctx, struct span data);
/* Groups the hard links of each file (equal entry.file) under the first, which counts them. */
int swap_join_names(struct swap *s);
/* Counts a key of the present tree, and marks it for deletion if the new tree lacks it. Its size is
 * deducted from the growth, unless a lease will keep it from being deleted. */
int swap_diff_present(void *swap, const struct record *r);
/* Returns the draft's entry for a key, or NULL if the draft does not contain the key. */
const struct wanted *swap_find(const struct swap *s, struct span key);
/* Builds the record that a file should have in the new tree. `w` is the file's first hard link.
 * Inode number, blocks and extended attributes are filled in only if the file comes from an old
 * revision (TREE_PAST). */
int swap_record(struct swap *s, const struct wanted *w, struct record *out);
/* Works like mvcc_get with plan_check_read, but refuses a record in which nodes may differ. */
int swap_get(struct swap *s, struct span key, uint64_t revision, struct record *out);
/* Returns the borrowed TREE_OWNER that a published file gets. `now` is zeroed if it is new. */
struct span swap_owner(const struct swap *s, const struct wanted *w, const struct record *now);
/* Returns true if a file that `tallyctl publish` replaces keeps the extended attributes of its
 * current record `now`. A user's file or directory does not pass its ACLs on to another owner.
 * The root directory does, because it has no parent to inherit from. */
bool swap_keeps_xattrs(const struct swap *s, const struct record *now, const struct record *want);
/* Marks the entries that a commit leaves alone because of a lease, and reports them in
 * the outcome. `unwanted` must be complete. A disk error sets p->broken. */
void swap_leave_leased(struct swap *s);
/* Finds the keys to delete, decides each entry's fate, and adds up the space that is needed. */
int swap_diff(struct swap *s);
/* Finishes computing the space that would be needed to bring the replaced tree back
 * (undo_records_bytes and undo_blocks_bytes). Call it after swap_diff. */
int swap_diff_undo(struct swap *s);
/* Plans all changes that turn the current tree into the new one. All old content must have been
 * copied by then (outcome.left_bytes is 0). After -ENOTDIR, the plan is still empty. */
int swap_plan(struct swap *s, const struct command *c);
void swap_done(struct swap *s);

#endif
