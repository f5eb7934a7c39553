/* request.h: a request of the kernel on its way through the cluster: what it asked, and what is to
 * be done next.
 *
 * It is made on a FUSE worker, may pass barriers and commands, each ending on a thread of the
 * store, and ends with one reply, sent from whichever thread has it then. So no worker waits. An
 * interrupt of the caller ends the step under way, and those after it, in time (interrupt.h). */
#ifndef TALLY_FS_FUSE_REQUEST_H
#define TALLY_FS_FUSE_REQUEST_H

#include "fs/fuse/metrics.h"
#include "fs/fuse/mount.h"

struct request;
struct handle;
/* The next step, with the outcome of the one before (0 or a negative errno). It owns the request
 * now. */
typedef void request_step(struct request *rq, int error);

struct request {
	struct store_op op;
	struct fs *fs;
	fuse_req_t req; /* NULL: nobody waits for a reply */
	/* what the operation keeps across its steps */
	struct inode *inode; /* the kernel holds these two until the reply */
	struct inode *inode2;
	struct inode *held;  /* put at the end */
	struct inode *held2; /* put at the end */
	struct handle *handle;
	struct directory *directory;
	struct fuse_pollhandle *poll;
	bool names_only; /* of a READDIRPLUS: its caller gets no more inodes */

	char *name;  /* freed at the end */
	char *name2; /* freed at the end */
	struct writer value;
	struct stat attr;
	struct fuse_file_info file;
	int to_set;
	mode_t mode;
	uint64_t rdev;
	unsigned flags;
	size_t size;
	off_t offset;
	/* gives a lock back: even a killed caller waits INTERRUPT_GRACE_NS for that */
	bool patient;
	bool impatient; /* waits for other callers: a signal that is caught interrupts it at once */
	pid_t pid;      /* of the calling thread */
	uint32_t uid;
	uint32_t gid;
	int64_t arrived_ns; /* by the monotonic clock */
	bool by_path;       /* The directory of this LOOKUP is stale (stale_dir.h). */
	uint64_t number;    /* of numbers_take */
	request_step *number_taken;
	struct lock_ask *ask; /* freed at the end */
	/* where to go on after a publication, or once the kernel has dropped pages */
	request_step *after;
	request_step *then;     /* of publish_quietly */
	request_step *resumes;  /* the step after holder_await_closed */
	struct request *queued; /* the next one that waits for the same */
	bool only_waits;        /* for the end of a publication, and begins none */
	bool holds;             /* it is a close that may hold the file in place of publishing it */
	bool deferred;          /* its command is, as in struct store_op */
	bool joined;            /* a publication that another request began */
	uint64_t generation;    /* the publication that it waits for */
	struct metrics_call call;
	/* private to request.c */
	request_step *next;
	pthread_mutex_t lock;
	atomic_uint refs;
	uint32_t stage;
	bool in_store;
	/* its caller was interrupted: to be let go at this time; 0: it was not */
	int64_t let_go_ns;
};

/* `req` may be NULL; the caller's identity is then zero. */
struct request *request_new(struct fs *fs, fuse_req_t req);
void request_name(struct request *rq, struct inode *parent, const char *name);
/* Passes a barrier, then `next`. */
void request_barrier(struct request *rq, request_step *next);
/* A barrier if the mount is linearizable (store_read), else `next` at once. */
void request_read(struct request *rq, request_step *next);
/* Does each LOOKUP on this mount pass a barrier with a quorum? Then the same call needs no
 * other. */
bool request_has_looked(const struct request *rq);
/* Does a call that changes the file rq->inode need a barrier of its own? It does if no LOOKUP has
 * passed one. A user can reach a file that is open without a LOOKUP, through /proc/self/fd. */
bool request_may_be_behind(const struct request *rq);
/* Proposes a command; its result is in rq->op.result when `next` is called. */
void request_submit(struct request *rq, const struct command *c, request_step *next);
/* The same. If the caller is let go before the outcome is known (rq->op.inherited), `next` is
 * called for `heir` as well, once it is. */
void request_submit_kept(struct request *rq, struct request *heir, const struct command *c,
			 request_step *next);
/* Waits for that outcome like the caller before. False, and nothing happens, if the heir does not
 * wait for it (store_join). */
bool request_join(struct request *rq, struct request *heir, request_step *next);
/* A command of this type from this caller, all else at rest. */
struct command request_command(const struct request *rq, enum command_type type);

/* Each of these replies (if anybody waits) and ends the request. `error` is a negative errno or
 * 0. */
void request_error(struct request *rq, int error);
void request_attr(struct request *rq, const struct stat *attr, double timeout);
void request_data(struct request *rq, const void *data, size_t size);
/* Before a reply that none of these gives: counts it. */
void request_answers(struct request *rq, int error);
/* For an operation that is refused before it has become a request. */
void request_refuse(fuse_req_t req, int error);
/* Ends a request that was replied to, or needs no reply. */
void request_end(struct request *rq);

#endif
