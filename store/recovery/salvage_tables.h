/* salvage_tables.h: repairs a store whose replicated tables, such as the leases, pass their
 * checksums but can't be decoded. Private to this folder. */
#ifndef TALLY_STORE_RECOVERY_SALVAGE_TABLES_H
#define TALLY_STORE_RECOVERY_SALVAGE_TABLES_H

#include "store/mvcc/mvcc.h"

/* Deletes the metadata values that make apply_open fail, and reports each. One that `stand_in`
 * replaces is replaced. The changes are not flushed. Returns 0 or a negative errno. */
int salvage_tables(struct mvcc *m, const struct mvcc_stand_in *stand_in,
		   const struct mvcc_salvage_events *events);

#endif
