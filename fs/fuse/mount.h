/* mount.h: one mounted file system, as the files of this folder share it. */
#ifndef TALLY_FS_FUSE_MOUNT_H
#define TALLY_FS_FUSE_MOUNT_H

#include "fs/fs.h"
#include "fs/fuse/rewalk.h"
#include "fs/inode/inode.h"

#include <fuse_lowlevel.h>

#define TIMEOUTS 64u
#define OPEN_BYTES_MAX (UINT64_C(256) << 20)

/* A look-up that waited for timeout= in vain. */
struct timed_out {
	_Atomic int64_t at_ns;
	_Atomic uint64_t name; /* a hash of it, if it was answered ETIMEDOUT */
	_Atomic uint64_t dir;  /* the directory that was shown all the same, or 0 */
};

struct fs {
	struct store *store;
	struct mvcc *mvcc;
	struct fs_config config;
	const struct store_config *settings;
	const struct fuse_lowlevel_ops *operations; /* as they are, uncounted */
	struct metrics *metrics;
	struct page_inval *page_inval;
	struct follow *changes;    /* what revalidate.c follows */
	atomic_bool publish_timer; /* its thread will look for idle files (publish_due) ... */
	int64_t publish_timer_ns;  /* ... at this time; 0: not chosen yet */
	struct names *names;
	struct offload *offload;
	struct inotify *inotify;             /* NULL: off, like the next two */
	struct own_revisions *own_revisions; /* for it */
	_Atomic pid_t repeater;  /* its thread, which never waits for the cluster; or -1 */
	struct streams *streams; /* open @watch files */
	struct lock_session *lock_session;
	struct lock_waits *lock_waits;
	struct lock_owners *lock_owners;
	struct fences *fences;
	const struct endpoint *clients; /* for metrics_text; NULL: none */
	struct inodes inodes;
	_Atomic uint64_t hold_numbers; /* the last number that a held save got */
	_Atomic int64_t released_ns;   /* the last RELEASE of a held save, by the monotonic clock */
	atomic_uint holds;             /* how many files have one */
	pthread_mutex_t numbers_lock;  /* of ino_alloc.h */
	uint64_t numbers_next;
	uint64_t numbers_end;
	pthread_mutex_t open_lock; /* over the lists of what is open */
	struct directory *directories;
	struct handle *handles;

	struct budget open_budget; /* the memory of both, of users other than root */

	atomic_bool skips_flush; /* The kernel knows FOPEN_NOFLUSH. */
	atomic_bool prunes;      /* the kernel knows FUSE_NOTIFY_PRUNE */
	atomic_size_t pruned; /* how many inodes the kernel was asked to forget for their memory */
	/* the kernel sends a second LOOKUP after an error for a name that it knows */
	atomic_bool lookup_repeats;
	struct timed_out timeouts[TIMEOUTS]; /* of lookup.c: by thread */
	struct rewalks walks; /* These threads have met a stale name of a file (stale_name.h). */
	/* permission.c uses these three. Times are by the monotonic clock. */
	_Atomic uint64_t followed; /* the kernel has been told of all changes up to this revision */
	/* when it was last told of new permissions of a directory */
	_Atomic int64_t directories_changed_ns;
	struct rewalks rewalks; /* These threads have met a stale directory. */
	/* handle_close calls this function, unless it is NULL, with the file's lock held. */
	void (*file_closed)(struct fs *fs, struct inode *n);
	struct fuse_session *session;
	dev_t device; /* of the mount; 0: not known */
	bool mounted;
	bool keeps_mountpoint; /* fs_keep_mountpoint was called. */
	atomic_bool ready_told;
	atomic_bool answered;       /* INIT, the kernel's first request ... */
	int init_error;             /* ... and how */
	atomic_uint writers;        /* of connection.c: writes to the kernel that are under way */
	_Atomic uint64_t under_way; /* requests */
	atomic_bool ending;         /* somebody waits for there to be none: */
	pthread_mutex_t idle_lock;
	pthread_cond_t idle;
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
