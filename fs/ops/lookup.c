/* lookup.c: LOOKUP and FORGET. A "live" name is in the current tree, unlike NAME@120. If a call has
 * used an outdated cached name, the daemon "refuses" it with ESTALE, and the kernel repeats its
 * path "walk" (fs/renamed/retry.h). A "deferred" refusal is left to the call's next request. */
#include "fs/ops/ops.h"

#include "base/clock.h"
#include "fs/cache/entry.h"
#include "fs/cache/missing_names.h"
#include "fs/cache/permission.h"
#include "fs/cache/prune.h"
#include "fs/fuse/offload.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/renamed/stale_name.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/renumber.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"
#include "fs/virtual/app_group.h"
#include "fs/virtual/control.h"
#include "fs/virtual/history.h"
#include "fs/virtual/history_access.h"
#include "fs/virtual/watch_file.h"

#include <errno.h>
#include <string.h>

/* Looks up rq->name. If the file has an inode already, or is new on this mount, *found gets the
 * inode with its lookup count raised. Otherwise *r gets the record from the store. */
static int find_name(struct request *rq, struct record *r, struct inode **found)
{
	struct inodes *t = &rq->fs->inodes;
	uint64_t ino;
	struct rev stored;
	int error = mvcc_locate_in(rq->fs->mvcc, rq->inode->ino, rq->name, &ino, &stored);

	*found = error || rq->stale_dir.defers_refusal ? NULL : inode_known(t, ino, stored.main);
	if (error == -ESTALE)
		return -ENOENT;
	if (!error && !*found)
		error = entry_get(rq->fs, rq->inode, rq->name, r);
	if (error != -ENOENT)
		return error;
	struct inode *n = inode_created_at(t, rq->inode, rq->name);
	if (n) {
		inode_remember(t, n);
		*found = n;
	}
	inode_put(t, n);
	/* A new file of this mount may have been committed after the store was read, and before the
	 * inode table was searched. So the store is read again. */
	return *found ? 0 : entry_get(rq->fs, rq->inode, rq->name, r);
}

/* A LOOKUP within this time after a timeout belongs to the same system call, and does not wait for
 * timeout= again. It asks for the next name of the path, or on older kernels for the same name. */
#define SAME_CALL_NS INT64_C(100000000)

/* Remembers that this thread's LOOKUP timed out, so that a next one of the same name hash, or in
 * the directory with serial number `dir`, does not wait again. Either may be 0. */
static void remember_timeout(struct request *rq, uint64_t name, uint64_t dir)
{
	struct timed_out *last = &calling_thread_protect(&rq->fs->callers, rq->pid)->timed_out;

	last->name = name;
	last->dir = dir;
	last->at_ns = clock_mono_ns();
}

/* Answers a LOOKUP from this node's local state after its read barrier has timed out, and returns
 * whether it did. This applies only to a directory that the kernel already knows, whose cached
 * dentry may be outdated anyway. After an error, older kernels would unmount whatever is mounted
 * below the directory. */
static bool answer_known_dir(struct request *rq)
{
	struct inodes *t = &rq->fs->inodes;
	struct inode *n = inode_at(t, rq->inode, rq->name);
	struct record r = {0};
	bool same = n && n->kind == INODE_DIR && entry_get(rq->fs, rq->inode, rq->name, &r) == 0 &&
		    r.ino == n->ino;

	if (same) {
		remember_timeout(rq, 0, n->number);
		rq->stale_dir.timed_out = true;
		entry_reply_live(rq, entry_live(rq, rq->name, &r, &rq->reply.attr));
	}
	record_done(&r);
	inode_put(t, n);
	return same;
}

/* Handles a read barrier's timeout. Some kernels repeat the LOOKUP, which must not wait again. */
static void lookup_timed_out(struct request *rq)
{
	if (answer_known_dir(rq))
		return;
	if (rq->fs->kernel.lookup_repeats)
		remember_timeout(rq, inode_name_hash(rq->inode, rq->name), 0);
	request_reply(rq, -ETIMEDOUT);
}

/* Returns whether this LOOKUP continues a system call that has just timed out. It returns true once
 * for each timeout. */
