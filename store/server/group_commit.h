/* group_commit.h: group commit. While many callers are at work, their operations wait a moment, and
 * then share messages and a sync. Private to store/.
 *
 * It follows PostgreSQL's commit_delay and commit_siblings, but finds the size of a group by
 * itself: half of the operations that are under way. So one half of the callers prepares while the
 * cluster serves the other. With fewer than 8 under way, nothing waits. A zeroed struct is ready.
 * The loop owns it, except for gather_add. */
#ifndef TALLY_STORE_SERVER_GROUP_COMMIT_H
#define TALLY_STORE_SERVER_GROUP_COMMIT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A group waits GATHER_EACH_NS for each operation that it wants, within these limits. */
#define GATHER_EACH_NS INT64_C(250000)
#define GATHER_MIN_NS INT64_C(2000000)
#define GATHER_MAX_NS INT64_C(8000000)

struct gather {
	atomic_size_t count; /* of operations in the present group */
	atomic_size_t wanted;
	int64_t due_ns; /* when the group goes at the latest; 0: none waits */
};

/* A caller has added an operation. Returns whether the loop has to be woken. Any thread. */
bool gather_add(struct gather *g);
/* True while new operations are to wait. On false, the loop takes all of them. `under_way` includes
 * them. */
bool gather_waits(struct gather *g, size_t under_way, int64_t now_ns);

#endif
