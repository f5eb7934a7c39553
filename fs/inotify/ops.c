/* ops.c: to raise inotify events, a thread "replays" each remote change as a system call on this
 * mount. These handlers recognise that thread, show it the state before the change, and change
 * nothing. Other callers get the normal handlers. An obstacle is a directory that now has the
 * replayed name; it is evicted to a temporary name, so that the kernel does not drop its dentry.
 *
 * The thread's file handles are 0, so FLUSH and RELEASE recognise them whichever thread sends the
 * request. Replies have cache timeouts of 0, so that no program sees what the replay is shown.
 * fs->plain has the normal handlers, and request_refuse with 0 replies with success. */
#include "fs/inotify/internal.h"

#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"
#include "fs/cache/permission.h"
#include "fs/fuse/handle.h"
#include "fs/ops/ops.h"
#include "fs/writeback/revalidate.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A call may use a dentry for this long after its LOOKUP. */
#define IN_USE_NS INT64_C(100000000)
/* A replay waits for a dentry in use until at most this long after its first LOOKUP, because all
 * later events are delayed meanwhile. */
#define DENTRY_GRACE_NS NS_PER_S

/* Reads the record of the file `ino` at the path n->key. It is the current record if the file is
 * still at that path, or else the record at revision `rev`. */
static int find_replay_record(struct fs *fs, const struct replay_name *n, uint64_t rev,
			      uint64_t ino, struct record *r)
{
	int error = mvcc_get(fs->mvcc, n->key, MVCC_NEWEST, r);

	if (!error && r->ino == ino)
		return 0;
	record_done(r);
	error = mvcc_get(fs->mvcc, n->key, rev, r);
	return !error && r->ino != ino ? -ENOENT : error;
}

struct found {
	struct inode *inode; /* The inode, with its lookup count raised for the reply. */
	struct stat st;
};

/* Returns an inode that the kernel already has for the file, or NULL. Replying with that inode lets
 * inotify watches on it get the event. It prefers the inode with the most handles, and then with
 * the most lookups. */
static struct inode *kernel_inode_of_file(struct fs *fs, uint64_t ino)
{
	struct inode **all, *best = NULL;
	size_t count = inodes_of(&fs->inodes, ino, &all);
	uint32_t best_handles = 0;
	uint64_t best_lookups = 0;

	for (size_t i = 0; i < count; i++) {
		uint64_t lookups = inode_lookups(&fs->inodes, all[i]);
		pthread_mutex_lock(&all[i]->file.lock);
		uint32_t handles = all[i]->open.handles;
		pthread_mutex_unlock(&all[i]->file.lock);
		if (lookups && (handles > best_handles ||
				(handles == best_handles && lookups > best_lookups))) {
			best = all[i];
			best_handles = handles;
			best_lookups = lookups;
		}
	}
	if (best)
		inode_remember(&fs->inodes, best);
	for (size_t i = 0; i < count; i++)
		inode_put(&fs->inodes, all[i]);
	free(all);
	return best;
}

enum replayed_call { REPLAYS_RENAME, REPLAYS_OTHER_CALL };

/* Returns the inode to show for the directory `ino`, with its lookup count raised. If the kernel
 * already has the directory in its current place, replying with that inode would move it back. The
 * replay then gets a separate (unhashed) inode, which still raises the parents' events. */
static struct inode *inode_for_replayed_dir(struct fs *fs, struct inode *parent, const char *name,
					    uint64_t ino, enum replayed_call call)
{
	struct inodes *t = &fs->inodes;
	struct inode *known = inode_find_dir(t, ino), *here = inode_at(t, parent, name), *n = here;
	bool late = known && (dentry_is_current(fs, known) || dentry_is_evicted(fs, known)) &&
		    (call == REPLAYS_RENAME || entry_ino(fs, parent, name) != ino);

	if (!late)
		n = entry_dir(fs, parent, name, ino, INODE_NO_THREAD);
	else if (here && here->ino == ino && here->dir.unhashed)
		inode_remember(t, here);
	else
		n = inode_dir_unhashed(t, parent, name, ino);
	inode_put(t, known);
	inode_put(t, here);
	return n;
}

/* Returns the inode and attributes to show to the replay. If the record can't be read, they are
 * made up from `ino` and `mode`, which suffice for the event. */