static bool call_has_timed_out(struct request *rq)
{
	struct calling_thread *caller = calling_thread_find(&rq->fs->callers, rq->pid);

	if (!caller || !caller->timed_out.at_ns)
		return false;
	struct timed_out *last = &caller->timed_out;
	return (last->name == inode_name_hash(rq->inode, rq->name) ||
		(last->dir && last->dir == rq->inode->number)) &&
	       clock_mono_ns() - atomic_exchange(&last->at_ns, 0) < SAME_CALL_NS;
}

static void lookup_revision(struct request *rq, int error);

/* Returns true for a name such as NAME@10m, which selects a time unless a file has that name. */
static bool may_name_a_time(const struct request *rq)
{
	return path_parse_unreserved(rq->name, rq->fs->config.rev_mark, 0).shape != PATH_PLAIN;
}

static void lookup_as_time_checked(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error == -EACCES ? -ENOENT : error);
	else
		offload(rq, lookup_revision);
}

/* Looks up such a name once it is known that no file has it. A user whom history= refuses may still
 * create that file, which needs ENOENT. No negative dentry is cached, since others may succeed. */
static void lookup_as_time(struct request *rq)
{
	const bool is_now =
		rq->name[0] == rq->fs->config.rev_mark && strcmp(rq->name + 1, "now") == 0;

	if (is_now && app_group_admits(rq))
		lookup_as_time_checked(rq, 0);
	else if (history_admits(rq->fs, rq->uid))
		history_check_caller(rq, HISTORY_ENTER, lookup_as_time_checked);
	else
		request_reply(rq, -ENOENT);
}

static void lookup_live(struct request *rq, int error);
static void lookup_now(struct request *rq, int error);

/* Gives the LOOKUP a temporary inode in place of `found`, so that the kernel sends a RENAME. Any
 * other call gets ESTALE for that inode, and its retry gets the usual one. So an open file is never
 * split into two inodes. */
static void lookup_temporary(struct request *rq, struct inode *found)
{
	inode_forget(&rq->fs->inodes, found, 1);
	rq->stale_dir.defers_refusal = true;
	lookup_now(rq, 0);
}

static void lookup_after_outcome(struct request *rq, int error)
{
	inode_forget(&rq->fs->inodes, rq->inode, 1);
	rq->inode = rq->lookup.dir;
	lookup_now(rq, error);
}

/* Returns whether a new file has lost its name since find_name, as when its save is dropped. */
static bool has_lost_name(const struct request *rq, const struct inode *found)
{
	struct inode *n = inode_created_at(&rq->fs->inodes, rq->inode, rq->name);
	const bool has_name = n == found;

	inode_put(&rq->fs->inodes, n);
	return !has_name;
}

/* The inode of an abandoned save has bytes that may never be stored. Its writer has got an error,
 * and would take them for a success. So the LOOKUP waits for the outcome, and starts again.
 * `is_new` says that find_name has taken the inode from this mount's new files. */
static bool awaits_outcome(struct request *rq, struct inode *found, bool is_new)
{
	if (found->kind != INODE_FILE || rq->pid == rq->fs->replay_tid)
		return false;
	const bool is_undecided = writeback_is_abandoned(found) && request_lookup_was_fresh(rq);
	if (!is_undecided && !(is_new && has_lost_name(rq, found)))
		return false;
	rq->lookup.dir = rq->inode;
	rq->inode = found;
	writeback_await(rq, lookup_after_outcome);
	return true;
}

/* Records what the result of a LOOKUP means for the kernel's retry after ESTALE. */
static void note_walk(struct request *rq, struct inode *found, int error)
{
	/* A failed walk ends the call, except that link(2) finds its file and then expects the new
	 * name to be missing. */
	if (error && error != -ESTALE && retry_is_walking(rq->fs, rq->pid, INT64_MAX))
		retry_end_call(rq->fs, rq->pid);
	if (!error && found->kind != INODE_DIR)
		retry_note_file(rq->fs, rq->pid, rq->inode, rq->name, found->id);
	if (!error && found->kind == INODE_FILE &&
	    retry_may_open(rq->fs, rq->pid, REPEAT_NS + request_age_ns(rq)))
		found->dentry.retry_until_ns = clock_mono_ns() + REPEAT_NS;
	/* The LOOKUP of a path's last name ends the kernel's retry of a call after ESTALE. */
	if (!error && found->kind != INODE_DIR && found->type != S_IFLNK)
		retry_end_walk(rq->fs, rq->pid);
}

