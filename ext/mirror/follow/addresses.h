/* addresses.h: the upstreams that a mirror may ask: those of mirror=, and then the members that it
 * has learned of. The text file DATA/upstreams has two lines: the value of mirror=, and the learned
 * addresses in the same form. A change of mirror= discards the learned addresses. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_ADDRESSES_H
#define TALLY_EXT_MIRROR_FOLLOW_ADDRESSES_H

#include "ext/mirror/feed/message.h"

#define MIRROR_ADDRESSES_MAX (2 * STORE_UPSTREAMS_MAX)

struct mirror_addresses {
	char all[MIRROR_ADDRESSES_MAX][STORE_ADDRESS_MAX];
	unsigned count;
	char learned[FEED_MEMBERS_BYTES]; /* The members, as last reported by an upstream. */
};

/* Takes the addresses from mirror=, and from DATA/upstreams if that can be read. */
void mirror_addresses_load(struct mirror_addresses *a, const struct store_config *config);
/* Replaces the learned addresses, and stores them. Malformed ones are left out. Returns false if
 * nothing has changed. */
bool mirror_addresses_learn(struct mirror_addresses *a, const struct store_config *config,
			    struct span members);
/* Returns the index of an address, or a->count. */
unsigned mirror_addresses_find(const struct mirror_addresses *a, const char *address);

#endif
