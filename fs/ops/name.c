/* name.c: the operations on names: MKDIR, MKNOD, SYMLINK, LINK, RMDIR, UNLINK and RENAME. Each runs
 * as a chain of steps that take (rq, error), and submits a command. A "created" file is new on this
 * mount and not in the store yet, so the cluster can't check or remove it. The kernel may reach a
 * directory by a "stale" name, which another machine has moved. The permission_attach calls let the
 * state machine check the caller's rights. KEEP records a change for a restarted daemon. */
#include "base/alloc.h"
#include "fs/ops/ops.h"

#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"
#include "fs/cache/permission.h"
#include "fs/locks/fence.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/renamed/stale_name.h"
#include "fs/virtual/app_group.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

static struct request *named_request(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	request_name(rq, inode_of(fs, parent), name);
	return rq;
}

/* Checks search permission on the ancestors of the parent directories. The kernel sends no LOOKUP
 * for a cached name, so no earlier request may have checked them. */
static void check_parents_ancestors(struct request *rq, int error)
{
	if (!error)
		error = permission_check_above(rq, rq->inode);
	if (!error && rq->stale_dir.new_parent)
		error = permission_check_above(rq, rq->stale_dir.new_parent);
	request_resume(rq, error);
}

enum barrier_need { BARRIER_NOT_NEEDED, BARRIER_NEEDED };

/* Returns whether check_dirs needs a read barrier although the kernel has sent a LOOKUP for
 * rq->name. The path to the root directory is never outdated. */
static enum barrier_need need_after_lookup(const struct request *rq)
{
	const struct inode *root = &rq->fs->inodes.root, *new_parent = rq->stale_dir.new_parent;
	bool in_root = rq->inode == root && (!new_parent || new_parent == root);

	return in_root || request_lookup_was_fresh(rq) ? BARRIER_NOT_NEEDED : BARRIER_NEEDED;
}

/* Checks that the call's path used no outdated directory name or permissions, and calls `next`. */
static void check_dirs(struct request *rq, enum barrier_need need, request_step *next)
{
	request_push(rq, next);
	if (need == BARRIER_NOT_NEEDED)
		stale_dir_check(rq, STALE_DIR_CALL, check_parents_ancestors);
	else
		stale_dir_revalidate(rq, STALE_DIR_CALL, check_parents_ancestors);
}

/* Submits `c` for rq->name in the directory rq->inode, unless a lock covering the name was lost. */
static void submit_named(struct request *rq, struct command *c, request_step *next)
{
	char key[INODE_KEY_SIZE];
	int size = entry_key(rq->fs, rq->inode, rq->name, key);
	int error = size < 0 ? size
			     : fence_name(rq->fs, rq->inode, rq->name, rq->uid, rq->pid,
					  &c->checks.fence);

	if (error) {
		next(rq, error);
		return;
	}
	c->key = (struct span){key, (size_t)size};
	c->dir_ino = rq->inode->ino;
	retry_end_walk(rq->fs, rq->pid); /* Any retry after ESTALE has got through. */
	permission_attach(rq, rq->inode, c);
	request_submit(rq, c, next);
}

/* --- creating names --- */

static void make_name_done(struct request *rq, int error)
{
	const struct record *attr = &rq->op.result.attr;
	struct record r = {0};

	if (error) {
		request_reply(rq, error);
		return;
	}
	/* Read the full record: permission checks need the ACL, which the result lacks. */
	bool whole = mvcc_get_stored(rq->fs->mvcc, attr->stored, &r) == 0;
	entry_reply_live(rq, revalidate_entry(rq, rq->name, whole ? &r : attr, &rq->reply.attr));
	record_done(&r);
}

/* Submits rq->make.command, which creates a directory, a symbolic link or another node. */
static void make_name_submit(struct request *rq, int error)
{
	struct command c = request_command(rq, rq->make.command);

	/* An etcd key has a plain and an escaped file name, and only one of them may exist. */
	if (!error && S_ISREG(rq->make.mode))
		error = entry_check_spelling(rq->fs, rq->inode, rq->name, AMONG_NEW_FILES);
	if (error) {
		request_reply(rq, error);
		return;
	}
	c.mode = rq->make.mode;
	c.create.rdev = rq->make.rdev;
	if (c.type == COMMAND_SYMLINK)
		c.key2 = span_of_string(rq->make.target);
	else
		c.create.umask = fuse_req_ctx(rq->req)->umask;
	submit_named(rq, &c, make_name_done);
}

