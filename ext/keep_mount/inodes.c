/* inodes.c: records the inode table in shared memory, and restores it after a restart of the
 * daemon, so that the kernel's node ids stay valid. Each *_fields function both encodes and
 * decodes. The table's lock guards these records; files.c has the part that file.lock guards. */
#include "ext/keep_mount/internal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/moved_dirs.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* An inode that is decoded, and not in the table yet. */
struct decoded {
	struct inode *inode;
	uint64_t parent; /* The node id of the parent, or 0. */
	uint32_t uid;    /* The user who is charged for the inode. */
	bool rooted;     /* True if the parents are known to lead to the root. */
};

static bool has_file_state(const struct inode *n)
{
	return n->kind == INODE_FILE || n->kind == INODE_PAST;
}

static void shown_fields(struct fields *c, struct inode *n)
{
	FIELD(c, n->shown.mode);
	FIELD(c, n->shown.uid);
	FIELD(c, n->shown.gid);
}

static void dir_fields(struct fields *c, struct inode *n)
{
	FIELD(c, n->dir.found);
	FIELD(c, n->dir.unhashed);
	FIELD(c, n->dir.gone);
	FIELD(c, n->dir.moved_by);
	FIELD(c, n->dir.names_ns);
	FIELD(c, n->dir.expiring);
	FIELD_TIME(c, n->dir.left_ns);
	FIELD_TIME(c, n->dir.expired_ns);
	field_string(c, &n->dir.left_path, MVCC_KEY_MAX);
	shown_fields(c, n);
}

static void virtual_fields(struct fields *c, struct inode *n)
{
	field_string(c, &n->virt.key, MVCC_KEY_MAX);
	if (c->decodes && fields_check(c, n->virt.key))
		n->virt.key_size = strlen(n->virt.key);
	FIELD(c, n->virt.rev);
	FIELD(c, n->virt.via);
	FIELD(c, n->virt.shape);
	FIELD(c, n->virt.below);
	shown_fields(c, n);
	if (!c->decodes || reader_left(&c->in)) /* Release 0.9.0 does not record it. */
		FIELD(c, n->virt.is_now);
}

static void inode_fields(struct fields *c, struct decoded *d)
{
	struct inode *n = d->inode;

	FIELD(c, n->id);
	FIELD(c, n->generation);
	FIELD(c, n->kind);
	FIELD(c, n->type);
	FIELD(c, n->number);
	FIELD(c, n->ino);
	FIELD(c, n->lookups);
	FIELD(c, d->uid);
	FIELD(c, d->parent);
	if (d->parent)
		field_string(c, &n->name, NAME_MAX);
	FIELD_TIME(c, n->dentry.looked_up_ns);
	FIELD_TIME(c, n->dentry.named_ns);
	FIELD(c, n->dentry.named_revision);
	FIELD(c, n->dentry.name_hash);
	FIELD(c, n->dentry.named_linked);
	kept_permissions_fields(c, &n->cached.permissions);
	FIELD_TIME(c, n->cached.changed_ns);
	if (n->kind == INODE_DIR)
		dir_fields(c, n);
	else if (n->kind != INODE_FILE)
		virtual_fields(c, n);
	else if (c->decodes ? reader_left(&c->in) : n->names.size) /* Only -o inotify has names. */
		field_writer(c, &n->names, INODE_NAMES_BYTES_MAX);
	fields_check(c, n->kind <= INODE_CONTROL && n->id >> 32 != 0 && (!d->parent || n->name));
}

/* --- Recording --- */

/* Updates an inode's record after each change in the table, or deletes that of an unused inode. */
void kept_inode_observer(struct inodes *t, struct inode *n)
{
	struct fs *fs = (struct fs *)((char *)t - offsetof(struct fs, inodes));
	struct decoded d = {n, n->parent ? inode_id(t, n->parent) : 0, .uid = n->charged.uid};
	struct fields c;

	if (!n->lookups && !n->refs) {
		kept_delete(fs, KEPT_INODE, n->id);
		kept_delete(fs, KEPT_FILE, n->id);
		kept_file_forget(fs, n);
		return;
	}
	/* Restored times are shifted by now - alive_ns, so alive_ns must not precede them. */
	if (!fs->keep->slots_frozen && (n->dir.left_ns || n->cached.changed_ns))
		fs->keep->state->alive_ns = clock_mono_ns();
	fields_encode(&c);
	inode_fields(&c, &d);
	kept_put(fs, KEPT_INODE, n->id, &c);
}

