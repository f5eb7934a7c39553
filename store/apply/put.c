/* put.c: plans commands that replace the whole content of a key, such as `tallyctl put`. */
#include "store/apply/commands.h"
#include "store/apply/content.h"
#include "store/tables/draft.h"

#include <errno.h>

/* Plans the new content of the regular file `at`, and attaches it to `lease` unless that is 0. */
static int replace_content(struct plan *p, const struct command *c, struct change *at,
			   struct span value, uint64_t lease)
{
	const struct command_range range = {.offset = 0, .data = value};
	const struct edit e = {.truncate_to = 0, .ranges = &range, .count = 1};
	bool changed;
	int err;
	if ((err = regular_only(&at->record)) < 0 || (err = content_edit(p, at, &e, &changed)) < 0)
		return err;
	plan_update(p, at);
	at->whole = value;
	at->replaced = true;
	at->lease = lease;
	content_changed(c, &at->record);
	p->target = at;
	return 0;
}

/* Plans to replace the whole content of a key with `value`, which is borrowed until plan_commit.
 * A missing key is created with its parent directories. The key is attached to `lease`, or
 * detached if `lease` is 0. Returns -ENOENT for an unknown lease. */
static int put_whole(struct plan *p, const struct command *c, struct span key, struct span value,
		     uint64_t lease)
{
	struct change *at;
	struct change *parent;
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
	p->done += first; /* The result counts each key once. */
	return replace_content(p, c, at, value, lease);
}

int apply_put(struct plan *p, const struct command *c)
{
	struct span value = c->value;
	int err = c->write.flags & WRITE_STAGED ? staged_join(p, c, &value) : 0;
	return err < 0 ? err : put_whole(p, c, c->key, value, c->lease.id);
}

/* Plans to grant the lease of a LEASED_FILE, unless it exists. Like etcd's clients, users other
 * than root leave a part of the table to the leases of locks and publishes. */
static int grant_if_missing(struct plan *p, const struct command *c)
{
	if (plan_check_lease(p, c->lease.id) == 0)
		return leases_expired(p->leases, c->lease.id) ||
				       draft_cache_has(p->drafts, c->lease.id)
			       ? -EINVAL
			       : 0;
	if (c->lease.ttl_s == 0 || c->lease.ttl_s > LEASE_TTL_S_MAX)
		return -EINVAL;
	if (c->uid == 0 ? leases_full(p->leases) : leases_full_for_scopes(p->leases))
		return -ENOSPC;
	p->lease = c;
	return 0;
}

/* Plans to create or rewrite the file of a lease. It never takes over another file, so the end of
 * the lease deletes only what its holder has created. */
int apply_leased_file(struct plan *p, const struct command *c)
{
	struct change *at;
	struct change *parent;
	int err = c->value.size > MVCC_INLINE_MAX ? -EFBIG : plan_at(p, c->key, &at);
	if (err < 0)
		return err;
	if (!at->live || leases_of_key(p->leases, c->key) != c->lease.id) {
		if ((err = name_check_available(p, c, &parent, &at)) < 0)
			return err;
		/* The file is read-only, because a write to it would detach it from the lease. */
		plan_create(p, c, parent, at, S_IFREG | (c->mode & 0444),
			    (uint32_t)c->create.umask);
	} else if (at->record.size == c->value.size && span_equal(at->record.data, c->value)) {
		return 0;
	}
	err = grant_if_missing(p, c);
	return err < 0 ? err : replace_content(p, c, at, c->value, c->lease.id);
}
