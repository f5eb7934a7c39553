/* tree.c: plans a "swap", which replaces a directory tree with a draft (the tree prepared by a
 * publish or rollback). tree_diff.c has given each wanted entry a "fate": keep the file, change its
 * attributes, edit it in place, or create a new inode. Directories are planned before their
 * children. A draft that `restores` is a rollback or an undo. w->first is the index of a file's
 * first hard link, and w->names their number. */
#include "store/apply/tree.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/apply/content.h"
#include "store/command/acl.h"

#include <stdlib.h>

/* Plans new times and a new link count for the directory in which a key is added or deleted. Does
 * nothing if that directory is itself deleted, or replaced by a file. */
static int swap_touch_parent(struct plan *p, struct span key, int32_t links)
{
	struct change *parent;
	int err = plan_at(p, key_parent(key), &parent);
	if (err == 0 && parent->live && change_is_dir(parent))
		plan_touch(parent, links);
	return err;
}

/* Creates the missing parent directories of the tree that is being published or rolled back. A
 * rollback gives them their old owner and permissions, so that they protect the tree as before. */
static int swap_make_parents(struct swap *s, const struct command *c)
{
	struct change *at;
	int err = plan_make_parent(s->p, c, s->draft->path, &at);
	while (err == 0 && s->draft->restores && at->created) {
		struct record then = {0};
		struct writer xattrs = {0};
		if ((err = plan_check_read(
			     s->p, mvcc_get(s->p->m, at->key, s->draft->revision, &then))) < 0)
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
		xattrs = span_of_writer(&inherited);
	}
	if (!acl_chmod(xattrs, mode, out))
		writer_raw(out, xattrs.data, xattrs.size);
	writer_free(&inherited);
	return 0;
}

/* Plans to overwrite a large file in place, so that it keeps its inode. Uploaded content
 * (TREE_BLOCKS) is read from the inode number that the draft preallocated for the entry. */
static int swap_edit(struct swap *s, struct wanted *w, struct change *at, const struct record *want)
{
	struct record source = *want;
	bool changed;
	if (w->entry.source == TREE_BLOCKS) {
		source.key = w->entry.key;
		source.ino = s->draft->first_ino + w->first;
		source.stored.main = mvcc_revision(s->p->m);
	}
	w->content = xmalloc(want->size + 1);
	const struct command_range range = {.data = {w->content, want->size}};
	int err =
		plan_check_read(s->p, (int)mvcc_read(s->p->m, &source, 0, w->content, want->size));
	const struct edit whole = {.truncate_to = 0, .ranges = &range, .count = 1};
	return err < 0 ? err : content_edit(s->p, at, &whole, &changed);
}

/* Returns the mtime of a file that gets the record `want`. Programs such as BIND and make(1) ignore
 * new content unless its mtime is later than that of the old content, so a rollback, or a publish
 * of an older file, uses the current time. */
static int64_t swap_mtime(const struct swap *s, const struct command *c, const struct wanted *w,
			  int64_t old_ns, bool existed, const struct record *want)
{
	/* If only attributes change, a file keeps its mtime. A directory gets a new one, because
	 * its children may change in the same revision. */
	if (w->fate == FATE_ATTRIBUTES)
		return S_ISDIR(want->mode) ? want->ctime_ns : old_ns;
	/* Older commands must give the same result as in older releases. */
	if (c->format < MVCC_FORMAT_7)
		return want->mtime_ns;
	if (w->same_content)
		return old_ns;
	if (!s->draft->restores && (!existed || want->mtime_ns > old_ns))
		return want->mtime_ns;
	return plan_ctime(s->p, old_ns);
}

/* Builds the record of a file in the tree that is being published or restored. It runs once for
 * each file, and further hard links copy the result. */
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
		if (err == 0)
			err = tree_set_owner(&at->xattrs, swap_owner(s, w, now));
		if (!at->live && w->entry.owner.size == 0 && !s->rewrites_record)
			plan_recall_owner(s->p, at->key, r->mode, &at->xattrs);
		r->xattrs = span_of_writer(&at->xattrs);
	}
	r->ino = w->fate == FATE_NEW ? s->draft->first_ino + w->first : now->ino;
	r->flags |= w->fate != FATE_NEW ? now->flags & RECORD_DATABASE : 0;
	r->nlink = w->fate != FATE_NEW ? now->nlink : S_ISDIR(r->mode) ? 2 : w->names;
	r->ctime_ns = plan_ctime(s->p, now->ctime_ns);
	r->rewritten = w->fate == FATE_ATTRIBUTES ? now->rewritten : mvcc_revision(s->p->m) + 1;
	return err;
}

