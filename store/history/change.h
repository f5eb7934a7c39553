/* change.h: the change that one save made to one path. A save is a quick run of revisions by one
 * user (save.h). change.c has the format. Any thread may call these functions. */
#ifndef TALLY_STORE_HISTORY_CHANGE_H
#define TALLY_STORE_HISTORY_CHANGE_H

#include "store/command/tree.h"
#include "store/history/save.h"

/* The ways in which two versions of a file can differ. Timestamps are not compared. */
enum aspect {
	ASPECT_TYPE = 1,
	ASPECT_CONTENT = 2,
	ASPECT_MODE = 4,
	ASPECT_OWNER = 8,
	ASPECT_LINKS = 16, /* Only `tallyctl diff` compares hard links. */
	ASPECT_XATTRS = 32,
	ASPECT_ADDED = 64,
	ASPECT_DELETED = 128
};
#define ASPECTS_COUNT 8u
/* Returns the word, such as "content", for the kind of difference whose value in enum aspect is 1
 * << `bit`. */
const char *aspect_name(unsigned bit);

enum side { OLD, NEW, SIDES };

/* How `tallyctl undo` treats a path that the node has listed for it. The listings for other
 * commands contain only ROLE_CHANGED. */
enum change_role {
	/* The revisions being undone have changed this path, and the undo restores it. */
	ROLE_CHANGED,
	/* The path is a directory above a restored file. The undo leaves the directory as it is. */
	ROLE_ANCESTOR,
	/* The path looks like a temporary file, so the undo does not restore it. */
	ROLE_TEMPORARY,
	/* The path has changed again after the revisions being undone, so the undo is refused. */
	ROLE_CONFLICT,
	/* The path is a directory above a restored file, and has replaced a directory with stricter
	 * permissions. The undo must not run unless it restores the old directory too. */
	ROLE_REPLACED,
	/* The file had a lease before or after the change, so the undo leaves it alone. */
	ROLE_LEASED
};

struct name_change {
	struct span key;
	uint8_t role; /* enum change_role */
	/* The ways in which the old and the new file differ, as bits of enum aspect. It is 0 if
	 * only timestamps have changed. */
	uint8_t aspects;
	/* The two revisions that are compared: the one before the save, and the last one in the
	 * save that touched this path. */
	uint64_t revision[SIDES];
	/* The file's attributes before and after the change. The mode is 0 on a side where the path
	 * did not exist. */
	struct tree_entry entry[SIDES];
	char owner[SIDES][TREE_OWNER_BYTES]; /* The values of TREE_OWNER. */
	bool leased[SIDES]; /* True on a side where the file had a lease. This is not encoded. */
	/* For `tallyctl undo`: the revision that last changed this path, or 0 if the path is absent
	 * now. The undo fails if that is no longer so when it commits. */
	uint64_t expected;
	int64_t time_ns;
	int64_t save_duration_ns;
	struct author author;
	struct span message; /* Borrowed like `key`. It is empty unless author.own_save is set. */
};

/* Returns the ways in which two file versions differ (bits of enum aspect), or an error of mvcc.h.
 * A zeroed record stands for a missing file. Adds the number of reads to *work. */
int change_aspects(struct mvcc *m, const struct record *a, const struct record *b, uint64_t *work);
/* Compares the file at c->key between the two revisions in `c`, and stores its attributes and the
 * kinds of difference in `c`. Adds the number of reads to *work. Returns 0 or an error of
 * mvcc.h. */
int change_compare(struct mvcc *m, struct name_change *c, uint64_t *work);
/* Fills *out with what the save `s` did to the path `n`, by comparing the file before and after.
 * *out borrows the key of `n`. */
int change_of(struct mvcc *m, const struct save *s, const struct save_name *n,
	      struct name_change *out, uint64_t *work);
/* Returns true if the path existed neither before nor after the change, as for a short-lived
 * temporary file. */
static inline bool change_is_void(const struct name_change *c)
{
	return c->entry[OLD].mode == 0 && c->entry[NEW].mode == 0;
}
/* Returns true for the save of a file's oldest remaining version, whose old side is unknown. */
static inline bool change_is_first_kept(const struct name_change *c)
{
	return c->aspects == ASPECT_CONTENT && c->entry[OLD].mode == 0;
}
/* Returns true for the names of the temporary files that vim, nano, emacs, Kate, LibreOffice and
 * visudo keep while a file is being edited. */
bool change_name_is_temporary(struct span name);
/* Returns true for the name of an editor's swap file or lock file. Apply depends on this through
 * kv_is_hidden, so a change of the patterns needs a new format. */
bool change_name_is_swap(struct span name);
/* Returns 1 if a change below `path` concerns a temporary file, such as an editor's swap file. A
 * file that was created or deleted together with its directory does not count. Nor does a file that
 * `tallyctl publish`, `rollback`, `undo` or a client of etcd's API has written. */
int change_is_temporary(struct mvcc *m, struct span path, const struct save_name *n,
			const struct name_change *c);

void change_encode(struct writer *w, const struct name_change *c);
/* Decodes a change, which borrows from `bytes`. Returns -EBADMSG if the input is malformed. */
int change_decode(struct span bytes, struct name_change *out);

#endif
