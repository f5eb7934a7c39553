/* compact.c: raises the compact revision (the oldest readable one), at the same log entry on every
 * node. Each node deletes the old history later, at its own pace. */
#include "store/machine/apply/commands.h"
#include "store/machine/state/draft.h"

#include <errno.h>

int apply_compact(struct plan *p, const struct command *c)
{
	if (c->compact.revision > mvcc_revision(p->m))
		return -ENOENT;
	if (c->compact.revision <= mvcc_compact_revision(p->m))
		return -ENODATA;
	if (c->compact.revision > draft_cache_oldest(p->drafts))
		return -EALREADY;
	p->compact_rev = c->compact.revision;
	return 0;
}
