/* inotify.c: the kernel raises inotify events only for local system calls. So this thread "replays"
 * each remote change as a call on the daemon's own mount, which ops.c only pretends to carry out. A
 * directory that now has the replayed name (an obstacle) is evicted to a temporary name meanwhile.
 * A key is a path in the store, and revision 0 is the newest. The inode table mirrors the kernel's
 * dentries, and moved_dirs queues directories whose dentries must be corrected. i->seen says that
 * the FUSE handlers recognise this thread. KEEP records state for a restarted daemon. */
#include "base/alloc.h"
#include "fs/inotify/internal.h"

#include "base/log.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"
#include "fs/cache/event_thread.h"
#include "fs/cache/jobs.h"
#include "fs/cache/known_names.h"
#include "fs/cache/moved_dirs.h"
#include "fs/fuse/connection.h"
#include "fs/fuse/own_revisions.h"
#include "fs/inotify/calls.h"
#include "fs/inotify/private_mount.h"
#include "fs/writeback/revalidate.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

/* A program's lookup undoes an eviction. After this many, a replay lets the dentry be dropped. */
#define EVICTIONS_MAX 50

/* A deleted directory whose replay is postponed until the deletions inside it, from the same
 * revision, have been replayed. */
struct deleted_dir {
	struct deleted_dir *next;
	struct mvcc_event event;
	char key[];
};

struct inotify {
	struct fs *fs;
	struct event_thread *event_thread;
	struct fuse_lowlevel_ops operations;
	/* True once the FUSE handlers have shown that they recognise this thread's requests, which
	 * must change nothing. */
	atomic_bool seen;
	pthread_mutex_t replay_lock;
	struct event_replay replay;
	struct dir_mover dir_mover;
	struct exec_gate exec_gate;
	/* Only the replay thread uses the fields below. */
	struct deleted_dir *deleted_dir;
	struct writer unlinked; /* The inode number (u64) of each file that has lost a name. */
	uint64_t postponed_at;  /* The revision of those two, or 0 if nothing is postponed. */
	/* The writable clone of a read-only mount, or -1. It lasts for one batch of events. */
	int clone;
	/* The old path of the last directory whose rename was replayed, and that revision. */
	struct writer renamed;
	uint64_t renamed_at;
	uint64_t passed;  /* All events up to this revision have been handled. */
	uint64_t refused; /* The number of replays whose system call failed. */
	/* True if the rest of this batch is skipped, because an event's history is compacted. */
	bool skips_batch;
	bool lost_logged;
};

struct event_replay *inotify_replay_lock(struct inotify *i)
{
	pthread_mutex_lock(&i->replay_lock);
	return &i->replay;
}

void inotify_replay_unlock(struct inotify *i)
{
	pthread_mutex_unlock(&i->replay_lock);
}

struct dir_mover *inotify_dir_mover(struct inotify *i)
{
	return &i->dir_mover;
}

struct exec_gate *inotify_exec_gate(struct inotify *i)
{
	return &i->exec_gate;
}

void inotify_seen(struct inotify *i)
{
	i->seen = true;
}

const struct fuse_lowlevel_ops *inotify_operations(struct inotify *i)
{
	return &i->operations;
}

/* --- replays --- */

/* Shows the FUSE handlers the change `s` that the next system calls replay. */
static void replay_begin(struct inotify *i, const struct event_replay *s)
{
	/* Finish expiring dentries first, to avoid a deadlock: rename(2) and rmdir(2) lock the
	 * parent and wait for requests that may await an expiry, which needs the same lock. */
	if (S_ISDIR(s->name.mode))
		dentry_inval_dir_and_wait(i->fs, s->name.ino);
	struct event_replay *to = inotify_replay_lock(i);

	*to = *s;
	to->on = true;
	inotify_replay_unlock(i);
}

/* After a replay, queues the directory that really has the name `n` now, so that its dentry is
 * restored. The kernel has dropped that dentry if the replay showed another file there. */
static void restore_name(struct fs *fs, const struct event_replay *s, const struct replay_name *n)
{
	struct rev stored;
	uint64_t ino;

	if (!n->name || mvcc_locate_in(fs->mvcc, n->parent, n->name, &ino, &stored) != 0)
		return;
	struct inode *dir = inode_find_dir(&fs->inodes, ino);
	if (dir && ino == s->ino)
		moved_dirs_check(fs, dir);
	else
		moved_dirs_add(fs, dir);
	inode_put(&fs->inodes, dir);
}

/* Ends the replay, and queues the directories whose dentries it may have left in the wrong place.
 * The first failure is logged, unless the path has merely vanished or is on another mount. */
static void replay_end(struct inotify *i, int error)
{
	struct event_replay *locked = inotify_replay_lock(i);

	locked->on = false;
	const struct event_replay s = *locked;
	inotify_replay_unlock(i);
	restore_name(i->fs, &s, &s.name);
	restore_name(i->fs, &s, &s.new_name);
	struct inode *dir = S_ISDIR(s.mode) ? inode_find_dir(&i->fs->inodes, s.ino) : NULL;
	if (dir && error)
		moved_dirs_add(i->fs, dir);
	else if (dir)
		moved_dirs_check(i->fs, dir);
	inode_put(&i->fs->inodes, dir);
	if (error && error != -ENOENT && error != -EXDEV &&
	    !event_thread_stopping(i->event_thread) && i->refused++ == 0)
		log_warn("a change made elsewhere raises no inotify event on this mount: %s",
			 strerror(-error));
}

