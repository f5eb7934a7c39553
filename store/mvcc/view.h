/* view.h: reads of several revisions that compaction cannot interrupt.
 *
 * A view can read every revision from its `floor` on, which is the whole revision (cut.h) at the
 * time of mvcc_view_open. A later compaction or cut deletes nothing until the view is closed, so
 * close views within seconds. Only a snapshot that replaces the store can take revisions away from
 * a view.
 *
 * Revisions here are never 0 and never in the future. Errors are those of mvcc.h. Any thread may
 * use a view, except between mvcc_begin and mvcc_end. */
#ifndef TALLY_STORE_MVCC_VIEW_H
#define TALLY_STORE_MVCC_VIEW_H

#include "store/mvcc/mvcc.h"

#include <sys/queue.h>

/* A view must not move in memory while it is open. */
struct mvcc_view {
	struct mvcc *m;
	uint64_t floor;
	uint64_t
		replacements; /* The number of snapshots that had replaced the store at the open. */
	LIST_ENTRY(mvcc_view) link;
};

void mvcc_view_open(struct mvcc *m, struct mvcc_view *v);
/* Accepts a view that is zeroed or already closed. */
void mvcc_view_close(struct mvcc_view *v);
/* Calls `fn` while no command is being applied, so that it sees the revision and apply's tables at
 * one log index. `fn` must be quick, and may call no function of the store but mvcc_revision.
 * Returns -ENODATA instead if a snapshot has replaced the store since the view was opened. */
int mvcc_view_between_commands(const struct mvcc_view *v, void (*fn)(void *ctx), void *ctx);

/* What the index knows about a path at one revision. */
struct mvcc_entry {
	struct span path;
	uint32_t
		type; /* The file type (S_IFMT), or 0 if the path does not exist at the revision. */
	struct rev stored;
};
/* Looks a path up, usually without reading its record. A missing path is no error. */
int mvcc_view_find(const struct mvcc_view *v, struct span path, uint64_t revision,
		   struct mvcc_entry *out);
/* Reads the record of an entry that exists. The caller frees it with record_done. */
int mvcc_view_load(const struct mvcc_view *v, struct rev stored, struct record *out);
/* Works like mvcc_events, but also serves the revision v->floor. */
int mvcc_view_events(const struct mvcc_view *v, struct rev *from, uint32_t records_max,
		     void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);
/* Calls `fn` for the changes of one path in the revisions [from, *end), which it takes from the
 * index. Of the event, only `type`, `rev`, `key` and the file type are set, and a rename is a
 * delete or a put. If there are more than `count_max` changes, it lowers *end to the revision of
 * the first excess one. Returns the number of calls, or a negative errno. */
int mvcc_view_path_events(const struct mvcc_view *v, struct span path, uint64_t from, uint64_t *end,
			  uint32_t count_max, void (*fn)(void *ctx, const struct mvcc_event *e),
			  void *ctx);

/* An iterator over the index, in byte order. It copies a few hundred entries at a time, so it
 * holds the store's lock only briefly. The caller sets `view` and `revision`, and zeroes the
 * other fields. */
struct mvcc_walk {
	const struct mvcc_view *view;
	uint64_t revision;
	struct writer from;   /* The path at which the next copy from the index begins. */
	struct writer copied; /* The copied entries. */
	size_t offset;        /* The position of the next entry in `copied`. */
	uint32_t stride;      /* The number of entries in the last copy. */
};
/* Continues the walk at the first path that is not less than `path`. */
void mvcc_walk_seek(struct mvcc_walk *w, struct span path);
/* Returns 1 and the next entry, 0 after the last entry, or a negative errno. Entries include some
 * paths that exist only at other revisions. out->path is valid until the next entry is read. */
int mvcc_walk_next(struct mvcc_walk *w, struct mvcc_entry *out);
void mvcc_walk_done(struct mvcc_walk *w);

#endif
