/* moved_dirs.c: queues the directories that were moved or removed elsewhere. A thread then updates
 * their dentries (fs/inotify/dir_mover.h), so that getcwd(3) stays correct. */
#include "fs/cache/moved_dirs.h"

#include "fs/cache/dentry_inval.h"
#include "fs/cache/event_thread.h"
#include "fs/cache/internal.h"
#include "fs/cache/jobs.h"

void moved_dirs_add(struct fs *fs, struct inode *n)
{
	struct moved_dirs *q = &fs->cache->moved_dirs;

	if (!n || n == &fs->inodes.root || n->dir.unhashed || n->dir.gone)
		return;
	pthread_mutex_lock(&q->lock);
	if (!n->dir.queued) {
		n->dir.queued = true;
		inode_hold(&fs->inodes, n);
		jobs_begin(fs);
		STAILQ_INSERT_TAIL(&q->dirs, n, dir.moved);
		event_thread_wake(q->thread);
	}
	pthread_mutex_unlock(&q->lock);
}

/* Queues `n` if the kernel has yet to move its dentry, or has it under an outdated name. */
void moved_dirs_check(struct fs *fs, struct inode *n)
{
	if (n->dir.moved_by || !dentry_is_current(fs, n) || !inode_has_name(&fs->inodes, n))
		moved_dirs_add(fs, n);
}

struct inode *moved_dirs_take(struct fs *fs)
{
	struct moved_dirs *q = &fs->cache->moved_dirs;

	pthread_mutex_lock(&q->lock);
	struct inode *n = STAILQ_FIRST(&q->dirs);
	if (n) {
		STAILQ_REMOVE_HEAD(&q->dirs, dir.moved);
		n->dir.queued = false;
	}
	pthread_mutex_unlock(&q->lock);
	return n;
}

void moved_dirs_serve(struct fs *fs, struct event_thread *thread)
{
	pthread_mutex_lock(&fs->cache->moved_dirs.lock);
	fs->cache->moved_dirs.thread = thread;
	event_thread_wake(thread);
	pthread_mutex_unlock(&fs->cache->moved_dirs.lock);
}
