/* open.c: OPEN and CREATE, as chains of asynchronous steps that take (rq, error). A new file exists
 * only on this mount until its first writeback, but its name may be "reserved" in the cluster.
 * Linearizable mounts pass a read barrier at each LOOKUP; "serial" mounts let the kernel cache
 * names. ESTALE makes the kernel retry the call. A file's version is 0 while it is new. The fence_
 * calls fail a change whose file lock was lost. KEEP records a change for a restarted daemon. */
#include "base/alloc.h"
#include "fs/ops/ops.h"

#include "base/clock.h"
#include "fs/cache/entry.h"
#include "fs/cache/last_lookup.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/cache/prune.h"
#include "fs/fuse/caller.h"
#include "fs/fuse/ino_alloc.h"
#include "fs/fuse/offload.h"
#include "fs/leased/leased_file.h"
#include "fs/locks/expired_lease.h"
#include "fs/locks/fence.h"
#include "fs/locks/mapping_claim.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/renamed/stale_name.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/virtual/control.h"
#include "fs/virtual/history.h"
#include "fs/virtual/history_access.h"
#include "fs/virtual/watch_file.h"
#include "store/command/acl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static bool opens_for_writing(int flags)
{
	return (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC);
}

/* The rights that open(2) needs with these flags, as for access(2). */
static unsigned access_for_flags(int flags)
{
	if (flags & OPEN_EXEC)
		return X_OK;
	return ((flags & O_ACCMODE) != O_WRONLY ? R_OK : 0) | (opens_for_writing(flags) ? W_OK : 0);
}

/* Fills in the reply to an open. An inode represents one version of a file, so the kernel may keep
 * its cached pages. */
static void fill_open_reply(struct fuse_file_info *file, struct handle *h)
{
	file->fh = h->id;
	file->keep_cache = 1;
	file->direct_io = h->uncached;
	file->noflush = !h->writes;
}

/* Makes a reader bypass the page cache if both this and another machine append to the file. The
 * kernel ignores a new size if a local write(2) finishes while it asks for that size, so cached
 * reads would miss what other machines have added. */
static void bypass_cache_of_shared_log(struct handle *h)
{
	struct inode *n = h->inode;

	if (h->writable || h->executes)
		return;
	pthread_mutex_lock(&n->file.lock);
	const struct handle *writer = n->open.merged ? LIST_FIRST(&n->open.writing) : NULL;
	while (writer && !writer->appends)
		writer = LIST_NEXT(writer, writing);
	h->uncached |= writer != NULL;
	pthread_mutex_unlock(&n->file.lock);
}

/* Like O_TRUNC, opening an empty file to write without O_APPEND begins an all-or-nothing save. */
static void replace_if_empty(struct request *rq, struct handle *h)
{
	if (!h->writes || h->appends)
		return;
	pthread_mutex_lock(&h->inode->file.lock);
	if (file_size(&h->inode->file) == 0)
		writeback_begin_replacing(rq->fs, h, rq->pid);
	pthread_mutex_unlock(&h->inode->file.lock);
}

/* Creates a handle for `n` with the `flags` of open(2), and applies O_TRUNC. The kernel leaves the
 * ETXTBSY check for O_TRUNC to the file system.
 *
 * Returns -EAGAIN if the open must wait for the writeback in flight. O_TRUNC needs that wait. So
 * does opening an uncommitted file that a different user created. Its writeback may merge it into
 * an existing file with other permissions. */
