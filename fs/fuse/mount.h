/* mount.h: struct fs, which holds the settings and the parts of one mounted file system. */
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

/* The kernel's features, which follow from the version of its protocol. */
struct kernel_features {
	/* True if the kernel supports FOPEN_NOFLUSH, with which close(2) sends no FLUSH. */
	atomic_bool skips_flush;
	atomic_bool prunes; /* The kernel supports FUSE_NOTIFY_PRUNE. */
	/* True if the kernel sends a second LOOKUP after the revalidation of a dentry fails. */
	atomic_bool lookup_repeats;
	/* True if a rename lowers the link count of the file that it replaces, as since Linux 5.16.
	 * Otherwise the kernel raises no IN_DELETE_SELF for that file, and fs/inotify must. */
	atomic_bool rename_unlinks;
	/* True if the kernel may give out file handles: before Linux 6.9, or if an earlier daemon
	 * has made the mount. */
	atomic_bool may_export;
};

struct fs {
	/* fs.c sets these fields before the mount is served. Any folder may read them. */

	struct store *store;
	struct mvcc *mvcc;
	struct fs_config config;
	const struct store_config *settings;
	/* The endpoint for network clients, whose requests the file @metrics also counts, or
	 * NULL. */
	const struct endpoint *clients;
	struct fuse_session *session;
	dev_t device; /* The device number of the mount, or 0 if it is unknown. */
	/* The handlers of the FUSE operations, without the wrappers that count requests for
	 * @metrics. */
	const struct fuse_lowlevel_ops *operations;
	/* The plain FUSE handlers, without any wrappers, not even those of -o inotify. */
	struct fuse_lowlevel_ops plain;
	struct kernel_features kernel;

	/* These five fields change later. */

	/* The id of the daemon's own thread that replays remote changes as system calls on this
	 * mount (fs/inotify), or -1. Its requests never wait for the cluster. */
	_Atomic pid_t replay_tid;
	/* True if unmounting must leave a disconnected mount behind, so that programs can't write
	 * into the directory underneath. */
	bool keeps_mountpoint;
	/* True during shutdown. Writes and closes then fail with ENOTCONN. */
	atomic_bool ending;
	/* True once the log has explained why history= refused a system account. */
	atomic_bool history_refusal_logged;
	/* The local ID of app_group=, or 0 while this machine has no such group (fs/owners). */
	_Atomic uint32_t app_gid;

	/* All folders share the next three fields. Each of the others is private to the folder that
	 * creates and frees it. */

	struct inodes inodes;
	struct calling_threads callers;
	struct servers *servers;
	struct fs_fuse *fuse;
	struct fs_cache *cache;
	struct owners *owners;
	struct streams *streams; /* The open @watch files (fs/virtual). */
	struct fs_sync *sync;
	struct fs_locks *locks;
	struct directories *directories;   /* The open directories (fs/ops). */
	struct leased_files *leased_files; /* The open NAME@lease@TTL files (fs/leased). */
	/* The thread that makes system calls on this mount, or NULL if it could not start. */
	struct inotify *inotify;
	/* The state of keep_mount=, and its hooks. Both are NULL without the option. */
	struct keep *keep;
	const struct keep_hooks *_Atomic keep_hooks; /* Background requests may precede this. */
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
