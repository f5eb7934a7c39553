/* catch_up.c: finds out when a new node has caught up, by one linearizable read (a barrier). */
#include "store/replica/catch_up.h"

static void caught_up(struct store_op *op)
{
	struct catch_up *c = (struct catch_up *)op;
	if (op->result.error == 0)
		atomic_store(&c->complete, true);
	atomic_store(&c->completing, false);
}

void catch_up_run(struct catch_up *c, const struct raft_status *status, int64_t now_ns)
{
	if (atomic_load(&c->complete) || status->leader == 0 ||
	    atomic_exchange(&c->completing, true))
		return;
	c->op = (struct store_op){.done = caught_up};
	inflight_add_read(c->pending, &c->op, now_ns);
}
