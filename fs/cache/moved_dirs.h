/* moved_dirs.h: the queue of directories whose dentry is not where the store has them.
 *
 * getcwd(3) and ".." use the kernel's dentries without sending a request. So the daemon itself
 * looks up the new name of each such directory (fs/inotify/dir_mover.c). A directory is queued
 * once, so the inode table bounds the queue. Any thread may call these functions. */
#ifndef TALLY_FS_CACHE_MOVED_DIRS_H
#define TALLY_FS_CACHE_MOVED_DIRS_H

#include "fs/fuse/mount.h"

struct event_thread;

/* Queues the directory `n`, and wakes the thread that serves the queue. It skips NULL, the root,
 * and directories that lookups no longer return or that this mount has removed. */
void moved_dirs_add(struct fs *fs, struct inode *n);
/* Queues the directory `n` if the kernel may have it under a wrong name, or under none. */
void moved_dirs_check(struct fs *fs, struct inode *n);
/* Returns a reference to the oldest directory in the queue, and removes it. Returns NULL if the
 * queue is empty. The caller must end the directory's job (jobs.h). */
struct inode *moved_dirs_take(struct fs *fs);
/* Sets the thread that moved_dirs_add wakes. `thread` may be NULL. */
void moved_dirs_serve(struct fs *fs, struct event_thread *thread);

#endif
