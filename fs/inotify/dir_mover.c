/* dir_mover.c: keeps getcwd(3) correct after another machine has moved a directory, by looking up
 * the new name so that the kernel moves its dentry. Another directory that the kernel still has at
 * that name is an obstacle, and may be evicted: moved to a temporary name. A replay is the
 * imitation of a remote change for -o inotify, but this file runs without that option too. The
 * error LATER means "try again". The FUSE handlers recognise these lookups by fs->replay_tid. */
#include "fs/inotify/dir_mover.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/entry.h"
#include "fs/cache/jobs.h"
#include "fs/cache/moved_dirs.h"
#include "fs/cache/permission.h"
#include "fs/fuse/connection.h"
#include "fs/inotify/calls.h"
#include "fs/ops/ops.h"
#include "fs/renamed/stale_dir.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* The pause after the n-th failed attempt is n times as long. All pauses add up to 100 seconds. */
#define PAUSE_NS INT64_C(5000000)
#define ATTEMPTS_MAX 200
/* This many attempts, about 0.2 seconds, leave a moved directory to the replay of its rename. */
#define ATTEMPTS_FOR_REPLAY 8
/* The kernel keeps a dentry whose LOOKUP gets this error. Most others make it drop the dentry. */
#define LATER (-ENOMEM)

struct attempt {
	STAILQ_ENTRY(attempt) link;
	struct inode *dir; /* This struct holds a reference to the directory. */
	int count;
	int64_t due_ns;
};

static bool is_removed(struct fs *fs, const struct inode *n)
{
	struct rev stored;

	return n != &fs->inodes.root && mvcc_locate_inode(fs->mvcc, n->ino, &stored) == -ENOENT;
}

/* --- The answers, on worker threads --- */

/* Returns whether the dentry of the directory `n` may move into `parent` now. It must wait until
 * its old name is expired, which this function queues if needed. */
static bool may_move(struct dir_mover *f, struct inode *n, const struct inode *parent)
{
	struct rev stored;

	dentry_inval_dir(f->fs, n);
	if (n->dir.expiring || stale_dir_must_stay(f->fs, n, parent))
		return false;
	/* Leave a rename that is not replayed yet to its replay, which raises IN_MOVE_SELF. */
	return dentry_is_current(f->fs, n) ||
	       mvcc_locate_inode(f->fs->mvcc, n->ino, &stored) != 0 || stored.main <= f->replayed;
}

/* Replies with the directory, which moves its dentry here, or with LATER if it may not move yet. */
static void reply_if_dir_may_move(struct dir_mover *f, fuse_req_t req, struct inode *parent,
				  const char *name, const struct record *r)
{
	struct fs *fs = f->fs;
	struct inode *known = inode_find_dir(&fs->inodes, r->ino);
	struct stat st;

	if (known && !may_move(f, known, parent)) {
		request_refuse(req, LATER);
	} else {
		struct inode *n = inode_dir(&fs->inodes, parent, name, r->ino, INODE_DIR_MOVER);
		permission_note_sent(fs, n, r);
		entry_stat_dir(n, r, &st);
		entry_reply(request_new(fs, req), n, &st, 0, 0); /* Timeouts 0: cache nothing. */
	}
	inode_put(&fs->inodes, known);
}

/* Returns the inode number of an existing directory other than `ino` that has this name, or 0. */
uint64_t dir_mover_obstacle(struct fs *fs, struct inode *parent, const char *name, uint64_t ino)
{
	struct inode *n = inode_at(&fs->inodes, parent, name);
	bool occupies = n && n->kind == INODE_DIR && n->ino != ino && !n->dir.unhashed &&
			!is_removed(fs, n);
	uint64_t obstacle = occupies ? n->ino : 0;

	inode_put(&fs->inodes, n);
	return obstacle;
}

/* Reads the record of the directory that is to get its temporary name. Returns LATER if a program
 * has taken the directory to its place meanwhile. */
static int get_evicted(struct fs *fs, uint64_t ino, struct record *r)
{
	struct inode *n = inode_find_dir(&fs->inodes, ino);
	bool placed = n && dentry_is_current(fs, n);

	inode_put(&fs->inodes, n);
	return placed ? LATER : file_newest_record(fs->mvcc, ino, r);
}

/* Answers the mover's LOOKUP of a directory, and passes on others. Notes any f->obstacle. */
void dir_mover_lookup(struct dir_mover *f, fuse_req_t req, fuse_ino_t parent_id, const char *name)
{
	struct fs *fs = f->fs;
	struct inode *parent = inode_of(fs, parent_id);
	struct record r = {0};
	char temporary[NAME_MAX + 1];
	uint64_t evicted = f->evicted;

	f->searched = parent->ino;
	dentry_temporary_name(fs, evicted, temporary);
	int error = parent->kind != INODE_DIR      ? -ENOTDIR
		    : strcmp(name, temporary) == 0 ? get_evicted(fs, evicted, &r)
						   : entry_get(fs, parent, name, &r);
	uint64_t obstacle = dir_mover_obstacle(fs, parent, name, r.ino);
	if (obstacle)
		f->obstacle = obstacle;
	if (obstacle || (error && error != -ENOENT))
		request_refuse(req, LATER);
	else if (!error && S_ISDIR(r.mode))
		reply_if_dir_may_move(f, req, parent, name, &r);
	else
		op_lookup(req, parent_id, name);
	record_done(&r);
}