static int open_file(struct request *rq, struct inode *n, int flags, struct handle **out)
{
	int error = n->type == S_IFREG ? 0 : n->type == S_IFDIR ? -EISDIR : -EINVAL;

	if (!error)
		error = handle_open(rq->fs, n, rq->pid, flags, out);
	if (!error)
		error = handle_charge(rq->fs, *out, rq->uid);
	if (error)
		return error;
	handle_hold(*out);
	if (n->kind != INODE_FILE)
		return 0;
	if (!n->file.version && !writeback_note_user(n, rq->uid)) {
		handle_close(rq->fs, *out);
		return -EAGAIN;
	}
	if (flags & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC))
		n->file.login_uid = (*out)->login_uid = request_login_uid(rq);
	mapping_claim_check(rq->fs, *out);
	if ((*out)->direct)
		page_inval_attr(rq->fs, n);
	if (!(flags & O_TRUNC)) {
		revalidate_opened(rq->fs, n);
		bypass_cache_of_shared_log(*out);
		replace_if_empty(rq, *out);
		return 0;
	}
	pthread_mutex_lock(&n->file.lock);
	error = n->open.executors ? -ETXTBSY
		: writeback_in_flight(n) && !held_save_admits_next(n)
			? -EAGAIN
			: fence_write(rq->fs, n, *out, rq->uid, rq->pid);
	/* No write may follow to report the error, as in `: > f`. */
	if (!error)
		error = store_writable(rq->fs->store);
	if (!error) {
		revalidate_before_truncation(rq->fs, n, 0);
		permission_before_write(rq->fs, n, fuse_req_ctx(rq->req));
		error = file_truncate(&n->file, 0, rq->uid);
	}
	if (!error) {
		writeback_begin_replacing(rq->fs, *out, rq->pid);
		writeback_note_truncation(n, (*out)->appends);
		writeback_note_change(rq->fs, n, *out, rq->uid);
	}
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		handle_close(rq->fs, *out);
	return error;
}

static void open_after_page_inval(struct request *rq, int error);

/* Replies with the new handle, unless the inode has shrunk and the kernel may have its old size. */
static void open_answer(struct request *rq, int error)
{
	struct handle *h = rq->handle;
	const int flags = rq->open.file.flags;
	bool reads = (flags & O_ACCMODE) != O_WRONLY && !(flags & O_TRUNC);

	if (rq->inode->kind == INODE_FILE && !fs_caches_names(&rq->fs->config))
		error = stale_name_check_shrunk(rq, rq->open.maybe_by_path && reads);
	if (error) {
		handle_close(rq->fs, h);
		request_reply(rq, error);
		return;
	}
	fill_open_reply(&rq->open.file, h);
	request_record_reply(rq, 0);
	if (fuse_reply_open(rq->req, &rq->open.file) == -ENOENT) /* The call was aborted. */
		handle_close(rq->fs, h);
	request_end(rq);
}

/* Checks the open's permissions. An ESTALE is recorded, so that the retry is recognised. */
static int check_access(const struct request *rq)
{
	const unsigned want = access_for_flags(rq->open.file.flags);
	int error = permission_check_file(rq, rq->inode, want);

	/* The kernel would not retry again. The open counts as made at the retry's LOOKUP. */
	if (error == -ESTALE && want == R_OK && !fs_caches_names(&rq->fs->config) &&
	    rq->open.maybe_by_path && stale_name_is_found_by_retry(rq))
		error = permission_check_deleted(rq, rq->inode);
	if (error == -ESTALE)
		return retry_refuse(rq->fs, rq->pid, (struct refusal){.file = rq->inode->number});
	return error;
}

/* Checks permission and opens rq->inode. O_RDWR first revokes the expired lease of a machine that
 * had claimed the file for shared mappings. */
static void open_now(struct request *rq, int error)
{
	const int flags = rq->open.file.flags;
	struct handle *h = NULL;

	if (!error && rq->inode->kind == INODE_FILE)
		error = check_access(rq);
	if (!error && rq->inode->kind == INODE_FILE)
		error = writeback_check_readable(rq->fs, rq->inode, flags);
	if (!error && opens_for_writing(flags))
		error = entry_check_protected(rq->fs, rq->inode, NULL);
	/* Reads pass their barrier during a stall, and a shell ignores an error from close(2). */
	if (!error && opens_for_writing(flags) && store_is_stalled(rq->fs->store))
		error = store_writable(rq->fs->store);
	if (!error && rq->inode->kind == INODE_FILE && (flags & O_ACCMODE) == O_RDWR &&
	    expired_lease_revoke(rq, mapping_claimant(rq->fs, rq->inode->ino),
				 open_after_page_inval))
		return;
	if (!error)
		error = open_file(rq, rq->inode, flags, &h);
	if (error == -EAGAIN) {
		writeback_await(rq, open_after_page_inval);
		return;
	}
	if (error) {
		request_reply(rq, error);
		return;
	}
	rq->handle = h;
	/* Another call may have switched the inode to a new version before the handle was open. The
	 * kernel then still has pages of the old one. After O_TRUNC it drops them itself, and an
	 * invalidation would first write the dirty ones back. */
	if (rq->inode->kind == INODE_FILE && !(flags & O_TRUNC))
		page_inval_await(rq, rq->inode, open_answer);
	else
		open_answer(rq, 0);
}