/* Handles MKDIR, SYMLINK and MKNOD.
 *
 * 1. check_dirs checks the path to the directory.
 * 2. make_name_submit submits the command.
 * 3. make_name_done replies with the new inode. */
static void make_name(struct request *rq, enum command_type type)
{
	int error = entry_admissible(rq->fs, rq->inode, rq->name);

	rq->make.command = type;
	if (error)
		request_reply(rq, error);
	else
		check_dirs(rq, need_after_lookup(rq), make_name_submit);
}

void op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
	struct request *rq = named_request(req, parent, name);

	rq->make.mode = S_IFDIR | (mode & 07777);
	make_name(rq, COMMAND_MKDIR);
}

static void symlink_free_state(struct request *rq)
{
	free(rq->make.target);
}

void op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
	struct request *rq = named_request(req, parent, name);

	request_at_end(rq, symlink_free_state);
	rq->make.target = xstrdup(target);
	rq->wait.has_second_path = true;
	make_name(rq, COMMAND_SYMLINK);
}

void op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
	struct request *rq = named_request(req, parent, name);

	rq->make.mode = mode & S_IFMT ? mode : mode | S_IFREG;
	rq->make.rdev = rdev;
	make_name(rq, COMMAND_MKNOD);
}

/* Completes a LINK, and gives the file's in-memory inodes the new link count. */
static void link_done(struct request *rq, int error)
{
	if (!error) {
		inode_note_notified(rq->link.file, rq->op.result.revision);
		revalidate_made_here(rq->fs, NULL, &rq->op.result.attr);
	}
	if (error == -ESTALE && revalidate_is_deleted(rq->fs, rq->link.file))
		error = stale_name_refuse_deleted(rq, rq->link.file);
	make_name_done(rq, error);
}

/* Submits the LINK, unless the file is incomplete because earlier writes to it were lost. */
static void link_submit(struct request *rq, int error)
{
	struct command c = request_command(rq, COMMAND_LINK);

	if (!error)
		error = losses_check(rq->fs, rq->link.file->ino);
	if (error) {
		request_reply(rq, error);
		return;
	}
	rq->inode = rq->link.dir;
	c.ino = rq->link.file->ino;
	permission_attach_target(rq, rq->link.file, &c);
	submit_named(rq, &c, link_done);
}

static bool link_disturbs_no_writer(const struct request *rq)
{
	return rq->uid == 0 || rq->uid == rq->inode->file.st.st_uid || !rq->inode->open.writers;
}

/* Writes the file back before a link(2), if the caller may commit its pending changes. With
 * fs.protected_hardlinks=0, a caller without write permission gets this far. It must not commit
 * another process's unfinished writes, and the cluster would reject the link only afterwards. */
static void link_write_back(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool harmless = link_disturbs_no_writer(rq), busy = writeback_in_flight(n);
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		request_reply(rq, error);
	else if ((!harmless || busy) && permission_check_file(rq, n, W_OK) == 0)
		writeback_start(rq, link_submit);
	else if (harmless)
		writeback_start_if(rq, link_disturbs_no_writer, link_submit);
	else
		link_submit(rq, n->file.version ? 0 : -EPERM);
}

/* Points rq->inode at the file for its writeback, and saves the directory in rq->link.dir. */
static void link_begin(struct request *rq, int error)
{
	if (error) {
		request_reply(rq, error);
		return;
	}
	/* Write back pending changes first, so that they are visible under the new name too. */
	rq->link.dir = rq->inode;
	inode_hold(&rq->fs->inodes, rq->link.dir);
	rq->inode = rq->link.file;
	stale_name_check(rq, link_write_back);
}

static void link_free_state(struct request *rq)
{
	inode_put(&rq->fs->inodes, rq->link.dir);
}