static void inode_record(struct fs *fs, struct inode *n)
{
	pthread_mutex_lock(&fs->inodes.lock);
	inode_observe(&fs->inodes, n);
	pthread_mutex_unlock(&fs->inodes.lock);
}

/* Records an inode before a reply gives it to the kernel. Its file is recorded first. */
void kept_looked_up(struct fs *fs, struct inode *n)
{
	if (has_file_state(n)) {
		pthread_mutex_lock(&n->file.lock);
		if (!(n->recorded & RECORDED_FILE))
			kept_file_changed(fs, n);
		pthread_mutex_unlock(&n->file.lock);
	}
	inode_record(fs, n);
}

/* Returns a reference to the first inode in the slots from *index on, or NULL. */
static struct inode *inode_next(struct inodes *t, uint32_t *index)
{
	struct inode *n = NULL;

	pthread_mutex_lock(&t->lock);
	while (!n && *index < t->ids.count)
		n = t->ids.slots[(*index)++].object;
	if (n)
		n->refs++;
	pthread_mutex_unlock(&t->lock);
	return n;
}

void kept_inodes_record(struct fs *fs, void (*record_file)(struct fs *fs, struct inode *n))
{
	uint32_t index = 0;

	for (struct inode *n; (n = inode_next(&fs->inodes, &index)); inode_put(&fs->inodes, n)) {
		inode_record(fs, n);
		if (!has_file_state(n))
			continue;
		pthread_mutex_lock(&n->file.lock);
		record_file(fs, n);
		pthread_mutex_unlock(&n->file.lock);
	}
}

/* --- Restoring --- */

struct inode *kept_inode_find(struct fs *fs, uint64_t id)
{
	pthread_mutex_lock(&fs->inodes.lock);
	struct inode *n =
		id == FUSE_ROOT_ID ? &fs->inodes.root : node_ids_search(&fs->inodes.ids, id);
	pthread_mutex_unlock(&fs->inodes.lock);
	return n;
}

/* Decodes the inode of one slot, if there is one. Even a damaged inode can be freed afterwards. */
static bool inode_decode(struct fs *fs, uint32_t index, struct decoded *d)
{
	struct fields c;

	if (!kept_get(fs, KEPT_INODE, index, &c))
		return true;
	struct inode *n = d->inode = xcalloc(1, sizeof(*n));
	inode_fields(&c, d);
	bool valid = reader_done(&c.in) && (uint32_t)n->id == index;
	/* Subtract the lookups that the kernel forgot while no daemon was running. */
	uint64_t forgotten = atomic_exchange(&fs->keep->memory->forgotten[index], 0);
	n->lookups -= MIN(forgotten, n->lookups);
	if (!valid)
		n->id = UINT64_C(1) << 32 | index; /* Any valid id for this slot will do. */
	if (!has_file_state(n))
		return valid;
	file_init(&n->file, &(struct record){0}, 0);
	n->file.unlinked = true;
	/* The kernel never got an inode whose file has no record. */
	if (!kept_get(fs, KEPT_FILE, index, &c))
		n->lookups = 0;
	else if (kept_file_restore(fs, n, &c) != 0)
		valid = false;
	return valid;
}

/* Returns whether the parents of `d` are directories that lead to the root. */
static bool is_rooted(struct decoded *all, uint32_t count, struct decoded *d)
{
	for (uint32_t steps = 0; !d->rooted && d->parent != FUSE_ROOT_ID; steps++) {
		uint32_t index = (uint32_t)d->parent;
		const struct inode *parent = index < count ? all[index].inode : NULL;
		if (!parent || parent->id != d->parent || parent->kind != INODE_DIR ||
		    steps > count)
			return false;
		d = &all[index];
	}
	return true;
}

/* Links a directory or an uncommitted new file to its parent; other inodes have none. Returns false
 * if the recorded parents do not lead to the root. */
static bool restore_parent(struct fs *fs, struct decoded *all, uint32_t count, struct decoded *d)
{
	struct inode *n = d->inode;

	if (n->kind != INODE_DIR && (n->kind != INODE_FILE || n->file.version || n->file.unlinked))
		return true;
	d->rooted = n->name && is_rooted(all, count, d);
	if (d->rooted)
		n->parent = d->parent == FUSE_ROOT_ID ? &fs->inodes.root
						      : all[(uint32_t)d->parent].inode;
	else
		n->dir.found = false;
	return d->rooted;
}

