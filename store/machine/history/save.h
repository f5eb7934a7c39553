/* save.h: groups revisions into saves.
 *
 * A save is a run of revisions below a path by one node and user, with pauses under a second. Only
 * the state of each name before and after the save counts. So short-lived files need no rule. The
 * commit of a draft, and each call of etcd's API, is a save of its own.
 *
 * Any thread may call these functions. Errors are those of mvcc.h. */
#ifndef TALLY_STORE_MACHINE_HISTORY_SAVE_H
#define TALLY_STORE_MACHINE_HISTORY_SAVE_H

#include "store/machine/command/author.h"
#include "store/machine/mvcc/mvcc.h"

#define SAVE_PAUSE_NS INT64_C(1000000000)
/* One run of revisions (a save) changes the same path at most this often. So the revisions of a
 * program that writes constantly form many saves. */
#define SAVE_REPEATS_MAX 64u

/* A path that was changed in one save, that is, in a quick run of revisions by one user. */
struct save_name {
	struct span key;
	/* The last revision in this run of revisions (a save) that changed the path. */
	uint64_t last;
	/* The commit time of the last revision in the run that changed the path. */
	int64_t time_ns;
	uint32_t repeats;
	/* True if the last change of the path in this run of revisions moved the file to another
	 * name. */
	bool renamed_away;
};

struct save {
	/* The oldest revision in this run of revisions. */
	uint64_t first;
	uint64_t last;
	int64_t duration_ns;
	struct author author;
	/* True if this run of revisions was cut off at the size limit save_walk.bytes_max. The next
	 * call of save_read returns the rest. */
	bool cut;
	/* The paths that this run of revisions has changed, newest first. */
	struct save_name **names;
	size_t count;
	/* The remaining fields are private to save.c. */
	size_t capacity;
	size_t bytes;
	bool repeats_too_often;
	void *by_key;
};

/* An iterator over the saves (quick runs of revisions by one user) at or below a path, newest
 * first. The caller sets the fields up to `bytes_max`, and zeroes the rest. */
struct save_walk {
	struct mvcc *m;
	struct span path; /* The path, which must stay valid during the walk. */
	/* The revision to read next, and the first unread change within that revision. */
	struct rev at;
	/* Revisions below this number are not read. */
	uint64_t since;
	/* Revisions that were committed before this time are not read. */
	int64_t since_ns;
	/* A run of revisions (a save) is split when its list of changes reaches this size. Each
	 * change counts as its key plus 128 bytes. */
	size_t bytes_max;
	/* The cost of the walk so far. One unit is one record read, or 8 KiB of file content. */
	uint64_t work;
	/* The walk through history stops once its cost (`work`) has reached this value. 0 is no
	 * limit. */
	uint64_t work_max;
	bool ended; /* True if the walk has read the oldest revision. */
	/* The number of revisions that did not concern the path, since the last complete search of
	 * the key index or the last revision that did. */
	uint64_t misses;
	size_t keys; /* At least this many keys lie below the path. Private to save.c. */
};

/* Moves w->at back to the previous revision that may have changed the path, unless that search
 * would cost more than the misses so far. Returns true if no key lies below the path, so that the
 * revision has changed the path itself. save_read calls this by itself. */
bool save_seek(struct save_walk *w);
/* Reads the next older save: a quick run of revisions by one user. The result lists no paths if the
 * history has ended, or the cost limit `work_max` is reached. Always call save_done. */
int save_read(struct save_walk *w, struct save *out);
/* Lists the paths that the single revision w->at has changed, without grouping it with its
 * neighbours. Always call save_done. */
int save_read_revision(struct save_walk *w, struct save *out);
void save_done(struct save *s);

#endif
