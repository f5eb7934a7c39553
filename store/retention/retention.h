/* retention.h: decides how much history to retain, from retain= and quota=.
 *
 * Without retain=, history beyond the default week is "extra". It is never deleted for its age, but
 * it has a budget, beyond which the costliest paths lose their oldest versions.
 *
 * Near the quota, the oldest history is deleted early. This module does no I/O. The leader's
 * compactor calls it ten times a second. */
#ifndef TALLY_STORE_RETENTION_RETENTION_H
#define TALLY_STORE_RETENTION_RETENTION_H

#include "store/tables/early_compaction.h"

#include <stdbool.h>
#include <stdint.h>

struct retention_rules {
	/* History younger than this is retained. With 0, age sets no limit. */
	int64_t retain_ns;
	/* This many revisions are retained. With 0, their number sets no limit. */
	uint64_t retain_revisions;
	/* The limit for live data plus history in bytes, or 0 for none. */
	uint64_t quota;
	bool extra; /* Extra history may be kept. */
};

/* The current state of the store, as the input for a retention decision. */
struct retention_view {
	int64_t now_ns;       /* The current monotonic time. */
	uint64_t revision;    /* The newest revision. */
	uint64_t compact_rev; /* The compact revision, which is the oldest one that can be read. */
	uint64_t compacted;   /* History below this revision has actually been deleted. */
	/* The revision up to which history is older than retain_ns and may be compacted, or 0. */
	uint64_t by_age;
	uint64_t used_bytes; /* The size of live data plus history on this node's disk. */
};

struct retention {
	int64_t last_ns;   /* The time of the last compaction request, or 0 for never. */
	uint64_t revision; /* The newest revision that was seen, and when it was first seen. */
	int64_t written_ns;
};

/* Returns the revision to compact to now, or 0 if no compaction is due. */
uint64_t retention_due(struct retention *r, const struct retention_rules *rules,
		       const struct retention_view *view);
/* Returns the budget for extra history in bytes. A `quota` of 0 means none, here and below. */
uint64_t retention_budget_bytes(uint64_t quota);
/* Returns the size of the history that no lack of space deletes. It would free too little. */
uint64_t retention_safe_bytes(uint64_t quota, uint64_t disk_size);
/* Returns true if the store has so much more history than that, that deleting surely frees some. */
bool retention_has_excess(const struct mvcc_stats *stats, uint64_t quota, uint64_t disk_size);
/* Returns the store size above which history is deleted early. */
uint64_t retention_tight_bytes(uint64_t quota);
/* Returns how much a cut should free in a store that is above that size. */
uint64_t retention_shortage_bytes(uint64_t quota, uint64_t used_bytes);
/* Returns whether history must be deleted early because the store is near its quota. */
bool retention_is_tight(const struct retention_rules *rules, const struct retention_view *view);

/* This struct describes a member's history for retention_falls_short. */
struct retention_history {
	int64_t wall_ns; /* The current time of the wall clock. */
	int64_t age_ns;  /* The age of the compact revision. */
	uint64_t revision;
	uint64_t compact_rev;
	uint64_t capacity; /* The current limit for live data plus history, or 0 for none. */
	struct early_compaction early;
};
/* Returns true if lack of space made the history shorter than the rules ask, and still limits
 * it. rules->quota is the option quota=. The result is false once the limit was raised, another
 * compaction has followed, or the store has long needed no early compaction. */
bool retention_falls_short(const struct retention_rules *rules, const struct retention_history *h);

#endif
