/* request_state.h: the parts of struct request (request.h). First comes the state of the waits that
 * any operation can use, and then the state of each operation. */
#ifndef TALLY_FS_FUSE_REQUEST_STATE_H
#define TALLY_FS_FUSE_REQUEST_STATE_H

#include "fs/fuse/mount.h"

struct request;

/* --- Waits that any operation can use --- */

/* The wait for a read barrier or a command. */
struct store_wait {
	/* True if no signal ends the request's waits, so that only timeout= bounds them. */
	bool uninterruptible;
	/* True if the request waits for other programs, as for a file lock. A caught signal then
	 * interrupts it at once. */
	bool no_signal_grace;
	/* True if the read barrier waits for all held saves, whatever file the request names. */
	bool for_all_saves;
	/* True if the call names a second path, so that rq->name does not limit what it reads. */
	bool has_second_path;
	/* True if the kernel does not know the name that the command changes. The change then
	 * reaches the kernel's caches and inotify like one from another machine. */
	bool as_remote;
	pthread_mutex_t lock; /* This guards the fields below against the signal's callback. */
	uint32_t finished;    /* The number of waits that have ended. */
	bool in_store;
	/* The monotonic time at which a signal or a deadline ends the wait, or 0. */
	int64_t interrupt_at_ns;
};

/* The wait in one of the daemon's queues. A request is in at most one. */
struct queue_wait {
	struct request *next;
	/* The CPU time that the offload thread (offload.h) had spent on this user's queue when the
	 * request joined that queue. */
	int64_t offload_served_ns;
	/* The monotonic time at which dentry_inval_await stops waiting. */
	int64_t until_ns;
};

/* Returns whether the request may start a writeback now. The caller holds rq->inode->file.lock. */
typedef bool writeback_condition(const struct request *rq);

/* The wait for a writeback of rq->inode (fs/writeback/writeback.h). */
struct writeback_wait {
	/* The condition under which the request may start a writeback, or NULL if it always may. */
	writeback_condition *condition;
	/* True if the request waits for a writeback in flight, but starts none itself. */
	bool only_waits;
	/* True if no program learns whether the writeback has failed. */
	bool quiet;
	/* True if this close(2) may only store the changes in the cluster, without making them
	 * visible yet (held_save.h). */
	bool holds;
	/* True if this close(2) comes from a process other than the opener, such as a child that
	 * inherited the descriptor, and the file's writers have not received an error yet. */
	bool in_child;
	/* True if the command may wait briefly, to share a log commit with the next command (struct
	 * store_op). */
	bool deferred;
	/* True if the request has joined a writeback that another request started. */
	bool joined;
	/* The attributes (enum command_set) that this request sets, if it is a SETATTR. */
	uint32_t sets;
	/* The sequence number (writeback_next) of the writeback that the request awaits. */
	uint64_t generation;
	/* The file's count of `lock_losses` when the request began to await that writeback. */
	uint32_t lock_losses;
};

/* The check whether the call came through a directory's outdated name (fs/renamed/stale_dir.h). */
struct stale_dir_wait {
	unsigned use; /* The enum stale_dir_use of the check. */
	/* The check covers rq->inode and these two, which are not references and may be NULL. */
	struct inode *new_parent; /* The directory into which a RENAME moves the name. */
	struct inode *child;      /* The inode that loses its name in an RMDIR or a RENAME. */
	/* True if the call's next request returns ESTALE instead of this LOOKUP. */
	bool defers_refusal;
	bool timed_out; /* True if this LOOKUP is answered although its barrier has timed out. */
};

/* A reply with attributes, which may have to wait until the kernel has dropped the file's stale
 * pages (page_inval_await). */
struct reply_wait {
	struct stat attr;
	/* A reference to the file that entry_reply_live gives to the kernel, or NULL. */
	struct inode *file;
};

/* --- The operations. Their steps are listed above their op_ functions in fs/ops. The kernel keeps
 * the inodes that it names in a request alive until the reply. What is described as a reference or
 * as malloc'ed is released by the function that the operation passes to request_at_end. --- */

/* LOOKUP of rq->name in the directory rq->inode. */
struct lookup_state {
	/* For @watch, the store's revision before the directory's permissions were checked. */
	uint64_t checked_revision;
	/* The directory, while rq->inode is a file whose writeback is awaited. */
	struct inode *dir;
};

/* OPEN of rq->inode. */
struct open_state {
	struct fuse_file_info file; /* It has the flags of open(2), and receives the reply. */
	bool maybe_by_path;         /* True if the call may have come by path. */
};

