/* tree_names.c: loads the draft (prepared change) of a `tallyctl undo`: a sorted list of paths,
 * each with the revision to restore. The list comes from a client, so it is checked to form a valid
 * tree. */
#include "base/alloc.h"
#include "store/apply/tree.h"

#include <errno.h>
#include <stdlib.h>

/* The encoded size of a name with an empty key. */
#define NAME_BYTES_MIN 20u

struct names {
	struct draft_name *all;
	uint32_t count;
};

static int names_by_key(const void *key, const void *name)
{
	return span_compare(*(const struct span *)key, ((const struct draft_name *)name)->key);
}

static bool names_have(const struct names *n, struct span key)
{
	return bsearch(&key, n->all, n->count, sizeof(*n->all), names_by_key);
}

/* Decodes the list, which must start with the root, be sorted, and include each path's parent. */
static int names_decode(struct swap *s, struct names *n)
{
	struct reader r = reader_over(s->entries.data, s->entries.size);
	for (; n->count < s->draft->count; n->count++) {
		struct draft_name *name = &n->all[n->count];
		draft_name_decode(&r, name);
		if (r.failed || name->revision < s->draft->revision ||
		    name->revision > mvcc_revision(s->p->m))
			return -EINVAL;
		if (n->count == 0 ? name->key.size > 0
				  : span_compare(name[-1].key, name->key) >= 0 ||
					    !names_have(n, key_parent(name->key)))
			return -EINVAL;
	}
	return reader_done(&r) ? 0 : -EINVAL;
}

/* Reads a record. A missing key leaves *out zeroed, and is no error. */
static int names_get(struct swap *s, struct span key, uint64_t revision, struct record *out)
{
	int err = plan_check_read(s->p, mvcc_get(s->p->m, key, revision, out));
	return err == -ENOENT ? 0 : err;
}

/* Adds a path's old record to the wanted tree. Its parent must be a directory in that tree. */
static int names_add_wanted(struct swap *s, const struct draft_name *name,
			    const struct record *then)
{
	const struct wanted *parent = swap_find(s, key_parent(name->key));
	struct wanted *w = &s->wanted[s->count];
	if (name->key.size > 0 && !(parent && S_ISDIR(parent->entry.mode)))
		return -ENOTDIR;
	*w = (struct wanted){.entry = tree_entry_of(then),
			     .revision = name->revision,
			     .first = s->count++,
			     .names = 1};
	w->entry.key = name->key;
	return 0;
}

struct children {
	struct swap *swap;
	const struct names *names;
	bool unlisted;
};

/* Stops the scan at a key that the undo does not list. A leased one is only counted. */
static int names_check_child(void *ctx, const struct record *r)
{
	struct children *c = ctx;
	const struct plan *p = c->swap->p;
	if (names_have(c->names, r->key))
		return 0;
	c->unlisted = p->before_format_5 || !leases_has_key(p->leases, r->key);
	return c->unlisted ? 1 : swap_diff_present(c->swap, r);
}

/* Before an undo removes a directory, checks that the undo also lists everything below it. A
 * key with a lease need not be listed, because it stays with its directories. */
static int names_check_children(struct swap *s, const struct names *n, struct span dir)
{
	struct children c = {.swap = s, .names = n};
	int err = plan_check_read(s->p, tree_each(s->p->m, dir, (struct span){0}, MVCC_NEWEST,
						  names_check_child, &c));
	return err == 0 && c.unlisted ? -ENOTEMPTY : err;
}

/* Returns true if `key` lies in a published tree whose automatic rollback is pending. */
static bool key_is_unconfirmed(const struct drafts *drafts, struct span key)
{
	for (const struct draft *d = drafts->all; d < drafts->all + drafts->count; d++)
		if (d->undo_ns != 0 && tree_has(d->path, key))
			return true;
	return false;
}

/* Adds one path to the undo. Returns -ESTALE if it has changed since the client looked, and
 * -EALREADY if the undo would change a tree whose publish is still unconfirmed. */
static int names_add(struct swap *s, const struct names *n, const struct draft_name *name,
		     const struct drafts *drafts)
{
	struct record now = {0}, then = {0};
	int err = names_get(s, name->key, MVCC_NEWEST, &now);
	if (err == 0)
		err = names_get(s, name->key, name->revision, &then);
	if (err == 0 && now.modified.main != name->expected)
		err = -ESTALE;
	if (err == 0 && now.modified.main != then.modified.main &&
	    key_is_unconfirmed(drafts, name->key))
		err = -EALREADY;
	if (err == 0 && then.mode != 0)
		err = names_add_wanted(s, name, &then);
	/* If the undo also removes this directory's parent, the check of the parent has already
	 * covered this directory's children. */
	const struct wanted *parent = swap_find(s, key_parent(name->key));
	if (err == 0 && S_ISDIR(now.mode) && !S_ISDIR(then.mode) && parent &&
	    S_ISDIR(parent->entry.mode))
		err = names_check_children(s, n, name->key);
	if (err == 0 && now.mode != 0)
		swap_diff_present(s, &now);
	record_done(&now);
	record_done(&then);
	return err;
}

int swap_read_names(struct swap *s, const struct drafts *drafts)
{
	const struct draft *d = s->draft;
	const struct stage_id stage = draft_stage(d);
	int err = mvcc_stage_read(s->p->m, &stage, swap_add_chunk, &s->entries);
	if (plan_check_read(s->p, err) < 0 || d->count > s->entries.size / NAME_BYTES_MIN)
		return -EINVAL;
	struct names n = {.all = xcalloc((size_t)d->count + 1, sizeof(*n.all))};
	s->wanted = xcalloc((size_t)d->count + 1, sizeof(*s->wanted));
	err = names_decode(s, &n);
	for (uint32_t i = 0; i < n.count && err == 0; i++)
		err = names_add(s, &n, &n.all[i], drafts);
	free(n.all);
	return err < 0 ? err : swap_join_names(s);
}
