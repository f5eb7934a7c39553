/* tree_diff.c: compares a draft (the tree prepared by a publish or rollback) with the present tree,
 * and copies the old content that new inodes need. `now` is a present record, and `want` the
 * draft's. A file's "fate" is to be kept, get new attributes, be edited in place, or get a new
 * inode. w->first is the index of its first hard link, and w->names their number. A draft that
 * `restores` is a rollback or an undo. */
#include "store/apply/content.h"
#include "store/apply/tree.h"
#include "store/command/acl.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

/* To find the unchanged files in a new tree, one command compares at most this many bytes of large
 * files. The remaining files are treated as changed. */
#define COMPARE_BYTES_MAX (128u << 20)
/* A rollback copies the content of old files in several commands, and these values limit the bytes
 * for each command. Each command compares all keys again, so a tree with many keys gets fewer and
 * larger commands. */
#define COPY_BYTES_MIN (8u << 20)
#define COPY_BYTES_PER_KEY UINT64_C(2048)
#define COPY_BYTES_MAX (64u << 20)
/* When a tree is replaced, a file can keep its inode only if its new content is in memory all at
 * once. These values limit that memory, for one file and for the whole tree. */
#define EDIT_FILE_BYTES_MAX (1u << 20)
#define EDIT_BYTES_MAX (16u << 20)

/* Returns the bytes of live data to count for one key. A file's size is divided equally among its
 * hard links, whose number is `names`. */
static int64_t diff_live_bytes(const struct record *r, uint32_t names)
{
	return MVCC_KEY_COST + (S_ISREG(r->mode) && names > 0 ? (int64_t)(r->size / names) : 0);
}

int swap_diff_present(void *swap, const struct record *r)
{
	struct swap *s = swap;
	s->present++;
	bool wanted = swap_find(s, r->key);
	if (wanted || !leases_has_key(s->p->leases, r->key))
		s->growth -= diff_live_bytes(r, r->nlink);
	if (!wanted) {
		writer_bytes(&s->unwanted, r->key.data, r->key.size);
		s->records_bytes += DRAFT_KEY_COST + r->key.size;
	}
	return 0;
}

/* Adds the space needed to restore one key of the current tree after the swap. A file's blocks
 * count once for each hard link, which overestimates safely. */
static int diff_undo_cost(void *ctx, const struct record *r)
{
	struct swap *s = ctx;
	const struct wanted *w = swap_find(s, r->key);
	enum fate fate = w ? s->wanted[w->first].fate : FATE_NEW;
	if (fate != FATE_KEEP)
		s->undo_records_bytes +=
			DRAFT_KEY_COST + r->key.size + r->data.size + r->xattrs.size;
	if (fate == FATE_EDIT || fate == FATE_NEW)
		s->undo_blocks_bytes += content_blocks(r) > 0 ? r->size : 0;
	return 0;
}

int swap_diff_undo(struct swap *s)
{
	return plan_check_read(s->p, tree_each(s->p->m, s->draft->path, (struct span){0},
					       MVCC_NEWEST, diff_undo_cost, s));
}

/* Reads one block of a file. A disk error sets p->broken, which diff_file checks at its end. */
static struct span diff_read_block(struct swap *s, const struct record *r, uint64_t number,
				   uint8_t *block)
{
	int size = plan_check_read(s->p, (int)mvcc_read(s->p->m, r, number * MVCC_BLOCK_BYTES,
							block, MVCC_BLOCK_BYTES));
	return (struct span){block, size > 0 ? (size_t)size : 0};
}

/* Returns true if the content is known to be equal. An uploaded large file (want->ino is 0) counts
 * as different. `rewritten` is the revision of a file's last change other than an append. */
