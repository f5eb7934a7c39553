/* content.h: compares the content of file versions, and walks back through the different contents
 * of one key. NAME@-1, `tallyctl blame` and `tallyctl undo` use this walk.
 *
 * Any thread may call these functions. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_HISTORY_CONTENT_H
#define TALLY_STORE_HISTORY_CONTENT_H

#include "store/mvcc/mvcc.h"

/* The work that one request may spend on history. The unit is one record, or 8 KiB of content. */
#define HISTORY_WORK_MAX 131072u
/* Two different files above this size count as different, without a comparison of their bytes. */
#define HISTORY_COMPARE_BYTES_MAX (128u << 20)

/* Returns 1 if two versions have the same type and content, 0 if not, or a negative errno. Adds the
 * cost to *work. Once *work is twice HISTORY_WORK_MAX, files whose blocks would have to be read
 * count as different. */
int history_same_content(struct mvcc *m, const struct record *a, const struct record *b,
			 uint64_t *work);

/* A walk from the newest content of a key to the oldest. The caller sets the fields up to `ctx`,
 * and zeroes the rest. The walk skips deletions, repeated content, and empty content that lasted
 * under a second. Each version of a directory counts as a different content. */
struct content_walk {
	struct mvcc *m;
	struct span key; /* The key, which must stay valid during the walk. */
	uint64_t floor;  /* The walk ends with the version that was current at this revision. */
	/* An optional check of the reader's rights, which adds its cost to `work`. A version that
	 * fails the check counts as different, and its bytes are never compared. */
	bool (*may_read)(struct content_walk *w, uint64_t revision);
	void *ctx;
	uint64_t work;
	/* The content that the walk has reached. It is zeroed if the key did not exist. */
	struct record record;
	uint64_t revision; /* The newest revision that stored this content. */
	/* After a step: the oldest revision that stored the content which the step has left. */
	uint64_t left_since;
	/* The remaining fields are private to content.c. */
	uint64_t position; /* The revision of the last version that the walk has visited. */
	int readable;      /* 1 if may_read has passed `record`, -1 if not, and 0 if not asked. */
	/* True if the version at `position` has the content of `record`, in the inode
	 * `equal_ino`. */
	bool equal;
	bool equal_by_attributes; /* True if that version changed only attributes. */
	uint64_t equal_ino;
};

/* Starts at the content that the key had at `revision`, which must not be 0. Always call
 * content_walk_done. */
int content_walk_begin(struct content_walk *w, uint64_t revision);
/* Steps to the previous different content. Errors:
 *   -ENOENT   There is no earlier content.
 *   -ENODATA  Earlier versions were compacted.
 *   -E2BIG    The walk has spent HISTORY_WORK_MAX. */
int content_walk_step(struct content_walk *w);
void content_walk_done(struct content_walk *w);

#endif
