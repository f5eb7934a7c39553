/* tree.c: adds the differences that swap_judge found between a draft and the present tree to the
 * plan. Each directory is planned before its children. */
#include "store/apply/tree.h"

#include "store/apply/content.h"
#include "store/command/acl.h"

#include <errno.h>
#include <stdlib.h>

/* Updates the parent of an added or deleted key, unless the parent is deleted too or becomes a
 * file. */
static int swap_touch_parent(struct plan *p, struct span key, int32_t links)
{
	struct change *parent;
	int err = plan_at(p, key_parent(key), &parent);
	if (err == 0 && parent->live && change_is_dir(parent))
		plan_touch(parent, links);
	return err;
}

/* Creates the missing ancestors of the draft's path. A rollback restores their old permissions,
 * so that they protect the tree as before. */
static int swap_make_parents(struct swap *s, const struct command *c)
{
	struct change *at;
	int err = plan_make_parent(s->p, c, s->draft->path, &at);
	while (err == 0 && s->draft->restores && at->created) {
		struct record then = {0};
		struct writer xattrs = {0};
		if ((err = plan_checked(s->p,
					mvcc_get(s->p->m, at->key, s->draft->revision, &then))) < 0)
			break;
		at->record.mode = then.mode;
		at->record.uid = then.uid;
		at->record.gid = then.gid;
		writer_raw(&xattrs, then.xattrs.data, then.xattrs.size);
		plan_set_xattrs(at, &xattrs);
		record_done(&then);
		err = plan_at(s->p, key_parent(at->key), &at);
	}
	return err;
}

/* Computes the extended attributes of a published file. An existing key keeps its attributes,
 * and a new key inherits the default ACL of its directory. */
static int swap_published_xattrs(struct swap *s, const struct change *at, const struct record *want,
				 struct writer *out)
{
	struct plan *p = s->p;
	uint32_t mode = want->mode;
	struct writer inherited = {0};
	struct span xattrs = at->record.xattrs;
	if (!at->live || !swap_keeps_xattrs(s, &at->record, want)) {
		struct change *parent;
		int err = plan_at(p, key_parent(at->key), &parent);
		if (err < 0)
			return err;
		acl_inherit(parent->record.xattrs, 0, &(uint32_t){mode}, &inherited);
		xattrs = (struct span){inherited.data, inherited.size};
	}
	if (!acl_chmod(xattrs, mode, out))
		writer_raw(out, xattrs.data, xattrs.size);
	writer_free(&inherited);
	return 0;
}

/* Plans the new blocks of a file that keeps its inode. */
static int swap_edit(struct swap *s, struct wanted *w, struct change *at, const struct record *want)
{
	struct record source = *want;
	bool changed;
	if (w->entry.source == TREE_BLOCKS) {
		source.key = w->entry.key;
		source.ino = s->draft->first_ino + w->first;
		source.stored.main = mvcc_revision(s->p->m);
	}
	w->content = malloc(want->size + 1);
	if (!w->content)
		abort();
	const struct command_range range = {.data = {w->content, want->size}};
	int err = plan_checked(s->p, (int)mvcc_read(s->p->m, &source, 0, w->content, want->size));
	const struct edit whole = {.truncate_to = 0, .ranges = &range, .count = 1};
	return err < 0 ? err : content_edit(s->p, at, &whole, &changed);
}

/* Builds the new record of a file, for the first of its names. */
static int swap_first_record(struct swap *s, struct wanted *w, struct change *at, struct record *r)
{
	const struct record *now = &at->record;
	int err = swap_record(s, w, r);
	if (err == 0 && w->fate == FATE_EDIT && content_blocks(now) + content_blocks(r) > 0)
		err = swap_edit(s, w, at, r);
	if (err < 0)
		return err;
	if (!s->draft->restores) {
		err = swap_published_xattrs(s, at, r, &at->xattrs);
		r->xattrs = (struct span){at->xattrs.data, at->xattrs.size};
	}
	r->ino = w->fate == FATE_NEW ? s->draft->first_ino + w->first : now->ino;
	r->nlink = w->fate != FATE_NEW ? now->nlink : S_ISDIR(r->mode) ? 2 : w->names;
	r->ctime_ns = plan_ctime(s->p, now->ctime_ns);
	r->rewritten = w->fate == FATE_ATTRIBUTES ? now->rewritten : mvcc_revision(s->p->m) + 1;
	/* A directory gets a new mtime, because its children may change in the same revision. */
	if (w->fate == FATE_ATTRIBUTES)
		r->mtime_ns = S_ISDIR(r->mode) ? r->ctime_ns : now->mtime_ns;
	return err;
}

