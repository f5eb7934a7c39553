/* request.h: a FUSE request that is answered asynchronously, so that no worker waits for the
 * cluster.
 *
 * A worker creates the request, which then passes through callbacks called steps. A step may start
 * a read barrier or a command, and the next step then runs on a store thread. The last step sends
 * the only reply. A signal to the caller interrupts the current and all later waits (interrupt.h),
 * unless the request is uninterruptible.
 *
 * A function that waits takes the step `next` as its last argument, saves it with request_push, and
 * later runs it with request_resume. The saved steps form a stack, so waits can nest.
 *
 * What a step leaves for the next one is in the request. Each operation, and each kind of wait, has
 * a struct of its own for that (request_state.h). */
#ifndef TALLY_FS_FUSE_REQUEST_H
#define TALLY_FS_FUSE_REQUEST_H

#include "fs/fuse/metrics.h"
#include "fs/fuse/request_state.h"

#define REQUEST_STEPS_MAX 8u

struct handle;
/* A continuation of a request. It takes ownership of `rq`. `error` is the result of the previous
 * step: 0 or a negative errno. */
typedef void request_step(struct request *rq, int error);

/* The fields that only request.c uses. */
struct request_private {
	request_step *steps[REQUEST_STEPS_MAX]; /* A stack of the steps that follow the waits. */
	uint32_t steps_count;
	atomic_uint refs;
	struct metrics_call call;
	struct inode *held;                 /* The reference of request_for_inode, or NULL. */
	void (*at_end)(struct request *rq); /* The function of request_at_end, or NULL. */
};

struct request {
	struct store_op op; /* The current read barrier or command, and then its result. */
	struct fs *fs;
	/* The libfuse request, or NULL for a background request, which sends no reply. */
	fuse_req_t req;
	pid_t pid; /* The id of the calling thread. */
	uint32_t uid;
	uint32_t gid;
	int64_t arrived_ns; /* The monotonic time at which the request arrived. */
	/* With keep_mount=, the copy of the kernel's request that outlives this daemon. */
	struct request_slot *slot;

	/* The file or directory that the current step acts on. The kernel keeps the inodes that it
	 * names in a request alive until the reply. */
	struct inode *inode;
	char *name;                  /* The call's name argument (request_name), or NULL. */
	struct handle *handle;       /* The open file that the call uses or has opened, or NULL. */
	struct directory *directory; /* Likewise, the open directory. */

	/* The waits that any operation can use. */
	struct store_wait wait;
	struct queue_wait queue;
	struct writeback_wait writeback_wait;
	struct stale_dir_wait stale_dir;
	struct reply_wait reply;
	uint64_t confirming_lease; /* The id of the lease that lock_lease_confirm renews. */

	/* The malloc'ed state of a file lock or unlock (fs/locks/lock_request.h), or NULL. */
	struct lock_ask *ask;
	/* The state of the other operations, which starts zeroed. A request uses one member for its
	 * whole life, so code that several operations share must use none. */
	union {
		struct lookup_state lookup;
		struct open_state open;
		struct create_state create;
		struct make_state make;
		struct hard_link_state link;
		struct rmdir_state rmdir;
		struct unlink_state unlink;
		struct rename_state rename;
		struct setattr_state setattr;
		struct xattr_state xattr;
		struct dir_state dir;
		struct io_state io;
		union job_state job;
	};
	struct request_private private;
};

/* Creates a request. With a NULL `req` it is a background request, whose uid, gid and pid are 0. */
struct request *request_new(struct fs *fs, fuse_req_t req);
/* Creates a background request with `n` as rq->inode. It keeps a reference until it ends. */
struct request *request_for_inode(struct fs *fs, struct inode *n);
/* Has `release` called when the request ends, to free what the operation's own state holds. */
void request_at_end(struct request *rq, void (*release)(struct request *rq));
/* Sets rq->inode, and sets rq->name to a copy of `name`, which the request frees when it ends. */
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
/* Does the same for a WRITE, which on success has taken rq->io.size bytes. */
void request_reply_written(struct request *rq, int error);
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
