/* peers.h: lets the modules of this folder list the cluster's members, and send frames to them.
 *
 * The table of members is Raft's current configuration. Only the loop thread uses this struct. */
#ifndef TALLY_STORE_HEALTH_PEERS_H
#define TALLY_STORE_HEALTH_PEERS_H

#include "raft/raft.h"
#include "raft/transport/peer.h"

struct peers {
	uint64_t self;        /* The id of this node, or 0 until Raft has started. */
	struct raft *raft;    /* The Raft instance of this node, or NULL until it has started. */
	struct peer_net *net; /* The transport, or NULL on a single node without a network. */
};

/* Returns the current Raft configuration. Raft must have started. */
const struct raft_members *peers_members(const struct peers *p);
/* Returns how many voters and learners the configuration has. This node counts too. */
uint32_t peers_count(const struct peers *p);
/* Returns the id of the member at `index`, which is below peers_count. Voters come first. */
uint64_t peers_id(const struct peers *p, uint32_t index);
/* Sends a frame to one node. The frame may be lost. Without a network, nothing happens. */
void peers_send(const struct peers *p, uint64_t to, enum peer_kind kind, struct span payload);
/* Sends a frame to all voters and learners except this node. */
void peers_broadcast(const struct peers *p, enum peer_kind kind, struct span payload);

#endif
