/* change.h: what a save did to one name, and the messages of a SAVES request. change.c has the
 * formats. Any thread may call these functions. */
#ifndef TALLY_STORE_HISTORY_CHANGE_H
#define TALLY_STORE_HISTORY_CHANGE_H

#include "store/command/tree.h"
#include "store/history/save.h"

/* The ways in which two states of a name can differ. Their times do not count. */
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
/* Returns the word for the aspect 1 << `bit`, such as "content". */
const char *aspect_name(unsigned bit);

enum side { OLD, NEW, SIDES };

/* What `tallyctl undo` does with a name. Other commands get only ROLE_CHANGED. */
enum change_role {
	ROLE_CHANGED,   /* The save has changed the name, and the undo restores it. */
	ROLE_ANCESTOR,  /* The name is a directory above such a name, and stays as it is. */
	ROLE_TEMPORARY, /* The name looks like a temporary file, and is left out. */
	ROLE_CONFLICT,  /* The name has been changed again since the save. */
	/* The name is an ancestor that has replaced a stricter directory. The undo must not run,
	 * unless it restores this name too. */
	ROLE_REPLACED
};

struct name_change {
	struct span key;
	uint8_t role;    /* enum change_role */
	uint8_t aspects; /* The bits of enum aspect, or 0 if only times have changed. */
	/* The revision before the save, and the save's last revision that touched the name. */
	uint64_t revision[SIDES];
	/* The name's attributes at these revisions. The mode is 0 if the name did not exist. */
	struct tree_entry entry[SIDES];
	/* For an undo: the revision of the name's last change, or 0 if the name is absent now. */
	uint64_t expected;
	int64_t time_ns;
	int64_t save_duration_ns;
	struct author author;
};

/* Returns the aspects in which two records differ, or an error of mvcc.h. A zeroed record stands
 * for a missing name. Adds the cost to *work. */
int change_aspects(struct mvcc *m, const struct record *a, const struct record *b, uint64_t *work);
/* Compares c->key at the two revisions in `c`, and sets `aspects` and `entry`. Adds the cost to
 * *work. Returns 0 or an error of mvcc.h. */
int change_compare(struct mvcc *m, struct name_change *c, uint64_t *work);
/* Like change_compare, but first fills *out from a name of a save. *out borrows the name's key. */
int change_of(struct mvcc *m, const struct save *s, const struct save_name *n,
	      struct name_change *out, uint64_t *work);
/* Returns true if the name exists on neither side of the change. */
static inline bool change_is_void(const struct name_change *c)
{
	return c->entry[OLD].mode == 0 && c->entry[NEW].mode == 0;
}
/* Returns 1 if a change below `path` concerns a temporary file that outlives a save, such as an
 * editor's swap file. A file that came or went together with its directory does not count.
 * Nor does a file of a publish, a rollback or an undo. */
int change_is_temporary(struct mvcc *m, struct span path, const struct save_name *n,
			const struct name_change *c);

void change_encode(struct writer *w, const struct name_change *c);
/* Decodes a change, which borrows from `bytes`. Returns -EBADMSG if the input is malformed. */
int change_decode(struct span bytes, struct name_change *out);

enum change_question {
	ASK_LOG,       /* Lists the names of each save, newest first. */
	ASK_REVISION,  /* Lists what the save of each name of one revision did to that name. */
	ASK_CONTENTS,  /* Lists the different contents of a file, each with its first revision. */
	ASK_UNDO_PATH, /* Lists the names for an undo of the last save. */
	ASK_UNDO_REVISION, /* Lists the names for an undo of what ASK_REVISION lists. */
};

/* The value of a SAVES request. The last three fields are as in struct save_walk. */
struct change_query {
	uint8_t question; /* enum change_question */
	uint32_t sub;
	uint64_t since;
	int64_t since_ns;
};
void change_query_encode(struct writer *w, const struct change_query *q);
/* Returns -EBADMSG if the input is malformed. */
int change_query_decode(struct span bytes, struct change_query *out);

#endif