/* Continues the open once the kernel has dropped the file's outdated pages. */
static void open_after_page_inval(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		page_inval_await(rq, rq->inode, open_now);
}

/* Opens a file on a serial mount, where the kernel caches names. The inode must be the newest
 * version that this node knows for the name. */
static void open_newest(struct request *rq, int error)
{
	enum file_use use = opens_for_writing(rq->open.file.flags) ? FOR_WRITING : FOR_READING;

	open_after_page_inval(rq, error ? error : stale_name_check_open(rq, use));
}

/* Returns whether an open may have come without a LOOKUP, as through /dev/stdout or a bind mount of
 * the file. Each LOOKUP counts for one open only. */
static bool may_lack_lookup(struct request *rq)
{
	struct inode *n = rq->inode;
	pid_t thread = atomic_exchange(&n->dentry.looked_up_by, 0);

	return n->open.writers || thread == 0 || thread != rq->pid;
}

/* Opens a file that was reached without a recent LOOKUP, after a read barrier. The caller may be
 * unable to get another inode, so this one switches to the newest version, even if its size
 * differs. If it is in use, stale_name_check_outdated decides. */
static void open_without_lookup(struct request *rq, int error)
{
	if (!error && !revalidate_newest(rq->fs, rq->inode, SIZE_MAY_CHANGE))
		error = stale_name_check_outdated(rq, rq->open.maybe_by_path);
	open_after_page_inval(rq, error);
}

/* Opens a file of the current tree. On a linearizable mount, the call's LOOKUP has usually passed a
 * read barrier. A writer needs a barrier on any mount. */
static void open_named(struct request *rq)
{
	bool linearizable = !fs_caches_names(&rq->fs->config);
	rq->open.maybe_by_path = last_lookup_matches(rq, rq->inode);
	bool lacks_lookup = linearizable && !last_lookup_take(rq) && rq->inode->file.version;
	request_step *next = lacks_lookup   ? open_without_lookup
			     : linearizable ? open_after_page_inval
					    : open_newest;
	/* A truncation needs the newest version, or the cluster would discard it as outdated. */
	bool reopens = may_lack_lookup(rq) && rq->open.file.flags & O_TRUNC;

	if (reopens || (opens_for_writing(rq->open.file.flags) && request_may_be_behind(rq)))
		request_barrier(rq, next);
	else if (lacks_lookup)
		request_read(rq, next);
	else if (!linearizable && store_readable(rq->fs->store) == 0 &&
		 held_save_is_hidden_from(rq->fs, rq->inode))
		held_save_await_closed(rq, next); /* A close here is not visible yet. */
	else
		next(rq, store_readable(rq->fs->store));
}

/* Opens a file of an old revision, which is read-only, after checking the caller's permission. */
static void open_past(struct request *rq, int error)
{
	const struct inode *n = rq->inode;
	struct record r = {0};
	unsigned want = rq->open.file.flags & OPEN_EXEC ? R_OK | X_OK : R_OK;

	if (opens_for_writing(rq->open.file.flags))
		error = rq->open.file.flags & O_TRUNC && history_give_way(rq) ? -ESTALE : -EROFS;
	if (!error)
		error = past_get(rq, (struct span){n->virt.key, n->virt.key_size}, n->virt.rev,
				 want, &r);
	record_done(&r);
	open_now(rq, error);
}