/* Handles link(2).
 *
 * 1. check_dirs checks the path to the directory.
 * 2. link_begin checks that the file still has the name by which the kernel reached it.
 * 3. link_write_back commits the file's pending changes.
 * 4. link_submit submits the command.
 * 5. link_done replies. */
void op_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name)
{
	if (stale_dir_refuses_link(req, ino))
		return;
	struct request *rq = named_request(req, parent, name);
	struct fs *fs = rq->fs;
	int error = entry_admissible(fs, rq->inode, name);

	request_at_end(rq, link_free_state);
	rq->link.file = inode_of(fs, ino);
	if (!error && rq->link.file->kind != INODE_FILE)
		error = -EPERM;
	/* An etcd key has a plain and an escaped file name, and only one of them may exist. */
	if (!error && rq->link.file->type == S_IFREG)
		error = entry_check_spelling(fs, rq->inode, name, AMONG_NEW_FILES);
	if (error)
		request_reply(rq, error);
	else
		check_dirs(rq, request_lookup_was_fresh(rq) ? BARRIER_NOT_NEEDED : BARRIER_NEEDED,
			   link_begin);
}

/* --- removing --- */

/* Returns 0 if the name may be removed or renamed, or -EROFS for a revision or control file. */
static int check_removable(const struct fs *fs, const struct inode *parent, const char *name)
{
	return parent->kind == INODE_DIR && entry_parse(fs, parent, name).shape == PATH_PLAIN
		       ? 0
		       : -EROFS;
}

static void dir_removed(struct request *rq, int error)
{
	/* The kernel now treats the inode as a removed directory, so no lookup may return it. */
	if (!error && rq->rmdir.dir)
		inode_remove(&rq->fs->inodes, rq->rmdir.dir);
	request_reply(rq, error);
}

/* Submits RMDIR, unless the directory has new files that the cluster does not know yet. */
static void rmdir_submit(struct request *rq, int error)
{
	struct command c = request_command(rq, COMMAND_RMDIR);

	if (!error && rq->rmdir.dir && inode_has_created(&rq->fs->inodes, rq->rmdir.dir))
		error = -ENOTEMPTY;
	if (error)
		request_reply(rq, error);
	else
		submit_named(rq, &c, dir_removed);
}

static void rmdir_free_state(struct request *rq)
{
	inode_put(&rq->fs->inodes, rq->rmdir.dir);
}

/* Handles rmdir(2).
 *
 * 1. check_dirs checks the path to the directory, after a read barrier. The kernel may have
 *    the name cached, and then has sent no LOOKUP.
 * 2. rmdir_submit submits the command.
 * 3. dir_removed replies. */
void op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct request *rq = named_request(req, parent, name);
	int error = check_removable(rq->fs, rq->inode, name);

	request_at_end(rq, rmdir_free_state);
	rq->rmdir.dir = error ? NULL : inode_at(&rq->fs->inodes, rq->inode, name);
	rq->stale_dir.child = rq->rmdir.dir;
	if (error)
		request_reply(rq, error);
	else
		check_dirs(rq, BARRIER_NEEDED, rmdir_submit);
}

/* Returns when a program last got a dentry for the inode. */
static int64_t last_named_ns(const struct inode *n)
{
	return MAX(n->dentry.walked_ns, n->dentry.named_ns);
}

/* The kernel raises the inotify events of an unlink or rename on the inode that it has for the
 * name, which is the one that it got last. fs/inotify raises them on the file's other inodes. */
static void note_inotify_raised(struct fs *fs, uint64_t ino, uint64_t revision)
{
	struct inode **found = NULL, *named = NULL;
	size_t count = fs->config.inotify ? inodes_of(&fs->inodes, ino, &found) : 0;

	for (size_t i = 0; i < count; i++)
		if (!named || last_named_ns(found[i]) > last_named_ns(named))
			named = found[i];
	if (named)
		inode_note_notified(named, revision);
	for (size_t i = 0; i < count; i++)
		inode_put(&fs->inodes, found[i]);
	free(found);
}

/* Updates the in-memory inodes for all versions of the file `ino`, after the request's command has
 * moved or removed one of the file's names. */
static void update_inodes_of_file(struct request *rq, uint64_t ino)
{
	stale_name_changed_here(rq->fs, ino, rq->op.result.revision);
	revalidate_names(rq->fs, ino);
}

