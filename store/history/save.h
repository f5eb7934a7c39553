/* save.h: groups revisions into saves.
 *
 * A save is a run of revisions below a path by one node and user, with pauses under a second. Only
 * the state of each name before and after the save counts. Temporary files that come and go within
 * it therefore need no special case. The commit of a draft, and each call of etcd's API, is a save
 * of its own.
 *
 * Any thread may call these functions. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_HISTORY_SAVE_H
#define TALLY_STORE_HISTORY_SAVE_H

#include "store/command/author.h"
#include "store/mvcc/mvcc.h"

#define SAVE_PAUSE_NS INT64_C(1000000000)
/* A save changes the same path at most this often, so a program that writes constantly produces
 * many saves rather than one endless one. */
#define SAVE_REPEATS_MAX 64u

/* A path that was changed in a save. */
struct save_name {
	struct span key;
	/* The last revision in the save that changed the path. */
	uint64_t last;
	/* The commit time of the last revision in the run that changed the path. */
	int64_t time_ns;
	uint32_t repeats;
	/* True if the save's last change of the path moved the file to another name. */
	bool renamed_away;
};

struct save {
	/* The oldest revision in the save. */
	uint64_t first;
	uint64_t last;
	int64_t duration_ns;
	struct author author;
	/* True if the save was cut off at save_walk.bytes_max. The next save_read returns the
	 * rest. */
	bool cut;
	/* The paths that the save has changed, newest first. */
	struct save_name **names;
	size_t count;
	/* The remaining fields are private to save.c. */
	size_t capacity;
	size_t bytes;
	bool repeats_too_often;
	void *by_key;
};

/* An iterator over the saves at or below a path, newest first. The caller sets the fields up to
 * `bytes_max`, and zeroes the rest. */
struct save_walk {
	struct mvcc *m;
	struct span path; /* The path, which must stay valid during the walk. */
	/* The revision to read next, and the first unread change within that revision. */
	struct rev at;
	/* Revisions below this number are not read. */
	uint64_t since;
	/* Revisions that were committed before this time are not read. */
	int64_t since_ns;
	/* A save is split when its list of changes reaches this size. Each change counts as its key
	 * plus 128 bytes. */
	size_t bytes_max;
	/* The cost of the walk so far. One unit is one record read, or 8 KiB of file content. */
	uint64_t work;
	/* The walk stops once `work` reaches this value. 0 means no limit. */
	uint64_t work_max;
	bool ended; /* True if the walk has read the oldest revision. */
	/* The number of revisions that did not concern the path, since the last complete search of
	 * the key index or the last revision that did. */
	uint64_t misses;
	/* Unless `filter` is NULL, the walk passes over the saves that fail it, as long as they are
	 * newer than `filter_floor` and `work` is below `filter_work_max`. */
	const void *filter;
	bool (*may_match)(const void *filter, const struct author *a, const char *message);
	uint64_t filter_floor, filter_work_max;
	/* The remaining fields are private to save.c. */
	size_t keys;       /* At least this many keys are below the path. */
	uint64_t patience; /* The key index is not searched again before so many misses. */
};

/* Returns true if two revisions may be grouped. One marked `own_save` always stands alone. */
bool save_same_author(const struct author *a, const struct author *b);
/* Uses the key index to move w->at back to the last revision that may have changed the path. The
 * index search may visit more keys, the more unrelated revisions (w->misses) were read in vain.
 * Returns true if there is no key below the path, so the revision changed the path itself. */
bool save_seek(struct save_walk *w);
/* Reads the next older save. The result lists no paths if the history has ended, or the cost limit
 * `work_max` is reached. Always call save_done. */
int save_read(struct save_walk *w, struct save *out);
/* Lists the paths that the single revision w->at has changed, without grouping it with its
 * neighbours. Always call save_done. */
int save_read_revision(struct save_walk *w, struct save *out);
void save_done(struct save *s);

#endif