static struct found replay_inode(struct fs *fs, struct inode *parent, const struct replay_name *n,
				 uint64_t rev, uint64_t ino, uint32_t mode, enum replayed_call call)
{
	struct record r = {.ino = ino, .mode = mode, .nlink = S_ISDIR(mode) ? 2 : 1};
	struct found f;

	if (find_replay_record(fs, n, rev, ino, &r))
		r = (struct record){.ino = ino, .mode = mode, .nlink = S_ISDIR(mode) ? 2 : 1};
	attr_from_record(&r, 0, &f.st);
	if (S_ISDIR(mode)) {
		f.inode = inode_for_replayed_dir(fs, parent, n->name, ino, call);
		permission_note_sent(fs, f.inode, &r);
	} else {
		f.inode = kernel_inode_of_file(fs, ino);
		if (!f.inode)
			f.inode = inode_file(&fs->inodes, &r, VERSION_EXACT);
		inode_add_name(&fs->inodes, f.inode, n->parent, n->name);
		pthread_mutex_lock(&f.inode->file.lock);
		file_stat(&f.inode->file, &f.st);
		pthread_mutex_unlock(&f.inode->file.lock);
		f.st.st_nlink = r.nlink; /* The inode may be of another version. */
	}
	record_done(&r);
	return f;
}

/* Returns a new inode that is no file of the store, with its lookup count raised. */
static struct found dummy_inode(struct fs *fs, mode_t type)
{
	struct found f = {
		.inode = inode_new(&fs->inodes, INODE_VERSIONS, type, span_of_string(""), 0)};

	attr_synthetic(f.inode->number, type | 0700, &f.st);
	f.st.st_uid = geteuid();
	f.st.st_gid = getegid();
	return f;
}

/* Returns whether the replay removes `n`, which is not the last name of its file. It is then shown
 * a dummy. On the real inode, the kernel would end the watches if its own link count reached 0, and
 * that count is out of our hands: a program's stat(2) replaces it, and an invalidation makes the
 * kernel ignore the one in a LOOKUP's reply. The file's inodes get their events afterwards. */
static bool removes_other_link(const struct event_replay *s, const struct replay_name *n)
{
	return n->has_other_links && n->ino != s->ino;
}

static bool is_replayed_name(struct fs *fs, const struct replay_name *n, fuse_ino_t parent,
			     const char *name)
{
	return n->name && inode_of(fs, parent)->ino == n->parent && strcmp(n->name, name) == 0;
}

/* Returns the replay in progress, locked. Without one, it fails the request and returns NULL. */
static struct event_replay *lock_replay_or_fail(fuse_req_t req)
{
	struct inotify *i = fs_of(req)->inotify;
	struct event_replay *s = inotify_replay_lock(i);

	if (s->on)
		return s;
	inotify_replay_unlock(i);
	request_refuse(req, -ECANCELED);
	return NULL;
}

static void unlock_replay(fuse_req_t req)
{
	inotify_replay_unlock(fs_of(req)->inotify);
}

/* Reads a directory's attributes, which the kernel uses for all users' permission checks. So a
 * deleted directory is shown as mode 0700 and owned by the daemon, to keep everyone else out. */
static void stat_replay_dir(struct fs *fs, struct inode *n, struct stat *st)
{
	struct record r = {0};
	int error = file_newest_record(fs->mvcc, n->ino, &r);

	*st = (struct stat){.st_ino = n->ino,
			    .st_mode = S_IFDIR | 0700,
			    .st_nlink = 2,
			    .st_uid = geteuid(),
			    .st_gid = getegid()};
	if (!error) {
		permission_note_sent(fs, n, &r);
		attr_from_record(&r, 0, st);
	} else {
		permission_forget(fs, n);
	}
	record_done(&r);
}

static void recognise_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct inode *n = inode_of(fs, ino);
	struct stat st;

	if (!inotify_is_replay(req) || n->kind != INODE_DIR) {
		op_getattr(req, ino, file);
		return;
	}
	stat_replay_dir(fs, n, &st);
	request_attr(request_new(fs, req), &st, 0);
}

/* Answers the replay thread's LOOKUP of an ancestor directory of the changed file. If the kernel
 * already knows the directory, the reply is that same inode, even if the directory has since been
 * moved or deleted. */
static void lookup_ancestor(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct inode *n = inode_at(&fs->inodes, inode_of(fs, parent), name);
	struct stat st;

	if (n && n->kind == INODE_DIR) {
		stat_replay_dir(fs, n, &st);
		inode_remember(&fs->inodes, n);
		entry_reply(request_new(fs, req), n, &st, 0, 0);
	} else {
		op_lookup(req, parent, name);
	}
	inode_put(&fs->inodes, n);
}