enum removal_phase { REMOVAL_ENDS, REMOVAL_BEGINS };

/* Flags the file `ino` while this mount removes one of its names, or clears the flag. Uncommitted
 * data is not reported as lost if its own machine deletes the file. */
static void note_removing(struct fs *fs, uint64_t ino, enum removal_phase phase)
{
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, ino, &found);

	for (size_t i = 0; i < count; i++) {
		struct file *f = &found[i]->file;
		pthread_mutex_lock(&f->lock);
		f->removed_here = phase == REMOVAL_BEGINS || f->unlinked;
		pthread_mutex_unlock(&f->lock);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

static void unlink_done(struct request *rq, int error)
{
	if (!error && rq->unlink.ino) {
		note_inotify_raised(rq->fs, rq->unlink.ino, rq->op.result.revision);
		update_inodes_of_file(rq, rq->unlink.ino);
	}
	note_removing(rq->fs, rq->unlink.ino, REMOVAL_ENDS);
	request_reply(rq, error);
}

static void unlink_submit(struct request *rq)
{
	struct command c = request_command(rq, COMMAND_UNLINK);

	rq->unlink.ino = entry_ino(rq->fs, rq->inode, rq->name);
	note_removing(rq->fs, rq->unlink.ino, REMOVAL_BEGINS);
	submit_named(rq, &c, unlink_done);
}

/* Finishes the unlink of an uncommitted new file. If another machine has created the same name
 * meanwhile, that file is removed too. */
static void unlink_stored_too(struct request *rq, int error)
{
	(void)error;
	if (entry_ino(rq->fs, rq->inode, rq->name))
		unlink_submit(rq);
	else
		request_reply(rq, 0);
}

/* Unlinks a new file that is not in the store yet. It first waits for a writeback in flight, which
 * would create the name again. One command then releases the name's reservation, or drops the
 * hidden copy (held save) that the cluster has; with both, the release goes separately. */
static void unlink_created(struct request *rq, int error)
{
	struct command c = request_command(rq, COMMAND_RESERVE);
	struct inode *n = rq->unlink.new_file;

	rq->inode = rq->unlink.dir;
	if (error) {
		request_reply(rq, error);
		return;
	}
	pthread_mutex_lock(&n->file.lock);
	bool committed = n->file.version, writing_back = !committed && writeback_in_flight(n);
	if (!committed && !writing_back) {
		KEEP(rq->fs, reserving, rq, n->ino | RESERVE_INHERITED_BIT);
		if (held_save_exists(n))
			c = held_save_take(rq->fs, n, SAVE_DISCARD);
		c.reserve.id = writeback_unlink(rq->fs, n);
		rq->inode->dir.names_ns = clock_wall_ns();
	}
	pthread_mutex_unlock(&n->file.lock);
	if (writing_back) {
		rq->inode = n;
		writeback_await(rq, unlink_created);
	} else if (committed) {
		unlink_submit(rq);
	} else if (c.reserve.id || c.hold.id.number) {
		if (c.reserve.id && c.hold.id.number)
			writeback_release_name(rq->fs, c.reserve.id);
		request_submit(rq, &c, unlink_stored_too);
	} else {
		unlink_stored_too(rq, 0);
	}
}

/* The file is another user's. Returns -EPERM if its directory is sticky and not the caller's. */
static int check_sticky(const struct request *rq)
{
	struct record dir = {0};
	int error = entry_get(rq->fs, rq->inode, NULL, &dir);

	if (!error && dir.mode & S_ISVTX && dir.uid != rq->uid)
		error = -EPERM;
	record_done(&dir);
	return error;
}

/* The state machine never sees the unlink of a file that is not in the store yet. So the caller's
 * permissions are checked here. */
static void unlink_check_created(struct request *rq, int error)
{
	if (!error)
		error = permission_check_dir(rq, rq->inode, W_OK | X_OK);
	if (!error && rq->unlink.of_other_user)
		error = check_sticky(rq);
	if (error) {
		request_reply(rq, error);
		return;
	}
	rq->inode = rq->unlink.new_file;
	writeback_await(rq, unlink_created);
}

/* Unlinks a stored file by a command, and a created file locally after a permission check. */
static void unlink_begin(struct request *rq, int error)
{
	if (error) {
		request_reply(rq, error);
		return;
	}
	struct inode *n = inode_created_at(&rq->fs->inodes, rq->inode, rq->name);
	if (!n) {
		unlink_submit(rq);
		return;
	}
	rq->unlink.new_file = n;
	pthread_mutex_lock(&n->file.lock);
	rq->unlink.of_other_user = rq->uid != 0 && rq->uid != n->file.st.st_uid;
	pthread_mutex_unlock(&n->file.lock);
	/* Removing another user's file needs the directory's latest permissions, so it waits for a
	 * read barrier in every consistency mode. */
	if (rq->unlink.of_other_user)
		request_barrier(rq, unlink_check_created);
	else
		unlink_check_created(rq, 0);
}

static void unlink_free_state(struct request *rq)
{
	inode_put(&rq->fs->inodes, rq->unlink.new_file);
}

/* Handles unlink(2).
 *
 * 1. check_dirs checks the path to the directory.
 * 2. unlink_begin skips to step 5 unless the file is new, and not in the store yet.
 * 3. unlink_check_created checks the caller's permission, and waits for a writeback in flight.
 * 4. unlink_created removes the new file, and unlink_stored_too replies unless the store has the
 *    name too.
 * 5. unlink_submit submits the command, and unlink_done replies. */
void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct request *rq = named_request(req, parent, name);
	int error = check_removable(rq->fs, rq->inode, name);

	request_at_end(rq, unlink_free_state);
	rq->unlink.dir = rq->inode;
	if (error)
		request_reply(rq, error);
	else
		check_dirs(rq, need_after_lookup(rq), unlink_begin);
}