static bool is_open(void *ctx)
{
	struct inotify *i = ctx;
	bool opened = inotify_replay_lock(i)->opened;

	inotify_replay_unlock(i);
	return opened;
}

enum call_kind { MAKE, MODIFY, TOUCH, REMOVE, REMOVE_LAST, RENAME, LOOK_UP, STATFS, ALLOW_WRITES };

/* The arguments for one function of calls.h or private_mount.h. */
struct call {
	enum call_kind what;
	const struct calls_target *target, *target2;
	uint32_t mode;
	bool content;
	struct inotify *i;
};

static int call_dispatch(const struct call *c)
{
	switch (c->what) {
	case MAKE:
		return calls_make(c->target, c->mode, c->content, is_open, c->i);
	case MODIFY:
		return calls_modify(c->target, is_open, c->i);
	case TOUCH:
		return calls_touch(c->target);
	case REMOVE:
		return calls_remove(c->target, S_ISDIR(c->mode));
	case REMOVE_LAST:
		return calls_remove_last(c->target);
	case RENAME:
		return calls_rename(c->target, c->target2);
	case LOOK_UP:
		return calls_look_up(c->target, &(uint64_t){0});
	case STATFS:
		return calls_statfs(c->i->fs);
	default:
		return private_mount_allow_writes(c->i->clone);
	}
}

/* Notes this thread's id, by which the FUSE handlers recognise the call, and makes the call. */
static int call_as_replay_thread(void *ctx)
{
	const struct call *c = ctx;
	struct fs *fs = c->i->fs;

	fs->replay_tid = gettid();
	KEEP(fs, inotify_calls, fs);
	return call_dispatch(c);
}

/* Makes system calls on the daemon's own mount, which the FUSE handlers recognise. */
static int call_mount(struct inotify *i, struct call c)
{
	c.i = i;
	if (c.what == MAKE || c.what == MODIFY)
		exec_gate_close(&i->exec_gate, i->replay.ino); /* Only this thread sets that. */
	int error = connection_call(i->fs, call_as_replay_thread, &c, i->clone);
	i->fs->replay_tid = -1;
	exec_gate_open(&i->exec_gate);
	return error;
}

/* Moves the dentry of the directory `ino` from the name of `target` to its temporary name. */
static void evict(struct inotify *i, const struct calls_target *target, uint64_t ino)
{
	struct calls_target beside = *target;
	char temporary[NAME_MAX + 1];

	dentry_temporary_name(i->fs, ino, temporary);
	beside.name = temporary;
	dentry_inval_dir_and_wait(i->fs, ino);
	call_mount(i, (struct call){.what = LOOK_UP, .target = &beside});
}

/* Moves an evicted directory back to its real name. `ino` may be 0. */
static void end_eviction(struct inotify *i, uint64_t ino)
{
	struct inode *n = ino ? inode_find_dir(&i->fs->inodes, ino) : NULL;

	if (n)
		dir_mover_move(&i->dir_mover, n);
	inode_put(&i->fs->inodes, n);
}

/* Makes the system call of the replay in progress, and retries while a LOOKUP handler postpones it.
 * If the handler reports an obstacle at either name, that is evicted until the end, so that it
 * keeps its dentry and mounts. Otherwise a dentry is in use, and the retry follows a pause. */
static int call_replay(struct inotify *i, struct call c)
{
	static const struct timespec pause = {.tv_nsec = 10000000};
	uint64_t evicted[2] = {0};
	int error;

	inotify_replay_lock(i)->evictions = EVICTIONS_MAX;
	inotify_replay_unlock(i);
	for (;;) {
		error = call_mount(i, c);
		struct event_replay *s = inotify_replay_lock(i);
		bool again = error && s->postponed, second = !s->name.obstacle;
		uint64_t obstacle = second ? s->new_name.obstacle : s->name.obstacle;
		s->postponed = s->name.looked_up = s->new_name.looked_up = false;
		inotify_replay_unlock(i);
		if (!again || event_thread_stopping(i->event_thread))
			break;
		if (obstacle) {
			evicted[second] = obstacle;
			evict(i, second ? c.target2 : c.target, obstacle);
		} else {
			nanosleep(&pause, NULL);
		}
		s = inotify_replay_lock(i);
		s->name.obstacle = s->new_name.obstacle = 0;
		s->evictions -= obstacle != 0;
		inotify_replay_unlock(i);
	}
	end_eviction(i, evicted[0]);
	end_eviction(i, evicted[1]);
	return error;
}

/* A path, split into its parent directory and its last name. Both strings end with a NUL. */
struct split_path {
	char name[NAME_MAX + 1];
	char directory[MVCC_KEY_MAX + 1];
	struct span key;
	uint64_t parent; /* The inode number of the parent directory. */
	uint64_t rev;    /* The revision at which the parent has its path in `key`. */
	/* The parent's inode, with a reference, or NULL if the kernel does not know the parent. */
	struct inode *known;
};

