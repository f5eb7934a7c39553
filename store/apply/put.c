/* put.c: plans commands that replace the whole content of a key, such as `tallyctl put`. */
#include "store/apply/commands.h"
#include "store/apply/content.h"
#include "store/tables/draft.h"

#include <errno.h>

/* Plans to replace the whole content of a key with `value`, which is borrowed until plan_commit.
 * A missing key is created with its parent directories. The key is attached to `lease`, or
 * detached if `lease` is 0. Returns -ENOENT for an unknown lease. */
static int put_whole(struct plan *p, const struct command *c, struct span key, struct span value,
		     uint64_t lease)
{
	struct change *at;
	struct change *parent;
	bool changed;
	/* The lease of a draft ends without deleting any key, so no key may rely on it. */
	if (lease != 0 && !p->before_format_5 && draft_cache_has(p->drafts, lease))
		return -ENOENT;
	/* The same holds for an expired lease (expired_lease.c). */
	int err = lease != 0 && leases_expired(p->leases, lease) ? -ENOENT
								 : plan_check_lease(p, lease);
	if (err < 0 || (err = plan_at(p, key, &at)) < 0)
		return err;
	bool first = at->action == CHANGE_NONE;
	if (!at->live) {
		if ((err = plan_make_parent(p, c, key, &parent)) < 0)
			return err;
		plan_create(p, c, parent, at, S_IFREG | 0666, PLAN_UMASK);
	}
	const struct command_range range = {.offset = 0, .data = value};
	const struct edit e = {.truncate_to = 0, .ranges = &range, .count = 1};
	if ((err = regular_only(&at->record)) < 0 || (err = content_edit(p, at, &e, &changed)) < 0)
		return err;
	plan_update(p, at);
	at->whole = value;
	at->replaced = true;
	at->lease = lease;
	content_changed(c, &at->record);
	p->target = at;
	p->done += first; /* The result counts each key once. */
	return 0;
}

int apply_put(struct plan *p, const struct command *c)
{
	struct span value = c->value;
	int err = c->write.flags & WRITE_STAGED ? staged_join(p, c, &value) : 0;
	return err < 0 ? err : put_whole(p, c, c->key, value, c->lease.id);
}