/* --- The calls, on the replay thread --- */

struct lookup {
	struct fs *fs;
	char path[INODE_KEY_SIZE + NAME_MAX + 1];
	uint64_t found; /* The inode number that the kernel has at the path. */
};

/* Runs in a subprocess, and makes the kernel look up l->path on this mount. */
static int lookup_call(void *ctx)
{
	struct lookup *l = ctx;
	char *slash = strrchr(l->path, '/');

	if (slash)
		*slash = '\0';
	const struct calls_target target = {.fs = l->fs,
					    .clone = -1,
					    .directory = slash ? l->path : "",
					    .name = slash ? slash + 1 : l->path};
	l->fs->replay_tid = gettid();
	return calls_look_up(&target, &l->found);
}

/* Walks the store's path of the directory `dir`, and then `name` unless that is NULL. Returns
 * LATER if the walk has ended at another file than `expected`, unless that is 0. */
static int look_up(struct dir_mover *f, const struct inode *dir, const char *name,
		   uint64_t expected)
{
	struct lookup l = {.fs = f->fs};
	int error = entry_key(f->fs, dir, name, l.path);

	f->obstacle = f->searched = 0;
	if (error < 0)
		return error;
	f->calling = true;
	error = connection_call_in_subprocess(f->fs, lookup_call, &l);
	f->fs->replay_tid = -1;
	f->calling = false;
	return !error && expected && l.found && l.found != expected ? LATER : error;
}

/* Moves the dentry of `n` to its temporary name. */
static int evict(struct dir_mover *f, struct inode *n)
{
	struct inode *parent = inode_parent(&f->fs->inodes, n);
	char temporary[NAME_MAX + 1];

	dentry_temporary_name(f->fs, n->ino, temporary);
	f->evicted = n->ino;
	int error = look_up(f, parent, temporary, n->ino);
	f->evicted = 0;
	inode_put(&f->fs->inodes, parent);
	return error;
}

/* Where another directory goes that the kernel has at the destination of a move. */
enum obstacle_place { OBSTACLE_TO_OWN_PATH, OBSTACLE_TO_TEMPORARY_NAME };

/* Moves the dentry of `n` to its current path, after moving any obstacle away. The temporary name
 * ends the recursion if two directories were exchanged. */
static int move_dentry(struct dir_mover *f, struct inode *n, enum obstacle_place place)
{
	const bool evicts = place == OBSTACLE_TO_TEMPORARY_NAME;
	struct inodes *t = &f->fs->inodes;

	dentry_inval_dir_and_wait(f->fs, n->ino);
	int error = look_up(f, n, NULL, n->ino);
	struct inode *obstacle = f->obstacle ? inode_find_dir(t, f->obstacle) : NULL;
	if (obstacle) {
		dentry_inval_dir_and_wait(f->fs, obstacle->ino);
		error = evicts ? evict(f, obstacle)
			       : move_dentry(f, obstacle, OBSTACLE_TO_TEMPORARY_NAME);
		/* An obstacle that can't reach its own path must not block `n`. */
		if (!evicts && error && error != LATER)
			error = evict(f, obstacle);
		if (!error)
			moved_dirs_check(f->fs, obstacle);
		error = error ? error : look_up(f, n, NULL, n->ino);
	}
	inode_put(t, obstacle);
	if (!error)
		inode_note_reached(n, INODE_DIR_MOVER);
	return error;
}

/* Makes the kernel look `name` up in the directory `dir`, whatever it finds there. Returns LATER if
 * the path has led to another directory, or nowhere. */
static int look_up_in(struct dir_mover *f, const struct inode *dir, const char *name)
{
	int error = look_up(f, dir, name, 0);

	if (error && error != -ENOENT)
		return error;
	return f->searched == dir->ino ? 0 : LATER;
}

/* Makes the kernel drop the dentry of a removed directory, so that getcwd(3) fails there. It uses a
 * LOOKUP, which spares a new directory of the same name. If the parent is removed too, no path
 * leads there and no such directory can exist, so a notification drops the dentry instead. */
static int drop_dentry(struct dir_mover *f, struct inode *n)
{
	struct fs *fs = f->fs;
	struct inode *parent = inode_parent(&fs->inodes, n);
	struct inode_place place;
	int error = 0;

	inode_place(&fs->inodes, n, &place);
	dentry_inval_dir_and_wait(fs, n->ino);
	if (parent && is_removed(fs, parent))
		connection_expire_entry(fs, inode_id(&fs->inodes, parent), place.name, DENTRY_DROP);
	else if (parent && inode_has_name(&fs->inodes, n))
		error = look_up_in(f, parent, place.name);
	inode_put(&fs->inodes, parent);
	return error;
}

