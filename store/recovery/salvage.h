/* salvage.h: the damaged data of a node that no other member can replace. Private to store/, but
 * for tallyctl. */
#ifndef TALLY_STORE_RECOVERY_SALVAGE_H
#define TALLY_STORE_RECOVERY_SALVAGE_H

#include "store/mvcc/mvcc.h"

/* Makes the store and the log of DATA readable, so that store_recover (force_new_cluster.h) can go
 * on with them. The node may have set them aside. What is damaged is left out. Each loss is told in
 * one line; content that stays but cannot be read is told, too. Nothing changes if nothing is
 * damaged. Only for store_recover, since the node may have forgotten what it promised. On failure a
 * negative errno and one line in `why`; -EBUSY: a daemon runs; -ENODATA: neither log nor store is
 * there. */
int store_salvage(const char *data, const struct mvcc_salvage_events *events, char *why,
		  size_t why_size);

#endif
