/* compact.c: raises the compact revision (the oldest readable one) or adds cuts, at the same log
 * entry on every node. Each node deletes the old history later, at its own pace. etcd's Compact
 * raises a floor instead, which only hides history from the clients of one root. */
#include "store/apply/commands.h"
#include "store/mvcc/cut.h"
#include "store/tables/draft.h"

#include <errno.h>

/* Refuses a revision that is in the future, already compacted, or past one that a draft needs. */
int apply_compact(struct plan *p, const struct command *c)
{
	if (c->compact.revision > mvcc_revision(p->m))
		return -ENOENT;
	if (c->compact.revision <= mvcc_compact_revision(p->m))
		return -ENODATA;
	if (c->compact.revision > draft_cache_oldest(p->drafts))
		return -EALREADY;
	p->compact_rev = c->compact.revision;
	if (c->type == COMMAND_COMPACT_EARLY)
		p->early = (struct early_compaction){c->compact.revision, c->clock_ns,
						     c->space.quota, c->space.room};
	return 0;
}

int apply_cut(struct plan *p, const struct command *c)
{
	if (c->format < FORMAT_ERASES_MESSAGES &&
	    cuts_without_messages(c->value).size < c->value.size)
		return -EINVAL;
	const int err = mvcc_cut_check(p->m, c->value);
	if (err < 0)
		return err;
	if (cuts_until(c->value) > draft_cache_oldest(p->drafts)) /* A draft needs that history. */
		return -EALREADY;
	p->cuts = c->value;
	return 0;
}
