/* internal.h: the replay in progress, which the replay thread shares with the FUSE handlers.
 * Private to fs/inotify.
 *
 * The thread fills in struct event_replay and makes its system calls. The handlers of those calls
 * read the struct on worker threads. The kernel's cached dentries may be newer or older than the
 * replayed revision. So UNLINK, RMDIR and RENAME fail with ESTALE until their names were looked up
 * during the replay. The kernel then walks the path again, and looks up each name. */
#ifndef TALLY_FS_INOTIFY_INTERNAL_H
#define TALLY_FS_INOTIFY_INTERNAL_H

#include "fs/inotify/dir_mover.h"
#include "fs/inotify/exec_gate.h"
#include "fs/inotify/inotify.h"

#include <sys/stat.h>

/* A directory entry as it was before the replayed change. */
struct replay_name {
	uint64_t parent; /* The inode number of the parent directory. */
	struct span key;
	const char *name;
	uint64_t ino; /* The inode number of the file, or 0 if the name did not exist. */
	uint32_t mode;
	bool has_other_links; /* True if the file had more names before the change. */
	bool looked_up;
	/* The inode number of the directory that a LOOKUP has found in the way, or 0. */
	uint64_t obstacle;
};

struct event_replay {
	/* True while a remote change is being replayed as system calls on this mount. */
	bool on;
	/* The revision before the change. `name` and `new_name` describe that revision. */
	uint64_t before;
	uint64_t at; /* The revision of the replayed change. */
	struct replay_name name;
	struct replay_name new_name; /* The target of a rename. */
	uint64_t ino; /* The inode number of the file that is created, changed or moved. */
	uint32_t mode;
	/* The one inode of the file that gets the event, or NULL. If it is set, both names are in a
	 * scratch directory, whose inode number is 0. */
	struct inode *only;
	/* True once the replay thread has opened the changed file. Its handle is a dummy that
	 * writes nothing. */
	bool opened;
	/* True if a LOOKUP was refused so as not to drop a dentry in use. The thread retries. */
	bool postponed;
	/* The number of times that the thread may still move directories out of the way. */
	int evictions;
};

/* Lock and unlock the state of the replay in progress. Any access to that state needs the lock. */
struct event_replay *inotify_replay_lock(struct inotify *i);
void inotify_replay_unlock(struct inotify *i);
struct dir_mover *inotify_dir_mover(struct inotify *i);
struct exec_gate *inotify_exec_gate(struct inotify *i);
/* Records that a FUSE handler has recognised the STATFS request that the replay thread sends as a
 * test at startup. */
void inotify_seen(struct inotify *i);
/* Returns whether this request comes from the thread that replays remote changes for inotify. */
static inline bool inotify_is_replay(fuse_req_t req)
{
	return fuse_req_ctx(req)->pid == fs_of(req)->replay_tid;
}
/* Copies the FUSE handlers from `from` to `to`, and wraps those that must recognise the replay
 * thread. Without `replays`, that is only LOOKUP. */
void inotify_recognise(const struct fuse_lowlevel_ops *from, struct fuse_lowlevel_ops *to,
		       bool replays);

#endif