static bool has_same_content(struct swap *s, const struct record *now, const struct record *want)
{
	uint8_t a[MVCC_BLOCK_BYTES], b[MVCC_BLOCK_BYTES];
	if (content_blocks(now) == 0 && content_blocks(want) == 0)
		return now->rdev == want->rdev && span_equal(now->data, want->data);
	if (now->size != want->size || want->ino == 0)
		return false;
	if (now->ino == want->ino && (now->stored.main == want->stored.main ||
				      (now->rewritten > 0 && now->rewritten == want->rewritten)))
		return true;
	for (uint64_t i = 0; i < content_blocks(want); i++) {
		if (s->compared_bytes > COMPARE_BYTES_MAX)
			return false;
		const struct span block = diff_read_block(s, now, i, a);
		s->compared_bytes += block.size;
		if (!span_equal(block, diff_read_block(s, want, i, b)))
			return false;
	}
	return true;
}

/* Returns true if the existing file has the same hard links inside the replaced directory as the
 * new tree gives it. */
static bool has_same_names(struct swap *s, const struct wanted *w, const struct record *now)
{
	struct mvcc_list list = {0};
	uint32_t inside = 0, wanted = 0;
	if (S_ISDIR(now->mode) || now->nlink == 1)
		return w->names == 1;
	plan_check_read(s->p, mvcc_names_of(s->p->m, now->ino, &list));
	for (size_t i = 0; i < list.count; i++) {
		const struct span key = {list.names[i].name, strlen(list.names[i].name)};
		const struct wanted *other = swap_find(s, key);
		inside += tree_has(s->draft->path, key);
		wanted += other && other->first == w->first;
	}
	mvcc_list_done(&list);
	return inside == w->names && wanted == w->names;
}

/* Returns true if the mode has all the permission `bits`, and the file has no ACL that could deny
 * them to some user. */
static bool is_open_to_all(uint32_t mode, struct span xattrs, uint32_t bits)
{
	return (mode & bits) == bits && acl_access(xattrs).size == 0;
}

/* Returns true if all users will be able to search all ancestors of the key. */
static bool ancestors_are_public(struct swap *s, struct span key)
{
	const struct wanted *parent = key.size > 0 ? swap_find(s, key_parent(key)) : NULL;
	struct change *at;
	if (parent)
		return parent->public;
	while (key.size > 0)
		if (plan_at(s->p, key = key_parent(key), &at) < 0 ||
		    !is_open_to_all(at->record.mode, at->record.xattrs, S_IXGRP | S_IXOTH))
			return false;
	return true;
}

/* Returns true if a file may keep its inode for new content. Open descriptors would see that
 * content unchecked, so all users must be able to read the file, and its permissions must not
 * change. */
static bool may_edit(struct swap *s, const struct wanted *w, const struct record *now,
		     const struct record *want)
{
	bool same = now->mode == want->mode && now->uid == want->uid && now->gid == want->gid;
	bool public = is_open_to_all(now->mode, now->xattrs, S_IRGRP | S_IROTH) &&
		      acl_access(want->xattrs).size == 0;
	return s->p->bare || (same && public && ancestors_are_public(s, w->entry.key));
}

/* Returns true if a file with the wanted content may keep its inode for new attributes. A user may
 * have planted the file, and still hold it open. That user must not get hold of the restored or
 * published file. */
static bool may_change_attributes(const struct swap *s, const struct record *now,
				  const struct record *want)
{
	bool other_file = s->draft->restores && now->ino != want->ino;
	bool other_writers =
		(now->uid != 0 && now->uid != want->uid) || now->mode & (S_IWGRP | S_IWOTH);
	return s->p->bare || S_ISDIR(now->mode) || !(other_file || other_writers);
}

/* Returns the owner name (an xattr) for a published file: the entry's, or else the present one. But
 * 0.8.0 lists owners in a separate file instead (s->rewrites_record). The xattr of each file that
 * it edits would hide that list, so it goes. After a chown, only the mtime shows the edit. */