/* --- renaming --- */

/* Records where the rename takes the directory `name`, so that its old name does not count as
 * stale. Returns a reference to that directory, or NULL if the kernel has none there. */
static struct inode *begin_move(struct fs *fs, struct inode *parent, const char *name,
				const struct inode *to, const char *to_name)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);

	if (n && n->kind == INODE_DIR) {
		inode_begin_rename(&fs->inodes, n, to, to_name);
		return n;
	}
	inode_put(&fs->inodes, n);
	return NULL;
}

/* Undoes begin_move, and rechecks the dentry: the store may have renamed a different directory. */
static void end_move(struct fs *fs, struct inode *n)
{
	if (!n)
		return;
	inode_end_rename(&fs->inodes, n);
	dentry_inval_dir(fs, n);
	inode_put(&fs->inodes, n);
}

/* Records that the kernel moves the dentry of the file `ino` to `name` in `parent`. */
static void dentry_moved(struct fs *fs, uint64_t ino, const struct inode *parent, const char *name)
{
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, ino, &found);

	for (size_t i = 0; i < count; i++) {
		inode_note_name(found[i], parent, name);
		inode_add_name(&fs->inodes, found[i], parent->ino, name);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

/* Finishes a rename to NAME@if@REV. The kernel moves its dentry to that name, where it must not
 * stay cached. The old dentry of NAME expires as after a change by another machine. */
static void swap_done(struct request *rq, uint64_t moved)
{
	struct rename_state *s = &rq->rename;
	struct fs *fs = rq->fs;

	s->new_name[strlen(s->new_name)] = fs->config.rev_mark; /* Undoes entry_cut_to_base. */
	if (fs->config.inotify) /* An expired dentry would keep the file's watches from ending. */
		dentry_inval_drop(fs, s->new_dir, s->new_name);
	else
		dentry_inval_queue(fs, s->new_dir, s->new_name,
				   &(struct mvcc_event){.type = MVCC_EVENT_DELETE});
	revalidate_names(fs, moved);
	if (s->replaced_ino)
		revalidate_names(fs, s->replaced_ino);
	note_removing(fs, s->replaced_ino, REMOVAL_ENDS);
	request_reply(rq, 0);
}

/* Updates the inode table and the files involved after the cluster's answer, and replies. */
static void rename_done(struct request *rq, int error)
{
	struct rename_state *s = &rq->rename;
	struct fs *fs = rq->fs;

	if (!error)
		inode_rename(&fs->inodes, rq->inode, rq->name, s->new_dir, s->new_name,
			     s->flags & RENAME_EXCHANGE);
	end_move(fs, s->moving_dir);
	end_move(fs, s->exchanged_dir);
	if (error) {
		note_removing(fs, s->replaced_ino, REMOVAL_ENDS);
		request_reply(rq, error);
		return;
	}
	uint64_t moved = entry_ino(fs, s->new_dir, s->new_name);
	if (rq->rename.is_swap) {
		swap_done(rq, moved);
		return;
	}
	dentry_moved(fs, moved, s->new_dir, s->new_name);
	if (s->flags & RENAME_EXCHANGE)
		dentry_moved(fs, s->replaced_ino, rq->inode, rq->name);
	note_inotify_raised(fs, moved, rq->op.result.revision);
	if (s->replaced_ino && (s->flags & RENAME_EXCHANGE || fs->kernel.rename_unlinks))
		note_inotify_raised(fs, s->replaced_ino, rq->op.result.revision);
	update_inodes_of_file(rq, moved);
	if (s->replaced_ino)
		update_inodes_of_file(rq, s->replaced_ino);
	note_removing(fs, s->replaced_ino, REMOVAL_ENDS);
	request_reply(rq, 0);
}

/* Makes the state machine check the caller's rights on a directory that is renamed. Moving a
 * directory to a different parent requires write permission on the moved directory. */
static void attach_moved_dir_rights(struct request *rq, struct inode *parent, const char *name,
				    struct command *c)
{
	struct inode *n = rq->uid ? inode_at(&rq->fs->inodes, parent, name) : NULL;

	if (n && n->kind == INODE_DIR)
		permission_attach(rq, n, c);
	inode_put(&rq->fs->inodes, n);
}

static bool is_known_dir(struct fs *fs, struct inode *parent, const char *name)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);
	bool known = n && n->kind == INODE_DIR;

	inode_put(&fs->inodes, n);
	return known;
}

