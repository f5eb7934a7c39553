#include "store/server/group_commit.h"

#define GROUP_MIN 4
#define GROUP_MAX 64

bool gather_add(struct gather *g)
{
	size_t count = atomic_fetch_add(&g->count, 1) + 1;
	return count == 1 || count >= atomic_load(&g->wanted);
}

/* The size shrinks slowly while groups fill in time: callers that wait for a processor have no
 * operation under way. */
static size_t gather_next_size(size_t wanted, size_t count, size_t under_way)
{
	size_t size = count < wanted           ? count * 3 / 4
		      : under_way / 2 < wanted ? wanted - 1
					       : under_way / 2;
	return size < GROUP_MIN ? 0 : size < GROUP_MAX ? size : GROUP_MAX;
}

static int64_t gather_patience_ns(size_t wanted)
{
	int64_t ns = (int64_t)wanted * GATHER_EACH_NS;
	return ns < GATHER_MIN_NS ? GATHER_MIN_NS : ns < GATHER_MAX_NS ? ns : GATHER_MAX_NS;
}

bool gather_waits(struct gather *g, size_t under_way, int64_t now_ns)
{
	size_t count = atomic_load(&g->count), wanted = atomic_load(&g->wanted);

	if (count == 0)
		return false;
	if (g->due_ns == 0)
		g->due_ns = now_ns + gather_patience_ns(wanted);
	if (count < wanted && now_ns < g->due_ns)
		return true;
	g->due_ns = 0;
	atomic_store(&g->wanted, gather_next_size(wanted, count, under_way));
	atomic_store(&g->count, 0);
	return false;
}