/* Opens an old file whose LOOKUP has just passed a read barrier. */
static void open_past_looked_up(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		offload(rq, open_past);
}

/* Opens a control file, once the saves of files closed on this mount are committed. The order
 * matters because @status shows the current revision, and @watch starts from it. */
static void open_control(struct request *rq, int error)
{
	(void)error;
	rq->inode->virt.shape == PATH_WATCH ? watch_file_open(rq) : control_open(rq);
}

/* Handles open(2) of an existing file, starting on a FUSE worker. A file of the current tree
 * takes these steps, usually without any wait:
 *
 * 1. open_named passes a read barrier if the LOOKUP of this call does not cover the open.
 * 2. open_without_lookup, or open_newest on a serial mount, checks that the inode is the newest
 *    version.
 * 3. open_after_page_inval waits until the kernel has dropped the file's stale pages.
 * 4. open_now checks permission, and creates the handle (open_file). If it must wait for a
 *    writeback or an expired lease, it returns to step 3.
 * 5. open_answer replies. */
void op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	if (stale_dir_refuses(req, ino))
		return;
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	rq->inode = inode_of(fs, ino);
	rq->inode->dentry.walked_ns = 0; /* Tells fs/inotify that the path walk is over. */
	rq->open.file = *file;
	/* Where the mount can be exported, an NFS server gets no file (connection_amend_init). */
	if (fs->kernel.may_export && caller_is_kernel_thread(rq->pid)) {
		request_reply(rq, -EOPNOTSUPP);
		return;
	}
	switch (rq->inode->kind) {
	case INODE_CONTROL:
		if (rq->inode->virt.shape == PATH_LEASE) /* The path was /proc/PID/fd/N. */
			request_reply(rq, -ENXIO);
		else
			held_save_await_closed(rq, open_control);
		break;
	case INODE_PAST:
		if (last_lookup_take(rq))
			past_admit(rq, open_past_looked_up);
		else
			past_dispatch(rq, open_past);
		break;
	case INODE_FILE:
		open_named(rq);
		break;
	default:
		request_reply(rq, -EISDIR);
	}
}

/* --- creating --- */

/* Returns -ESTALE, so that the kernel looks the name up again and opens the file that it finds. */
static int refuse_create(const struct request *rq)
{
	return retry_refuse(rq->fs, rq->pid, (struct refusal){.file = REFUSAL_UNSEEN_FILE});
}

/* Replies to CREATE, and undoes the open if the kernel has aborted the call (-ENOENT). */
static void create_answer(struct request *rq, int error)
{
	struct inode *n = rq->handle->inode;
	struct fuse_entry_param e = entry_param(rq->fs, n, &rq->reply.attr,
						entry_name_seconds(rq->fs, n), ATTR_DAY_SECONDS);

	(void)error;
	inode_add_name(&rq->fs->inodes, n, rq->inode->ino, rq->name);
	prune_charge(rq, n);
	fill_open_reply(&rq->create.file, rq->handle);
	request_record_reply(rq, 0);
	if (fuse_reply_create(rq->req, &e, &rq->create.file) == -ENOENT) {
		inode_forget(&rq->fs->inodes, n, 1);
		handle_close(rq->fs, rq->handle);
	}
	request_end(rq);
}

/* Opens `n` for a CREATE. The inode's lookup count must already include the reply. */
static void create_open(struct request *rq, struct inode *n)
{
	int error = open_file(rq, n, rq->create.file.flags, &rq->handle);

	if (!error && rq->create.is_new) {
		pthread_mutex_lock(&n->file.lock);
		rq->handle->wrote = 1; /* The file's first writeback creates it. */
		pthread_mutex_unlock(&n->file.lock);
	}
	if (error) {
		inode_forget(&rq->fs->inodes, n, 1);
		/* -EAGAIN means that the open must wait for a writeback. */
		request_reply(rq, error == -EAGAIN ? refuse_create(rq) : error);
	} else {
		page_inval_await(rq, n, create_answer);
	}
}