/* Gives the directory `ino` this name in the inode table, and expires what the kernel has cached
 * there. Takes the reference to `parent`, and returns one to the directory. */
static struct inode *place_directory(struct fs *fs, struct inode *parent, const char *name,
				     uint64_t ino)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);

	if (!n || n->kind != INODE_DIR || n->ino != ino) {
		if (n && n->kind == INODE_DIR)
			moved_dirs_add(fs, n);
		inode_put(&fs->inodes, n);
		n = entry_dir(fs, parent, name, ino, INODE_NO_THREAD);
		inode_hold(&fs->inodes, n);
		inode_forget(&fs->inodes, n, 1); /* Undo entry_dir's count: no LOOKUP was sent. */
		connection_expire_entry(fs, inode_id(&fs->inodes, parent), name, DENTRY_EXPIRE);
		moved_dirs_add(fs, n);
	}
	inode_put(&fs->inodes, parent);
	return n;
}

/* Writes the path of the directory `n` if the inode table and the store agree about all of it.
 * Returns whether they do. `n` may be NULL. */
static bool get_path_if_current(struct fs *fs, struct inode *n, char path[INODE_KEY_SIZE])
{
	char key[INODE_KEY_SIZE];
	bool current = n != NULL;

	if (n)
		inode_hold(&fs->inodes, n);
	for (struct inode *at = n, *above; at; at = above) {
		current = current && dentry_is_current(fs, at) &&
			  (at == &fs->inodes.root || inode_has_name(&fs->inodes, at));
		above = inode_parent(&fs->inodes, at);
		inode_put(&fs->inodes, at);
	}
	int size = current ? entry_key(fs, n, NULL, key) : -ENOENT;
	if (size >= 0)
		memcpy(path, key, (size_t)size + 1);
	return size >= 0;
}

/* Sets p->directory to a path by which the kernel reaches the right parent, and p->known to its
 * inode. Otherwise the watchers of another directory could get the event. Returns false if the path
 * can't be read from the store any more. */
static bool place_parent(struct fs *fs, struct split_path *p)
{
	char name[NAME_MAX + 1];

	/* Prefer the parent's current path, moving its dentry there if necessary. */
	if (get_path_if_current(fs, p->known, p->directory))
		return true;
	if (p->known)
		dir_mover_move(&fs->inotify->dir_mover, p->known);
	if (get_path_if_current(fs, p->known, p->directory))
		return true;
	/* Otherwise rebuild, in the inode table, the path at the time of the change. */
	size_t size = strlen(p->directory);
	struct inode *n = inode_walk(&fs->inodes, p->directory, size);

	if (!n || n->ino != p->parent) {
		inode_put(&fs->inodes, n);
		n = inode_find_dir(&fs->inodes, MVCC_ROOT_INO);
		for (size_t from = 0, end; from < size; from = end + 1) {
			end = from + strcspn(p->directory + from, "/");
			/* This key ends with a slash, so its parent is the directory `name`. */
			uint64_t ino =
				entry_parent_at(fs, (struct span){p->key.data, end + 1}, p->rev);
			snprintf(name, sizeof(name), "%.*s", (int)(end - from),
				 p->directory + from);
			if (ino == 0)
				break;
			n = place_directory(fs, n, name, ino);
		}
	}
	inode_put(&fs->inodes, p->known);
	p->known = n;
	return n->ino == p->parent;
}

/* Returns whether the inode table has the directory `n` under the last name of `p`. */
static bool has_name(struct fs *fs, struct inode *n, const struct split_path *p)
{
	struct inode *named = p && p->known ? inode_at(&fs->inodes, p->known, p->name) : NULL;
	bool has = named == n;

	inode_put(&fs->inodes, named);
	return has;
}

/* Writes the path at which the inode table has the parent. Returns false if there is none, or if it
 * leads through the file `changed` or the name `other`, which the replay shows as they once were.
 * `other` may be NULL. */
static bool find_parent(struct fs *fs, const struct split_path *p, uint64_t changed,
			const struct split_path *other, char directory[INODE_KEY_SIZE])
{
	char path[INODE_KEY_SIZE];
	int size = p->known ? inode_path(&fs->inodes, p->known, path) : -ENOENT;

	if (size < 0)
		return false;
	snprintf(directory, INODE_KEY_SIZE, "%s", path + (size > 0));
	struct inode *n = inode_walk(&fs->inodes, directory, strlen(directory));
	bool found = n == p->known;
	for (struct inode *above; n; n = above) {
		found = found && n->ino != changed && !has_name(fs, n, other);
		above = inode_parent(&fs->inodes, n);
		inode_put(&fs->inodes, n);
	}
	return found;
}

/* Sets p->directory, and p2->directory unless p2 is NULL, to paths that reach the parents of the
 * file `changed`. It prefers the paths that the kernel already has, because this mount may have
 * renamed the parents since, and no later replay would move their dentries back. */
static bool reach_parents(struct fs *fs, uint64_t changed, struct split_path *p,
			  struct split_path *p2)
{
	char directory[INODE_KEY_SIZE], directory2[INODE_KEY_SIZE];

