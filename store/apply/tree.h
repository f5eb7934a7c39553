/* tree.h: plans the commit of a draft, which replaces a whole tree. Private to store/apply/.
 *
 * swap_read loads the wanted tree, and swap_judge compares it with the present tree. swap_plan
 * then adds the differences to the plan. Each function returns 0 or an error of DRAFT_COMMIT. */
#ifndef TALLY_STORE_APPLY_TREE_H
#define TALLY_STORE_APPLY_TREE_H

#include "store/apply/plan.h"
#include "store/state/draft.h"

/* What the commit of a draft does to one key. */
enum fate {
	FATE_KEEP,       /* The key already matches the draft. */
	FATE_ATTRIBUTES, /* The file keeps its inode, and gets new attributes. */
	FATE_EDIT,       /* The file keeps its inode, and gets new content. */
	FATE_NEW         /* The key gets a new inode. */
};

/* One key of the tree that a draft describes. */
struct wanted {
	struct tree_entry entry;
	/* The index of the entry for the file's first hard link. The fields below are valid only in
	 * that entry. */
	uint32_t first;
	uint32_t names;
	/* For a directory that `tallyctl publish` uploads, the maximum size of the extended
	 * attributes that a new child inherits. */
	uint32_t inherited_bytes;
	bool public;  /* True for a directory if all users can search it and all its ancestors. */
	uint8_t fate; /* enum fate */
	/* The buffer for the new content of a FATE_EDIT file that is stored in blocks. */
	void *content;
};

/* The state of one commit of a draft. The caller sets the first three fields, and zeroes the
 * rest. The plan borrows memory from this struct. */
struct swap {
	struct plan *p;
	const struct draft *draft;
	/* True if the command has format 4 or later (command.checked), so that format's rules
	 * apply. */
	bool checked;
	struct writer entries;
	struct wanted *wanted;
	uint32_t count;
	/* The keys of the present tree that the draft lacks, each with a length prefix. */
	struct writer unwanted;
	uint32_t present; /* The number of keys in the present tree. */
	int64_t growth;   /* The change in the size of the live data, in bytes. */
	/* The size of the new records, which DRAFT_RECORDS_BYTES_MAX limits. */
	uint64_t records_bytes;
	bool puts; /* True if the commit adds or changes a key, and does not only delete. */
	/* The size of the records that a rollback of this commit would store. */
	uint64_t undo_records_bytes;
	uint64_t undo_blocks_bytes;
	uint64_t compared_bytes;
	uint64_t copied_bytes;
	uint64_t edited_bytes;
	/* The blocks of old content that this command copies into the draft. */
	struct writer blocks;
	struct draft_outcome outcome;
};

/* Returns the id under which a draft's tree entries are stored as chunks. The id's epoch is 0, so
 * it can't collide with the id of a node's chunked write. */
static inline struct stage_id draft_stage(const struct draft *d)
{
	return (struct stage_id){.origin = d->lease};
}

int swap_read(struct swap *s);
/* Returns the draft's entry for a key, or NULL if the draft does not contain the key. */
const struct wanted *swap_find(const struct swap *s, struct span key);
/* Builds the record that the draft wants for a file; `w` is the file's first name. Only a
 * TREE_PAST entry yields an inode number, blocks and extended attributes. */
int swap_record(struct swap *s, const struct wanted *w, struct record *out);
/* Returns true if a key that a draft replaces keeps the extended attributes of its present record
 * `now`. A user's file does not pass its ACL on to a file with another owner. */
bool swap_keeps_xattrs(const struct swap *s, const struct record *now, const struct record *want);
int swap_judge(struct swap *s);
/* Finishes computing the space that a rollback of this commit would need (undo_records_bytes and
 * undo_blocks_bytes). Call it after swap_judge. */
int swap_judge_undo(struct swap *s);
/* Adds the differences between the draft and the present tree to the plan. No old content may
 * remain to be copied (outcome.left_bytes is 0). After -ENOTDIR, the plan is still empty. */
int swap_plan(struct swap *s, const struct command *c);
void swap_done(struct swap *s);

#endif
