/* dir_mover.h: makes the kernel's dentries follow the directories that other machines move or
 * remove. Private to fs/inotify.
 *
 * The replay thread walks the new path of each directory in fs/cache/moved_dirs.h. Its LOOKUPs are
 * answered from this node's state. They change no file, raise no event, and cache no name. */
#ifndef TALLY_FS_INOTIFY_DIR_MOVER_H
#define TALLY_FS_INOTIFY_DIR_MOVER_H

#include "fs/fuse/mount.h"

STAILQ_HEAD(attempts, attempt);

/* The replay thread shares the atomic fields with other threads. */
struct dir_mover {
	struct fs *fs;
	struct attempts attempts; /* The directories that await another attempt. */
	int64_t due_ns;           /* The monotonic time of the next attempt, or 0. */
	atomic_bool stopping;     /* True if no further attempt may begin. */
	atomic_bool calling;      /* True while the thread's LOOKUPs belong to dir_mover_lookup. */
	/* A directory stays where it is if it has changed after this revision. */
	_Atomic uint64_t replayed;
	/* The inode number of the directory that was in the way of the last walk, or 0. */
	_Atomic uint64_t obstacle;
	/* The inode number of the directory in which the last walk made its last LOOKUP, or 0. */
	_Atomic uint64_t searched;
	/* The inode number of the directory whose temporary name is being looked up, or 0. */
	_Atomic uint64_t evicted;
};

/* Initializes a zeroed struct. */
void dir_mover_init(struct dir_mover *f, struct fs *fs);
void dir_mover_done(struct dir_mover *f);
/* Tries to move each queued directory that is due. All changes up to the revision `replayed` must
 * have been replayed. Returns the milliseconds until the next attempt, or -1 if there is none. It
 * blocks in system calls. */
int dir_mover_run(struct dir_mover *f, uint64_t replayed);
/* Tries to move the dentry of the directory `n` to its current path immediately. */
void dir_mover_move(struct dir_mover *f, struct inode *n);
/* Returns the inode number of the directory that is in the way of `ino` at this name, or 0. That is
 * a directory which still exists, and which the kernel has under the name. A LOOKUP that returned
 * `ino` would drop its dentry, and detach its mounts. */
uint64_t dir_mover_obstacle(struct fs *fs, struct inode *parent, const char *name, uint64_t ino);
/* Answers a LOOKUP of the replay thread while f->calling is set. */
void dir_mover_lookup(struct dir_mover *f, fuse_req_t req, fuse_ino_t parent, const char *name);

#endif