	if (!find_parent(fs, p, changed, p2, directory) ||
	    (p2 && !find_parent(fs, p2, changed, p, directory2)))
		return place_parent(fs, p) && (!p2 || place_parent(fs, p2));
	memcpy(p->directory, directory, strlen(directory) + 1);
	if (p2)
		memcpy(p2->directory, directory2, strlen(directory2) + 1);
	return true;
}

/* Splits a key of revision `rev` into *p. Returns false for a name that cannot be replayed, because
 * it is too long or is a virtual name. */
static bool split_key(struct fs *fs, struct span key, uint64_t rev, struct split_path *p)
{
	const char *text = key.data;
	const char *slash = memrchr(text, '/', key.size);
	size_t before = slash ? (size_t)(slash - text) : 0;
	size_t from = slash ? before + 1 : 0;

	p->known = NULL;
	if (key.size - from > NAME_MAX || before > MVCC_KEY_MAX)
		return false;
	memcpy(p->directory, text, before);
	p->directory[before] = '\0';
	memcpy(p->name, text + from, key.size - from);
	p->name[key.size - from] = '\0';
	if (path_parse(p->name, before == 0 ? IN_ROOT : IN_SUBDIR, fs->config.rev_mark).shape !=
	    PATH_PLAIN)
		return false;
	p->key = key;
	p->rev = rev;
	p->parent = entry_parent_at(fs, key, rev);
	p->known = inode_find_dir(&fs->inodes, p->parent);
	return true;
}

/* Returns the directory entry of the key at revision `rev`. Its `ino` is 0 if there was none. */
static struct replay_name name_at(struct fs *fs, const struct split_path *p, struct span key,
				  uint64_t rev)
{
	struct replay_name n = {.name = p->name, .key = key};
	struct record r = {0};

	if (mvcc_get(fs->mvcc, key, rev, &r) == 0) {
		n.ino = r.ino;
		n.mode = r.mode;
		n.has_other_links = !S_ISDIR(r.mode) && r.nlink > 1;
	}
	record_done(&r);
	n.parent = p->parent;
	return n;
}

/* Returns whether the event's file was non-empty. If in doubt, it returns true. */
static bool had_content(struct fs *fs, const struct mvcc_event *e)
{
	struct record r = {0};
	bool content = mvcc_get(fs->mvcc, e->key, e->rev.main, &r) != 0 || r.size > 0;

	record_done(&r);
	return content;
}

/* Returns the writable clone of a read-only mount, or a negative number. Without a clone, a replay
 * fails with EROFS. */
static int open_clone(struct inotify *i)
{
	if (!i->fs->config.read_only || i->clone >= 0)
		return i->clone;
	i->clone = private_mount_open(i->fs);
	/* A remount may have made the superblock read-only again. Making it writable is safe only
	 * on a mirror, whose FUSE handlers refuse all changes themselves. */
	if (i->clone >= 0 && store_mirror(i->fs->store))
		call_mount(i, (struct call){.what = ALLOW_WRITES});
	return i->clone;
}

static void close_clone(struct inotify *i)
{
	if (i->clone >= 0)
		close(i->clone);
	i->clone = -1;
}

/* Returns the path on this mount at which the replay makes its system calls. */
static struct calls_target target_of(struct inotify *i, const struct split_path *p)
{
	return (struct calls_target){
		.fs = i->fs, .clone = open_clone(i), .directory = p->directory, .name = p->name};
}

static void replay_delete(struct inotify *i, const struct mvcc_event *e,
			  const struct split_path *p);

/* Raises the inotify events for a file that another machine created or changed. It runs on the
 * inotify thread, describes the name as it was before the change, and then creates, truncates or
 * touches the file through the mount. Workers answer those calls from that description (ops.c), so
 * the kernel sees a real change while the store is untouched. If the name now belongs to another
 * inode, watchers see a deletion followed by a creation. */
static void replay_put(struct inotify *i, const struct mvcc_event *e, const struct split_path *p)
{
	struct fs *fs = i->fs;
	struct event_replay s = {
		.before = e->rev.main - 1, .at = e->rev.main, .ino = e->ino, .mode = e->mode};
	struct calls_target target = target_of(i, p);
	struct call c = {.what = MAKE, .target = &target, .mode = e->mode};

	s.name = name_at(fs, p, e->key, e->rev.main - 1);
	bool creates = s.name.ino != e->ino;
	if (creates && s.name.ino != 0) {
		char key[MVCC_KEY_MAX];
		/* The name now leads to another file, so the old file's deletion is replayed first.
		 * That is skipped for a directory that was exchanged with another: it still exists,
		 * and must keep its inotify watches. */
		if (S_ISDIR(s.name.mode) && mvcc_key_of(fs->mvcc, s.name.ino, key) >= 0)
			return;
		replay_delete(i, e, p);
		s.name.ino = 0;
	}
	/* Touch a directory at its current path, as ".", if the kernel has it there. */
	char path[INODE_KEY_SIZE];
	struct inode *dir =
		!creates && S_ISDIR(e->mode) ? inode_find_dir(&fs->inodes, e->ino) : NULL;
	if (get_path_if_current(fs, dir, path)) {
		target.directory = path;
		target.name = ".";
		s.name.name = NULL;
	}
	inode_put(&fs->inodes, dir);
	replay_begin(i, &s);
	if (creates)
		c.content = S_ISREG(e->mode) && had_content(fs, e);
	else
		c.what = S_ISREG(e->mode) && !e->attributes ? MODIFY : TOUCH;
	replay_end(i, call_replay(i, c));
}

