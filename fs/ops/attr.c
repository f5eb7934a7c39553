/* attr.c: GETATTR, SETATTR, READLINK and STATFS. An attribute change is either its own command, or
 * "joins" the file's pending (buffered) content and is committed by the same writeback. A file
 * whose `version` is 0 is new, and not in the store yet. Functions that take (rq, error) are steps
 * of an asynchronous request, and `error` is the previous step's result. The fence_ calls fail a
 * change whose file lock was lost. KEEP records a change for a restarted daemon. */
#include "fs/ops/ops.h"

#include "fs/cache/entry.h"
#include "fs/cache/last_lookup.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/fuse/handle.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/ops/directory.h"
#include "fs/leased/leased_file.h"
#include "fs/locks/fence.h"
#include "fs/renamed/stale_name.h"
#include "fs/writeback/direct_read.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/virtual/control.h"
#include "fs/virtual/watch_file.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define STATFS_BLOCK 4096u
/* How long the kernel may cache the attributes of a file version that a newer one has replaced. It
 * is short, so that a bind mount of the file sees the next version. It also applies to a shrunk
 * inode, whose attributes are not invalidated when a newer version comes. */
#define SUPERSEDED_SECONDS 1.0

/* --- reading attributes --- */

/* Reads a directory's attributes. A removed directory shows its last known permissions, and no
 * links. The kernel does not repeat fstat(2), so a stale name never gives ESTALE here. */
static int stat_dir(struct request *rq, struct stat *st)
{
	struct inode *n = rq->inode;
	struct record r = {0};
	int error = entry_get(rq->fs, n, NULL, &r); /* No name: the directory itself. */

	inode_note_reached(n, rq->pid);
	if (error == -ENOENT) {
		*st = (struct stat){.st_ino = n->ino,
				    .st_mode = S_IFDIR | n->shown.mode,
				    .st_uid = n->shown.uid,
				    .st_gid = n->shown.gid};
		return 0;
	}
	if (!error) {
		permission_note_sent(rq->fs, n, &r);
		entry_stat_dir(n, &r, st);
	}
	record_done(&r);
	return error;
}

static void stat_file(struct inode *n, struct stat *st)
{
	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, st);
	pthread_mutex_unlock(&n->file.lock);
}

/* Replies with rq->reply.attr, and chooses how long the kernel may cache these attributes. */
static void reply_file_attr(struct request *rq, int error)
{
	if (error) {
		request_reply(rq, error);
		return;
	}
	/* With O_DIRECT, nothing is cached, so that each read sees whether the file has grown. */
	if (rq->inode->open.direct_handles)
		request_attr(rq, &rq->reply.attr, 0);
	else if (rq->inode->version.superseded || rq->inode->version.shrunk)
		request_attr(rq, &rq->reply.attr, SUPERSEDED_SECONDS);
	else
		request_attr(rq, &rq->reply.attr, ATTR_DAY_SECONDS);
}

/* Replies with a directory's attributes, and lets the kernel cache them if that is safe. */
static void getattr_dir(struct request *rq)
{
	struct stat st;
	bool cached = page_inval_attr_may_cache(rq->fs, rq->inode);
	/* The root stays accessible when the store is unreadable, because users need @status to
	 * learn the reason. */
	int error = rq->inode == &rq->fs->inodes.root ? 0 : store_readable(rq->fs->store);

	if (!error)
		error = stat_dir(rq, &st);
	if (error)
		request_reply(rq, error);
	else
		request_attr(rq, &st, cached ? ATTR_DAY_SECONDS : 0);
}

/* Handles stat(2). A file's reply waits for any page invalidation, so size and pages agree. */
void op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	if (stale_dir_refuses(req, ino)) /* It has replied ESTALE for an outdated path. */
		return;
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);
	struct inode *n = inode_of(fs, ino);
	struct stat st;

	rq->inode = n;
	switch (n->kind) {
	case INODE_FILE:
		revalidate_catch_up(fs, n, fs->config.linearizable && !last_lookup_counts(rq));
		rq->handle = file ? handle_of(fs, file) : NULL;
		/* A daemon restart can lose an inode's version while the kernel has its name
		 * cached. ESTALE forces a new lookup. The empty struct refusal names no file,
		 * because no later request of a stat(2) would clear it again. */
		if (!n->file.version && entry_may_be_cached(rq, n))
			request_reply(rq, retry_refuse(fs, rq->pid, (struct refusal){0}));
		else if (rq->handle && rq->handle->direct)
			direct_read_size(rq, reply_file_attr);
		else
			page_inval_await(rq, n, reply_file_attr);
		break;
	case INODE_DIR:
		getattr_dir(rq);
		break;
	case INODE_PAST:
		stat_file(n, &st);
		request_attr(rq, &st, ATTR_FOREVER_SECONDS);
		break;
	case INODE_VERSIONS:
		attr_synthetic(n->number, S_IFDIR | 0555, &st);
		request_attr(rq, &st, 0);
		break;
	case INODE_CONTROL:
		if (n->virt.shape == PATH_WATCH)
			watch_file_getattr(rq);
		else if (n->virt.shape == PATH_LEASE)
			leased_file_getattr(rq);
		else
			control_getattr(rq, file ? handle_of(fs, file) : NULL);
		break;
	}
}

