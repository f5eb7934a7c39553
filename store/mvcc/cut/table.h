/* table.h: the table of cuts in memory, and the questions that reads ask of it. Private to
 * store/mvcc. The caller holds the store's lock for the table `m->cuts`. */
#ifndef TALLY_STORE_MVCC_CUT_TABLE_H
#define TALLY_STORE_MVCC_CUT_TABLE_H

#include "store/mvcc/cut.h"
#include "store/mvcc/cut/messages.h"

/* A zeroed table is empty. */
struct cuts {
	struct writer value; /* The metadata value, into which the items point. */
	struct cut *items;   /* They are sorted by key, never overlap, and are never empty. */
	size_t count;
	struct span messages; /* See messages.h. It points into `value` too. */
	uint64_t serial;      /* The number of times that the table has been written. */
	uint64_t erasure;     /* See mvcc_erasure.id. */
	uint64_t until;       /* The end of the newest cut, or 0. */
};

/* Replaces the table by a copy of the metadata value. Returns -EIO if that is malformed. */
int cuts_decode(struct cuts *t, struct span value);
void cuts_free(struct cuts *t);
/* Reads m->cuts from LMDB, while the store is being opened. */
int cuts_load(struct mvcc *m);

/* Returns the end of the cut that has this key, or 0. */
uint64_t cuts_floor(const struct cuts *t, struct span key);

/* These functions return true if a cut has, at this revision, the key, a possible key in
 * [start, end), or a possible entry of the directory. An empty `end` means no limit. */
bool cuts_hide_key(const struct cuts *t, struct span key, uint64_t revision);
bool cuts_hide_range(const struct cuts *t, struct span start, struct span end, uint64_t revision);
bool cuts_hide_entries(const struct cuts *t, struct span dir, uint64_t revision);
/* Returns true if one cut hides the directory's entries at all revisions in [from, until). */
bool cuts_hide_entries_during(const struct cuts *t, struct span dir, uint64_t from, uint64_t until);

/* Remembers the path that a list of cuts names, if any. Call it after adding them to the table. */
void erased_paths_add(struct mvcc *m, struct span cuts);

#endif