/* Finds an ordinary name in local state, checks the caller's permission, and replies. */
static void lookup_now(struct request *rq, int error)
{
	struct inode *found = NULL;
	struct record r = {0};
	uint64_t revision = mvcc_revision(rq->fs->mvcc);

	if (!error)
		error = find_name(rq, &r, &found);
	const bool is_new = found && found->kind == INODE_FILE && !found->file.version;
	/* A stale path's ESTALE was deferred to the next request, but none follows: check again. */
	if (error == -ENOENT && rq->stale_dir.defers_refusal) {
		rq->stale_dir.defers_refusal = false;
		lookup_live(rq, 0);
		return;
	}
	/* The caller must be allowed to learn the result, even that the name is missing. */
	int denied = !error || error == -ENOENT ? permission_check_found(rq, rq->inode) : 0;
	if (denied) {
		error = denied;
		if (found)
			inode_forget(&rq->fs->inodes, found, 1);
		found = NULL;
	}
	if (!error && !found) {
		found = revalidate_entry(rq, rq->name, &r, &rq->reply.attr);
		permission_follow_since(rq->fs, found, revision);
	}
	if (!error && awaits_outcome(rq, found, is_new)) {
		record_done(&r);
		return;
	}
	if (!error && !rq->stale_dir.defers_refusal && stale_name_may_be_source(rq, found)) {
		record_done(&r);
		lookup_temporary(rq, found);
		return;
	}
	if (!error) {
		found->dentry.found_revision = revision;
		renumber_if_needed(rq->fs, found);
	}
	if (error == -ENOENT && may_name_a_time(rq)) {
		record_done(&r);
		lookup_as_time(rq);
		return;
	}
	note_walk(rq, found, error);
	if (error == -ETIMEDOUT)
		lookup_timed_out(rq);
	else if (error == -ENOENT)
		missing_names_reply(rq);
	else if (error)
		request_reply(rq, error);
	else
		entry_reply_live(rq, found);
	record_done(&r);
}

static void lookup_live(struct request *rq, int error)
{
	if (error)
		lookup_now(rq, error);
	else
		stale_dir_check(rq, STALE_DIR_LOOKUP, lookup_now);
}

/* Looks up a name such as NAME@120. The parent directory is checked first, because the lookup's
 * error could reveal that a name exists. */
static void lookup_revision_now(struct request *rq, int error)
{
	if (error || (error = permission_check_found(rq, rq->inode)))
		request_reply(rq, error);
	else
		history_lookup(rq, 0);
}

static void lookup_revision_checked(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		offload_read_always(rq, lookup_revision_now);
}

/* Starts the lookup of a name such as NAME@120. It first checks the path to the parent if that may
 * be outdated, or if the kernel is retrying the call after ESTALE. */
static void lookup_revision(struct request *rq, int error)
{
	bool repeated = retry_is_walking(rq->fs, rq->pid, PERMISSION_SETTLE_NS);

	if (!error && (repeated || stale_dir_is_possible(rq, rq->inode)))
		stale_dir_check(rq, STALE_DIR_SPECIAL, lookup_revision_checked);
	else
		lookup_revision_now(rq, error);
}

/* Looks up @watch. The revision is noted first, to detect a later change of the permissions. */
static void lookup_watch_now(struct request *rq, int error)
{
	rq->lookup.checked_revision = mvcc_revision(rq->fs->mvcc);
	watch_file_lookup(rq, error ? error : permission_check_found(rq, rq->inode));
}

static void lookup_watch(struct request *rq, int error)
{
	if (error)
		request_reply(rq, error);
	else
		stale_dir_check(rq, STALE_DIR_SPECIAL, lookup_watch_now);
}

/* Returns whether the option history= governs names of this shape. */
static bool shows_history(enum path_shape shape)
{
	return shape != PATH_PLAIN && shape != PATH_STATUS && shape != PATH_MEMBERS &&
	       shape != PATH_METRICS && shape != PATH_IF && shape != PATH_LEASE;
}

/* Dispatches a LOOKUP by the syntax of its name, with a read barrier where one is needed. The
 * offload_ calls move the costly history lookups to a separate thread. */