/* --- setting attributes --- */

static void setattr_reply(struct request *rq, int error)
{
	rq->inode->version.setattr_ns = rq->arrived_ns; /* A late reply can reset the size. */
	if (error)
		request_reply(rq, error);
	else
		page_inval_await(rq, rq->inode, reply_file_attr);
}

/* Returns the attribute change that the request asks for, with the user who makes it. */
static struct attr_change requested_attr_change(const struct request *rq)
{
	struct attr_change a = attr_change_from(&rq->setattr.attr, rq->setattr.to_set);

	a.setter = rq->uid;
	if (rq->uid)
		a.cached = permission_cached(rq->fs, rq->inode, PERMISSION_EVER_NS);
	return a;
}

/* Handles a SETATTR on a file that was replaced or deleted after the lookup. The change counts as
 * made just before the deletion, so it affects only this in-memory inode and not the store. */
static void setattr_deleted(struct request *rq)
{
	struct inode *n = rq->inode;
	struct attr_change a = requested_attr_change(rq);
	struct stat st;

	revalidate_names(rq->fs, n->ino);
	/* The state machine never sees this change, so permissions are checked here. They still
	 * matter, because a deleted file can be executed. */
	int error = permission_check_setattr(rq, n, &a);
	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, &st);
	bool setuid = a.mode & S_ISUID && rq->uid != 0 && rq->uid != st.st_uid;
	bool setgid = a.mode & S_ISGID && !caller_in_group(fuse_req_ctx(rq->req), st.st_gid);
	if (a.mask & SET_MODE && (setuid || setgid))
		error = -EPERM;
	if (!error)
		file_set_attr(&n->file, &a);
	pthread_mutex_unlock(&n->file.lock);
	setattr_reply(rq, error);
}

/* Replies once the cluster has answered a SETATTR command, and updates the cached attributes. */
static void setattr_done(struct request *rq, int error)
{
	if (error == -ESTALE && revalidate_is_deleted(rq->fs, rq->inode)) { /* Deleted meanwhile. */
		setattr_deleted(rq);
		return;
	}
	if (error == -ESTALE && rq->inode->kind == INODE_DIR && !entry_ino(rq->fs, rq->inode, NULL))
		error = -ENOENT;
	/* The kernel may send a SETATTR without attributes before a write. The state machine
	 * refuses it if the caller no longer owns the file. Such a caller may still write through
	 * an open descriptor, so the refusal is ignored. */
	if (error == -EPERM && rq->inode->open.writers &&
	    attr_change_from(&rq->setattr.attr, rq->setattr.to_set).mask == 0) {
		setattr_reply(rq, 0);
		return;
	}
	if (error) {
		request_reply(rq, error);
	} else if (rq->inode->kind == INODE_FILE) {
		revalidate_made_here(rq->fs, rq->inode, &rq->op.result.attr);
		file_keep_ctime(&rq->inode->file, rq->op.result.attr.ctime_ns);
		setattr_reply(rq, 0);
	} else {
		permission_set_here(rq->fs, rq->inode, &rq->op.result.attr);
		entry_stat_dir(rq->inode, &rq->op.result.attr, &rq->reply.attr);
		/* For the root directory, the kernel must not cache the attributes in a SETATTR
		 * reply. It may cache them only from a GETATTR (page_inval.h explains the race). */
		bool uncached =
			rq->inode == &rq->fs->inodes.root || page_inval_attr_is_paused(rq->inode);
		request_attr(rq, &rq->reply.attr, uncached ? 0 : ATTR_DAY_SECONDS);
	}
}