/* Returns whether a program has just looked `n` up, and the replay has not yet waited too long. */
static bool is_in_use(const struct inode *n)
{
	int64_t now_ns = clock_mono_ns();

	return now_ns - n->dentry.walked_ns < IN_USE_NS &&
	       now_ns - n->dentry.first_walked_ns < DENTRY_GRACE_NS;
}

/* Returns whether the answer to the replay's LOOKUP would make the kernel drop a dentry that a
 * program has just got. mount(2) fails with ENOENT if that happens to its source. */
static bool would_drop_used_dentry(struct fs *fs, struct inode *parent,
				   const struct event_replay *s, const struct replay_name *n)
{
	struct inode **all, *answer = NULL;
	uint64_t ino = entry_ino(fs, parent, n->name);
	bool drops = false;

	if (ino == 0 || (ino == n->ino && S_ISDIR(n->mode)))
		return false;
	if (ino == n->ino && !removes_other_link(s, n))
		answer = kernel_inode_of_file(fs, ino);
	size_t count = inodes_of(&fs->inodes, ino, &all);
	if (count == 0) {
		free(all);
		count = inodes_of_dir(&fs->inodes, ino, &all);
	}
	for (size_t i = 0; i < count; i++) {
		drops = drops || (all[i] != answer && is_in_use(all[i]));
		inode_put(&fs->inodes, all[i]);
	}
	free(all);
	if (answer)
		inode_forget(&fs->inodes, answer,
			     1); /* Undo the lookup count of kernel_inode_of_file. */
	return drops;
}

/* Returns the inode number of the directory whose dentry the replay's LOOKUP would drop, or 0. The
 * replayed directory itself normally does not count, because the replay restores its dentry. */
static uint64_t obstacle_of(struct fs *fs, struct inode *parent, const struct event_replay *s,
			    const struct replay_name *n)
{
	uint64_t ino = dir_mover_obstacle(fs, parent, n->name, 0);

	/* The source of a rename gets a separate inode if the directory belongs there by now. */
	if (s->new_name.name)
		return ino != n->ino || ino == entry_ino(fs, parent, n->name) ? ino : 0;
	return ino != n->ino && ino != s->ino ? ino : 0;
}

/* Returns the inode number of the directory that a local rename(2) is moving away from this name,
 * or 0. The replay's LOOKUP can race with it, because the kernel revalidates without the parent's
 * lock. Its inode would then take the name in the table, and be renamed instead. */
static uint64_t leaving_dir(struct fs *fs, struct inode *parent, const char *name)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);
	struct inode_place to;
	bool leaves = n && n->kind == INODE_DIR && inode_destination(&fs->inodes, n, &to);
	uint64_t ino = leaves ? n->ino : 0;

	inode_put(&fs->inodes, n);
	return ino;
}

/* Returns whether the replay's LOOKUP of `n` must be postponed, and sets n->obstacle. */
static bool must_wait(struct fs *fs, struct inode *parent, const struct event_replay *s,
		      struct replay_name *n)
{
	if (would_drop_used_dentry(fs, parent, s, n))
		return true;
	n->obstacle = s->evictions > 0 ? obstacle_of(fs, parent, s, n) : 0;
	/* The eviction waits for the parent's lock, and so for the end of the rename. */
	if (s->evictions > 0 && !n->obstacle)
		n->obstacle = leaving_dir(fs, parent, n->name);
	return n->obstacle != 0;
}

/* Applies must_wait to the target of a replayed directory rename. The inode table can be ahead of
 * the kernel, so a directory that it has at the target may still be at the source. */
static bool must_wait_for_target(struct fs *fs, struct event_replay *s)
{
	if (!s->new_name.name || !S_ISDIR(s->mode))
		return false;
	struct inode *parent = inode_find_dir(&fs->inodes, s->new_name.parent);
	bool waits = parent && must_wait(fs, parent, s, &s->new_name);

	inode_put(&fs->inodes, parent);
	return waits;
}

/* Answers the LOOKUP of an obstacle's temporary name with that directory, which makes the kernel
 * move its dentry there. Raises the lookup count. The inode is NULL for any other name, or if the
 * obstacle has left. No rename(2) can interfere, because the kernel holds the parent's lock. */
