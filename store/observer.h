/* observer.h: warns a mirror's mount of each change before any reader can see it.
 *
 * The callbacks run on the `follow` thread, while the store still has its old state. Only `after`
 * sees the new one. */
#ifndef TALLY_STORE_OBSERVER_H
#define TALLY_STORE_OBSERVER_H

#include "store/mvcc/mvcc.h"

enum mirror_change { MIRROR_NEXT_REVISION, MIRROR_JUMP };

struct mirror_observer {
	void *ctx;
	/* Announces one record or tombstone of the next revision. */
	void (*record)(void *ctx, const struct record *r);
	/* Runs after the last record, and may delay the change for a bounded time. A jump announces
	 * no records, and can change any key. */
	void (*before)(void *ctx, enum mirror_change change);
	/* Runs after each `before`, once the change is visible or has failed. */
	void (*after)(void *ctx);
};

#endif