/* Plans to store one entry of the draft. `first` is the first hard link of the same file. */
static int swap_put(struct swap *s, const struct command *c, struct wanted *w)
{
	struct plan *p = s->p;
	const struct wanted *first = &s->wanted[w->first];
	struct record r = {0};
	struct change *at;
	int err = plan_at(p, w->entry.key, &at);
	if (err < 0)
		return err;
	if (w == first) {
		const int64_t old_ns = at->record.mtime_ns;
		err = swap_first_record(s, w, at, &r);
		r.mtime_ns = swap_mtime(s, c, w, old_ns, at->live, &r);
	} else {
		ASSERT(first < w);
		r = plan_find(p, first->entry.key)->record;
		/* A shallow copy of the first link's record, which still owns the memory and the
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
	r.lease = at->record.lease;
	/* A swap stores each hard link itself. Clear the old record, so that plan_put sees no link
	 * count and plan_links does not store the links again. */
	record_done(&at->record);
	plan_put(p, at);
	at->record = r;
	at->live = true;
	at->created = first->fate == FATE_NEW;
	at->replaced = first->fate == FATE_EDIT;
	at->attributes = first->fate == FATE_ATTRIBUTES;
	return err;
}

/* Keeps `tallyctl publish` and `rollback` from deleting a key that is attached to a lease, although
 * the new tree lacks the key. Its parent directories stay too. */
static int swap_keep_leased(struct swap *s, struct span key)
{
	const struct wanted *above = NULL;
	struct span top = key;
	if (!leases_has_key(s->p->leases, key))
		return 0;
	while (top.size > 0 && !above)
		above = swap_find(s, top = key_parent(top));
	/* The key can't stay if the draft replaces one of its ancestors with a file. */
	if (above && !S_ISDIR(above->entry.mode) && !swap_leaves(s, above))
		return 0;
	for (struct change *at; key.size > top.size; key = key_parent(key)) {
		int err = plan_at(s->p, key, &at);
		if (err < 0)
			return err;
		at->exempt = true;
	}
	return 0;
}

/* Plans to delete a key that the draft lacks, unless a lease protects it (swap_keep_leased). */
static int swap_delete(struct swap *s, struct span key)
{
	struct change *at;
	int err = plan_at(s->p, key, &at);
	if (err < 0 || at->exempt)
		return err;
	ASSERT(at->action != CHANGE_PUT);
	int32_t links = change_is_dir(at) ? -1 : 0;
	plan_note_link(s->p, &at->record, NULL);
	record_done(&at->record);
	at->live = false;
	at->action = CHANGE_DELETE;
	s->outcome.deleted++;
	return swap_touch_parent(s->p, key, links);
}

/* Plans the puts first, then marks the keys that leases protect, and deletes the other ones that
 * the draft lacks. s->present is 0 if the tree does not exist yet. */
int swap_plan(struct swap *s, const struct command *c)
{
	struct reader unwanted = reader_over(s->unwanted.data, s->unwanted.size);
	int err = s->present == 0 && s->puts ? swap_make_parents(s, c) : 0;
	for (uint32_t i = 0; i < s->count && err == 0; i++)
		if (s->wanted[s->wanted[i].first].fate != FATE_KEEP)
			err = swap_put(s, c, &s->wanted[i]);
	for (struct reader r = unwanted; reader_left(&r) > 0 && err == 0;)
		err = swap_keep_leased(s, reader_bytes(&r, MVCC_KEY_MAX));
	while (reader_left(&unwanted) > 0 && err == 0)
		err = swap_delete(s, reader_bytes(&unwanted, MVCC_KEY_MAX));
	return err;
}