/* Adjusts the file's uncommitted attribute changes so that their writeback will not undo the
 * SETATTR `c`. Flags a chown by an "outsider" to the group of a set-group-ID file. The caller holds
 * n->file.lock. */
static void setattr_prepare(struct request *rq, const struct attr_change *a, struct command *c)
{
	struct file *f = &rq->inode->file;
	bool chowns = a->mask == 0 || a->mask & (SET_UID | SET_GID); /* 0 is chown(-1, -1). */
	struct stat st;

	file_stat(f, &st);
	c->checks.outsider = chowns && st.st_mode & S_ISGID &&
			     !caller_in_group(fuse_req_ctx(rq->req), st.st_gid);
	file_override_attr(f, a);
}

/* Submits a SETATTR command. It first waits for a writeback in flight, which may set the same
 * attributes: two commands can be applied in either order. */
static void setattr_submit(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct command c = request_command(rq, COMMAND_SETATTR);
	struct attr_change a = requested_attr_change(rq);

	/* Preparing the SETATTR command alters the file's pending attributes. So a read-only store,
	 * which would reject the command, is detected first. */
	if (!error)
		error = store_writable(rq->fs->store);
	if (!error)
		error = fence_attributes(rq->fs, n, rq->uid, rq->pid, &c.checks.fence);
	if (error) {
		request_reply(rq, error);
		return;
	}
	if (n->kind == INODE_FILE) {
		pthread_mutex_lock(&n->file.lock);
		bool waits = writeback_in_flight(n);
		if (!waits)
			setattr_prepare(rq, &a, &c);
		pthread_mutex_unlock(&n->file.lock);
		if (waits) {
			writeback_await(rq, setattr_submit);
			return;
		}
	}
	c.ino = rq->inode->ino;
	attr_change_command(&a, &c);
	permission_attach_target(rq, n, &c);
	request_submit(rq, &c, setattr_done);
}

/* Replies to a truncation without waiting for page invalidation, because the kernel blocks writes
 * of mapped pages until this reply. It assumes the requested size, and drops the pages itself. */
static void truncate_reply(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct stat st;

	if (error) {
		pthread_mutex_lock(&n->file.lock);
		writeback_drop_truncation(rq->fs, n, error);
		pthread_mutex_unlock(&n->file.lock);
		request_reply(rq, error);
		return;
	}
	stat_file(n, &st);
	st.st_size = rq->setattr.attr.st_size;
	request_attr(rq, &st, ATTR_DAY_SECONDS);
}

/* Returns whether a later close will commit this truncate(2): the caller has the file open for
 * writing, or a writer has emptied it and is refilling it. The caller holds the file.lock. */
static bool truncation_joins_save(const struct request *rq)
{
	const struct inode *n = rq->inode;

	return handle_others_write(n, NULL) &&
	       (writeback_emptied_ns(n) || handle_writes(n, rq->pid, rq->uid));
}

/* Records a truncation as a pending change of the content. No close follows truncate(2), so it is
 * written back immediately unless a writer's close will do that. It first waits for a writeback in
 * flight, which may reveal appends by other machines. */