/* Returns the malloc'ed credentials of the user who creates a file. The supplementary groups are
 * read later, and only if the state machine needs them (writeback.c). */
static struct credentials *creator_credentials(const struct request *rq)
{
	struct credentials *c = xmalloc(sizeof(*c));

	caller_init(c, rq->fs, rq->uid, rq->gid);
	return c;
}

/* If this user has just lost a new file of the same name, marks this one as incomplete too
 * (losses.h), as for `echo end >> t`. O_TRUNC and O_EXCL start over, and inherit nothing. */
static void inherit_loss_mark(struct request *rq, const struct inode *n)
{
	if (!losses_has_marks(rq->fs))
		return;
	struct loss_mark mark =
		losses_take_name(rq->fs, losses_name(rq->inode->ino, rq->name), rq->uid);
	if (mark.ino && !(rq->create.file.flags & (O_TRUNC | O_EXCL)))
		losses_mark(rq->fs, (struct loss_mark){
					    .ino = n->ino, .uid = mark.uid, .error = mark.error});
}

/* Creates a file that exists only on this mount until its first writeback, so that no other machine
 * sees it empty. Then it replies to the CREATE. `lease` is that of a lock covering the name. */
static void create_new(struct request *rq, const struct record *dir, uint64_t reservation,
		       uint64_t lease)
{
	bool inherits = dir->mode & S_ISGID;
	int64_t now = clock_wall_ns();
	struct record r = {.ino = rq->create.ino,
			   .mode = S_IFREG | (rq->create.mode & 07777),
			   .uid = rq->uid,
			   .gid = inherits ? dir->gid : rq->gid,
			   .nlink = 1,
			   .atime_ns = now,
			   .mtime_ns = now,
			   .ctime_ns = now};
	struct writer xattrs = {0};
	struct credentials *creator = rq->uid ? creator_credentials(rq) : NULL;

	/* The new file inherits the directory's group, which the kernel may not have known. So the
	 * daemon itself clears set-group-ID if the caller is not in that group. */
	if (inherits && r.mode & S_ISGID && r.mode & S_IXGRP &&
	    !caller_in_group(fuse_req_ctx(rq->req), r.gid))
		r.mode &= ~(uint32_t)S_ISGID;
	acl_inherit(dir->xattrs, fuse_req_ctx(rq->req)->umask, &r.mode, &xattrs);
	r.xattrs = span_of_writer(&xattrs);
	struct inode *n = inode_create(&rq->fs->inodes, rq->inode, rq->name, &r);
	writer_free(&xattrs);
	rq->inode->dir.names_ns = now;
	pthread_mutex_lock(&n->file.lock);
	n->creation.reservation = reservation;
	n->creation.made_in = permissions_of(dir);
	n->creation.made_ns = n->creation.reserved_ns = clock_mono_ns();
	n->creation.flags = rq->create.file.flags;
	n->creation.creator = creator;
	n->creation.creator_thread = rq->pid;
	/* O_TRUNC on a new file records a truncation but keeps the mode. The truncation erases what
	 * another machine may write to the same name meanwhile. */
	if (rq->create.file.flags & O_TRUNC)
		file_truncate(&n->file, 0, 0); /* As uid 0, which keeps set-ID bits. */
	fence_created(rq->fs, n, rq->uid, rq->pid, lease);
	inherit_loss_mark(rq, n);
	writeback_note_truncation(n, rq->create.file.flags & O_APPEND);
	writeback_note_change(rq->fs, n, NULL, rq->uid);
	pthread_mutex_unlock(&n->file.lock);
	rq->create.file.flags &= ~O_TRUNC;
	rq->create.is_new = true;
	create_open(rq, n);
}

/* Reads the record of the parent directory into *dir. Returns -ENOENT if the directory was removed,
 * and -EACCES if the caller may not create a file there. *lease gets the lease of any file lock
 * that covers the name. */
