/* catch_up.h: detects when a new or emptied node has caught up with the cluster.
 *
 * The node has caught up when its first read barrier succeeds. */
#ifndef TALLY_STORE_REPLICA_CATCH_UP_H
#define TALLY_STORE_REPLICA_CATCH_UP_H

#include "raft/raft.h"
#include "store/replica/inflight.h"

#include <stdatomic.h>

struct catch_up {
	/* The read barrier. It must be the first field, because its callback casts the pointer to
	 * struct catch_up. */
	struct store_op op;
	struct inflight *pending;
	atomic_bool complete;   /* The node has caught up. Any thread may read this flag. */
	atomic_bool completing; /* The read barrier is in flight. */
	bool joins; /* The node started without data, as a member of an existing cluster. */
};

/* Starts the read barrier once a leader is known. The loop calls it in each turn. */
void catch_up_run(struct catch_up *c, const struct raft_status *status, int64_t now_ns);

#endif
