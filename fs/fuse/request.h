/* request.h: a FUSE request that is answered asynchronously, so that no worker waits for the
 * cluster.
 *
 * A worker creates the request, which then passes through callbacks called steps. A step may start
 * a read barrier or a command, and the next step then runs on a store thread. The last step sends
 * the only reply. A signal to the caller interrupts the current and all later waits (interrupt.h),
 * unless the request is uninterruptible.
 *
 * A function that waits takes the step `next` as its last argument, saves it with request_push, and
 * later runs it with request_resume. The saved steps form a stack, so waits can nest. */
#ifndef TALLY_FS_FUSE_REQUEST_H
#define TALLY_FS_FUSE_REQUEST_H

#include "fs/fuse/metrics.h"
#include "fs/fuse/mount.h"

#define REQUEST_STEPS_MAX 8u

struct request;
struct handle;
/* A continuation of a request. It takes ownership of `rq`. `error` is the result of the previous
 * step: 0 or a negative errno. */
typedef void request_step(struct request *rq, int error);
/* Returns whether the request may start a writeback now. The caller holds rq->inode->file.lock. */
typedef bool writeback_condition(const struct request *rq);

struct request {
	struct store_op op;
	struct fs *fs;
	/* The libfuse request, or NULL for a background request, which sends no reply. */
	fuse_req_t req;
	/* The fields from here to `call` carry an operation's state from step to step. */
	struct inode *inode; /* The kernel keeps `inode` and `new_parent` alive until the reply. */
	struct inode *new_parent;
	/* A reference to an inode, or NULL. The request drops it when it ends. */
	struct inode *held;
	/* A second inode reference, or NULL. The request drops it when it ends. */
	struct inode *held2;
	/* References to the directories that a rename in flight moves, or NULL. */
	struct inode *renamed[2];
	struct handle *handle;
	struct directory *directory;
	struct fuse_pollhandle *poll;
	/* True if a READDIRPLUS must return names without creating more inodes. */
	bool names_only;

	/* The file name that the operation acts on. The request frees it when it ends. */
	char *name;
	/* A second name, such as the target of a rename. The request frees it when it ends. */
	char *new_name;
	struct writer value;
	struct stat attr;
	struct fuse_file_info file;
	int to_set;
	mode_t mode;
	uint64_t rdev;
	/* A request uses only the member for its own operation. */
	union {
		bool plus;                      /* READDIR: the request is a READDIRPLUS. */
		enum command_type make_command; /* MKDIR, MKNOD and SYMLINK submit this command. */
		bool of_other_user; /* UNLINK: a user removes another user's new file. */
		unsigned rename_flags;
		unsigned fallocate_mode;
		unsigned xattr_flags;
		bool maybe_by_path;  /* OPEN: the call may have come by path. */
		bool reserve_failed; /* CREATE: the name could not be reserved. */
		bool was_writer;     /* A release of locks: their handle was open for writing. */
	};
	size_t size;
	off_t offset;
	/* True if no signal ends the request's waits, so that only timeout= bounds them. */
	bool uninterruptible;
	/* True if the request waits for other programs, as for a file lock. A caught signal then
	 * interrupts it at once. */
	bool no_signal_grace;
	pid_t pid; /* The id of the calling thread. */
	uint32_t uid;
	uint32_t gid;
	int64_t arrived_ns; /* The monotonic time at which the request arrived. */
	unsigned dir_use;   /* The kind of call that stale_dir_check checks (stale_dir.h). */
	/* True if the call's next request returns ESTALE instead of this LOOKUP (stale_dir.h). */
	bool defers_refusal;
	/* The monotonic time at which dentry_inval_await stops waiting. */
	int64_t awaits_until_ns;
	/* Here too, a request uses only one member. */
	union {
		uint64_t new_ino;     /* CREATE: the result of ino_alloc_take. */
		uint64_t removed_ino; /* UNLINK, RENAME: the inode that loses the name, or 0. */
		uint64_t checked_revision; /* LOOKUP: the revision before the permission check. */
		uint64_t event_revision;   /* The change that revalidate.c has yet to follow. */
		uint64_t hold_number;      /* The id of the held save that the request stores. */
		uint64_t unlock_id; /* The id of the delayed unlock that the request sends. */
	};
	uint64_t lease; /* The id of the lock lease that the request confirms or sweeps. */
	/* The arguments of a lock request. The request frees them when it ends. */
	struct lock_ask *ask;
	/* True if the request's read barrier waits for all held saves, whatever file it names. */
	bool awaits_all_saves;
	struct request *queued; /* The next request in the same wait queue. */
	/* The CPU time that the offload thread (offload.h) had spent on this user's queue when the
	 * request joined that queue. */
	int64_t queue_served_ns;
	/* The condition under which the request may start a writeback, or NULL if it always may. */
	writeback_condition *may_write_back;
	/* True if the request waits for a writeback in flight, but starts none itself. */
	bool only_waits;
	/* True if no program learns whether the request's writeback has failed. */
	bool quiet;
	/* True if this close(2) may only store the changes in the cluster, without making them
	 * visible yet (held_save.h). */
	bool holds;
	/* True if this close(2) comes from a process other than the opener, such as a child that
	 * inherited the descriptor, and the file's writers have not received an error yet. */
	bool in_child;
	/* True if the request's command may wait briefly, to share a log commit with the next
	 * command (struct store_op). */
	bool deferred;
	/* True if the request has joined a writeback that another request started. */
	bool joined;
	/* The sequence number (writeback_next) of the writeback that the request awaits. */
	uint64_t generation;
	/* The file's count of `lock_losses` when the request began to await that writeback. */
	uint32_t lock_losses;
	struct metrics_call call;
	/* With keep_mount=, the copy of the kernel's request that outlives this daemon. */
	struct request_slot *slot;
	/* The remaining fields are private to request.c. */
	request_step *steps[REQUEST_STEPS_MAX]; /* A stack of the steps that follow the waits. */
	uint32_t steps_count;
	pthread_mutex_t lock;
	atomic_uint refs;
	uint32_t stage;
	bool in_store;
	/* The monotonic time at which a signal or a deadline ends the request's wait, or 0. */
	int64_t interrupt_at_ns;
};