static struct found evict(struct fs *fs, struct inode *parent, const char *name,
			  const struct replay_name *n)
{
	struct found f = {0};
	char temporary[NAME_MAX + 1];

	dentry_temporary_name(fs, n->obstacle, temporary);
	if (n->obstacle && parent->ino == n->parent && strcmp(name, temporary) == 0 &&
	    dir_mover_obstacle(fs, parent, n->name, 0) == n->obstacle) {
		f.inode = inode_dir(&fs->inodes, parent, name, n->obstacle, INODE_DIR_MOVER);
		stat_replay_dir(fs, f.inode, &f.st);
	}
	return f;
}

/* Returns whether this is the name of the scratch directory: a bare @, which is no file's name. */
static bool is_scratch_name(const struct fs *fs, fuse_ino_t parent, const char *name)
{
	return parent == FUSE_ROOT_ID && name[0] == fs->config.rev_mark && !name[1];
}

/* Answers a LOOKUP of the scratch directory, or of a name in it. The directory exists only for the
 * replay thread, and only while it replays a change on a single inode (s->only). */
static void lookup_scratch(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct event_replay *s = inotify_replay_lock(fs->inotify);
	struct inode *only = s->on ? s->only : NULL;
	struct found f = {0};

	if (only && parent == FUSE_ROOT_ID) {
		f = dummy_inode(fs, S_IFDIR);
	} else if (only && is_replayed_name(fs, &s->name, parent, name)) {
		s->name.looked_up = true;
		f.inode = only;
		inode_remember(&fs->inodes, only);
		pthread_mutex_lock(&only->file.lock);
		file_stat(&only->file, &f.st);
		pthread_mutex_unlock(&only->file.lock);
		if (revalidate_is_deleted(fs, only))
			f.st.st_nlink = 1; /* An unlink then raises IN_DELETE_SELF. */
	} else {
		s->new_name.looked_up = true;
	}
	inotify_replay_unlock(fs->inotify);
	struct request *rq = request_new(fs, req);
	if (f.inode)
		entry_reply(rq, f.inode, &f.st, 0, f.inode == only ? 0 : ATTR_DAY_SECONDS);
	else
		request_reply(rq, -ENOENT);
}

/* Shows the replay its names as they were before the change, or postpones it (must_wait). */
static void recognise_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);

	if (!inotify_is_replay(req)) {
		op_lookup(req, parent, name);
		return;
	}
	if (inotify_dir_mover(fs->inotify)->calling) {
		dir_mover_lookup(inotify_dir_mover(fs->inotify), req, parent, name);
		return;
	}
	if (is_scratch_name(fs, parent, name) || inode_of(fs, parent)->kind == INODE_VERSIONS) {
		lookup_scratch(req, parent, name);
		return;
	}
	struct event_replay *s = inotify_replay_lock(fs->inotify);
	struct replay_name *n = !s->on                                             ? NULL
				: is_replayed_name(fs, &s->name, parent, name)     ? &s->name
				: is_replayed_name(fs, &s->new_name, parent, name) ? &s->new_name
										   : NULL;
	struct found f = {0};
	if (n && (must_wait(fs, inode_of(fs, parent), s, n) ||
		  (n == &s->name && must_wait_for_target(fs, s)))) {
		s->postponed = true;
		inotify_replay_unlock(fs->inotify);
		/* After most other errors, the kernel would drop the dentry. */
		request_refuse(req, -ENOMEM);
		return;
	}
	if (n) {
		n->looked_up = true;
		if (removes_other_link(s, n))
			f = dummy_inode(fs, S_IFREG);
		else if (n->ino)
			f = replay_inode(fs, inode_of(fs, parent), n, s->before, n->ino, n->mode,
					 s->new_name.name ? REPLAYS_RENAME : REPLAYS_OTHER_CALL);
		if (f.inode && (n == &s->name || fs->kernel.rename_unlinks))
			inode_note_notified(f.inode, s->at);
		if (f.inode && n == &s->name && s->new_name.name) /* The dentry will move there. */
			inode_add_name(&fs->inodes, f.inode, s->new_name.parent, s->new_name.name);
	} else if (s->on) {
		f = evict(fs, inode_of(fs, parent), name,
			  s->name.obstacle ? &s->name : &s->new_name);
	}
	inotify_replay_unlock(fs->inotify);
	if (!n && !f.inode) {
		lookup_ancestor(req, parent, name);
		return;
	}
	struct request *rq = request_new(fs, req);
	if (f.inode)
		entry_reply(rq, f.inode, &f.st, 0, 0);
	else
		request_reply(rq, -ENOENT);
}

