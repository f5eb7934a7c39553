#include "fs/ops/ops.h"

#include "fs/cache/entry.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/cache/stale_dir.h"
#include "fs/fuse/caller.h"
#include "fs/fuse/handle.h"
#include "fs/sync/direct_read.h"
#include "fs/sync/fence.h"
#include "fs/sync/revalidate.h"
#include "fs/sync/stale_name.h"
#include "fs/sync/writeback.h"
#include "fs/virtual/control.h"
#include "fs/virtual/watch_file.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define STATFS_BLOCK 4096u
/* A version that was replaced elsewhere: a bind mount of it is to see the next one. */
#define SUPERSEDED_SECONDS 1.0

/* --- reading attributes: what an inode shows is known here, so nothing waits for the cluster
 * --- */

/* If the directory has left its path, the kernel walks the path again. */
static int stat_dir(struct request *rq, struct stat *st)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	char key[INODE_KEY_SIZE];
	struct record r = {0};

	if (n->gone) {
		*st = (struct stat){.st_ino = n->ino,
				    .st_mode = S_IFDIR | n->mode,
				    .st_uid = n->uid,
				    .st_gid = n->gid};
		return 0;
	}
	int size = inode_key(&fs->inodes, n, NULL, key, NULL);
	int error =
		size < 0 ? -ESTALE : mvcc_get(fs->mvcc, (struct span){key, (size_t)size}, 0, &r);
	if (error == -ENOENT ||
	    (!error && (r.ino != n->ino || inode_is_replaced(&fs->inodes, n)))) {
		record_done(&r);
		r = (struct record){0};
		error = permission_has_rewalked(rq, n) ? stale_dir_record(rq, &r) : -ESTALE;
	}
	if (!error) {
		permission_shown(fs, n, &r);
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

static void getattr_file(struct request *rq, int error)
{
	(void)error;
	/* A read with O_DIRECT has to ask whether the file has grown. */
	if (rq->inode->direct_handles)
		request_attr(rq, &rq->attr, 0);
	else
		request_attr(rq, &rq->attr,
			     rq->inode->superseded ? SUPERSEDED_SECONDS : ATTR_DAY_SECONDS);
}

static void getattr_dir(struct request *rq)
{
	struct stat st;
	/* The way to @status, which tells why the store can't be read, leads through the root. */
	int error = rq->inode == &rq->fs->inodes.root ? 0 : store_readable(rq->fs->store);

	if (!error)
		error = stat_dir(rq, &st);
	if (error)
		request_error(rq, error);
	else
		request_attr(rq, &st, ATTR_DAY_SECONDS);
}

void op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);
	struct inode *n = inode_of(fs, ino);
	struct stat st;

	rq->inode = n;
	switch (n->kind) {
	case INODE_FILE:
		changes_catch_up(fs, n);
		if (file && handle_of(file)->direct)
			direct_read_size(rq, getattr_file);
		else
			page_inval_await(rq, n, getattr_file);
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
		if (n->shape == PATH_WATCH) {
			watch_file_getattr(rq);
			break;
		}
		control_stat(n, &st);
		request_attr(rq, &st, ATTR_FOREVER_SECONDS);
		break;
	}
}

/* --- setting them --- */

static void setattr_reply(struct request *rq, int error)
{
	if (error)
		request_error(rq, error);
	else
		page_inval_await(rq, rq->inode, getattr_file);
}

/* What the request sets, and for whom. */
static struct attr_change requested(const struct request *rq)
{
	struct attr_change a = attr_change_from(&rq->attr, rq->to_set);

	a.setter = rq->uid;
	if (rq->uid)
		a.cached = permission_cached(rq->fs, rq->inode, PERMISSION_EVER_NS);
	return a;
}

/* The file was replaced or deleted since this call has looked it up: so it was changed first, and
 * is gone now. */
