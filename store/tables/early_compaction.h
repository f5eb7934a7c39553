/* early_compaction.h: records the last compaction that was forced by a lack of space.
 *
 * The record is replicated, so each member can report why its history is short, even after a
 * restart. No command depends on it. */
#ifndef TALLY_STORE_TABLES_EARLY_COMPACTION_H
#define TALLY_STORE_TABLES_EARLY_COMPACTION_H

#include "store/mvcc/mvcc.h"

#define EARLY_COMPACTION_META "early_compaction"

struct early_compaction {
	uint64_t revision; /* The compact revision that the command has set. */
	int64_t time_ns;   /* The leader's wall clock when it proposed the command. */
	uint64_t quota;    /* The leader's quota= in bytes, or 0 for none. */
	/* The limit for live data plus history in bytes. It differs from `quota` if a disk was the
	 * limit. */
	uint64_t limit;
};

/* Reads the record, on any thread. Returns -ENOENT if there is none, or an error of mvcc.h. */
int early_compaction_get(struct mvcc *m, struct early_compaction *out);
/* Stores the record. Call it between mvcc_begin and mvcc_end. */
void early_compaction_set(struct mvcc *m, const struct early_compaction *e);

#endif