static int swap_put(struct swap *s, struct wanted *w)
{
	struct plan *p = s->p;
	const struct wanted *first = &s->wanted[w->first];
	struct record r = {0};
	struct change *at;
	int err = plan_at(p, w->entry.key, &at);
	if (err < 0)
		return err;
	if (w == first) {
		err = swap_first_record(s, w, at, &r);
	} else {
		r = plan_find(p, first->entry.key)->record;
		/* The file's first hard link keeps ownership of the record's memory, and of the
		 * reference that protects the version from compaction. */
		r.memory = NULL;
		r.hold = NULL;
	}
	if (err == 0 && first->fate == FATE_NEW) {
		plan_note_link(p, &at->record, NULL);
		plan_unreserve(p, at->key);
		err = swap_touch_parent(p, at->key, S_ISDIR(r.mode) - change_is_dir(at));
	}
	s->outcome.changed += at->live;
	s->outcome.added += !at->live;
	r.created = at->record.created;
	r.version = at->record.version;
	/* The draft itself stores all hard links of the file, so plan_links must not. Clearing the
	 * record first stops plan_put from passing the file to plan_links. */
	record_done(&at->record);
	plan_put(p, at);
	at->record = r;
	at->live = true;
	at->created = first->fate == FATE_NEW;
	at->replaced = first->fate == FATE_EDIT;
	at->attributes = first->fate == FATE_ATTRIBUTES;
	return err;
}

/* Protects a key with a lease from deletion, although the draft lacks it. Its ancestors are
 * protected too, unless the draft replaces an ancestor with a file. */
static int swap_spare(struct swap *s, struct span key)
{
	const struct wanted *above = NULL;
	struct span top = key;
	if (!leases_has_key(s->p->leases, key))
		return 0;
	while (top.size > 0 && !above)
		above = swap_find(s, top = key_parent(top));
	if (above && !S_ISDIR(above->entry.mode))
		return 0;
	for (struct change *at; key.size > top.size; key = key_parent(key)) {
		int err = plan_at(s->p, key, &at);
		if (err < 0)
			return err;
		at->spared = true;
	}
	return 0;
}

static int swap_delete(struct swap *s, struct span key)
{
	struct change *at;
	int err = plan_at(s->p, key, &at);
	if (err < 0 || at->spared)
		return err;
	int32_t links = change_is_dir(at) ? -1 : 0;
	plan_note_link(s->p, &at->record, NULL);
	record_done(&at->record);
	at->live = false;
	at->action = CHANGE_DELETE;
	s->outcome.deleted++;
	return swap_touch_parent(s->p, key, links);
}

int swap_plan(struct swap *s, const struct command *c)
{
	struct reader unwanted = reader_over(s->unwanted.data, s->unwanted.size);
	int err = s->present == 0 && s->count > 0 ? swap_make_parents(s, c) : 0;
	for (uint32_t i = 0; i < s->count && err == 0; i++)
		if (s->wanted[s->wanted[i].first].fate != FATE_KEEP)
			err = swap_put(s, &s->wanted[i]);
	for (struct reader r = unwanted; reader_left(&r) > 0 && err == 0;)
		err = swap_spare(s, reader_bytes(&r, MVCC_KEY_MAX));
	while (reader_left(&unwanted) > 0 && err == 0)
		err = swap_delete(s, reader_bytes(&unwanted, MVCC_KEY_MAX));
	return err;
}