static void replay_delete(struct inotify *i, const struct mvcc_event *e, const struct split_path *p)
{
	struct event_replay s = {.before = e->rev.main - 1, .at = e->rev.main};
	struct calls_target target = target_of(i, p);

	s.name = name_at(i->fs, p, e->key, e->rev.main - 1);
	if (s.name.ino == 0)
		return;
	replay_begin(i, &s);
	replay_end(i, call_replay(i, (struct call){REMOVE, &target, .mode = s.name.mode}));
}

/* Replays a rename from `p` to `p2`, if the source name had this file before the change. */
static void replay_rename(struct inotify *i, const struct mvcc_event *e, struct split_path *p,
			  struct split_path *p2)
{
	struct event_replay s = {
		.before = e->rev.main - 1, .at = e->rev.main, .ino = e->ino, .mode = e->mode};
	struct calls_target target = target_of(i, p), target2 = target_of(i, p2);

	s.name = name_at(i->fs, p, e->key, e->rev.main - 1);
	s.new_name = name_at(i->fs, p2, e->to, e->rev.main - 1);
	if (s.name.ino != e->ino)
		return;
	/* Same parent, other path: the file only moved along with an exchanged directory. */
	if (strcmp(p->directory, p2->directory) != 0 && p->parent == p2->parent)
		return;
	if (!reach_parents(i->fs, e->ino, p, p2))
		return;
	replay_begin(i, &s);
	replay_end(i, call_replay(i, (struct call){RENAME, &target, .target2 = &target2}));
}

/* --- the other inodes of a file --- */

/* Makes the call `what` on one inode of a file, through a name in a scratch directory. The real
 * name would give its directory's watchers a second event, and cost the current inode its
 * dentry. */
static void replay_on_inode(struct inotify *i, struct inode *n, enum call_kind what)
{
	const char scratch[] = {i->fs->config.rev_mark, '\0'};
	const struct event_replay s = {.name = {.name = "file", .ino = n->ino, .mode = S_IFREG},
				       .new_name = {.name = "moved"},
				       .ino = n->ino,
				       .mode = S_IFREG,
				       .only = n};
	struct calls_target file = {i->fs, open_clone(i), scratch, s.name.name}, other = file;

	other.name = s.new_name.name;
	replay_begin(i, &s);
	replay_end(i, call_mount(i, (struct call){what, &file, &other, .mode = S_IFREG}));
	/* This lookup fails, so the kernel drops the scratch names, which would pin the inode. */
	other.directory = "";
	other.name = scratch;
	call_mount(i, (struct call){LOOK_UP, .target = &other});
}

/* Makes the call `what` on each inode of the file `ino` that has had no event for `revision`. A
 * watch stays with the inode of the version that it was added to, but a call by name reaches only
 * one. */
static void replay_on_inodes(struct inotify *i, uint64_t ino, uint64_t revision,
			     enum call_kind what)
{
	struct inodes *t = &i->fs->inodes;
	struct inode **all;
	size_t count = inodes_of(t, ino, &all);

	for (size_t k = 0; k < count; k++) {
		struct inode *n = all[k];
		if ((n->type == S_IFREG || what == REMOVE) &&
		    n->dentry.notified_revision < revision && inode_lookups(t, n) &&
		    !event_thread_stopping(i->event_thread)) {
			inode_note_notified(n, revision);
			if (what != REMOVE)
				replay_on_inode(i, n, what);
			else if (revalidate_is_deleted(i->fs, n))
				replay_on_inode(i, n, REMOVE_LAST);
			else /* A file that has lost only one of its names gets IN_ATTRIB. */
				replay_on_inode(i, n, TOUCH);
		}
		inode_put(t, n);
	}
	free(all);
}

static struct span last_name(struct span key)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	size_t from = slash ? (size_t)(slash - text) + 1 : 0;

	return (struct span){text + from, key.size - from};
}

/* Returns whether a file's path has changed only because its directory has moved. */
static bool moved_with_directory(struct fs *fs, const struct mvcc_event *e)
{
	return span_equal(last_name(e->key), last_name(e->to)) &&
	       entry_parent_at(fs, e->key, e->rev.main - 1) ==
		       entry_parent_at(fs, e->to, e->rev.main);
}

/* A file that survives an unlink has a record in the same revision (store/apply/link.c), which may
 * come later. Its event keeps the removal from ending the watches, even if the file is gone now. */
static void postpone_unlink(struct inotify *i, uint64_t ino, uint64_t revision)
{
	writer_u64(&i->unlinked, ino);
	i->postponed_at = revision;
}

/* Returns the inode number of the file whose name the event has given to another file, or 0. */
static uint64_t replaced_file(struct fs *fs, const struct mvcc_event *e)
{
	const bool renames = e->type == MVCC_EVENT_RENAME;
	struct record r = {0};
	const bool found = (renames || e->created) &&
			   mvcc_get(fs->mvcc, renames ? e->to : e->key, e->rev.main - 1, &r) == 0;
	const uint64_t ino = found && r.ino != e->ino ? r.ino : 0;

	record_done(&r);
	return ino;
}

