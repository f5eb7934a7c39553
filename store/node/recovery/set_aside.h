/* set_aside.h: gives up a damaged or outdated log and store, so that the node can fetch a copy from
 * the other members. Private to store/.
 *
 * The old data is deleted once a leader has admitted the node again, because that leader has every
 * committed change. That is not so if this node was the only voter, so such data is kept until the
 * operator deletes it. `me` is the identity under which the data was written. */
#ifndef TALLY_STORE_NODE_RECOVERY_SET_ASIDE_H
#define TALLY_STORE_NODE_RECOVERY_SET_ASIDE_H

#include "store/node/cluster/identity.h"

/* Sets the log and the store aside, and logs that. Returns 0 or a negative errno. */
int set_aside_data(const struct identity *me, const char *data);
/* Moves data that was set aside to a permanent place, unless another member is known to have voted.
 * Call it before DATA/node gets a new identity. Returns 0 or a negative errno. */
int set_aside_keep_if_unique(const struct identity *me, const char *data);
/* Deletes or keeps the data that was set aside. Returns 0 or a negative errno. */
int set_aside_clear(const struct identity *me, const char *data);

#endif