static int read_parent_for_create(struct request *rq, struct record *dir, uint64_t *lease)
{
	int error = entry_get(rq->fs, rq->inode, NULL, dir);

	if (!error)
		error = permission_check(rq, rq->inode, dir, W_OK | X_OK);
	return error ? error : fence_name(rq->fs, rq->inode, rq->name, rq->uid, rq->pid, lease);
}

static void reserve_name(struct request *rq);

/* Returns whether a create without O_EXCL reserves its name, because another user may write the
 * directory. The mask of an ACL shows in the group's bits. */
static bool must_reserve(const struct request *rq, const struct record *dir)
{
	bool shared = dir->mode & (S_IWGRP | S_IWOTH) || (dir->uid != 0 && dir->uid != rq->uid);

	return shared && !rq->create.reserve_failed;
}

/* Creates a file without O_EXCL. If the name has been taken since its LOOKUP, the existing file is
 * opened instead. */
static void create_now(struct request *rq, int error)
{
	struct inodes *t = &rq->fs->inodes;
	struct record dir = {0}, r = {0};
	uint64_t lease = 0;

	if (!error)
		error = read_parent_for_create(rq, &dir, &lease);
	if (error) {
		record_done(&dir);
		request_reply(rq, error);
		return;
	}
	error = entry_get(rq->fs, rq->inode, rq->name, &r);
	struct inode *new_file = error == -ENOENT ? inode_created_at(t, rq->inode, rq->name) : NULL;
	if (!error && S_ISREG(r.mode) && rq->uid == 0 && r.uid == 0) /* Needs no checks. */
		create_open(rq, revalidate_entry(rq, rq->name, &r, &rq->reply.attr));
	else if (!error || new_file)
		/* The kernel has not checked the caller's permission on the existing file. */
		request_reply(rq, refuse_create(rq));
	else if (error == -ENOENT && must_reserve(rq, &dir))
		reserve_name(rq);
	else if (error == -ENOENT)
		create_new(rq, &dir, 0, lease);
	else
		request_reply(rq, error);
	inode_put(t, new_file);
	record_done(&dir);
	record_done(&r);
}

/* Returns a reservation id that survives a daemon restart with keep_mount=. Any other reservation
 * is identified by its command's sequence number, and expires with its daemon. */
static uint64_t lasting_reservation(const struct request *rq)
{
	return rq->create.ino | RESERVE_INHERITED_BIT;
}

/* Continues a create after the cluster has answered the request to reserve the name. */
static void create_reserved(struct request *rq, int error)
{
	struct record dir = {0};
	uint64_t reservation = rq->fs->keep ? lasting_reservation(rq) : rq->op.sequence;
	uint64_t lease = 0;

	/* Without O_EXCL, create the file unreserved if the name is taken (-EEXIST) or the cluster
	 * has no free slot (-EBUSY). It then opens or merges into any other file. */
	if ((error == -EEXIST || error == -EBUSY) && !(rq->create.file.flags & O_EXCL)) {
		rq->create.reserve_failed = true;
		create_now(rq, 0);
		return;
	}
	if (!error)
		error = read_parent_for_create(rq, &dir, &lease);
	if (!error) {
		create_new(rq, &dir, reservation, lease);
	} else {
		/* The open fails, but the cluster may have reserved the name, so the reservation is
		 * released. The store no longer retries the reserving command, so that command
		 * cannot take effect after the release. */
		if (reservation && (!rq->op.result.error || error == -ETIMEDOUT || error == -EINTR))
			writeback_release_name(rq->fs, reservation);
		request_reply(rq, error);
	}
	record_done(&dir);
}