/* Raises the event on the inodes that the call by name has missed, even if this mount made it. */
static void replay_on_missed_inodes(struct inotify *i, const struct mvcc_event *e)
{
	const uint64_t rev = e->rev.main;
	const bool renames = e->type == MVCC_EVENT_RENAME;
	const uint64_t replaced = replaced_file(i->fs, e);

	if (replaced)
		postpone_unlink(i, replaced, rev);
	if (e->type == MVCC_EVENT_DELETE)
		postpone_unlink(i, e->ino, rev);
	else if (!renames)
		replay_on_inodes(i, e->ino, rev, e->created || e->attributes ? TOUCH : MODIFY);
	else if (!moved_with_directory(i->fs, e))
		replay_on_inodes(i, e->ino, rev, RENAME);
}

/* --- events --- */

static bool is_below_dir(const struct writer *directory, struct span key)
{
	return key.size > directory->size &&
	       memcmp(key.data, directory->data, directory->size) == 0 &&
	       ((const char *)key.data)[directory->size] == '/';
}

/* Replays a rename, unless the file has only moved along with a renamed directory. */
static void replay_rename_event(struct inotify *i, const struct mvcc_event *e)
{
	struct split_path p, p2;

	if (e->rev.main == i->renamed_at && is_below_dir(&i->renamed, e->key))
		return;
	if (S_ISDIR(e->mode)) {
		writer_set(&i->renamed, e->key.data, e->key.size);
		i->renamed_at = e->rev.main;
	}
	bool first = split_key(i->fs, e->key, e->rev.main - 1, &p);
	bool second = split_key(i->fs, e->to, e->rev.main, &p2);
	if (first && second && (p.known || p2.known))
		replay_rename(i, e, &p, &p2);
	if (first)
		inode_put(&i->fs->inodes, p.known);
	if (second)
		inode_put(&i->fs->inodes, p2.known);
}

/* Returns whether this revision put the parent at its path, in place of another directory. */
static bool parent_was_replaced(struct fs *fs, const struct split_path *p,
				const struct mvcc_event *e)
{
	uint64_t before = entry_parent_at(fs, p->key, e->rev.main - 1);

	return before != 0 && before != p->parent;
}

/* Replays the event if the kernel knows its directory, since no other can have watches. A deleted
 * path is resolved at the revision before the event. */
static void replay_put_or_delete(struct inotify *i, const struct mvcc_event *e)
{
	struct split_path p;

	if (!split_key(i->fs, e->key, e->rev.main - (e->type != MVCC_EVENT_PUT), &p))
		return;
	bool reached = p.known &&
		       (parent_was_replaced(i->fs, &p, e) ? place_parent(i->fs, &p)
							  : reach_parents(i->fs, e->ino, &p, NULL));
	if (reached && e->type == MVCC_EVENT_PUT)
		replay_put(i, e, &p);
	else if (reached)
		replay_delete(i, e, &p);
	inode_put(&i->fs->inodes, p.known);
}

/* Replays what has waited for the end of its revision. Directories are deleted in reverse order,
 * because a revision lists a directory before its subdirectories. */
static void replay_postponed(struct inotify *i)
{
	struct reader unlinked = reader_over(i->unlinked.data, i->unlinked.size);

	while (reader_left(&unlinked) > 0)
		replay_on_inodes(i, reader_u64(&unlinked), i->postponed_at, REMOVE);
	writer_free(&i->unlinked);
	i->postponed_at = 0;
	while (i->deleted_dir) {
		struct deleted_dir *d = i->deleted_dir;
		i->deleted_dir = d->next;
		if (!event_thread_stopping(i->event_thread))
			replay_put_or_delete(i, &d->event);
		free(d);
	}
}

/* Returns whether a delete event removed a directory. If the kernel does not know the parent, it
 * returns false without reading the store. */
static bool was_known_directory(struct fs *fs, const struct mvcc_event *e)
{
	struct record r = {0};
	struct split_path p;

	if (!split_key(fs, e->key, e->rev.main - 1, &p) || !p.known)
		return false;
	inode_put(&fs->inodes, p.known);
	bool directory = mvcc_get(fs->mvcc, e->key, e->rev.main - 1, &r) == 0 && S_ISDIR(r.mode);

	record_done(&r);
	return directory;
}

static void postpone_dir_delete(struct inotify *i, const struct mvcc_event *e)
{
	struct deleted_dir *d = xmalloc(sizeof(*d) + e->key.size);

	*d = (struct deleted_dir){.next = i->deleted_dir, .event = *e};
	memcpy(d->key, e->key.data, e->key.size);
	d->event.key.data = d->key;
	i->deleted_dir = d;
	i->postponed_at = e->rev.main;
}

/* Replays another machine's change as a call on the file's name. */
static void replay_by_name(struct inotify *i, const struct mvcc_event *e)
{
	if (e->type == MVCC_EVENT_RENAME)
		replay_rename_event(i, e);
	else if (e->type == MVCC_EVENT_DELETE && was_known_directory(i->fs, e))
		postpone_dir_delete(i, e);
	else
		replay_put_or_delete(i, e);
	dir_mover_run(&i->dir_mover, e->rev.main - 1);
}

