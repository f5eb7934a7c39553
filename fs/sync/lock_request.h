/* lock_request.h: the state of one lock or unlock request. Only the modules for locks use it. */
#ifndef TALLY_FS_SYNC_LOCK_REQUEST_H
#define TALLY_FS_SYNC_LOCK_REQUEST_H

#include "fs/fuse/request.h"
#include "store/state/lock.h"

/* The state of a walk over the inodes of a file (lock_sync.h). */
struct lock_sync {
	/* The inodes of the file, each with a reference. The array is malloc'ed. */
	struct inode **inodes;
	size_t count;
	size_t visited;
	struct inode *locked; /* The inode on which the lock was requested. */
	/* The current inode's count of written mapped pages, taken before the kernel dropped its
	 * pages. */
	uint64_t writebacks;
	/* Called for each inode. Returns false if the inode needs nothing, and otherwise takes over
	 * the request. */
	bool (*visit)(struct request *rq);
	request_step *next;
};

/* The parameters and progress of a lock, unlock or cancel request. */
struct lock_ask {
	struct lock lock;
	uint64_t request; /* Identifies the request in the cluster's queue of lock waiters. */
	bool waits;
	bool by_handle; /* True if an unlock releases all locks of the handle. */
	bool had;       /* True if the handle had locks before this request. */
	bool closes;    /* True if close(2) caused this unlock. */
	/* True while the request is in the list of lock waiters. The mutex of struct lock_waits
	 * guards this field and `interrupted`. */
	bool parked;
	/* True if a signal has interrupted the caller, possibly before the request was parked. */
	bool interrupted;
	int error; /* The error of the writeback that preceded an unlock, or 0. */
	/* In a cancel request, the interrupted lock request that waits for the outcome, or NULL. */
	struct request *rq;
	struct request *next;
	struct request *prev;

	struct lock_sync sync;
	/* True if the lock covers the writes of all users of this mount, so that releasing it
	 * writes them back. */
	bool publishes;
	bool found_dirty; /* The kernel wrote mapped pages back for this request. */
	/* True if this unlock keeps the lock lease alive until the cluster has answered. */
	bool uses_session;
};

#endif