/* Asks the cluster to reserve the new file's name, so that no other machine can create it first. */
static void reserve_name(struct request *rq)
{
	struct command c = request_command(rq, COMMAND_RESERVE);
	char key[INODE_KEY_SIZE];
	int size = entry_key(rq->fs, rq->inode, rq->name, key);
	int error = size < 0 ? size
			     : fence_name(rq->fs, rq->inode, rq->name, rq->uid, rq->pid,
					  &c.checks.fence);
	struct inode *new_file =
		error ? NULL : inode_created_at(&rq->fs->inodes, rq->inode, rq->name);

	if (error || new_file) {
		inode_put(&rq->fs->inodes, new_file);
		request_reply(rq, new_file ? -EEXIST : error);
		return;
	}
	c.key = (struct span){key, (size_t)size};
	c.dir_ino = rq->inode->ino;
	c.reserve.ino = rq->create.ino;
	c.reserve.id = rq->fs->keep ? lasting_reservation(rq) : 0;
	KEEP(rq->fs, reserving, rq, c.reserve.id);
	c.reserve.flags = rq->create.file.flags & O_EXCL ? 0 : RESERVE_MERGES;
	c.mode = rq->create.mode & 07777;
	c.create.umask = fuse_req_ctx(rq->req)->umask;
	permission_attach(rq, rq->inode, &c);
	/* The caller's groups may decide whether it can write into a reserved file. */
	if (rq->uid && c.reserve.flags)
		caller_complete(&c.checks.rights.caller, rq->pid);
	request_submit(rq, &c, create_reserved);
}

static void create_or_reserve(struct request *rq, int error)
{
	if (!error && rq->create.file.flags & O_EXCL)
		reserve_name(rq);
	else
		create_now(rq, error);
}

static void create_check_path(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		stale_dir_check(rq, STALE_DIR_CALL, create_or_reserve);
}

/* Continues a CREATE that has its inode number, with a read barrier if it needs one. */
static void create_numbered(struct request *rq, int error)
{
	/* The kernel caches no negative dentries, so a LOOKUP in this same open(2) may just have
	 * passed a read barrier. */
	if (error || request_lookup_was_fresh(rq))
		create_check_path(rq, error);
	else
		request_barrier(rq, create_check_path);
}

/* Handles open(2) with O_CREAT when the kernel has found no such name, starting on a FUSE worker.
 * The file is not created in the cluster: it exists only in this mount's memory until its first
 * writeback, so that other machines never see it empty. The name is reserved in the cluster only
 * with O_EXCL, or if another user may write to the directory. If the name has appeared since the
 * LOOKUP, a call without O_EXCL usually gets ESTALE, so that the kernel retries and checks the
 * permissions of the existing file.
 *
 * 1. ino_alloc_take gets an inode number.
 * 2. create_numbered passes a read barrier, unless the LOOKUP has done so.
 * 3. create_check_path checks that the path to the directory is not outdated.
 * 4. create_or_reserve goes to step 5 with O_EXCL. Otherwise create_now looks for the name, and
 *    skips to step 6 if it needs no reservation, or to step 7 if it may open an existing file.
 * 5. reserve_name submits the reservation, and create_reserved gets the result. Without O_EXCL,
 *    a refused reservation returns to create_now.
 * 6. create_new creates the inode.
 * 7. create_open creates the handle (open_file), and create_answer replies. */
void op_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
	       struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	request_name(rq, inode_of(fs, parent), name);
	rq->create.file = *file;
	rq->create.mode = mode;
	if (entry_parse(fs, rq->inode, name).shape == PATH_LEASE) {
		leased_file_create(rq);
		return;
	}
	int error = entry_admissible(fs, rq->inode, name);
	if (!error)
		error = store_writable(fs->store);
	if (!error)
		error = entry_check_protected(fs, rq->inode, name);
	if (!error)
		error = entry_check_spelling(fs, rq->inode, name, AMONG_ALL_FILES);
	if (!error && rq->uid && !budget_allows(handles_budget(fs), rq->uid, HANDLE_COST))
		error = -ENFILE;
	/* Free space is checked before an inode number is taken. Repeated failures would use up the
	 * numbers, and new numbers need a log entry, which needs space. */
	if (!error)
		error = store_admit(fs->store, MVCC_KEY_COST, rq->uid);
	if (error)
		request_reply(rq, error);
	else
		ino_alloc_take(rq, create_numbered);
}
