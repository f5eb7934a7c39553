/* lock_request.h: a request for a lock, as the modules for locks pass it on. Private to them. */
#ifndef TALLY_FS_SYNC_LOCK_REQUEST_H
#define TALLY_FS_SYNC_LOCK_REQUEST_H

#include "fs/fuse/request.h"
#include "store/state/lock.h"

/* The state of a walk over the inodes of a file (lock_sync.h). */
struct lock_sync {
	struct inode **inodes; /* The array is malloc'ed, and its inodes are held. */
	size_t count;
	size_t visited;
	struct inode *locked; /* The request names this inode. */
	uint64_t writebacks;  /* The current inode had this count before its pages were dropped. */
	/* It returns false if the current inode needs nothing, and else takes over the request. */
	bool (*visit)(struct request *rq);
	request_step *next;
};

/* What a request asks for. */
struct lock_ask {
	struct lock lock;
	uint64_t request; /* names it while it waits */
	bool waits;
	bool by_handle;   /* of an unlock: all of the handle */
	bool had;         /* the handle had locks before */
	bool closes;      /* of an unlock: by close(2) */
	bool parked;      /* under the lock of lock_waits, as what follows */
	bool interrupted; /* before it could be parked */
	int error;        /* of the publication before */
	/* of a cancel: who was interrupted; NULL: nobody waits for the outcome */
	struct request *rq;
	struct request *next;
	struct request *prev;

	struct lock_sync sync;
	bool publishes;    /* The lock covers what all users of this mount write to the file. */
	bool found_dirty;  /* The kernel wrote mapped pages back for this request. */
	bool uses_session; /* This release keeps the session alive until it is decided. */
};

#endif
