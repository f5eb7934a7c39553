/* internal.h: the state of fs/fuse, which no other folder sees. */
#ifndef TALLY_FS_FUSE_INTERNAL_H
#define TALLY_FS_FUSE_INTERNAL_H

#include "fs/fuse/mount.h"

/* The inode numbers that the cluster has reserved for this mount (ino_alloc.c). */
struct ino_batch {
	pthread_mutex_t lock; /* This lock guards the fields below. */
	uint64_t next;
	uint64_t end;
	bool coming; /* True while a request fetches the next batch. */
};

/* The open files (handle.c). */
struct handles {
	pthread_mutex_t lock; /* This lock guards the next two fields. */
	LIST_HEAD(, handle) all;
	struct node_ids ids; /* The ids of the open files and directories. */
	/* The memory budget for the files and directories that users other than root have open. */
	struct budget budget;
	/* An optional callback that runs whenever a handle of a file is closed, with the file's
	 * lock held. */
	void (*file_closed)(struct fs *fs, struct inode *n);
};

/* The dropped saves (losses.c). */
struct losses {
	_Atomic uint64_t counts[LOSS_REASONS]; /* These count this daemon's dropped saves. */
	_Atomic int64_t reported_ns;           /* The monotonic time of the last drop. */
	atomic_uint marked;                    /* The number of marks. */
	pthread_mutex_t lock;                  /* This lock guards the fields below. */
	uint32_t end;                          /* The slots from this index on were never used. */
	struct loss_mark marks[LOSSES_MARKS_MAX];
};

struct fs_fuse {
	struct metrics *metrics;
	struct offload *offload;
	/* The revisions that this mount made. Only -o inotify needs them. */
	struct own_revisions *own_revisions;
	/* The number of notifications in flight (connection.c). */
	atomic_uint notifying;
	/* A pipe without a reader, which replaces /dev/fuse at the end, or -1 (connection.c). */
	int broken_pipe;
	_Atomic uint64_t in_flight; /* The number of requests in flight. */
	/* How many of them wait without a time limit: for a lock, or for lines of @watch. */
	_Atomic uint64_t parked;
	struct ino_batch ino_batch;
	struct handles handles;
	struct losses losses;
};

#endif
