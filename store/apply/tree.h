/* tree.h: plans that a draft takes the place of the tree at its path. Private to store/apply*.c.
 *
 * swap_read finds out what is wanted, swap_judge compares this with the present, and swap_plan
 * makes the changes of the plan. Each returns 0 or an error of DRAFT_COMMIT. */
#ifndef TALLY_STORE_APPLY_TREE_H
#define TALLY_STORE_APPLY_TREE_H

#include "store/apply/plan.h"
#include "store/state/draft.h"

enum fate {
	FATE_KEEP,       /* the key has what is wanted */
	FATE_ATTRIBUTES, /* the file stays, with other attributes */
	FATE_EDIT,       /* the file stays, with other content */
	FATE_NEW         /* the key gets a new inode */
};

struct wanted {
	struct tree_entry entry;
	uint32_t first; /* the first name of its file, which alone has the fields below */
	uint32_t names;
	/* of a published directory: the most xattrs that a new key in it inherits */
	uint32_t heritage_bytes;
	bool public;   /* of a directory: all users can search it and the directories above it */
	uint8_t fate;  /* enum fate */
	void *content; /* of a FATE_EDIT with blocks */
};

/* Begins zeroed, but for the first three fields. The plan borrows from it. */
struct swap {
	struct plan *p;
	const struct draft *draft;
	bool checked; /* as in the command */
	struct writer entries;
	struct wanted *wanted;
	uint32_t count;
	struct writer unwanted;      /* keys of the present tree, each as bytes */
	uint32_t present;            /* keys in the present tree */
	int64_t growth;              /* of the live data */
	uint64_t records_bytes;      /* as DRAFT_RECORDS_BYTES_MAX counts them */
	bool puts;                   /* it does more than delete */
	uint64_t undo_records_bytes; /* what the way back would take */
	uint64_t undo_blocks_bytes;
	uint64_t compared_bytes;
	uint64_t copied_bytes;
	uint64_t edited_bytes;
	struct writer blocks; /* old content that this command copies into the draft */
	struct draft_outcome outcome;
};

/* The stage that holds the entries of a draft. No boot of a node has the epoch 0. */
static inline struct stage_id draft_stage(const struct draft *d)
{
	return (struct stage_id){.origin = d->lease};
}

int swap_read(struct swap *s);
/* NULL if the key is not wanted. */
const struct wanted *swap_find(const struct swap *s, struct span key);
/* The record that a first name asks for. Only that of a TREE_PAST entry has an inode number, blocks
 * and extended attributes. */
int swap_record(struct swap *s, const struct wanted *w, struct record *out);
/* Does a published key keep the extended attributes of `now`? The ACL of a user's file does not
 * pass to another owner's. */
bool swap_keeps_xattrs(const struct swap *s, const struct record *now, const struct record *want);
int swap_judge(struct swap *s);
/* After swap_judge: completes undo_records_bytes and undo_blocks_bytes. */
int swap_judge_undo(struct swap *s);
/* Only if outcome.left_bytes is 0. With -ENOTDIR, the plan is still without changes. */
int swap_plan(struct swap *s, const struct command *c);
void swap_done(struct swap *s);

#endif