/* Creates a request. With a NULL `req` it is a background request, whose uid, gid and pid are 0. */
struct request *request_new(struct fs *fs, fuse_req_t req);
void request_name(struct request *rq, struct inode *parent, const char *name);
/* Saves the step that follows a wait. */
void request_push(struct request *rq, request_step *next);
/* Removes the step that was saved last, and returns it. */
request_step *request_pop(struct request *rq);
/* Removes the step that was saved last, and runs it. This function can itself serve as a step. */
void request_resume(struct request *rq, int error);
/* Waits until this node has applied all committed changes (a read barrier), then calls `next`. */
void request_barrier(struct request *rq, request_step *next);
/* Prepares a read, then calls `next`. It waits for the cluster on a linearizable mount
 * (store_await_readable), and while a new node is still catching up. */
void request_read(struct request *rq, request_step *next);
/* Returns how long ago the request arrived from the kernel. */
int64_t request_age_ns(const struct request *rq);
/* Returns whether the system call's LOOKUP can be assumed to have passed a read barrier, so that
 * the call needs no other. That is the case on a linearizable mount with a quorum. */
bool request_lookup_was_fresh(const struct request *rq);
/* Returns whether a call that changes the file rq->inode needs its own read barrier, because the
 * call may have sent no LOOKUP. For example, a user can reach an open file without a LOOKUP,
 * through /proc/self/fd. */
bool request_may_be_behind(const struct request *rq);
/* Proposes a command; its result is in rq->op.result when `next` is called. */
void request_submit(struct request *rq, const struct command *c, request_step *next);
/* Like request_submit, but a timeout or signal ends only the caller's wait, and the command stays
 * in flight (rq->op.inherited). The background request `detached` then takes the command over.
 * `next` is called a second time, for `detached`, when the outcome is known. */
void request_submit_detachable(struct request *rq, struct request *detached,
			       const struct command *c, request_step *next);
/* Makes `rq` wait for the command that the background request `detached` has taken over. Returns
 * false and does nothing if `detached` is not waiting for a command (store_join). */
bool request_join(struct request *rq, struct request *detached, request_step *next);
/* If the caller is root, returns its login uid: the user who ran sudo or su. Otherwise it returns
 * 0. Call it before the reply, while the calling process still exists. */
uint32_t request_login_uid(const struct request *rq);
/* Returns a command of this type with the caller's uid and gid, and defaults elsewhere. */
struct command request_command(const struct request *rq, enum command_type type);

/* Each of these three functions sends a reply, if there is a caller, and ends the request. `error`
 * is a negative errno, or 0 for success. */
void request_reply(struct request *rq, int error);
void request_attr(struct request *rq, const struct stat *attr, double timeout);
void request_data(struct request *rq, const void *data, size_t size);
/* Records the request's metrics. Call it before replying directly through libfuse. */
void request_record_reply(struct request *rq, int error);
/* Replies with a negative errno to an operation that has no struct request. */
void request_refuse(fuse_req_t req, int error);
/* Ends a request that has been answered, or needs no reply. */
void request_end(struct request *rq);

/* Returns the number of requests that have not ended. */
uint64_t requests_in_flight(const struct fs *fs);
/* Returns how many of them are parked: waiting without a timeout for a lock or @watch events. */
uint64_t requests_parked(const struct fs *fs);
/* These two functions count a request that begins or ends such a wait. */
void requests_park(struct fs *fs);
void requests_unpark(struct fs *fs);

#endif