/* Keeps a file whose writes were lost (losses.h) from replacing a good one. Some such files may
 * still move to an unused name, which RENAME_NOREPLACE makes the cluster enforce. */
static int rename_check_losses(struct request *rq)
{
	struct fs *fs = rq->fs;

	if (!losses_has_marks(fs))
		return 0;
	uint64_t ino = entry_ino(fs, rq->inode, rq->name),
		 to = entry_ino(fs, rq->rename.new_dir, rq->rename.new_name);
	int error = losses_check_replacing(fs, ino);
	if (rq->rename.flags & RENAME_EXCHANGE)
		return error ? error : losses_check_replacing(fs, to);
	if (!error || to)
		return error;
	rq->rename.flags |= RENAME_NOREPLACE;
	return losses_check(fs, ino);
}

/* Builds and submits the RENAME command, once the files involved have been written back. The
 * spelling checks keep one etcd key from getting both its plain and its escaped file name. */
static void rename_submit(struct request *rq, int error)
{
	struct rename_state *s = &rq->rename;
	char key[INODE_KEY_SIZE], key2[INODE_KEY_SIZE];
	struct command c = request_command(rq, COMMAND_RENAME);

	rq->inode = s->old_dir;
	int size = entry_key(rq->fs, rq->inode, rq->name, key);
	int size2 = entry_key(rq->fs, s->new_dir, s->new_name, key2);
	if (!error && (size < 0 || size2 < 0))
		error = size < 0 ? size : size2;
	if (!error)
		error = rename_check_losses(rq);
	if (!error && !is_known_dir(rq->fs, rq->inode, rq->name))
		error = entry_check_spelling(rq->fs, s->new_dir, s->new_name, AMONG_NEW_FILES);
	if (!error && s->flags & RENAME_EXCHANGE && !is_known_dir(rq->fs, s->new_dir, s->new_name))
		error = entry_check_spelling(rq->fs, rq->inode, rq->name, AMONG_NEW_FILES);
	if (error) {
		request_reply(rq, error);
		return;
	}
	c.key = (struct span){key, (size_t)size};
	c.key2 = (struct span){key2, (size_t)size2};
	c.dir_ino = rq->inode->ino;
	c.dir2_ino = s->new_dir->ino;
	c.rename.flags = s->flags;
	c.checks.conditional = s->is_swap;
	c.checks.since = s->since;
	permission_attach(rq, rq->inode, &c);
	if (s->new_dir != rq->inode) {
		permission_attach(rq, s->new_dir, &c);
		attach_moved_dir_rights(rq, rq->inode, rq->name, &c);
		attach_moved_dir_rights(rq, s->new_dir, s->new_name, &c);
	}
	s->replaced_ino = entry_ino(rq->fs, s->new_dir, s->new_name);
	error = fence_name(rq->fs, rq->inode, rq->name, rq->uid, rq->pid, &c.checks.fence);
	if (!error)
		error = fence_name(rq->fs, s->new_dir, s->new_name, rq->uid, rq->pid,
				   &c.checks.fence);
	if (error) {
		request_reply(rq, error);
		return;
	}
	s->moving_dir = begin_move(rq->fs, rq->inode, rq->name, s->new_dir, s->new_name);
	if (s->flags & RENAME_EXCHANGE)
		s->exchanged_dir = begin_move(rq->fs, s->new_dir, s->new_name, rq->inode, rq->name);
	retry_end_walk(rq->fs, rq->pid);
	note_removing(rq->fs, s->replaced_ino, REMOVAL_BEGINS);
	request_submit(rq, &c, rename_done);
}