struct span swap_owner(const struct swap *s, const struct wanted *w, const struct record *now)
{
	const bool in_record = s->rewrites_record && w->entry.mtime_ns != now->mtime_ns;
	return w->entry.owner.size > 0 || in_record ? w->entry.owner : tree_owner(now->xattrs);
}

/* Chooses the smallest safe change that turns the existing file into the wanted one. */
static enum fate choose_fate(struct swap *s, struct wanted *w, const struct record *now,
			     const struct record *want)
{
	if (((now->mode ^ want->mode) & S_IFMT) || !has_same_names(s, w, now))
		return FATE_NEW;
	if (leases_has_key(s->p->leases, w->entry.key)) /* A leased key is never overwritten. */
		return FATE_KEEP;
	w->same_content = has_same_content(s, now, want);
	bool xattrs = s->draft->restores
			      ? span_equal(now->xattrs, want->xattrs)
			      : span_equal(tree_owner(now->xattrs), swap_owner(s, w, now));
	if (w->same_content && xattrs && now->mode == want->mode && now->uid == want->uid &&
	    now->gid == want->gid)
		return FATE_KEEP;
	/* If the file also has hard links outside the replaced tree, those must not change. So the
	 * name inside the tree gets a new inode. */
	if (!S_ISDIR(now->mode) && now->nlink != w->names)
		return FATE_NEW;
	if (w->same_content)
		return may_change_attributes(s, now, want) ? FATE_ATTRIBUTES : FATE_NEW;
	if (!may_edit(s, w, now, want))
		return FATE_NEW;
	uint64_t bytes = content_blocks(want) * MVCC_BLOCK_BYTES;
	if (!S_ISREG(now->mode) || now->size > EDIT_FILE_BYTES_MAX ||
	    want->size > EDIT_FILE_BYTES_MAX || s->edited_bytes + bytes > EDIT_BYTES_MAX)
		return FATE_NEW;
	s->edited_bytes += bytes;
	return FATE_EDIT;
}

/* Checks that all content blocks of a file in the new tree have been stored. If the file comes from
 * an old revision, copies the missing blocks from there, up to the limit for one command. */
static int diff_blocks(struct swap *s, const struct wanted *w, const struct record *want)
{
	uint8_t block[MVCC_BLOCK_BYTES];
	uint32_t there = 0;
	uint64_t needed = content_blocks(want);
	int err = plan_check_read(s->p,
				  mvcc_count_orphan_blocks(s->p->m, s->draft->first_ino + w->first,
							   (uint32_t)needed + 1, &there));
	if (err < 0 || there == needed)
		return err;
	if (there > needed || w->entry.source != TREE_PAST)
		return -EINVAL;
	s->outcome.left_bytes += want->size - (uint64_t)there * MVCC_BLOCK_BYTES;
	uint64_t budget = MIN(COPY_BYTES_MIN + COPY_BYTES_PER_KEY * MAX(s->count, s->present),
			      COPY_BYTES_MAX);
	for (; there < needed && s->copied_bytes < budget; there++) {
		const struct draft_block b = {w->first, there,
					      diff_read_block(s, want, there, block)};
		draft_block_encode(&s->blocks, &b);
		s->copied_bytes += b.data.size;
	}
	return 0;
}

/* Returns the size of the extended attributes that a new subdirectory of `dir` inherits. */
static uint32_t inherited_size(const struct record *dir)
{
	struct writer xattrs = {0};
	acl_inherit(dir->xattrs, 0, &(uint32_t){S_IFDIR | 0777}, &xattrs);
	uint32_t bytes = (uint32_t)xattrs.size;
	writer_free(&xattrs);
	return bytes;
}

/* Returns the size of the extended attributes that a key inherits from its nearest ancestor, in
 * the draft or in the store. */
static uint32_t inherited_size_above(struct swap *s, struct span key)
{
	const struct wanted *parent = swap_find(s, key_parent(key));
	struct change *at;
	if (parent)
		return parent->inherited_bytes;
	while (key.size > 0 && plan_at(s->p, key = key_parent(key), &at) == 0)
		if (at->live)
			return inherited_size(&at->record);
	return 0;
}