static void note_replayed(struct fs *fs, uint64_t ino)
{
	struct inode **all;
	const size_t count = inodes_of(&fs->inodes, ino, &all);

	for (size_t k = 0; k < count; k++) {
		all[k]->dentry.replayed_revision = mvcc_revision(fs->mvcc);
		inode_put(&fs->inodes, all[k]);
	}
	free(all);
}

static bool was_replayed_since(struct fs *fs, uint64_t ino, uint64_t revision)
{
	struct inode **all;
	const size_t count = inodes_of(&fs->inodes, ino, &all);
	bool was = false;

	for (size_t k = 0; k < count; k++) {
		was = was || all[k]->dentry.replayed_revision >= revision;
		inode_put(&fs->inodes, all[k]);
	}
	free(all);
	return was;
}

/* Returns whether any file, even one that is not in the store yet, has the event's name now. */
static bool name_is_reused(struct fs *fs, const struct mvcc_event *e)
{
	struct split_path p;

	if (!split_key(fs, e->key, e->rev.main - 1, &p) || !p.known)
		return false;
	const bool reused = entry_is_taken(fs, p.known, p.name);

	inode_put(&fs->inodes, p.known);
	return reused;
}

/* Returns whether the event took a name from a file before an older change of that file was
 * replayed. That replay may have brought the name back, for the kernel and for the watchers. */
static bool overtook_replay(struct fs *fs, const struct mvcc_event *e)
{
	if (e->type == MVCC_EVENT_DELETE)
		return was_replayed_since(fs, e->ino, e->rev.main) && !name_is_reused(fs, e);
	return e->type == MVCC_EVENT_RENAME && !moved_with_directory(fs, e) &&
	       (was_replayed_since(fs, e->ino, e->rev.main) ||
		was_replayed_since(fs, replaced_file(fs, e), e->rev.main)) &&
	       !name_is_reused(fs, e);
}

/* Returns whether the state before the event can't be read any more, which a replay needs. */
static bool is_compacted(struct fs *fs, const struct mvcc_event *e)
{
	return e->rev.main <= mvcc_key_floor(fs->mvcc, e->key) ||
	       (e->type == MVCC_EVENT_RENAME && e->rev.main <= mvcc_key_floor(fs->mvcc, e->to));
}

/* Replays one event of the store. A change made through this mount was a call by name already. */
static void replay_event(void *ctx, const struct mvcc_event *e)
{
	struct inotify *i = ctx;

	if (i->postponed_at != e->rev.main)
		replay_postponed(i);
	if (!i->seen || i->skips_batch) /* Unrecognised calls would really change files. */
		return;
	if (!is_compacted(i->fs, e)) {
		if (!own_revisions_has(i->fs, e->rev.main) || overtook_replay(i->fs, e)) {
			replay_by_name(i, e);
			note_replayed(i->fs, e->ino);
		}
		replay_on_missed_inodes(i, e);
	}
	/* The compaction may also have come during the replay. */
	i->skips_batch = is_compacted(i->fs, e);
	i->passed = e->rev.main - 1;
}

/* Runs when no event is left. Returns the milliseconds until it must run again, or -1. */
static int replay_idle(void *ctx)
{
	struct inotify *i = ctx;

	close_clone(i);
	jobs_set_replayed(i->fs, i->passed);
	return dir_mover_run(&i->dir_mover, i->passed);
}

static int move_dirs_without_replay(void *ctx)
{
	struct inotify *i = ctx;

	return dir_mover_run(&i->dir_mover, UINT64_MAX);
}

/* Raises an inotify event for a name whose change events were lost. A regular file is reported as
 * written, and any other file as having new attributes. */
static void replay_changed_name(void *ctx, const struct mvcc_event *e)
{
	struct inotify *i = ctx;
	struct split_path p;

	if (!i->seen || event_thread_stopping(i->event_thread) ||
	    !split_key(i->fs, e->key, MVCC_NEWEST, &p) || !p.known)
		return;
	const struct event_replay s = {.at = e->rev.main,
				       .name = name_at(i->fs, &p, e->key, MVCC_NEWEST),
				       .ino = e->ino,
				       .mode = e->mode};
	struct calls_target target = target_of(i, &p);
	if (place_parent(i->fs, &p)) {
		replay_begin(i, &s);
		replay_end(i, call_replay(i, (struct call){S_ISREG(e->mode) ? MODIFY : TOUCH,
							   .target = &target}));
	}
	replay_on_inodes(i, e->ino, e->rev.main, MODIFY);
	inode_put(&i->fs->inodes, p.known);
}

/* Tells the watches of a file that it has been deleted or changed since i->passed. Recent kernels
 * end no watch while the file has a dentry, so even a survivor loses those of its old names. */
