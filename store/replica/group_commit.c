/* group_commit.c: delays operations briefly, so that a group of them shares messages and one log
 * sync. The size of a group adapts to the load. */
#include "store/replica/group_commit.h"

#define GROUP_MIN 4
#define GROUP_MAX 64

/* Counts a new operation. Returns true if it starts or fills a group, so the loop must wake. */
bool group_commit_add(struct group_commit *g)
{
	size_t count = atomic_fetch_add(&g->count, 1) + 1;
	return count == 1 || count >= atomic_load(&g->wanted);
}

/* Returns how many operations the next group should wait for: about half of those in flight, or 3/4
 * of `count` if this group did not fill up. While groups fill up, the size shrinks only by one,
 * because `in_flight` misses the callers that are waiting for a CPU. */
static size_t group_commit_next_size(size_t wanted, size_t count, size_t in_flight)
{
	size_t size = count < wanted           ? count * 3 / 4
		      : in_flight / 2 < wanted ? wanted - 1
					       : in_flight / 2;
	return size < GROUP_MIN ? 0 : size < GROUP_MAX ? size : GROUP_MAX;
}

static int64_t group_commit_max_wait_ns(size_t wanted)
{
	int64_t ns = (int64_t)wanted * GROUP_COMMIT_EACH_NS;
	return ns < GROUP_COMMIT_MIN_NS   ? GROUP_COMMIT_MIN_NS
	       : ns < GROUP_COMMIT_MAX_NS ? ns
					  : GROUP_COMMIT_MAX_NS;
}

bool group_commit_waits(struct group_commit *g, size_t in_flight, int64_t now_ns)
{
	size_t count = atomic_load(&g->count), wanted = atomic_load(&g->wanted);

	if (count == 0)
		return false;
	if (g->due_ns == 0)
		g->due_ns = now_ns + group_commit_max_wait_ns(wanted);
	if (count < wanted && now_ns < g->due_ns)
		return true;
	g->due_ns = 0;
	atomic_store(&g->wanted, group_commit_next_size(wanted, count, in_flight));
	atomic_store(&g->count, 0);
	return false;
}