/* Returns the file of this name that was created on this mount and is not committed yet, with a
 * reference, or NULL. If the store also has a file of this name, an uncommitted file of another
 * user is ignored. The caller means the stored file, and that other user must not be able to make
 * the call fail. */
static struct inode *new_file_at(struct request *rq, struct inode *parent, const char *name)
{
	struct inode *n = inode_created_at(&rq->fs->inodes, parent, name);

	if (!n)
		return NULL;
	uint64_t stored = entry_ino(rq->fs, parent, name);
	pthread_mutex_lock(&n->file.lock);
	bool hidden = stored && stored != n->ino && n->file.st.st_uid != rq->uid;
	pthread_mutex_unlock(&n->file.lock);
	if (hidden)
		inode_put(&rq->fs->inodes, n);
	return hidden ? NULL : n;
}

/* Returns the new or dirty file with this name, with a reference, or NULL. */
static struct inode *dirty_file_at(struct request *rq, struct inode *parent, const char *name)
{
	struct fs *fs = rq->fs;
	struct inodes *t = &fs->inodes;
	struct inode *n = new_file_at(rq, parent, name), **found = NULL;

	if (n)
		return n;
	size_t count = inodes_of(t, entry_ino(fs, parent, name), &found);
	n = NULL;
	for (size_t i = 0; i < count; i++) {
		pthread_mutex_lock(&found[i]->file.lock);
		bool dirty = writeback_state_of(found[i]) != WRITEBACK_CLEAN;
		pthread_mutex_unlock(&found[i]->file.lock);
		if (!n && dirty)
			n = found[i];
		else
			inode_put(t, found[i]);
	}
	free(found);
	return n;
}

/* Writes back `n` unless it is NULL, and calls `next`. Takes over the reference to `n`. */
static void rename_write_back(struct request *rq, struct inode *n, request_step *next)
{
	inode_put(&rq->fs->inodes, rq->rename.written_back);
	rq->rename.written_back = n;
	if (n) {
		rq->inode = n;
		writeback_start(rq, next);
	} else {
		next(rq, 0);
	}
}

/* Writes back the target of a rename. A new file that was committed after the rename would
 * overwrite the file that replaced it. */
static void rename_write_back_target(struct request *rq, int error)
{
	if (error)
		rename_submit(rq, error);
	else if (rq->rename.flags & RENAME_EXCHANGE)
		rename_write_back(rq, dirty_file_at(rq, rq->rename.new_dir, rq->rename.new_name),
				  rename_submit);
	else
		rename_write_back(rq, new_file_at(rq, rq->rename.new_dir, rq->rename.new_name),
				  rename_submit);
}

/* Returns whether the rename's target is a directory with uncommitted new files. The store would
 * consider it empty, and replace it. */
