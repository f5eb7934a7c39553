/* group_commit.h: delays operations briefly under load, so that they share messages and a sync.
 *
 * The idea is that of PostgreSQL's commit_delay, but the group size adapts to half of the
 * operations in flight. Half of the callers then prepare while the cluster serves the others. With
 * fewer than 8 operations in flight, nothing waits. A zeroed struct is ready for use. Only
 * group_commit_add may be called outside the loop thread. */
#ifndef TALLY_STORE_REPLICA_GROUP_COMMIT_H
#define TALLY_STORE_REPLICA_GROUP_COMMIT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A group of operations waits up to GROUP_COMMIT_EACH_NS times its target size. The wait is kept
 * between the minimum and the maximum below. */
#define GROUP_COMMIT_EACH_NS INT64_C(250000)
#define GROUP_COMMIT_MIN_NS INT64_C(2000000)
#define GROUP_COMMIT_MAX_NS INT64_C(8000000)

struct group_commit {
	atomic_size_t count; /* The number of operations in the current group. */
	atomic_size_t wanted;
	/* The time at which the group is sent at the latest, or 0 if no group waits. */
	int64_t due_ns;
};

/* Counts a new operation, and returns whether the caller must wake the loop. */
bool group_commit_add(struct group_commit *g);
/* Returns true while new operations should wait for their group to fill. The count of operations in
 * flight includes the new ones. */
bool group_commit_waits(struct group_commit *g, size_t in_flight, int64_t now_ns);

#endif
