/* cluster_version.h: finds the newest command format that all members can apply.
 *
 * README.md has the rules, under "Versions". Only cluster_version_format may be called outside the
 * loop thread. */
#ifndef TALLY_STORE_HEALTH_CLUSTER_VERSION_H
#define TALLY_STORE_HEALTH_CLUSTER_VERSION_H

#include "store/config.h"
#include "store/mvcc/mvcc.h"
#include "store/health/peers.h"

#include <stdatomic.h>

struct upgrade_offer {
	uint32_t format; /* The newest format that the member can apply. */
	uint64_t from;   /* The id of the member that announced `format`. */
	/* The monotonic time at which the member's announcement of its format arrived. */
	int64_t at_ns;
};

struct cluster_version {
	const struct peers *peers;
	struct upgrade_offer offers[STORE_MEMBERS_MAX];
	/* The monotonic time at which this node next announces its newest format. */
	int64_t offer_ns;
	bool heard_older; /* A node of 0.9.0 has asked to join. */
	/* A member whose hellos still have format 9, and when the first and the last one came. */
	struct {
		uint64_t id;
		int64_t first_ns, last_ns;
	} behind;
	_Atomic uint32_t format;
};

/* Marks this node's frames with MVCC_FORMAT_OLDEST. Call it before the node sends any. */
void cluster_version_open(struct cluster_version *v);

enum sender_version {
	SENDER_COMPATIBLE,
	SENDER_PREVIOUS,    /* A node of 0.9.0 that asks to join, but the cluster has format 11. */
	SENDER_UNSUPPORTED, /* A node of 0.8.0 or older. */
};

/* Returns what a frame shows about its sender. Call it for each frame, and drop the frame unless
 * the sender is compatible. It remembers a node of 0.9.0 for cluster_version_found. */
enum sender_version cluster_version_of_sender(struct cluster_version *v,
					      const struct peer_frame *frame);
/* Returns true if this hello (rollback_guard.h) shows that a member runs 0.8.0. Such a member can't
 * read this node's hellos, so none of its other frames are accepted. */
bool cluster_version_is_hello_of_0_8_0(struct cluster_version *v, const struct peer_frame *hello,
				       int64_t now_ns);
/* Switches to the newest format, unless a node of an older version has taken part in founding the
 * cluster. Call it if this node has just founded one. */
void cluster_version_found(struct cluster_version *v);
/* Switches to the format of the local store, if that is newer. Call it once the node is a
 * member. */
void cluster_version_start(struct cluster_version *v, uint32_t stored_format);
/* Adopts the format that a frame's sender already uses (`upgrades` steps above the base format),
 * since all members can then apply it. Also records the frame if it is an offer. */
void cluster_version_receive(struct cluster_version *v, const struct peer_frame *frame,
			     int64_t now_ns);
/* Announces this node's newest command format to the other members, if that is due. Switches to a
 * newer format once all members have announced it. Their announcements count only if this node has
 * caught up with the cluster (`complete`). It also switches to the format of the store `m`. */
void cluster_version_tick(struct cluster_version *v, struct mvcc *m, bool complete, int64_t now_ns);
/* Returns the newest format that all members can apply. The result never decreases. */
uint32_t cluster_version_format(struct cluster_version *v);

#endif