static void replay_lost_file(struct inotify *i, struct inode *n, uint64_t revision)
{
	struct fs *fs = i->fs;
	struct rev stored;

	pthread_mutex_lock(&n->file.lock);
	const bool is_new = n->file.version == 0;
	pthread_mutex_unlock(&n->file.lock);
	if (is_new)
		return;
	const bool is_deleted = mvcc_locate_inode(fs->mvcc, n->ino, &stored) != 0;
	if (is_deleted || stored.main > i->passed)
		known_names_drop_deleted(fs, n);
	if (is_deleted)
		replay_on_inodes(i, n->ino, revision, REMOVE);
	else if (stored.main > i->passed) /* The kernel may not know its directory. */
		replay_on_inodes(i, n->ino, stored.main, MODIFY);
}

/* Runs when events were compacted before their replay. It reports what has changed since. */
static void replay_lost(void *ctx, uint64_t revision)
{
	struct inotify *i = ctx;
	struct inode **live;

	if (!i->lost_logged)
		log_warn("inotify: changes before revision %llu were compacted before their events "
			 "could be sent: changed files are reported as modified, and directories' "
			 "watches miss the deletions",
			 (unsigned long long)revision);
	i->lost_logged = true;
	i->skips_batch = false;
	known_names_changed(i->fs, i->passed, replay_changed_name, i);
	const size_t count = inodes_live(&i->fs->inodes, &live);
	for (size_t k = 0; k < count; k++) {
		if (i->seen && live[k]->kind == INODE_FILE)
			replay_lost_file(i, live[k], revision);
		inode_put(&i->fs->inodes, live[k]);
	}
	free(live);
}

/* Finishes `revision`, and records that, so that a restarted daemon can continue there. */
static void replay_record_progress(void *ctx, uint64_t revision)
{
	struct inotify *i = ctx;

	if (i->postponed_at <= revision)
		replay_postponed(i);
	if (i->skips_batch)
		replay_lost(i, revision);
	i->passed = revision;
	if (!event_thread_stopping(i->event_thread)) /* A stop may have cut the replay short. */
		KEEP(i->fs, inotify_passed, i->fs, revision);
	close_clone(i);
	dir_mover_run(&i->dir_mover, revision);
}

/* Makes the superblock of a read-only mount writable, so that replayed calls can raise events. The
 * mount keeps its own read-only flag, and so do its copies in other mount namespaces. */
static void allow_replays(struct inotify *i)
{
	int clone = open_clone(i);
	int error = clone < 0 ? clone : call_mount(i, (struct call){.what = ALLOW_WRITES});

	close_clone(i);
	if (error && !event_thread_stopping(i->event_thread))
		log_warn("remote changes raise no inotify events: on a read-only mount, that needs "
			 "root and Linux 5.12 (%s)",
			 strerror(-error));
}

/* Waits until the mount answers, and checks that the FUSE handlers recognise this thread. Otherwise
 * the replayed calls would really change files. */
static void replay_thread_started(void *ctx)
{
	struct inotify *i = ctx;
	struct fs *fs = i->fs;

	int error = call_mount(i, (struct call){.what = STATFS});
	if (!i->seen && !event_thread_stopping(i->event_thread))
		log_warn("remote changes raise no inotify events: the mount does not recognise its "
			 "own process (%s)",
			 error ? strerror(-error) : "another pid namespace?");
	if (i->seen && fs->config.read_only)
		allow_replays(i);
}

/* Starts the thread, to replay changes after the revision `after`. Returns NULL on failure. */
struct inotify *inotify_start(struct fs *fs, uint64_t after)
{
	struct inotify *i = xcalloc(1, sizeof(*i));

	i->fs = fs;
	i->clone = -1;
	i->passed = after;
	pthread_mutex_init(&i->replay_lock, NULL);
	dir_mover_init(&i->dir_mover, fs);
	exec_gate_init(&i->exec_gate);
	if (fs->config.inotify)
		own_revisions_start(fs);
	inotify_recognise(fs->operations, &i->operations, fs->config.inotify);
	const struct event_callbacks no_events = {.ctx = i, .idle = move_dirs_without_replay};
	const struct event_callbacks events = {.ctx = i,
					       .after = after,
					       .begun = replay_thread_started,
					       .event = replay_event,
					       .idle = replay_idle,
					       .passed = replay_record_progress,
					       .lost = replay_lost};
	int error = event_thread_start(store_watch(fs->store), "inotify",
				       fs->config.inotify ? &events : &no_events, &i->event_thread);
	moved_dirs_serve(fs, i->event_thread);
	if (!error)
		return i;
	log_warn("remote changes will not generate inotify events, and getcwd(3) will not reflect "
		 "remote renames: cannot start a thread: %s",
		 strerror(-error));
	inotify_end(i);
	return NULL;
}

void inotify_stop(struct inotify *i)
{
	if (!i)
		return;
	i->dir_mover.stopping = true;
	event_thread_stop(i->event_thread);
}

void inotify_end(struct inotify *i)
{
	if (!i)
		return;
	moved_dirs_serve(i->fs, NULL);
	event_thread_end(i->event_thread);
	dir_mover_done(&i->dir_mover);
	exec_gate_done(&i->exec_gate);
	close_clone(i);
	while (i->deleted_dir) {
		struct deleted_dir *next = i->deleted_dir->next;
		free(i->deleted_dir);
		i->deleted_dir = next;
	}
	writer_free(&i->unlinked);
	writer_free(&i->renamed);
	pthread_mutex_destroy(&i->replay_lock);
	free(i);
}