static void set_gone(struct request *rq)
{
	struct inode *n = rq->inode;
	struct attr_change a = requested(rq);
	struct stat st;

	changes_of_names(rq->fs, n->ino);
	/* Apply has checked no right. A program can still be run from a deleted file. */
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

static void setattr_done(struct request *rq, int error)
{
	if (error == -ESTALE && changes_is_deleted(rq->fs, rq->inode)) {
		set_gone(rq);
		return;
	}
	/* The kernel may have sent an empty SETATTR for a write, which an old owner may still
	 * make. */
	if (error == -EPERM && rq->inode->writers &&
	    attr_change_from(&rq->attr, rq->to_set).mask == 0) {
		setattr_reply(rq, 0);
		return;
	}
	if (error) {
		request_error(rq, error);
	} else if (rq->inode->kind == INODE_FILE) {
		changes_made_here(rq->fs, rq->inode, &rq->op.result.attr);
		file_keep_ctime(&rq->inode->file, rq->op.result.attr.ctime_ns);
		setattr_reply(rq, 0);
	} else {
		permission_set_here(rq->fs, rq->inode, &rq->op.result.attr);
		entry_stat_dir(rq->inode, &rq->op.result.attr, &rq->attr);
		request_attr(rq, &rq->attr, ATTR_DAY_SECONDS);
	}
}

/* Fits the command and the pending attributes of a file to each other. n->file.lock is held. */
static void setattr_prepare(struct request *rq, const struct attr_change *a, struct command *c)
{
	struct file *f = &rq->inode->file;
	bool chowns = a->mask == 0 || a->mask & (SET_UID | SET_GID);
	struct stat st;

	file_stat(f, &st);
	c->outsider = chowns && st.st_mode & S_ISGID &&
		      !caller_in_group(fuse_req_ctx(rq->req), st.st_gid);
	file_heed_attr(f, a);
}

/* Not while a publication is under way, which may set the same attributes: nobody knows which of
 * two commands is applied first. */
static void setattr_submit(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct command c = request_command(rq, COMMAND_SETATTR);
	struct attr_change a = requested(rq);

	/* What the store will refuse must not change what is pending. */
	if (!error)
		error = store_writable(rq->fs->store);
	if (error) {
		request_error(rq, error);
		return;
	}
	if (n->kind == INODE_FILE) {
		pthread_mutex_lock(&n->file.lock);
		bool waits = n->publishing;
		if (!waits)
			setattr_prepare(rq, &a, &c);
		pthread_mutex_unlock(&n->file.lock);
		if (waits) {
			publish_await(rq, setattr_submit);
			return;
		}
	}
	c.ino = rq->inode->ino;
	attr_change_command(&a, &c);
	permission_attach_target(rq, n, &c);
	request_submit(rq, &c, setattr_done);
}

/* The kernel holds back what programs have written to mappings until this is answered, so it cannot
 * drop the file's pages before. It takes the file to be as long as was asked for, and drops them
 * itself. */
static void resized(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct stat st;

	if (error) {
		pthread_mutex_lock(&n->file.lock);
		if (!n->owed)
			publish_give_up(rq->fs, n, NULL);
		pthread_mutex_unlock(&n->file.lock);
		request_error(rq, error);
		return;
	}
	stat_file(n, &st);
	st.st_size = rq->attr.st_size;
	request_attr(rq, &st, ATTR_DAY_SECONDS);
}

/* The size is one more change to the content. truncate(2) has no close after it: if nobody writes
 * to the file, it is published at once. It cuts what the file is by now. While a publication is
 * under way, nobody knows what others have appended before it. */
static void resize(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	struct handle *h = rq->handle;
	uint64_t size = (uint64_t)rq->attr.st_size;

	if (!error && !h)
		error = permission_check_file(rq, n, W_OK);
	if (error) {
		request_error(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	if (n->publishing) {
		pthread_mutex_unlock(&n->file.lock);
		publish_await(rq, resize);
		return;
	}
	error = fence_write(fs, n, h, h ? h->uid : rq->uid);
	if (!error)
		error = file_admit(&n->file, fs->store, rq->uid, size, 0);
	if (!error) {
		permission_before_write(fs, n, fuse_req_ctx(rq->req));
		error = file_truncate(&n->file, size, rq->uid);
	}
	if (!error) {
		publish_later(fs, n);
		if (h) {
			h->wrote = n->generation + 1;
			h->may_end_empty = true;
		}
	}
	bool publish = !error && !h && !handle_others_write(n, NULL);
	pthread_mutex_unlock(&n->file.lock);
	if (publish)
		publish_start(rq, resized);
	else
		resized(rq, error);
}

static void resize_by_path(struct request *rq, int error)
{
	if (!error && rq->uid && request_may_be_behind(rq))
		request_barrier(rq, resize);
	else
		resize(rq, error);
}

/* Apply checks the pending attributes of a file for one user, and takes all of them or none. */
static bool may_join(const struct attr_change *pending, uint32_t uid)
{
	return pending->setter == uid || (!pending->setter && !(pending->mask & SET_PERMISSIONS));
}

/* Those who write to a file and set its attributes mean one change, as cp -p and touch do: so they
 * go along with the content. What others set on a file in the store is a change of its own. A file
 * without a name concerns those alone who have it open. n->file.lock is held. */
static bool goes_along(const struct request *rq, bool *own)
{
	const struct inode *n = rq->inode;
	const struct file *f = &n->file;

	*own = n->writers && handle_writes(n, rq->pid, rq->uid);
	if (f->unlinked || !f->version)
		return true;
	bool alone = may_join(&f->attr, rq->uid) && may_join(&f->sent_attr, rq->uid);
	return *own && alone && (n->publishing || file_pending(f));
}

/* How a change of attributes that goes along with the content reaches the store. */
enum route {
	ROUTE_CLOSE, /* It takes no right from any user, and waits for the close. */
	ROUTE_AHEAD, /* It does no harm to the old content, and goes alone. */
	ROUTE_NOW,   /* It is published now, with the content. */
	/* It would open old content to other users, so the content is published first. */
	ROUTE_AFTER
};

static bool changes_owner(const struct record *now, const struct attr_change *a)
{
	return (a->mask & SET_UID && a->uid != now->uid) ||
	       (a->mask & SET_GID && a->gid != now->gid);
}

/* `now` is the record in the store. A chown that changes nothing is taken out of `a`. Any other
 * chown never waits: the kernel would keep the new owner even if the content is refused. */
static enum route route_of(const struct record *now, struct attr_change *a)
{
	uint32_t old = now->mode & 07777, mode = a->mask & SET_MODE ? a->mode : old;

	if (a->mask == SET_MODE && mode != old && !(mode & ~old))
		return ROUTE_AHEAD;
	if (changes_owner(now, a) || mode & (S_ISUID | S_ISGID) || old & ~mode)
		return ROUTE_NOW;
	a->mask &= ~(uint32_t)(SET_UID | SET_GID);
	a->before = permissions_of(now);
	return ROUTE_CLOSE;
}

/* Routes a change of the permissions of a stored file. Old content is what the store has and this
 * mount has overwritten, or the other way round. n->file.lock is held. */
static enum route route_permissions(struct fs *fs, const struct inode *n, struct attr_change *a,
				    bool along)
{
	struct record now = {0};
	enum route route = ROUTE_AHEAD;

	file_newest_record(fs->mvcc, n->ino, &now);
	uint32_t gained = a->mask & SET_MODE ? a->mode & ~now.mode : 0;
	bool grants = permission_is_public(&now) ? gained & (S_ISUID | S_ISGID)
						 : gained || changes_owner(&now, a);
	if (grants && (along ? now.rewritten > n->file.version : file_overwrites(&n->file)))
		route = ROUTE_AFTER;
	else if (along)
		route = route_of(&now, a);
	record_done(&now);
	return route;
}

static void setattr_file(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct attr_change a = requested(rq);
	bool own;

	if (error || (error = permission_check_setattr(rq, n, &a))) {
		request_error(rq, error);
		return;
	}
	bool waits = !n->file.version && !publish_note_user(n, rq->uid);
	pthread_mutex_lock(&n->file.lock);
	bool gone = n->file.unlinked, made = !n->file.version;
	/* A publication that is under way may change the permissions that these are compared
	 * with. */
	waits = waits || (n->publishing && !made && a.mask & SET_PERMISSIONS);
	enum route route = goes_along(rq, &own) ? ROUTE_CLOSE : ROUTE_AHEAD;
	if (route == ROUTE_CLOSE && !gone && made)
		route = own ? ROUTE_CLOSE : ROUTE_NOW;
	if (!gone && !made && a.mask & SET_PERMISSIONS &&
	    (route == ROUTE_CLOSE || file_overwrites(&n->file)))
		route = route_permissions(rq->fs, n, &a, route == ROUTE_CLOSE);
	bool pends = !waits && (route == ROUTE_CLOSE || route == ROUTE_NOW);
	if (pends)
		file_set_attr(&n->file, &a);
	if (pends && !gone)
		publish_later(rq->fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (waits)
		publish_await(rq, setattr_file);
	else if (route == ROUTE_NOW)
		publish_start(rq, setattr_reply);
	else if (route == ROUTE_AFTER)
		publish_start(rq, setattr_submit);
	else if (route == ROUTE_CLOSE)
		setattr_reply(rq, 0);
	else
		setattr_submit(rq, 0);
}

/* A user's change that concerns set-ID bits is a command of its own: the file may have another
 * owner by the close. A change that may wait for the close is compared with what the cluster has
 * now. */
static void setattr_begin(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	const struct attr_change a = attr_change_from(&rq->attr, rq->to_set);
	struct stat st;
	bool own;

	if (error) {
		request_error(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, &st);
	bool stored = n->file.version && !n->file.unlinked;
	bool along = stored && goes_along(rq, &own);
	pthread_mutex_unlock(&n->file.lock);
	bool grants = a.mask & SET_MODE &&
		      (a.mode != mode_without_privileges(a.mode) || (stored && a.mode & S_ISGID));
	if (rq->uid && (grants || (a.mask & (SET_UID | SET_GID) && st.st_mode & S_ISGID)))
		publish_start(rq, setattr_submit);
	else if (along && (rq->uid || a.mask & SET_PERMISSIONS))
		request_barrier(rq, setattr_file);
	else
		setattr_file(rq, 0);
}

/* A SETATTR that names nothing asks for the loss of the set-ID bits (FUSE_HANDLE_KILLPRIV_V2). The
 * kernel sends it without a check for chown(-1, -1), and also before a write to a file with such
 * bits. Only root and the owner change the file by it. A write takes the bits away by itself. */
static void drop_privileges(struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, &rq->attr);
	bool stored = n->file.version && !n->file.unlinked, pending = file_pending(&n->file);
	pthread_mutex_unlock(&n->file.lock);
	mode_t mode = mode_without_privileges(rq->attr.st_mode);
	if (mode & S_ISGID && !caller_in_group(fuse_req_ctx(rq->req), rq->attr.st_gid))
		mode &= ~(mode_t)S_ISGID;
	bool drops = mode != rq->attr.st_mode, owns = rq->uid == 0 || rq->uid == rq->attr.st_uid;
	if (!owns || (pending && !drops)) {
		setattr_reply(rq, drops && !n->writers ? -EPERM : 0);
	} else if (stored) {
		setattr_submit(rq, 0);
	} else {
		rq->attr.st_mode = mode;
		rq->to_set |= FUSE_SET_ATTR_MODE;
		setattr_file(rq, 0);
	}
}

void op_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int to_set,
		struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);
	struct inode *n = inode_of(fs, ino);
	bool resizes = to_set & FUSE_SET_ATTR_SIZE,
	     empty = attr_change_from(attr, to_set).mask == 0;

	rq->inode = n;
	rq->attr = *attr;
	rq->to_set = to_set;
	rq->handle = file ? handle_of(file) : NULL;
	if (n->kind == INODE_DIR)
		empty ? getattr_dir(rq) : permission_revalidate(rq, setattr_submit);
	else if (n->kind != INODE_FILE)
		request_error(rq, -EROFS);
	else if (resizes && !file)
		stale_name_check(rq, resize_by_path);
	else if (resizes)
		resize(rq, 0);
	else if (empty)
		drop_privileges(rq);
	else
		stale_name_check_attributes(rq, setattr_begin);
}

/* --- the rest --- */

static int link_target(struct fs *fs, struct inode *n, struct record *r)
{
	return n->kind == INODE_PAST
		       ? mvcc_get(fs->mvcc, (struct span){n->key, n->key_size}, n->rev, r)
		       : file_record(&n->file, fs->mvcc, r);
}

void op_readlink(fuse_req_t req, fuse_ino_t ino)
{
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

/* Local, so that df never waits for the cluster. */
void op_statfs(fuse_req_t req, fuse_ino_t ino)
{
	struct fs *fs = fs_of(req);
	struct mvcc_stats stats;
	uint64_t quota = store_quota(fs->store, 1);

	(void)ino;
	mvcc_stats(fs->mvcc, &stats);
	uint64_t used = stats.live_bytes + stats.pinned_bytes;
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