bool swap_keeps_xattrs(const struct swap *s, const struct record *now, const struct record *want)
{
	bool foreign = now->ino != MVCC_ROOT_INO && now->uid != 0 && now->uid != want->uid;
	return ((now->mode ^ want->mode) & S_IFMT) == 0 && (!foreign || s->p->bare);
}

/* Returns the most bytes of extended attributes that a file will have after `tallyctl publish`. It
 * either keeps those of its current record `now`, or inherits its directory's default ACL. `now` is
 * zeroed if the file is new. */
static size_t diff_published_xattrs(struct swap *s, struct wanted *w, const struct record *now,
				    const struct record *want)
{
	bool keeps = swap_keeps_xattrs(s, now, want);
	w->inherited_bytes = keeps ? inherited_size(now) : inherited_size_above(s, w->entry.key);
	const size_t owner = swap_owner(s, w, now).size;
	return (keeps ? now->xattrs.size : w->inherited_bytes) +
	       (owner > 0 ? 2 * sizeof(uint32_t) + strlen(TREE_OWNER) + owner : 0);
}

/* Decides the fate of one file of the draft, and adds the space that it needs to the totals. */
static int diff_file(struct swap *s, struct wanted *w)
{
	struct record now = {0}, want = {0};
	int err = swap_record(s, w, &want);
	if (err < 0)
		return err;
	bool there = plan_check_read(s->p, mvcc_get(s->p->m, w->entry.key, MVCC_NEWEST, &now)) == 0;
	if (S_ISDIR(want.mode))
		w->public = is_open_to_all(want.mode, s->draft->restores ? want.xattrs : now.xattrs,
					   S_IXGRP | S_IXOTH) &&
			    ancestors_are_public(s, w->entry.key);
	w->fate = there ? choose_fate(s, w, &now, &want) : FATE_NEW;
	s->growth += w->names * diff_live_bytes(&want, w->fate == FATE_NEW ? w->names : now.nlink);
	size_t xattrs_bytes =
		s->draft->restores ? want.xattrs.size : diff_published_xattrs(s, w, &now, &want);
	s->puts |= w->fate != FATE_KEEP;
	s->undo_records_bytes += there ? 0 : w->names * (DRAFT_KEY_COST + w->entry.key.size);
	if (w->fate != FATE_KEEP)
		s->records_bytes += w->names * (DRAFT_KEY_COST + w->entry.key.size +
						want.data.size + xattrs_bytes);
	if (w->fate == FATE_NEW || w->entry.source == TREE_BLOCKS)
		err = diff_blocks(s, w, &want);
	record_done(&now);
	record_done(&want);
	return s->p->broken ? -EIO : err;
}

/* Adds back the size of a file that is skipped due to a lease; swap_diff_present deducted it. */
static int count_skipped_file(struct swap *s, const struct wanted *w)
{
	struct record now = {0};
	if (plan_check_read(s->p, mvcc_get(s->p->m, w->entry.key, MVCC_NEWEST, &now)) == 0)
		s->growth += diff_live_bytes(&now, now.nlink);
	record_done(&now);
	return s->p->broken ? -EIO : 0;
}

int swap_diff(struct swap *s)
{
	int err = 0;
	if (!s->draft->by_name)
		err = plan_check_read(s->p, tree_each(s->p->m, s->draft->path, (struct span){0},
						      MVCC_NEWEST, swap_diff_present, s));
	if (err == 0 && !s->p->before_format_5)
		swap_leave_leased(s);
	for (uint32_t i = 0; i < s->count && err == 0; i++) {
		if (swap_leaves(s, &s->wanted[i]))
			err = count_skipped_file(s, &s->wanted[i]);
		else if (s->wanted[i].first == i)
			err = diff_file(s, &s->wanted[i]);
	}
	return err;
}
