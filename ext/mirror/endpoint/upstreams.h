/* upstreams.h: the addresses at which a new mirror can reach the members. */
#ifndef TALLY_EXT_MIRROR_ENDPOINT_UPSTREAMS_H
#define TALLY_EXT_MIRROR_ENDPOINT_UPSTREAMS_H

#include "store/store.h"

struct upstreams {
	unsigned count;
	char addresses[STORE_MEMBERS_MAX + 1][STORE_ADDRESS_MAX];
};

/* Collects the client= addresses from the members' status reports: this node first, members that
 * are down last. If none is usable, falls back to this node's. Never blocks; for any thread. */
void upstreams_collect(struct store *s, struct upstreams *out);

#endif