static void truncate_file(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	struct handle *h = rq->handle;
	uint64_t size = (uint64_t)rq->setattr.attr.st_size;

	if (!error && !h)
		error = permission_check_file(rq, n, W_OK);
	if (error) {
		request_reply(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	if (writeback_in_flight(n)) {
		pthread_mutex_unlock(&n->file.lock);
		writeback_await(rq, truncate_file);
		return;
	}
	error = fence_write(fs, n, h, rq->uid, rq->pid);
	if (!error)
		error = handle_admit(fs, h, &n->file, rq->uid, size, 0);
	if (!error)
		revalidate_before_truncation(fs, n, size);
	bool shrinks = size == 0 || size < file_size(&n->file);
	if (!error) {
		permission_before_write(fs, n, fuse_req_ctx(rq->req));
		error = file_truncate(&n->file, size, rq->uid);
	}
	if (!error && h) {
		h->may_end_empty = true; /* The next close commits this even without data. */
		if (size == 0 && !h->appends)
			writeback_begin_replacing(fs, h, rq->pid);
		KEEP(fs, handle_changed, fs, h);
	}
	if (!error && shrinks)
		writeback_note_truncation(n, !h || h->appends);
	if (!error)
		writeback_note_change(fs, n, h, rq->uid);
	bool writes_back = !error && !h && !truncation_joins_save(rq);
	pthread_mutex_unlock(&n->file.lock);
	/* The file is already truncated, so a signal must not fail the call with EINTR. */
	rq->wait.uninterruptible = true;
	if (writes_back)
		writeback_start(rq, truncate_reply);
	else
		truncate_reply(rq, error);
}

static void truncate_by_path(struct request *rq, int error)
{
	if (!error)
		error = store_writable(rq->fs->store);
	if (error)
		request_reply(rq, error);
	else
		writeback_before_truncation(rq, truncate_file);
}

/* Returns whether this user's attribute change may be merged into the file's uncommitted attribute
 * changes. The state machine checks the merged changes against the rights of one user, and accepts
 * all or none. */
static bool may_join_pending_attr(const struct attr_change *pending, uint32_t uid)
{
	return pending->setter == uid || (!pending->setter && !(pending->mask & SET_PERMISSIONS));
}

/* Returns whether an attribute change is written back together with the file's uncommitted content.
 * It is if the caller is writing the file, as cp -p and touch do. It also is for a new or deleted
 * file, which has no record to change. *own tells whether the caller is a writer. The caller holds
 * n->file.lock. */
static bool joins_content(const struct request *rq, bool *own)
{
	const struct inode *n = rq->inode;
	const struct file *f = &n->file;

	*own = n->open.writers && handle_writes(n, rq->pid, rq->uid);
	if (f->unlinked || !f->version)
		return true;
	bool alone = may_join_pending_attr(&f->attr, rq->uid) &&
		     may_join_pending_attr(&f->sent_attr, rq->uid);
	return *own && alone && (writeback_in_flight(n) || file_pending(f));
}

/* The ways in which an attribute change reaches the store while the file has pending content. */
enum route {
	/* The attribute change sets only times, or concerns a file that other machines can't see.
	 * It is written back with the file's content at close(2). */
	ROUTE_CLOSE,
	/* The attribute change gives no user new access to the file's old content in the store. So
	 * it is sent at once as its own command, ahead of the pending content. */
	ROUTE_AHEAD,
	/* The attribute change is written back now, in one command with the pending content. */
	ROUTE_NOW,
	/* The change would give more users access to the old content in the store, so the new
	 * content is committed first. */
	ROUTE_AFTER
};

static bool changes_owner(const struct record *now, const struct attr_change *a)
{
	return (a->mask & SET_UID && a->uid != now->uid) ||
	       (a->mask & SET_GID && a->gid != now->gid);
}

/* Chooses when to commit the attribute change `a` of a file whose writer has uncommitted content.
 * `now` is the record in the store. `exposes` is true if `a` would let more users read the old
 * content that is still stored. A chmod or chown that changes nothing is removed from `a`. A real
 * one never waits for the close, because it could then undo a later change. */
static enum route route_of(const struct record *now, struct attr_change *a, bool exposes)
{
	uint32_t old = now->mode & 07777, mode = a->mask & SET_MODE ? a->mode : old;
	bool set_id = mode & (S_ISUID | S_ISGID), narrows = !(mode & ~old);

	if (a->mask == SET_MODE && mode != old && (narrows || !(exposes || set_id)))
		return ROUTE_AHEAD;
	if (changes_owner(now, a) || set_id || mode != old)
		return ROUTE_NOW;
	a->mask &= ~(uint32_t)SET_PERMISSIONS;
	return ROUTE_CLOSE;
}

/* Chooses when to commit a permission change of a stored file, so that no user gains access to
 * overwritten content. `joins` is true if the change may join the pending content. The store may
 * still have content that this mount has overwritten, or this mount may have content that another
 * machine has overwritten. The caller holds n->file.lock. */
static enum route route_permissions(struct fs *fs, const struct inode *n, struct attr_change *a,
				    bool joins)
{
	struct record now = {0};
	enum route route = ROUTE_AHEAD;
	/* Pending permission changes may still get committed with a save that the cluster holds. So
	 * `a` must override them, even if it only restores the stored values. */
	uint32_t replaced = a->mask & n->file.attr.mask & SET_PERMISSIONS;

	file_newest_record(fs->mvcc, n->ino, &now);
	uint32_t gained = a->mask & SET_MODE ? a->mode & ~now.mode : 0;
	bool grants = permission_is_public(&now) ? gained & (S_ISUID | S_ISGID)
						 : gained || changes_owner(&now, a);
	if (grants && (joins ? now.rewritten > n->file.version : file_overwrites(&n->file)))
		route = ROUTE_AFTER;
	else if (joins)
		route = route_of(&now, a, grants && file_overwrites(&n->file));
	a->mask |= replaced;
	record_done(&now);
	return route;
}

/* Applies a chmod, chown or utimes to a file. The change is sent alone before (ROUTE_AHEAD) or
 * after (ROUTE_AFTER) the pending content, or with it, either now or at close(2). */
static void setattr_file(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct attr_change a = requested_attr_change(rq);
	bool is_writer;

	if (error || (error = permission_check_setattr(rq, n, &a))) {
		request_reply(rq, error);
		return;
	}
	bool waits = !n->file.version && !writeback_note_user(n, rq->uid);
	pthread_mutex_lock(&n->file.lock);
	error = fence_write(rq->fs, n, NULL, rq->uid, rq->pid);
	bool deleted = n->file.unlinked, is_new = !n->file.version;
	/* The change waits for a writeback in flight, whose outcome decides when the change is
	 * committed. So attributes are pending only together with content. */
	waits = waits || writeback_in_flight(n);
	enum route route = joins_content(rq, &is_writer) ? ROUTE_CLOSE : ROUTE_AHEAD;
	/* The cluster may publish a held save at any time. By close(2), a chmod or chown could then
	 * reach content that another machine has saved. */
	bool is_urgent = a.mask & SET_PERMISSIONS && held_save_has_parts(n);
	if (route == ROUTE_CLOSE && !deleted && is_new)
		route = is_writer && !is_urgent ? ROUTE_CLOSE : ROUTE_NOW;
	if (!deleted && !is_new && a.mask & SET_PERMISSIONS &&
	    (route == ROUTE_CLOSE || file_overwrites(&n->file)))
		route = route_permissions(rq->fs, n, &a, route == ROUTE_CLOSE);
	bool pends = !error && !waits && (route == ROUTE_CLOSE || route == ROUTE_NOW);
	if (pends)
		file_set_attr(&n->file, &a);
	if (pends && !deleted)
		writeback_note_change(rq->fs, n, NULL, rq->uid);
	pthread_mutex_unlock(&n->file.lock);
	rq->writeback_wait.sets = pends ? a.mask : 0;
	if (error)
		request_reply(rq, error);
	else if (waits)
		writeback_await(rq, setattr_file);
	else if (route == ROUTE_NOW)
		writeback_start(rq, setattr_reply);
	else if (route == ROUTE_AFTER)
		writeback_start(rq, setattr_submit);
	else if (route == ROUTE_CLOSE)
		setattr_reply(rq, 0);
	else
		setattr_submit(rq, 0);
}

/* Starts a SETATTR on a file. If a user other than root changes set-ID bits, the change is sent at
 * once as its own command. By the time of close(2), the file could have a different owner. A change
 * that may be delayed until close(2) first passes a read barrier, because it is compared with the
 * current record. */
static void setattr_begin(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	const struct attr_change a = attr_change_from(&rq->setattr.attr, rq->setattr.to_set);
	struct stat st;
	bool own;

	if (error) {
		request_reply(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, &st);
	bool stored = n->file.version && !n->file.unlinked;
	bool joins = stored && joins_content(rq, &own);
	pthread_mutex_unlock(&n->file.lock);
	bool grants = a.mask & SET_MODE &&
		      (a.mode != mode_without_privileges(a.mode) || (stored && a.mode & S_ISGID));
	if (rq->uid && (grants || (a.mask & (SET_UID | SET_GID) && st.st_mode & S_ISGID)))
		writeback_start(rq, setattr_submit);
	else if (joins && (rq->uid || a.mask & SET_PERMISSIONS))
		request_barrier(rq, setattr_file);
	else
		setattr_file(rq, 0);
}

/* Handles an empty SETATTR, which asks to clear the set-ID bits (FUSE_HANDLE_KILLPRIV_V2). The
 * kernel sends it unchecked for chown(-1, -1), and before a write to a file with such bits. It
 * changes the file only for root and the owner. A write clears the bits by itself. */
static void clear_set_id_bits(struct request *rq)
{
	struct inode *n = rq->inode;
	struct stat *st = &rq->setattr.attr;

	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, st);
	bool stored = n->file.version && !n->file.unlinked, pending = file_pending(&n->file);
	pthread_mutex_unlock(&n->file.lock);
	mode_t mode = mode_without_privileges(st->st_mode);
	if (mode & S_ISGID && !caller_in_group(fuse_req_ctx(rq->req), st->st_gid))
		mode &= ~(mode_t)S_ISGID;
	bool drops = mode != st->st_mode, owns = rq->uid == 0 || rq->uid == st->st_uid;
	if (!owns || (pending && !drops)) {
		setattr_reply(rq, drops && !n->open.writers ? -EPERM : 0);
	} else if (stored) {
		setattr_submit(rq, 0);
	} else {
		st->st_mode = mode;
		rq->setattr.to_set |= FUSE_SET_ATTR_MODE;
		setattr_file(rq, 0);
	}
}

/* Dispatches SETATTR. An `empty` one sets no attribute, and only asks to clear set-ID bits. Calls
 * by path first check that the kernel's cached name is still valid. A truncation passes a read
 * barrier (writeback_before_truncation), is buffered by truncate_file, and ends in truncate_reply.
 * A chmod, chown or utimes takes these steps, of which a directory skips the second:
 *
 * 1. stale_name_check_attributes or directory_revalidate checks the name.
 * 2. setattr_begin and setattr_file choose the route (enum route). A change that joins the
 *    file's pending content ends in setattr_reply.
 * 3. setattr_submit sends any other change as a command, and setattr_done replies. */
void op_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set,
		struct fuse_file_info *file)
{
	if (stale_dir_refuses(req, ino))
		return;
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);
	struct inode *n = inode_of(fs, ino);
	bool resizes = to_set & FUSE_SET_ATTR_SIZE,
	     empty = attr_change_from(attr, to_set).mask == 0;

	rq->inode = n;
	rq->setattr.attr = *attr;
	rq->setattr.to_set = to_set;
	rq->handle = file ? handle_of(fs, file) : NULL;
	if (n->kind == INODE_DIR)
		empty ? getattr_dir(rq) : directory_revalidate(rq, setattr_submit);
	else if (n->kind != INODE_FILE)
		request_reply(rq, -EROFS);
	else if (resizes && !file)
		stale_name_check(rq, truncate_by_path);
	else if (resizes)
		writeback_before_truncation(rq, truncate_file);
	else if (empty)
		clear_set_id_bits(rq);
	else
		stale_name_check_attributes(rq, setattr_begin);
}