int kept_inodes_restore(struct fs *fs)
{
	const struct shared_table *t = &fs->keep->records;
	uint32_t count = MAX(t->counts[KEPT_INODE], t->counts[KEPT_FILE]);
	struct decoded *all = xcalloc(count + 1, sizeof(*all));
	bool valid = true;

	for (uint32_t i = 0; i < count; i++)
		valid &= inode_decode(fs, i, &all[i]);
	for (uint32_t i = 0; i < count; i++) {
		if (!all[i].inode) {
			kept_delete(fs, KEPT_FILE, i);
			continue;
		}
		valid &= restore_parent(fs, all, count, &all[i]);
		inode_adopt(&fs->inodes, all[i].inode);
		inode_charge(&fs->inodes, all[i].inode, all[i].uid);
	}
	free(all);
	return valid ? 0 : -EBADMSG;
}

void kept_inodes_resume(struct fs *fs)
{
	uint32_t index = 0;

	for (struct inode *n; (n = inode_next(&fs->inodes, &index)); inode_put(&fs->inodes, n)) {
		if (n->kind != INODE_FILE)
			continue;
		pthread_mutex_lock(&n->file.lock);
		if (n->recorded & RECORDED_LOST)
			writeback_drop_at_restart(fs, n);
		else
			writeback_resume(fs, n, n->recorded & RECORDED_FAILED,
					 n->recorded & RECORDED_RETRIED);
		pthread_mutex_unlock(&n->file.lock);
	}
}

int64_t kept_inodes_last_named_ns(struct fs *fs)
{
	int64_t last_ns = 0;
	uint32_t index = 0;

	for (struct inode *n; (n = inode_next(&fs->inodes, &index)); inode_put(&fs->inodes, n))
		if (n->kind == INODE_FILE)
			last_ns = MAX(last_ns, n->dentry.named_ns);
	return last_ns;
}

void kept_inodes_release(struct fs *fs)
{
	uint32_t index = 0;

	for (struct inode *n; (n = inode_next(&fs->inodes, &index)); inode_put(&fs->inodes, n))
		inode_put(&fs->inodes, n); /* The reference from kept_inodes_restore. */
}

/* Invalidates the dentry of a moved directory's old name again, if the earlier daemon may not have
 * done so while connected. left_ns is cleared meanwhile, or dentry_inval_dir would skip it. */
static void expire_again(struct fs *fs, struct inode *n)
{
	int64_t left_ns = n->dir.left_ns;

	if (!atomic_exchange(&n->dir.expiring, 0) && n->dir.expired_ns < fs->keep->resumed_ns)
		return;
	n->dir.expired_ns = clock_mono_ns();
	n->dir.left_ns = 0;
	dentry_inval_dir(fs, n);
	n->dir.left_ns = left_ns;
}

/* Brings a restored file up to date: drops stale pages, and writes it back if it was closed. */
static void revalidate_file(struct fs *fs, struct inode *n)
{
	struct rev newest;

	pthread_mutex_lock(&n->file.lock);
	bool behind = n->file.version && (mvcc_locate_inode(fs->mvcc, n->ino, &newest) != 0 ||
					  newest.main != n->file.version);
	/* An open that has truncated the file runs again, and its writer is still to come. */
	bool closed = !n->open.writers && writeback_state_of(n) == WRITEBACK_DIRTY &&
		      !kept_is_being_opened(fs, n);
	/* A new file that was lost no longer needs the cluster's reservation of its name. */
	uint64_t unneeded = n->file.unlinked ? n->creation.reservation : 0;
	if (unneeded)
		n->creation.reservation = 0;
	if (n->recorded & RECORDED_STALE && n->type == S_IFREG &&
	    file_load_record(&n->file, fs->mvcc) == 0)
		page_inval(fs, n);
	if (!n->open.handles)
		file_unload(&n->file);
	pthread_mutex_unlock(&n->file.lock);
	page_inval_attr(fs, n);
	if (unneeded)
		writeback_release_name(fs, unneeded);
	if (behind)
		revalidate_inode(fs, n);
	if (closed)
		writeback_background(fs, n);
}

void keep_revalidate(struct fs *fs)
{
	struct inode **live;
	size_t count = inodes_live(&fs->inodes, &live);

	/* Requests that have waited in the kernel may have been checked by old permissions. */
	permission_forget(fs, &fs->inodes.root);
	for (size_t i = 0; i < count; i++) {
		if (live[i]->kind == INODE_FILE) {
			revalidate_file(fs, live[i]);
		} else {
			expire_again(fs, live[i]);
			revalidate_inode(fs, live[i]);
			/* The kernel may still have a moved directory under its old name. */
			if (live[i]->dir.left_ns)
				moved_dirs_add(fs, live[i]);
		}
		inode_put(&fs->inodes, live[i]);
	}
	free(live);
}
