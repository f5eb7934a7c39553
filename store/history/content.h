/* content.h: compares the content of file versions, and walks back through the different contents
 * of one key. NAME@-1, `tallyctl blame` and `tallyctl undo` use this walk.
 *
 * Any thread may call these functions. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_HISTORY_CONTENT_H
#define TALLY_STORE_HISTORY_CONTENT_H

#include "store/mvcc/mvcc.h"

/* The limit on the reads that one request may spend on searching history. One unit is one record,
 * or 8 KiB of file content. */
#define HISTORY_WORK_MAX 131072u
#define HISTORY_BYTES_PER_WORK 8192u
/* Two file versions above this size count as different unless their attributes prove them equal.
 * Their bytes are not compared. */
#define HISTORY_COMPARE_BYTES_MAX (128u << 20)

/* Returns 1 if two file versions have the same type and content, 0 if not, or a negative errno.
 * Adds the number of reads to *work. Once *work is twice HISTORY_WORK_MAX, files whose blocks would
 * have to be read count as different. */
int history_same_content(struct mvcc *m, const struct record *a, const struct record *b,
			 uint64_t *work);

/* A walk from the newest content of a key to the oldest. The caller sets the fields up to `ctx`,
 * and zeroes the rest. The walk skips deletions, repeated content, and empty content that lasted
 * under a second. Each version of a directory counts as a different content. */
struct content_walk {
	struct mvcc *m;
	struct span key; /* The key, which must stay valid during the walk. */
	uint64_t floor;  /* The walk ends with the version that was current at this revision. */
	/* An optional callback that checks whether the user may read the file at a revision, and
	 * adds its reads to `work`. An unreadable version counts as different, and its bytes are
	 * never compared. */
	bool (*may_read)(struct content_walk *w, uint64_t revision);
	void *ctx;
	uint64_t work;
	/* The file version that the walk back through history has reached. It is zeroed if the key
	 * did not exist. */
	struct record record;
	/* The newest revision that stored the content which the walk has reached. */
	uint64_t revision;
	/* After a step back to an older content, the revision that first stored the newer
	 * content. */
	uint64_t left_since;
	/* The remaining fields are private to content.c. */
	uint64_t position; /* The revision of the last version that the walk has visited. */
	/* The cached result of the permission check for the version that the walk has reached: 1 if
	 * readable, -1 if not, and 0 if unchecked. */
	int readable;
	/* True if the last visited version has the same content as the version that the walk has
	 * reached. `equal_ino` is then its inode number. */
	bool equal;
	/* True if the last visited version changed only the file's attributes, not its content. */
	bool equal_by_attributes;
	uint64_t equal_ino;
};

/* Starts a walk back through a file's contents at `revision`, which must not be 0. Always call
 * content_walk_done. */
int content_walk_begin(struct content_walk *w, uint64_t revision);
/* Steps back to the file's previous different content. Returns -ENOENT if there is none, -ENODATA
 * if earlier versions were compacted, and -E2BIG after HISTORY_WORK_MAX reads. */
int content_walk_step(struct content_walk *w);
void content_walk_done(struct content_walk *w);

#endif
