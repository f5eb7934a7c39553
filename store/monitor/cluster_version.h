/* cluster_version.h: finds the newest command format that all members can apply.
 *
 * README.md has the rules, under "Versions". Only cluster_version_format may be called outside the
 * loop thread. */
#ifndef TALLY_STORE_MONITOR_CLUSTER_VERSION_H
#define TALLY_STORE_MONITOR_CLUSTER_VERSION_H

#include "store/config.h"
#include "store/monitor/peers.h"

#include <stdatomic.h>

struct upgrade_offer {
	uint32_t format; /* The newest format that the member can apply. */
	uint64_t from;   /* The id of the member that sent the offer. */
	int64_t at_ns;   /* The monotonic time at which the offer arrived. */
};

struct cluster_version {
	const struct peers *peers;
	struct upgrade_offer offers[STORE_MEMBERS_MAX];
	int64_t offer_ns; /* The monotonic time at which this node sends its next offer. */
	_Atomic uint32_t format;
};

/* Starts with the format of the local store. Call it once the network is open. */
void cluster_version_start(struct cluster_version *v, uint32_t stored_format);
/* Learns a member's format from any of its frames. */
void cluster_version_receive(struct cluster_version *v, const struct peer_frame *frame,
			     int64_t now_ns);
/* Sends an offer if one is due, and upgrades if all members agree. Offers count only once this node
 * has caught up, which `complete` says. */
void cluster_version_tick(struct cluster_version *v, const struct raft_status *status,
			  bool complete, int64_t now_ns);
/* Returns the newest format that all members can apply. The result never decreases. */
uint32_t cluster_version_format(struct cluster_version *v);

#endif