/* --- READLINK and STATFS --- */

static int link_target(struct fs *fs, struct inode *n, struct record *r)
{
	return n->kind == INODE_PAST
		       ? mvcc_get(fs->mvcc, (struct span){n->virt.key, n->virt.key_size},
				  n->virt.rev, r)
		       : file_record(&n->file, fs->mvcc, r);
}

void op_readlink(fuse_req_t req, fuse_ino_t ino)
{
	if (stale_dir_refuses(req, ino)) /* It has replied ESTALE for an outdated path. */
		return;
	struct fs *fs = fs_of(req);
	struct inode *n = inode_of(fs, ino);
	char target[PATH_MAX];
	struct record r = {0};
	int error = n->type == S_IFLNK ? link_target(fs, n, &r) : -EINVAL;

	if (error) {
		request_refuse(req, error);
		return;
	}
	size_t size = r.data.size < sizeof(target) ? r.data.size : sizeof(target) - 1;
	memcpy(target, r.data.data, size);
	target[size] = '\0';
	record_done(&r);
	fuse_reply_readlink(req, target);
}

/* STATFS uses only local state, so that df(1) never waits for the cluster. */
void op_statfs(fuse_req_t req, fuse_ino_t ino)
{
	struct fs *fs = fs_of(req);
	struct mvcc_stats stats;
	const uint32_t non_root_uid = 1;
	uint64_t quota = store_quota(fs->store, non_root_uid);

	(void)ino;
	mvcc_stats(fs->mvcc, &stats);
	uint64_t used = stats.live_bytes + stats.pinned_bytes; /* Pinned: old, but open. */
	uint64_t left = used < quota ? quota - used : 0, reserve = quota / STORE_RESERVE;
	struct statvfs st = {
		.f_bsize = STATFS_BLOCK,
		.f_frsize = STATFS_BLOCK,
		.f_blocks = quota / STATFS_BLOCK,
		.f_bfree = left / STATFS_BLOCK,
		.f_bavail = (left > reserve ? left - reserve : 0) / STATFS_BLOCK,
		.f_files = stats.keys + left / STATFS_BLOCK,
		.f_ffree = left / STATFS_BLOCK,
		.f_favail = (left > reserve ? left - reserve : 0) / STATFS_BLOCK,
		.f_namemax = NAME_MAX,
	};
	fuse_reply_statfs(req, &st);
}
