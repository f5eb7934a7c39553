/* content.h: plans and stores changes to the content of a file. Private to store/apply/. */
#ifndef TALLY_STORE_APPLY_CONTENT_H
#define TALLY_STORE_APPLY_CONTENT_H

#include "store/apply/plan.h"

/* The hard limit on a file's size, whatever max_file= says. It bounds the number of blocks that
 * one truncation can drop. */
#define CONTENT_BYTES_MAX (UINT64_C(1) << 40)

/* A write that truncates a file preserves at most this many bytes that other writers have appended
 * meanwhile. The limit exists because apply holds those bytes in memory. */
#define CONTENT_KEPT_MAX (64u << 20)

/* A change to a file's content, made in this order: truncate, write the byte ranges, and extend
 * with zeros. Then the bytes that other writers have appended (`kept`) go at the end, followed by
 * any data that this change appends. */
struct edit {
	/* The number of bytes at the end of the file that other writers have appended. The edit
	 * sets these bytes aside, and adds them again at the new end. */
	uint64_t kept;
	uint64_t truncate_to;
	uint64_t extend_to;
	/* If true, the last range is appended to the file, and its offset is ignored. */
	bool append;
	const struct command_range *ranges; /* The ranges are borrowed until plan_commit. */
	uint32_t count;
};

/* Plans an edit of the file, and updates size and data in at->record. *changed is false if the
 * edit has no effect. Returns 0, -EFBIG, or -EIO, which also sets p->broken. */
int content_edit(struct plan *p, struct change *at, const struct edit *e, bool *changed);
/* Stores the changed blocks, and an empty block (a hole) for each truncated one. Call it between
 * mvcc_begin and mvcc_end, with at->record.ino set. */
void content_commit(struct plan *p, struct change *at);
void content_done(struct content *c);
/* Returns the number of blocks of a file, which is 0 if the content is inline in the record. */
uint64_t content_blocks(const struct record *r);

#endif