static bool target_has_new_files(struct request *rq)
{
	struct inodes *t = &rq->fs->inodes;
	struct inode *n =
		inode_find_dir(t, entry_ino(rq->fs, rq->rename.new_dir, rq->rename.new_name));
	bool has = n && inode_has_created(t, n);

	inode_put(t, n);
	return has;
}

/* Returns whether a LOOKUP of this call has passed a read barrier that covers the source. If that
 * is a cached directory, the target's LOOKUP will do. But the target may be a cached directory too,
 * as in an exchange (tests/assumptions/fuse-exchange-skips-target-lookup.sh). */
static bool rename_has_looked_up(struct request *rq)
{
	bool source_may_be_cached = rq->rename.source && rq->rename.source->kind == INODE_DIR;

	return !source_may_be_cached ||
	       (request_lookup_was_fresh(rq) &&
		!is_known_dir(rq->fs, rq->rename.new_dir, rq->rename.new_name));
}

/* Fails if the target is a directory with new files, and otherwise writes back the source. */
static void rename_begin(struct request *rq, int error)
{
	if (!error && !rq->rename.flags && !rq->rename.is_swap && target_has_new_files(rq))
		error = -ENOTEMPTY;
	if (error) {
		request_reply(rq, error);
		return;
	}
	rq->rename.old_dir = rq->inode;
	inode_hold(&rq->fs->inodes, rq->rename.old_dir);
	struct inode *changed = dirty_file_at(rq, rq->inode, rq->name);
	inode_put(&rq->fs->inodes, rq->rename.source);
	rq->rename.source = rq->stale_dir.child = NULL;
	/* The source is written back first, so that the new name never shows old content. */
	rename_write_back(rq, changed, rename_write_back_target);
}

static void rename_free_state(struct request *rq)
{
	inode_put(&rq->fs->inodes, rq->rename.source);
	inode_put(&rq->fs->inodes, rq->rename.written_back);
	inode_put(&rq->fs->inodes, rq->rename.old_dir);
	free(rq->rename.new_name);
}

/* Turns a rename to NAME@if@REV into a conditional rename to NAME. */
static int swap_prepare(struct request *rq, uint64_t since)
{
	rq->rename.is_swap = rq->wait.as_remote = true;
	rq->rename.since = since;
	rq->rename.flags &= ~(unsigned)RENAME_NOREPLACE; /* mv(1) tries that first. */
	return entry_cut_to_base(rq->fs, rq->rename.new_dir, rq->rename.new_name);
}

static void rename_check_dirs(struct request *rq, int error)
{
	if (error) {
		request_reply(rq, error);
		return;
	}
	rq->rename.source = rq->stale_dir.child = inode_at(&rq->fs->inodes, rq->inode, rq->name);
	check_dirs(rq, rename_has_looked_up(rq) ? need_after_lookup(rq) : BARRIER_NEEDED,
		   rename_begin);
}

/* Handles rename(2). For the target NAME@if@REV, it first checks that the caller is no server.
 *
 * 1. rename_check_dirs checks the paths to both directories.
 * 2. rename_begin writes back the source.
 * 3. rename_write_back_target writes back the target.
 * 4. rename_submit submits the command.
 * 5. rename_done updates the inode table, and replies. */
void op_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
	       const char *new_name, unsigned flags)
{
	struct request *rq = named_request(req, parent, name);
	struct fs *fs = rq->fs;
	int error = check_removable(fs, rq->inode, name);

	request_at_end(rq, rename_free_state);
	rq->wait.has_second_path = true;
	rq->rename.new_dir = rq->stale_dir.new_parent = inode_of(fs, new_parent);
	rq->rename.new_name = xstrdup(new_name);
	rq->rename.flags = flags;
	const struct path_name target = entry_parse(fs, rq->rename.new_dir, new_name);
	if (!error)
		error = target.shape == PATH_IF
				? swap_prepare(rq, target.number)
				: entry_admissible(fs, rq->rename.new_dir, new_name);
	if (!error && flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE))
		error = -EINVAL;
	if (!error && target.shape == PATH_IF)
		app_group_check_server(rq, rename_check_dirs);
	else
		rename_check_dirs(rq, error);
}
