/* freshness.h: tracks when this member last knew that its state was the cluster's, for
 * seconds_since_current in @status. Only the loop thread uses this module. */
#ifndef TALLY_STORE_REPLICA_FRESHNESS_H
#define TALLY_STORE_REPLICA_FRESHNESS_H

#include "raft/raft.h"

/* All times are monotonic, and 0 means never. */
struct freshness {
	int64_t contact_ns; /* The last message from a leader, or a follower's last reply. */
	int64_t current_ns; /* This member has applied all that was committed at this time. */
	/* The cluster had committed `index` at this time, but this member has not applied it. */
	int64_t pending_ns;
	uint64_t index;
};

/* Marks a leader's outgoing message if it has less than the commit index `commit`. */
void freshness_stamp(struct raft_message *m, uint64_t commit);
/* Notes an incoming message of the current or a later term. */
void freshness_receive(struct freshness *f, const struct raft_message *m, int64_t now_ns);
/* Advances current_ns. `applied` is the last index that readers of the store can see. */
void freshness_update(struct freshness *f, const struct raft_status *raft, uint64_t applied,
		      int64_t now_ns);

#endif
