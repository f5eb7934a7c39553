/* hash_check.h: detects that this node's data differs from that of the other members.
 *
 * Members exchange a hash of all their writes up to certain log indexes (mvcc_hash_at). A node has
 * diverged if a majority of the voters agrees on a different hash for the same index. The cause is
 * a bug or faulty hardware, and the node must stop serving. */
#ifndef TALLY_STORE_HEALTH_HASH_CHECK_H
#define TALLY_STORE_HEALTH_HASH_CHECK_H

#include "base/codec.h"
#include "raft/raft.h"
#include "store/health/peers.h"
#include "store/mvcc/mvcc.h"

#include <stdatomic.h>

/* These limit the hashes in one frame, and the hashes that are remembered for each member. */
#define DIVERGENCE_POINTS_MAX 16u
#define DIVERGENCE_REMEMBERED 64u

struct divergence_point {
	uint64_t index; /* The log index to which the hash belongs. It is never 0. */
	uint64_t hash;
};

struct divergence_member {
	uint64_t id; /* The id of the member, or 0 if the slot is free. */
	uint32_t next;
	struct divergence_point points[DIVERGENCE_REMEMBERED];
};

/* The hashes that the other members have sent. A zeroed struct is an empty table. */
struct divergence {
	struct divergence_member members[RAFT_MEMBERS_MAX];
};

void divergence_encode(struct writer *w, const struct divergence_point *points, uint32_t count);
/* Decodes a PEER_HASH payload. Returns -EBADMSG if it is malformed. */
int divergence_decode(struct span frame, struct divergence_point points[DIVERGENCE_POINTS_MAX],
		      uint32_t *count);

/* Records a hash that a member has sent. */
void divergence_record(struct divergence *d, uint64_t from, const struct divergence_point *point);
/* Forgets the hashes of nodes that are not in `ids`. */
void divergence_retain(struct divergence *d, const uint64_t *ids, uint32_t count);
/* Returns a log index at which a majority of the voters disagrees with this node, or 0. The
 * callback `own` looks up this node's hash, and returns 0 if it has one. */
uint64_t divergence_find(const struct divergence *d, const uint64_t *voters, uint32_t voters_count,
			 int (*own)(void *ctx, uint64_t index, uint64_t *hash), void *ctx);

/* The hash monitor exchanges hashes of the applied data with the other members. The loop thread
 * calls its functions. */
struct hash_monitor {
	const struct peers *peers;
	struct mvcc *mvcc;
	struct divergence divergence;
	/* The log index at which this node's data was found to differ from the majority's, or 0.
	 * Any thread may read it. */
	atomic_uint_fast64_t diverged;
};

/* Sends this node's hashes, and compares those received. Call it once a second. The call that
 * detects a divergence returns the log index; all other calls return 0. */
uint64_t hash_monitor_tick(struct hash_monitor *m);
/* Records the hashes in a PEER_HASH frame. */
void hash_monitor_receive(struct hash_monitor *m, uint64_t from, struct span payload);

#endif