/* CREATE of rq->name in the directory rq->inode. */
struct create_state {
	struct fuse_file_info file; /* It has the flags of open(2), and receives the reply. */
	mode_t mode;
	uint64_t ino;        /* The new file's number, from ino_alloc_take. */
	bool reserve_failed; /* True if the cluster could not reserve the name. */
	bool is_new;         /* True if the request has created the file, and not found one. */
	uint32_t ttl_s;      /* The TTL in the name NAME@lease@TTL. */
};

/* MKDIR, MKNOD or SYMLINK of rq->name in the directory rq->inode. */
struct make_state {
	enum command_type command;
	mode_t mode;
	uint64_t rdev;
	char *target; /* The malloc'ed content of a symbolic link. */
};

/* LINK, which gives `file` the name rq->name. rq->inode is the directory, but the file while that
 * is checked and written back. */
struct hard_link_state {
	struct inode *file;
	struct inode *dir; /* A reference to the directory, from link_begin on. */
};

/* RMDIR of rq->name in the directory rq->inode. */
struct rmdir_state {
	struct inode *dir; /* A reference to the inode that the name has here, or NULL. */
};

/* UNLINK of rq->name. rq->inode is the directory, but `new_file` while its writeback is awaited. */
struct unlink_state {
	struct inode *dir;
	/* A reference to the file if it is not in the store yet, or NULL. */
	struct inode *new_file;
	bool of_other_user; /* True if `new_file` is not the caller's, who is not root. */
	uint64_t ino;       /* The stored file that loses the name, or 0. */
};

/* RENAME of rq->name. rq->inode is the old directory, but a file while that is written back. */
struct rename_state {
	struct inode *old_dir; /* A reference to that directory, from rename_begin on. */
	struct inode *new_dir;
	char *new_name; /* This is malloc'ed. */
	unsigned flags; /* The flags of renameat2(2). */
	/* Until rename_begin, a reference to the directory or new file at the old name, or NULL. */
	struct inode *source;
	struct inode *written_back; /* A reference to the file of the last writeback, or NULL. */
	/* While the command is in flight, references to the directories that it moves, or NULL. The
	 * second one moves only with RENAME_EXCHANGE. rename_done drops them. */
	struct inode *moving_dir, *exchanged_dir;
	uint64_t replaced_ino; /* The inode that had the new name, or 0. */
	bool is_swap;          /* The new name is NAME@if@REV. */
	uint64_t since;        /* That REV. */
};

/* SETATTR of rq->inode. rq->handle is set for ftruncate(2). */
struct setattr_state {
	struct stat attr;
	int to_set; /* These FUSE_SET_ATTR_ bits say which fields of `attr` count. */
};

/* GETXATTR, SETXATTR or REMOVEXATTR of the attribute rq->name of rq->inode, or LISTXATTR. */
struct xattr_state {
	bool sets;           /* True for SETXATTR, which has the next two fields. */
	struct writer value; /* The new value. */
	unsigned flags;      /* The flags of setxattr(2). */
	size_t size_max;     /* The size of the caller's buffer, or 0 to ask for the size. */
	struct writer reply; /* The list of names, or an ACL that was adjusted for the reply. */
};

/* OPENDIR, READDIR or READDIRPLUS of rq->inode. */
struct dir_state {
	struct fuse_file_info file; /* The reply to OPENDIR. */
	off_t offset;
	size_t size_max; /* The maximum size of the listing in the reply. */
	bool plus;       /* True for READDIRPLUS. */
	bool names_only; /* True if READDIRPLUS must return names without creating more inodes. */
};

/* READ, WRITE, FALLOCATE or POLL through rq->handle. */
struct io_state {
	off_t offset;
	size_t size;
	int open_flags;          /* The descriptor's current flags, such as O_NONBLOCK. */
	unsigned fallocate_mode; /* The mode of fallocate(2). */
	struct fuse_pollhandle *poll;
};

/* A background request that needs state does one of these jobs. */
union job_state {
	uint64_t follow_revision; /* revalidate.c has yet to apply this change to rq->inode. */
	uint64_t hold_number;     /* held_save_send_next stores the held save with this id. */
	uint64_t unlock_id;       /* delayed_unlock.c sends the unlock with this id. */
	/* ext/keep_mount/locks.c releases the locks that an earlier daemon has left behind. */
	struct lock_sweep {
		uint64_t lease;
		struct writer known; /* The sorted ids of the handles whose locks stay. */
	} sweep;
};

#endif