static void lookup_by_shape(struct request *rq, const struct path_name *p)
{
	switch (p->shape) {
	case PATH_PLAIN:
		if (!call_has_timed_out(rq))
			request_read(rq, lookup_live);
		else if (!answer_known_dir(rq))
			request_reply(rq, -ETIMEDOUT);
		break;
	case PATH_REVISION:
	case PATH_TIME:
		/* Root reads a past revision locally. Other users need a read barrier, because
		 * current permissions decide what they may read. */
		if (rq->uid == 0 && history_reached(rq->fs, p))
			lookup_revision(rq, store_readable(rq->fs->store));
		else
			history_lookup_read(rq, lookup_revision);
		break;
	case PATH_BACK:
		offload_read_always(rq, lookup_revision);
		break;
	case PATH_VERSIONS:
		offload_read(rq, lookup_revision);
		break;
	case PATH_STATUS:
	case PATH_MEMBERS:
	case PATH_METRICS:
		control_lookup(rq, p->shape);
		break;
	case PATH_WATCH:
		request_read(rq, lookup_watch);
		break;
	case PATH_IF:
	case PATH_LEASE:
		/* These names never exist, so the kernel continues with RENAME or CREATE. */
		request_reply(rq, -ENOENT);
		break;
	}
}

static void lookup_history_checked(struct request *rq, int error)
{
	const struct path_name p = entry_parse(rq->fs, rq->inode, rq->name);

	if (error)
		request_reply(rq, error);
	else
		lookup_by_shape(rq, &p);
}

static void lookup_in_live(struct request *rq)
{
	const struct path_name p = entry_parse(rq->fs, rq->inode, rq->name);

	if (shows_history(p.shape) && !(p.shape == PATH_WATCH && app_group_admits(rq)))
		history_check_caller(rq, HISTORY_ENTER, lookup_history_checked);
	else
		lookup_by_shape(rq, &p);
}

/* Continues once the files just closed here are committed, or that wait has timed out. */
static void lookup_after_saves(struct request *rq, int error)
{
	(void)error;
	lookup_in_live(rq);
}

/* Resolves one path component, starting on a FUSE worker. This is where reads become linearizable:
 * on such a mount the kernel caches no file names, so a system call by path comes here first, and
 * the read barrier in request_read covers the OPEN, GETATTR and READ that follow. The same name can
 * return a different node id each time, because an id stands for one version of a file. Special
 * names such as NAME@120 and @status are passed on to fs/virtual. An ordinary name takes these
 * steps:
 *
 * 1. lookup_in_live passes the read barrier (request_read).
 * 2. lookup_live checks that the path to the directory is not outdated (stale_dir_check).
 * 3. lookup_now finds the name's inode, and checks the caller's permission.
 * 4. entry_reply_live replies, once the kernel has dropped the file's stale pages. */
void op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct request *rq = request_new(fs, req);

	int error = strlen(name) > NAME_MAX ? -ENAMETOOLONG : prune_admit(rq, 1);
	if (error) {
		request_reply(rq, error);
		return;
	}
	request_name(rq, inode_of(fs, parent), name);
	switch (rq->inode->kind) {
	case INODE_DIR:
		/* Special names show revisions, so first let files just closed here commit. */
		if (held_save_any(fs) &&
		    (entry_parse(fs, rq->inode, name).shape != PATH_PLAIN || may_name_a_time(rq)))
			held_save_await_closed(rq, lookup_after_saves);
		else
			lookup_in_live(rq);
		break;
	case INODE_PAST:
		if (entry_parse(fs, rq->inode, name).shape == PATH_WATCH)
			past_dispatch(rq, watch_file_lookup);
		else
			past_admit(rq, history_lookup_below);
		break;
	case INODE_VERSIONS:
		past_dispatch(rq, history_lookup_version);
		break;
	case INODE_FILE:
	case INODE_CONTROL:
		request_reply(rq, -ENOTDIR);
		break;
	}
}

void op_forget(fuse_req_t req, fuse_ino_t ino, uint64_t lookups)
{
	struct fs *fs = fs_of(req);

	revalidate_forget(fs, inode_of(fs, ino), lookups);
	fuse_reply_none(req);
}

void op_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
	struct fs *fs = fs_of(req);

	for (size_t i = 0; i < count; i++)
		revalidate_forget(fs, inode_of(fs, forgets[i].ino), forgets[i].nlookup);
	fuse_reply_none(req);
}