/* Returns the inode of the file that another machine has created under this name. For any other
 * name, it fails the request and returns a NULL inode. */
static struct found replay_create(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct found f = {0};
	struct event_replay *s = lock_replay_or_fail(req);

	if (!s)
		return f;
	if (is_replayed_name(fs, &s->name, parent, name) && !s->name.ino)
		f = replay_inode(fs, inode_of(fs, parent), &s->name, s->at, s->ino, s->mode,
				 REPLAYS_OTHER_CALL);
	if (f.inode) {
		s->opened = true;
		inode_note_notified(f.inode, s->at);
	}
	unlock_replay(req);
	if (!f.inode)
		request_refuse(req, -ECANCELED);
	return f;
}

static void pretend_make(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct found f = replay_create(req, parent, name);

	if (f.inode)
		entry_reply(request_new(fs_of(req), req), f.inode, &f.st, 0, 0);
}

static void recognise_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
	inotify_is_replay(req) ? pretend_make(req, parent, name)
			       : fs_of(req)->plain.mkdir(req, parent, name, mode);
}

static void recognise_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
			    dev_t rdev)
{
	inotify_is_replay(req) ? pretend_make(req, parent, name)
			       : fs_of(req)->plain.mknod(req, parent, name, mode, rdev);
}

static void recognise_symlink(fuse_req_t req, const char *target, fuse_ino_t parent,
			      const char *name)
{
	inotify_is_replay(req) ? pretend_make(req, parent, name)
			       : fs_of(req)->plain.symlink(req, target, parent, name);
}

static void fill_replay_handle(struct fuse_file_info *file)
{
	file->fh = 0;
	file->direct_io = 1;
	file->noflush = 1;
}

/* Answers the replay's CREATE with the existing file and a dummy handle. */
static void recognise_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
			     struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);

	if (!inotify_is_replay(req)) {
		fs_of(req)->plain.create(req, parent, name, mode, file);
		return;
	}
	struct found f = replay_create(req, parent, name);
	if (!f.inode)
		return;
	struct request *rq = request_new(fs, req);
	struct fuse_entry_param e = entry_param(fs, f.inode, &f.st, 0, 0);
	fill_replay_handle(file);
	request_record_reply(rq, 0);
	if (fuse_reply_create(req, &e, file) == -ENOENT)
		inode_forget(&fs->inodes, f.inode, 1); /* The call was interrupted. */
	request_end(rq);
}

/* Returns whether a call on `n` raises the replay's event, and notes that. With a cached name, no
 * LOOKUP has chosen this inode. */
static bool reaches_replayed_file(const struct event_replay *s, struct inode *n)
{
	if (n->ino == s->ino)
		inode_note_notified(n, s->at);
	return n->ino == s->ino;
}

/* Lets the replay open only the changed file itself, and gives it a dummy handle. */
static void recognise_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);

	if (!inotify_is_replay(req)) {
		if (file->flags & OPEN_EXEC)
			exec_gate_pass(inotify_exec_gate(fs->inotify), inode_of(fs, ino)->ino);
		fs_of(req)->plain.open(req, ino, file);
		return;
	}
	struct event_replay *s = lock_replay_or_fail(req);
	if (!s)
		return;
	bool is_replayed = reaches_replayed_file(s, inode_of(fs, ino));
	s->opened = is_replayed;
	unlock_replay(req);
	struct request *rq = request_new(fs, req);
	if (!is_replayed) {
		request_reply(rq, -ESTALE);
		return;
	}
	fill_replay_handle(file);
	request_record_reply(rq, 0);
	fuse_reply_open(req, file);
	request_end(rq);
}

/* Reads the attributes of `n` with the file's current link count. The kernel always accepts those
 * of a SETATTR, and an older count could keep the removal of the last name from ending watches. */
static void stat_with_current_links(struct fs *fs, struct inode *n, struct stat *st)
{
	struct record r = {0};

	pthread_mutex_lock(&n->file.lock);
	file_stat(&n->file, st);
	pthread_mutex_unlock(&n->file.lock);
	st->st_nlink = file_newest_record(fs->mvcc, n->ino, &r) == 0 ? r.nlink : 1;
	record_done(&r);
}

/* The replay's SETATTR changes nothing, and gets the current attributes, uncached. */
static void recognise_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int set,
			      struct fuse_file_info *file)
{
	struct fs *fs = fs_of(req);
	struct stat st;

