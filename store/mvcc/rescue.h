/* rescue.h: reads what is left of a closed store that mvcc_open may refuse.
 *
 * These functions don't let LMDB open the file, so they also work if it is truncated or its pages
 * are malformed. Errors are negative errnos, and -EBADMSG means that too little can be read. */
#ifndef TALLY_STORE_MVCC_RESCUE_H
#define TALLY_STORE_MVCC_RESCUE_H

#include "store/mvcc/mvcc.h"

/* How far a store has come. */
struct mvcc_position {
	uint64_t cluster_id;
	uint64_t
		applied; /* The index of the last applied log entry. `term` is that entry's term. */
	uint64_t term;
	uint64_t revision;
	int64_t time_ns; /* The time of that revision, or 0 if the store has no change. */
};

/* Reads the position of the store in `dir`, and changes nothing. */
int mvcc_rescue_position(const char *dir, struct mvcc_position *out);

/* Returns the number of unused pages that the store in `dir` lacks at the end of its file. Returns
 * 0 if it lacks none, or if it lacks one that is in use. Opening a store extends its file. */
uint64_t mvcc_rescue_unwritten_pages(const char *dir);

/* Returns true if the file looks like a store, but has pages on which LMDB could crash. */
bool mvcc_rescue_has_bad_pages(const char *dir);

/* The readable entries of the log that belongs to a store. `last` is 0 if there is no log. */
struct mvcc_log_range {
	uint64_t first;
	uint64_t last;
	uint64_t last_term;
};

/* Replaces the file of the store by one with all entries that can still be read. If the log can
 * replay the difference, an earlier state that is complete is preferred, and then nothing is lost.
 * That can be the empty state, for which the store is removed.
 * Otherwise the loss is reported, and the result is MVCC_LOST_CUTS as in mvcc_salvage. If any
 * metadata is missing, `stand_in` is stored. The checksums of the entries are left to mvcc_salvage.
 * On failure, writes one line to `why`. */
int mvcc_rescue(const struct mvcc_config *config, const struct mvcc_log_range *log,
		const struct mvcc_stand_in *stand_in, const struct mvcc_salvage_events *events,
		struct error *why);

#endif
