/* mount.h: struct fs, the state of one mounted file system, which all of fs/ shares. */
#ifndef TALLY_FS_FUSE_MOUNT_H
#define TALLY_FS_FUSE_MOUNT_H

#include "fs/fs.h"
#include "fs/fuse/calling_thread.h"
#include "fs/fuse/keep_hooks.h"
#include "fs/fuse/losses.h"
#include "fs/inode/inode.h"

#include <fuse_lowlevel.h>
#include <sys/queue.h>

#define MAX_WRITE (1u << 20)
/* At shutdown, a dirty file counts as open if its RELEASE has not come this long after the last
 * reply. The kernel queues the RELEASE when the closing thread runs again. */
#define RELEASE_WAIT_NS INT64_C(500000000)
#define OPEN_BYTES_MAX (UINT64_C(256) << 20)

/* This struct is the queue that fs/cache/moved_dirs.h describes. */
struct moved_dirs {
	pthread_mutex_t lock; /* Take this lock before that of the inode table. */
	STAILQ_HEAD(, inode) dirs;
	struct follow *thread;
};

struct fs {
	struct store *store;
	struct mvcc *mvcc;
	struct fs_config config;
	const struct store_config *settings;
	/* The handlers of the FUSE operations, without the wrappers that count requests for
	 * @metrics. */
	const struct fuse_lowlevel_ops *operations;
	/* The plain FUSE handlers, without any wrappers, not even those of -o inotify. */
	struct fuse_lowlevel_ops plain;
	struct metrics *metrics;
	struct page_inval *page_inval;
	/* The thread that applies the store's change events to this mount
	 * (fs/sync/revalidate.c). */
	struct follow *changes;
	/* True if the idle timer is armed. That timer writes back dirty files that have had no
	 * recent write. */
	atomic_bool writeback_timer;
	/* The time at which the idle timer next checks the dirty files, or 0 if it is not chosen
	 * yet. */
	int64_t writeback_timer_ns;
	struct names *names;
	struct moved_dirs moved_dirs;
	struct missing_names *missing_names; /* This is NULL unless the kernel may cache them. */
	struct offload *offload;
	/* The thread that makes system calls on this mount, or NULL if it could not start. */
	struct inotify *inotify;
	/* The revisions that this mount made. Only -o inotify needs them. */
	struct own_revisions *own_revisions;
	/* The id of the thread that makes such a call (fs/inotify), or -1. Its requests never
	 * wait for the cluster. */
	_Atomic pid_t repeater;
	struct streams *streams; /* The open @watch files. */
	struct lock_lease *lock_lease;
	struct lock_waits *lock_waits;
	struct lock_owners *lock_owners;
	struct fences *fences;
	struct delayed_unlocks *unlocks;
	struct losses losses;
	/* The endpoint for network clients, whose requests the file @metrics also counts, or
	 * NULL. */
	const struct endpoint *clients;
	struct inodes inodes;
	/* The id of the newest held save: content that the cluster stores at a close, but does not
	 * show yet (held_save.h). */
	_Atomic uint64_t hold_numbers;
	/* The monotonic time of the last RELEASE of a file that had a held save (held_save.h). */
	_Atomic int64_t released_ns;
	/* The number of files whose content the cluster stores but does not show yet
	 * (held_save.h). */
	atomic_uint holds;
	/* This lock guards the range of free inode numbers below (ino_alloc.h). */
	pthread_mutex_t numbers_lock;
	uint64_t numbers_next;
	uint64_t numbers_end;
	bool numbers_coming;       /* True while a request fetches the next range. */
	pthread_mutex_t open_lock; /* This lock guards the next three fields. */
	LIST_HEAD(, directory) directories;
	LIST_HEAD(, handle) handles;
	struct node_ids handle_ids; /* The ids of the open files and directories. */

	/* The memory budget for the files and directories that users other than root have open. */
	struct budget open_budget;

	/* True if the kernel supports FOPEN_NOFLUSH, with which close(2) sends no FLUSH. */
	atomic_bool skips_flush;
	atomic_bool prunes; /* The kernel supports FUSE_NOTIFY_PRUNE. */
	/* The number of inodes that the kernel was asked to forget to save memory. */
	atomic_size_t pruned;
	/* True if the kernel sends a second LOOKUP after the revalidation of a dentry fails. */
	atomic_bool lookup_repeats;
	struct calling_threads callers;
	/* The next three fields serve to detect calls that the kernel has checked against outdated
	 * permissions (fs/cache/permission.c). */
	/* The kernel has been notified of all changes up to this revision. */
	_Atomic uint64_t followed;
	/* The monotonic time when the kernel was last notified of a directory's new permissions. */
	_Atomic int64_t directories_changed_ns;
	/* An optional callback that runs whenever a handle of a file is closed, with the file's
	 * lock held. */
	void (*file_closed)(struct fs *fs, struct inode *n);
	struct fuse_session *session;
	dev_t device; /* The device number of the mount, or 0 if it is unknown. */
	/* True if unmounting must leave a disconnected mount behind, so that programs can't write
	 * into the directory underneath. */
	bool keeps_mountpoint;
	/* The number of GETATTR requests for the root directory, counted up to 2. The kernel must
	 * not cache the reply to the first one (page_inval.h). */
	atomic_uint root_getattrs;
	/* The number of notifications in flight (connection.c). */
	atomic_uint notifying;
	/* A pipe without a reader, which replaces /dev/fuse at the end, or -1 (connection.c). */
	int broken_pipe;
	_Atomic uint64_t in_flight; /* The number of requests in flight. */
	/* How many of them wait without a time limit: for a lock, or for lines of @watch. */
	_Atomic uint64_t parked;
	/* The state of keep_mount=, and its hooks. Both are NULL without the option. */
	struct keep *keep;
	const struct keep_hooks *keep_hooks;
	/* The number of this daemon's markers (held_save.h) that are yet to come back. */
	atomic_uint markers;
	/* True once a stop withdraws held saves (fs/keep). Mapped pages are then not held. */
	atomic_bool withdraws;
	/* True during shutdown. Writes and closes then fail with ENOTCONN. */
	atomic_bool ending;
};

static inline struct fs *fs_of(fuse_req_t req)
{
	return fuse_req_userdata(req);
}

static inline struct inode *inode_of(struct fs *fs, fuse_ino_t id)
{
	return inode_from_id(&fs->inodes, id);
}

#endif