	if (!inotify_is_replay(req)) {
		fs_of(req)->plain.setattr(req, ino, attr, set, file);
		return;
	}
	struct event_replay *s = lock_replay_or_fail(req);
	if (!s)
		return;
	struct inode *n = inode_of(fs, ino);
	bool is_replayed = reaches_replayed_file(s, n);
	unlock_replay(req);
	if (is_replayed && n->kind == INODE_DIR) {
		op_getattr(req, ino, NULL);
		return;
	}
	struct request *rq = request_new(fs, req);
	if (is_replayed) {
		stat_with_current_links(fs, n, &st);
		request_attr(rq, &st, 0);
	} else {
		request_reply(rq, -ESTALE);
	}
}

static void remove_dir(struct fs *fs, struct inode *parent, const char *name, uint64_t ino)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);

	if (n && n->kind == INODE_DIR && n->ino == ino)
		inode_remove(&fs->inodes, n);
	inode_put(&fs->inodes, n);
}

/* Pretends to remove the name. ESTALE makes the kernel look it up first, if it has not. */
static void pretend_remove(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fs_of(req);
	struct event_replay *s = lock_replay_or_fail(req);
	int error = -ECANCELED;

	if (!s)
		return;
	if (is_replayed_name(fs, &s->name, parent, name))
		error = s->name.looked_up ? 0 : -ESTALE;
	if (!error)
		remove_dir(fs, inode_of(fs, parent), name, s->name.ino);
	unlock_replay(req);
	request_refuse(req, error);
}

static void recognise_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	inotify_is_replay(req) ? pretend_remove(req, parent, name)
			       : fs_of(req)->plain.unlink(req, parent, name);
}

static void recognise_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	inotify_is_replay(req) ? pretend_remove(req, parent, name)
			       : fs_of(req)->plain.rmdir(req, parent, name);
}

/* Moves a renamed directory in the inode table. Files need no such move: committed files have no
 * name in the table, and an uncommitted new file keeps its name. */
static void move_dir(struct fs *fs, const struct event_replay *s, fuse_ino_t parent,
		     fuse_ino_t new_parent)
{
	if (S_ISDIR(s->mode))
		inode_rename_dir(&fs->inodes, inode_of(fs, parent), s->name.name, s->name.ino,
				 inode_of(fs, new_parent), s->new_name.name, s->new_name.ino);
}

/* Pretends to rename. ESTALE makes the kernel look both names up first, if it has not. */
static void pretend_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
			   fuse_ino_t new_parent, const char *new_name)
{
	struct fs *fs = fs_of(req);
	struct event_replay *s = lock_replay_or_fail(req);
	int error = -ECANCELED;

	if (!s)
		return;
	if (is_replayed_name(fs, &s->name, parent, name) &&
	    is_replayed_name(fs, &s->new_name, new_parent, new_name))
		error = s->name.looked_up && s->new_name.looked_up ? 0 : -ESTALE;
	if (!error)
		move_dir(fs, s, parent, new_parent);
	unlock_replay(req);
	request_refuse(req, error);
}

static void recognise_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
			     fuse_ino_t new_parent, const char *new_name, unsigned flags)
{
	inotify_is_replay(req)
		? pretend_rename(req, parent, name, new_parent, new_name)
		: fs_of(req)->plain.rename(req, parent, name, new_parent, new_name, flags);
}

static void recognise_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	file->fh ? op_flush(req, ino, file) : request_refuse(req, 0);
}

/* The replay's dummy handles have the id 0, and need no release. */
static void recognise_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	if (file->fh)
		op_release(req, ino, file);
	else
		request_refuse(req, 0);
}

static void recognise_statfs(fuse_req_t req, fuse_ino_t ino)
{
	if (inotify_is_replay(req))
		inotify_seen(fs_of(req)->inotify);
	op_statfs(req, ino);
}

void inotify_recognise(const struct fuse_lowlevel_ops *from, struct fuse_lowlevel_ops *to,
		       bool replays)
{
	*to = *from;
	to->lookup = recognise_lookup;
	if (!replays)
		return;
	to->getattr = recognise_getattr;
	to->mkdir = recognise_mkdir;
	to->mknod = recognise_mknod;
	to->symlink = recognise_symlink;
	to->create = recognise_create;
	to->open = recognise_open;
	to->setattr = recognise_setattr;
	to->unlink = recognise_unlink;
	to->rmdir = recognise_rmdir;
	to->rename = recognise_rename;
	to->flush = recognise_flush;
	to->release = recognise_release;
	to->statfs = recognise_statfs;
}
