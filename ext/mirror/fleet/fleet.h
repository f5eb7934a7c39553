/* fleet.h: the table of the mirrors that one node feeds, directly or through other mirrors.
 *
 * The table is in memory only, and is only displayed: no decision of the feed depends on it. A row
 * is found by the mirror's id, name and label. Times are monotonic. Any thread may call these
 * functions. */
#ifndef TALLY_EXT_MIRROR_FLEET_FLEET_H
#define TALLY_EXT_MIRROR_FLEET_FLEET_H

#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/fleet/row.h"

#define FLEET_ROWS_MAX 200000u
/* A silent mirror stays in the table for a day. */
#define FLEET_FORGET_NS (INT64_C(86400) * 1000000000)

struct fleet;

/* Makes an empty table for at most `rows_max` mirrors. A full table drops rows (shares.h). */
struct fleet *fleet_new(size_t rows_max);
/* Frees a table, which may be NULL. */
void fleet_free(struct fleet *f);

/* What a node learns about a mirror from one authenticated request. */
struct fleet_contact {
	const struct feed_request *request;
	const struct grant *grant;
	bool old_key;
	bool refused; /* The request's position is not in this node's history. */
	int64_t now_ns;
};
/* Records the sender of a request, and the rows of a FEED_REPORT. Replays change nothing. A row is
 * ignored unless its label is the sender's or below it. Each row takes constant time. */
void fleet_heard(struct fleet *f, const struct fleet_contact *c);
/* Records that no revision above `after`, up to `last`, concerns these paths. A mirror of these
 * paths that has the revision `after` then counts as having reached `last`. */
void fleet_note_quiet(struct fleet *f, const struct mirror_paths *paths, uint64_t after,
		      uint64_t last);

/* The revocations and the time that apply to one reading of the table. */
struct fleet_view {
	const struct labels *labels; /* The rows with revoked secrets are omitted. */
	int64_t now_ns;
};

/* Appends rows from `cursor` on to `out`, at most FLEET_PAGE_BYTES_MAX. Start with the cursor 0,
 * or with FLEET_CURSOR_COPIES.
 * Returns the next cursor, or 0 at the end. No row appears twice or is missed, unless it was added
 * or dropped between the calls. */
uint32_t fleet_list(struct fleet *f, const struct fleet_view *view, uint32_t cursor,
		    struct writer *out);
/* Works like fleet_list, for the one thread that reports to the upstream. Unless `all` is set, it
 * leaves out the rows in which only the time has changed since this function last wrote them. */
uint32_t fleet_report(struct fleet *f, const struct fleet_view *view, bool all, uint32_t cursor,
		      struct writer *out);

/* Finds a mirror that is new to the table, or was silent and has returned, and was not passed to
 * fleet_mark_seen since. Returns false if there is none, which usually takes constant time. */
bool fleet_find_unseen(struct fleet *f, int64_t now_ns, struct fleet_row *out);
/* Records that the caller has dealt with this row, so that fleet_find_unseen skips it. */
void fleet_mark_seen(struct fleet *f, const struct fleet_row *row);
void fleet_mark_all_unseen(struct fleet *f);

struct fleet_counts {
	uint64_t mirrors;
	/* The number of mirrors that are not silent, but lack a change in their paths. */
	uint64_t behind;
	uint64_t silent;
	uint64_t copy_problems; /* fleet_count adds these up for the mirrors that answer. */
};
/* Adds one row to the counts. `revision` is the newest revision. */
void fleet_counts_add(struct fleet_counts *counts, const struct fleet_row *row, uint64_t revision);
struct fleet_counts fleet_count(struct fleet *f, const struct fleet_view *view, uint64_t revision);
bool fleet_is_empty(struct fleet *f);

/* These functions set and get the copies of this node's own machine. */
void fleet_set_own_copies(struct fleet *f, const struct copy_reports *own);
void fleet_own_copies(struct fleet *f, struct copy_reports *out);

#endif