/* Tries once to move or drop the directory's dentry. Returns whether to try again. */
static bool attempt_needs_retry(struct dir_mover *f, struct attempt *a)
{
	struct inode *n = a->dir;

	if (n->dir.gone || n->dir.unhashed || !inode_lookups(&f->fs->inodes, n))
		return false;
	bool removed = is_removed(f->fs, n);
	/* Wait one round: this mount's own rmdir(2) may be about to mark the directory gone. */
	if (removed && a->count == 0)
		return true;
	int error = removed ? drop_dentry(f, n) : move_dentry(f, n, OBSTACLE_TO_OWN_PATH);
	/* A non-root daemon may lack access to the new path. At least remove the old name. */
	if (error == -EACCES && !removed && !dentry_is_current(f->fs, n))
		evict(f, n);
	/* The kernel gives ESTALE while it can't lock the old parent. The other errors mean that
	 * the path has changed again. */
	bool again = error == LATER || error == -ESTALE || error == -ENOENT || error == -ENOTDIR ||
		     error == -ELOOP;
	if (error && (!again || a->count == ATTEMPTS_MAX))
		log_debug("cannot move the dentry of directory %" PRIu64 ": %s", (uint64_t)n->ino,
			  strerror(-error));
	return again && a->count < ATTEMPTS_MAX;
}

static void attempt_end(struct dir_mover *f, struct attempt *a)
{
	a->dir->dir.attempted = false;
	inode_put(&f->fs->inodes, a->dir);
	free(a);
	jobs_end(f->fs);
}

/* Makes one attempt if it is due, and schedules the next if needed. The first few attempts leave a
 * rename after the revision `replayed` to its replay. Later ones move the dentry regardless. */
static void attempt_run(struct dir_mover *f, struct attempt *a, uint64_t replayed)
{
	if (a->due_ns <= clock_mono_ns()) {
		f->replayed = a->count < ATTEMPTS_FOR_REPLAY ? replayed : UINT64_MAX;
		if (!attempt_needs_retry(f, a)) {
			attempt_end(f, a);
			return;
		}
		a->due_ns = clock_mono_ns() + ++a->count * PAUSE_NS;
	}
	f->due_ns = f->due_ns ? MIN(f->due_ns, a->due_ns) : a->due_ns;
	STAILQ_INSERT_TAIL(&f->attempts, a, link);
}

/* Schedules each queued directory immediately (due_ns 1). One already scheduled starts over. */
static void schedule_moved_dirs(struct dir_mover *f)
{
	struct attempt *a;

	for (struct inode *n; (n = moved_dirs_take(f->fs)); f->due_ns = 1) {
		if (n->dir.attempted) {
			for (a = STAILQ_FIRST(&f->attempts); a->dir != n;)
				a = STAILQ_NEXT(a, link);
			a->count = 0;
			a->due_ns = 0;
			inode_put(&f->fs->inodes, n);
			jobs_end(f->fs);
			continue;
		}
		a = xcalloc(1, sizeof(*a));
		a->dir = n;
		n->dir.attempted = true;
		STAILQ_INSERT_TAIL(&f->attempts, a, link);
	}
}

/* Makes the attempts that are due. Returns the milliseconds until the next one, or -1. */
int dir_mover_run(struct dir_mover *f, uint64_t replayed)
{
	schedule_moved_dirs(f);
	if (f->due_ns && f->due_ns <= clock_mono_ns()) {
		struct attempts round = STAILQ_HEAD_INITIALIZER(round);
		STAILQ_CONCAT(&round, &f->attempts);
		f->due_ns = 0;
		for (struct attempt *a; (a = STAILQ_FIRST(&round));) {
			STAILQ_REMOVE_HEAD(&round, link);
			f->stopping ? attempt_end(f, a) : attempt_run(f, a, replayed);
		}
	}
	return f->due_ns ? (int)(MAX(f->due_ns - clock_mono_ns(), 0) / NS_PER_MS + 1) : -1;
}

void dir_mover_move(struct dir_mover *f, struct inode *n)
{
	f->replayed = UINT64_MAX;
	if (!is_removed(f->fs, n) && move_dentry(f, n, OBSTACLE_TO_OWN_PATH) != 0)
		moved_dirs_add(f->fs, n);
}

void dir_mover_init(struct dir_mover *f, struct fs *fs)
{
	f->fs = fs;
	STAILQ_INIT(&f->attempts);
}

void dir_mover_done(struct dir_mover *f)
{
	for (struct attempt *a; (a = STAILQ_FIRST(&f->attempts));) {
		STAILQ_REMOVE_HEAD(&f->attempts, link);
		attempt_end(f, a);
	}
}
