/* save.h: groups revisions into saves.
 *
 * A save is a run of revisions below a path by one node and user, with pauses under a second. Only
 * the state of each name before and after the save counts. So short-lived files need no rule.
 *
 * Any thread may call these functions. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_HISTORY_SAVE_H
#define TALLY_STORE_HISTORY_SAVE_H

#include "store/command/author.h"
#include "store/mvcc/mvcc.h"

#define SAVE_PAUSE_NS INT64_C(1000000000)
/* A save changes one name at most this often. So a busy writer's revisions form many saves. */
#define SAVE_REPEATS_MAX 64u

/* A name that a save has touched. */
struct save_name {
	struct span key;
	uint64_t last;   /* The last revision of the save that touched the name. */
	int64_t time_ns; /* The time of that revision. */
	uint32_t repeats;
	bool renamed_away; /* True if that revision moved the file to another name. */
};

struct save {
	uint64_t first; /* The oldest revision of the save. */
	uint64_t last;
	int64_t duration_ns;
	struct author author;
	/* True if the save was cut at save_walk.bytes_max. The next save of the walk is its
	 * rest. */
	bool cut;
	struct save_name **names; /* The names, newest first. */
	size_t count;
	/* The remaining fields are private to save.c. */
	size_t capacity;
	size_t bytes;
	bool repeats_too_often;
	void *by_key;
};

/* A walk through the saves at or below a path, newest first. The caller sets the fields up to
 * `bytes_max`, and zeroes the rest. */
struct save_walk {
	struct mvcc *m;
	struct span path; /* The path, which must stay valid during the walk. */
	/* The revision to read next, and the first unread change within that revision. */
	struct rev at;
	uint64_t since;   /* The walk ends before revisions below this one. */
	int64_t since_ns; /* The walk ends before revisions that are older than this time. */
	/* The size at which a save is cut. Each change counts as its key plus 128 bytes. */
	size_t bytes_max;
	uint64_t work; /* The work so far, in the unit of HISTORY_WORK_MAX. */
	/* The walk reads no further revision once `work` has reached this value. 0 is no limit. */
	uint64_t work_max;
	bool ended; /* True if the walk has read the oldest revision. */
	/* True if the path has too many keys for a search in the index. Private to save.c. */
	bool large;
};

/* Reads the next older save. The save has no names if the walk has ended, or has reached
 * `work_max`. Always call save_done. */
int save_read(struct save_walk *w, struct save *out);
/* Reads the single revision w->at as if it were a save. Always call save_done. */
int save_read_revision(struct save_walk *w, struct save *out);
void save_done(struct save *s);

#endif
