/* lock_request.h: the state of one lock or unlock request. Only the modules for locks use it. */
#ifndef TALLY_FS_LOCKS_LOCK_REQUEST_H
#define TALLY_FS_LOCKS_LOCK_REQUEST_H

#include "fs/fuse/request.h"
#include "store/tables/lock.h"

#include <sys/queue.h>

/* A mount has one inode for each version of a file that is in use. This is the state of a loop over
 * those inodes when the file is locked or unlocked (lock_sync.h). */
struct lock_sync {
	/* The in-memory inodes for the file's versions, each with a reference. The array is
	 * malloc'ed. */
	struct inode **inodes;
	size_t count;
	size_t visited;
	struct inode *locked; /* The inode on which the lock was requested. */
	/* The inode's count of mapped pages written back, taken before the kernel is told to drop
	 * the inode's pages. A higher count afterwards shows that a program had changed pages
	 * through mmap(2). */
	uint64_t writebacks;
	uint64_t dir;   /* The inode number of the lock's directory. */
	pid_t stranger; /* This opener is known to belong to another process than the caller. */
	/* This callback runs for each in-memory inode that stands for a version of the locked file.
	 * It returns false if that inode needs no work, and otherwise takes ownership of the
	 * request. */
	bool (*visit)(struct request *rq);
	request_step *next;
};

/* The parameters and progress of a lock, unlock or cancel request. */
struct lock_ask {
	struct lock lock;
	uint64_t request; /* Identifies the request in the cluster's queue of lock waiters. */
	bool waits;
	bool had;     /* True if the owner had a lock in the range before this request. */
	bool retakes; /* True if a delayed unlock of the owner overlaps the range. */
	bool closes;  /* True if close(2) caused this unlock. */
	/* True if the handle whose locks a background request releases was open for writing. */
	bool was_writer;
	/* True while the request is in the list of lock waiters. The mutex of struct lock_waits
	 * guards this field and `interrupted`. */
	bool parked;
	/* True if a signal has interrupted the caller, possibly before the request began to wait
	 * for the lock. */
	bool interrupted;
	int error; /* The error of the writeback that preceded an unlock, or 0. */
	/* In a cancel request, the interrupted lock request that waits for the outcome, or NULL. */
	struct request *rq;
	/* The request that owns this struct. It is set when the request begins to wait. */
	struct request *waiter;
	LIST_ENTRY(lock_ask) link;

	struct lock_sync sync;
	/* True if the lock protects the writes of all users of this mount, not only of the locking
	 * user. Releasing the lock then commits all pending writes to the file. */
	bool commits;
	/* True if the kernel wrote dirty mapped pages back when this request made it drop the
	 * file's pages. */
	bool found_dirty;
};

#endif
