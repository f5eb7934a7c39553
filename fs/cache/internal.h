/* internal.h: the state of fs/cache, which no other folder sees. */
#ifndef TALLY_FS_CACHE_INTERNAL_H
#define TALLY_FS_CACHE_INTERNAL_H

#include "fs/fuse/mount.h"

/* This struct is the queue that fs/cache/moved_dirs.h describes. */
struct moved_dirs {
	pthread_mutex_t lock; /* This lock guards the fields below. */
	STAILQ_HEAD(, inode) dirs;
	struct event_thread *thread;
};

struct fs_cache {
	struct page_inval *page_inval;
	struct names *names; /* The queue of dentry_inval.c. */
	struct moved_dirs moved_dirs;
	struct missing_names *missing_names; /* This is NULL unless the kernel may cache them. */
	/* The number of inodes that the kernel was asked to forget to save memory. */
	atomic_size_t pruned;
	/* The number of GETATTR requests for the root directory, counted up to 2. The kernel must
	 * not cache the reply to the first one (page_inval.h). */
	atomic_uint root_getattrs;
	_Atomic uint64_t jobs_begun, jobs_ended, replayed; /* See jobs.h. */
	/* The next two fields serve to detect calls that the kernel has checked against outdated
	 * permissions (fs/cache/permission.c). */
	/* The kernel has been notified of all changes up to this revision. */
	_Atomic uint64_t followed;
	/* The monotonic time when the kernel was last notified of a directory's new permissions. */
	_Atomic int64_t directories_changed_ns;
};

#endif
