/* renumber.h: tells a stopped node the new addresses of members, when no majority is left at the
 * old addresses. store/members/README.md explains how the cluster takes them over. */
#ifndef TALLY_STORE_RECOVERY_RENUMBER_H
#define TALLY_STORE_RECOVERY_RENUMBER_H

#include "base/error.h"
#include "store/config.h"

/* Records the addresses in `moves` in DATA/node, in place of those of an earlier call. Log and
 * store stay as they are. On failure, returns a negative errno, writes one line to `why`, and
 * changes nothing. -EBUSY means that a daemon is running. */
int store_renumber(const char *data, const struct store_member *moves, uint32_t count,
		   struct error *why);
/* Lists the other voters that this stopped node knows, with their last known addresses. Fails like
 * store_renumber. */
int store_read_other_voters(const char *data, struct store_member out[STORE_MEMBERS_MAX],
			    uint32_t *count, struct error *why);
/* Returns 1 if this stopped node is the only member that it knows, and otherwise 0. Fails like
 * store_renumber. */
int store_is_only_member(const char *data, struct error *why);

#endif
