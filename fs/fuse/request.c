/* request.c: passes requests to the store, handles their interrupts, and sends their replies. A
 * request never blocks a thread: it pushes its next "step", a callback that runs after the wait.
 * KEEP records a change for a restarted daemon. A background request has no FUSE `req`. A "parked"
 * request waits without a timeout, for a file lock or for @watch events. */
#include "fs/fuse/request.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/login_uid.h"
#include "fs/fuse/internal.h"
#include "fs/fuse/interrupt.h"
#include "fs/fuse/own_revisions.h"
#include "fs/fuse/thread_bursts.h"
#include "fs/fuse/workers.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The thread sanitizer looks at the buffers of writev(2) after the call. By then the kernel's next
 * request may rightly have freed the data of a reply. A suppression would stop the daemon for up to
 * seconds at each match. */
#ifdef __SANITIZE_THREAD__
void AnnotateIgnoreReadsBegin(const char *file, int line);
void AnnotateIgnoreReadsEnd(const char *file, int line);
#else
#define AnnotateIgnoreReadsBegin(file, line)
#define AnnotateIgnoreReadsEnd(file, line)
#endif

struct request *request_new(struct fs *fs, fuse_req_t req)
{
	struct request *rq = xcalloc(1, sizeof(*rq));

	rq->fs = fs;
	rq->req = req;
	rq->private.refs = 1;
	pthread_mutex_init(&rq->wait.lock, NULL);
	if (req) {
		const struct fuse_ctx *caller = fuse_req_ctx(req);
		rq->pid = caller->pid;
		rq->uid = caller->uid;
		rq->gid = caller->gid;
		users_expect(uid_to_local(rq->uid)); /* Prefetch the user's name. */
		rq->private.call = metrics_take();
		rq->arrived_ns = clock_mono_ns();
		KEEP(fs, request_begun, rq);
	}
	fs->fuse->in_flight++;
	return rq;
}

/* Frees the request with its last reference. Only request_start_op takes a second one. */
static void request_unref(struct request *rq)
{
	struct fs *fs = rq->fs;
	unsigned refs = atomic_fetch_sub(&rq->private.refs, 1);

	ASSERT(refs > 0);
	if (refs != 1)
		return;
	ASSERT(!rq->queue.next);
	ASSERT(!rq->req || rq->private.steps_count == 0);
	ASSERT(fs->fuse->in_flight > 0);
	KEEP(fs, request_ended, rq);
	if (rq->pid)
		calling_thread_charge(&fs->callers, rq->pid, rq->uid);
	record_done(&rq->op.result.attr);
	inode_put(&fs->inodes, rq->private.held);
	inode_put(&fs->inodes, rq->reply.file);
	if (rq->private.at_end)
		rq->private.at_end(rq);
	free(rq->name);
	free(rq->ask);
	pthread_mutex_destroy(&rq->wait.lock);
	free(rq);
	fs->fuse->in_flight--;
}

struct request *request_for_inode(struct fs *fs, struct inode *n)
{
	struct request *rq = request_new(fs, NULL);

	rq->inode = rq->private.held = n;
	inode_hold(&fs->inodes, n);
	return rq;
}

void request_at_end(struct request *rq, void (*release)(struct request *rq))
{
	ASSERT(!rq->private.at_end);
	rq->private.at_end = release;
}

void request_name(struct request *rq, struct inode *parent, const char *name)
{
	ASSERT(!rq->name);
	rq->inode = parent;
	rq->name = xstrdup(name);
}

void request_push(struct request *rq, request_step *next)
{
	ASSERT(rq->private.steps_count < REQUEST_STEPS_MAX);
	rq->private.steps[rq->private.steps_count++] = next;
}

request_step *request_pop(struct request *rq)
{
	ASSERT(rq->private.steps_count > 0);
	return rq->private.steps[--rq->private.steps_count];
}

void request_resume(struct request *rq, int error)
{
	request_pop(rq)(rq, error);
}

/* Handles FUSE_INTERRUPT. libfuse holds a lock of `req` here, which fuse_req_interrupt_func also
 * takes. So this callback never runs after it has been unregistered. */
static void request_on_interrupt(fuse_req_t req, void *data)
{
	struct request *rq = data;
	enum interrupt interrupt = interrupt_of(fuse_req_ctx(req)->pid);

	if (interrupt == INTERRUPT_IGNORED || interrupt == INTERRUPT_STOP)
		return;
	int64_t grace_ns =
		interrupt == INTERRUPT_FATAL || rq->wait.no_signal_grace ? 0 : INTERRUPT_GRACE_NS;
	pthread_mutex_lock(&rq->wait.lock);
	rq->wait.interrupt_at_ns = clock_mono_ns() + grace_ns;
	if (rq->wait.in_store)
		store_interrupt(rq->fs->store, &rq->op, rq->wait.interrupt_at_ns);
	pthread_mutex_unlock(&rq->wait.lock);
}

/* The store's completion callback. It stops listening for signals, tells fs/inotify that a change
 * needs no replay, and runs the next step. */
static void request_op_done(struct store_op *op)
{
	struct request *rq = (struct request *)((char *)op - offsetof(struct request, op));

	pthread_mutex_lock(&rq->wait.lock);
	rq->wait.finished++;
	rq->wait.in_store = false;
	pthread_mutex_unlock(&rq->wait.lock);
	if (rq->req)
		fuse_req_interrupt_func(rq->req, NULL, NULL);
	if (op->result.changed && !op->result.error && !rq->wait.as_remote) {
		if (rq->inode && rq->fs->config.inotify)
			inode_note_notified(rq->inode, op->result.revision);
		own_revisions_add(rq->fs, op->result.revision);
	}
	request_resume(rq, op->result.error);
}

/* The store's completion callback for a read. It also counts failures. */
static void request_read_done(struct store_op *op)
{
	const struct request *rq = (struct request *)((char *)op - offsetof(struct request, op));

	/* Failed reads trigger `tallyctl on-change`, so skip EINTR: any user can cause it. */
	if (op->result.error && op->result.error != -EINTR)
		store_count_failed_read(rq->fs->store);
	request_op_done(op);
}

/* A read must wait for held saves: content that the cluster has stored at a close, but does not
 * show yet. This callback tells the store which file or key the request reads, so that only that
 * file's save delays it. Returns false for requests that must wait for all held saves, such as
 * listings and paths like NAME@120. */
static bool request_scope(struct store_op *op, struct store_scope *out)
{
	struct request *rq = (struct request *)((char *)op - offsetof(struct request, op));
	struct inode *n = rq->inode;

	if (rq->wait.for_all_saves)
		return false;
	out->may_miss_own_save = inodes_hide_changes(&rq->fs->inodes);
	/* A new file has no usable number: another machine may save its name under another one. */
	out->ino = n && n->kind == INODE_FILE && n->file.version ? n->ino : 0;
	out->key_size = 0;
	if (!n || n->kind != INODE_DIR || !rq->name || strchr(rq->name, rq->fs->config.rev_mark) ||
	    rq->wait.has_second_path)
		return out->ino != 0;
	int size = mvcc_key_in(rq->fs->mvcc, n->ino, rq->name, out->key, NULL);
	out->key_size = size < 0 ? 0 : (size_t)size;
	return size >= 0;
}

/* Hands a request to the store, so that the calling thread need not wait for the cluster. It
 * submits the command `c`, joins the command of the background request `detached`, or calls `wait`.
 * The step `next` may run on a store thread, and even reply, before this function returns. So it
 * holds its own reference to `rq`, and detects completion by a change of rq->wait.finished. Returns
 * false, without calling `next`, only if there was no command to join. */
static bool request_start_op(struct request *rq, struct request *detached, const struct command *c,
			     void (*wait)(struct store *s, struct store_op *op), request_step *next)
{
	bool launched = true;

	ASSERT(!rq->wait.in_store);
	ASSERT(!detached || !detached->req);
	record_done(&rq->op.result.attr);
	memset(&rq->op, 0, sizeof(rq->op));
	rq->op.done = wait == store_await_readable ? request_read_done : request_op_done;
	rq->op.scope = request_scope;
	rq->op.caller_waits = true;
	rq->op.deferred = rq->writeback_wait.deferred;
	if (wait == store_await_readable)
		rq->op.burst_ns = thread_bursts_read(rq);
	request_push(rq, next);
	atomic_fetch_add(&rq->private.refs, 1);
	uint32_t finished = rq->wait.finished;
	if (rq->req && !rq->wait.uninterruptible)
		fuse_req_interrupt_func(rq->req, request_on_interrupt, rq);
	if (detached && c) {
		detached->op.done = request_op_done;
		request_push(detached, next);
		rq->op.successor = &detached->op;
	}
	if (c)
		store_submit(rq->fs->store, c, &rq->op);
	else if (detached)
		launched = store_join(rq->fs->store, &detached->op, &rq->op);
	else
		wait(rq->fs->store, &rq->op);
	pthread_mutex_lock(&rq->wait.lock);
	if (launched && rq->wait.finished == finished) {
		rq->wait.in_store = true;
		if (rq->req)
			workers_expect(c || detached ? WORKERS_NOTHING : WORKERS_BARRIER);
		if (rq->wait.interrupt_at_ns)
			store_interrupt(rq->fs->store, &rq->op, rq->wait.interrupt_at_ns);
	}
	pthread_mutex_unlock(&rq->wait.lock);
	if (!launched)
		request_pop(rq);
	if (!launched && rq->req)
		fuse_req_interrupt_func(rq->req, NULL, NULL);
	request_unref(rq);
	return launched;
}

void request_barrier(struct request *rq, request_step *next)
{
	request_start_op(rq, NULL, NULL, store_barrier, next);
}

/* Runs `next` after a read barrier on a linearizable mount, and otherwise usually immediately. */
void request_read(struct request *rq, request_step *next)
{
	bool complete = store_complete(rq->fs->store);

	/* A new node that is still catching up lacks files, so it must not serve reads, even
	 * without a quorum. The daemon's own inotify calls (replay_tid) never wait. */
	if ((rq->fs->config.linearizable || !complete) && rq->pid != rq->fs->replay_tid)
		request_start_op(rq, NULL, NULL, complete ? store_await_readable : store_barrier,
				 next);
	else
		next(rq, store_readable(rq->fs->store));
}

int64_t request_age_ns(const struct request *rq)
{
	return clock_mono_ns() - rq->arrived_ns;
}

bool request_lookup_was_fresh(const struct request *rq)
{
	return !fs_caches_names(&rq->fs->config) && !store_cut_off(rq->fs->store);
}

/* Returns whether a change of rq->inode needs its own read barrier, because no LOOKUP may have
 * passed one. A user can reach an open file without a LOOKUP, through /proc/self/fd. */
bool request_may_be_behind(const struct request *rq)
{
	struct inode *n = rq->inode;

	if (rq->uid == 0)
		return !request_lookup_was_fresh(rq);
	pthread_mutex_lock(&n->file.lock);
	bool is_open = n->open.handles && n->file.version;
	pthread_mutex_unlock(&n->file.lock);
	return is_open || !request_lookup_was_fresh(rq);
}

void request_submit(struct request *rq, const struct command *c, request_step *next)
{
	request_start_op(rq, NULL, c, NULL, next);
}

void request_submit_detachable(struct request *rq, struct request *detached,
			       const struct command *c, request_step *next)
{
	request_start_op(rq, detached, c, NULL, next);
}

bool request_join(struct request *rq, struct request *detached, request_step *next)
{
	return request_start_op(rq, detached, NULL, NULL, next);
}

uint32_t request_login_uid(const struct request *rq)
{
	return rq->uid == 0 ? uid_to_cluster(login_uid_of(rq->pid)) : 0;
}

struct command request_command(const struct request *rq, enum command_type type)
{
	/* A file's write command may be sent after the writing process has exited. So its login uid
	 * is not read from /proc here, but is taken from the inode later. */
	uint32_t login_uid = type == COMMAND_WRITE ? 0 : request_login_uid(rq);

	return (struct command){.type = (uint8_t)type,
				.uid = rq->uid,
				.gid = rq->gid,
				.author.login_uid = login_uid,
				.write.truncate_to = COMMAND_NO_TRUNCATE};
}

/* Call this just before each reply: it updates the metrics, and the state for the next daemon. */
void request_record_reply(struct request *rq, int error)
{
	thread_bursts_reply(rq);
	KEEP(rq->fs, replying, rq, error);
	metrics_answer(&rq->private.call, error);
}

void request_refuse(fuse_req_t req, int error)
{
	ASSERT(error <= 0);
	metrics_refuse(error);
	fuse_reply_err(req, -error);
}

void request_reply(struct request *rq, int error)
{
	ASSERT(error <= 0);
	request_record_reply(rq, error);
	if (rq->req)
		fuse_reply_err(rq->req, -error);
	request_unref(rq);
}

void request_reply_written(struct request *rq, int error)
{
	if (error) {
		request_reply(rq, error);
		return;
	}
	request_record_reply(rq, 0);
	fuse_reply_write(rq->req, rq->io.size);
	request_end(rq);
}

void request_attr(struct request *rq, const struct stat *attr, double timeout)
{
	const struct stat local = attr_for_kernel(attr);

	request_record_reply(rq, 0);
	if (rq->req)
		fuse_reply_attr(rq->req, &local, timeout);
	request_unref(rq);
}

void request_data(struct request *rq, const void *data, size_t size)
{
	request_record_reply(rq, 0);
	AnnotateIgnoreReadsBegin(__FILE__, __LINE__);
	if (rq->req)
		fuse_reply_buf(rq->req, data, size);
	AnnotateIgnoreReadsEnd(__FILE__, __LINE__);
	request_unref(rq);
}

void request_end(struct request *rq)
{
	/* A fallback for requests that did not call request_record_reply before replying. */
	metrics_answer(&rq->private.call, 0);
	request_unref(rq);
}

uint64_t requests_in_flight(const struct fs *fs)
{
	return fs->fuse->in_flight;
}

uint64_t requests_parked(const struct fs *fs)
{
	return fs->fuse->parked;
}

void requests_park(struct fs *fs)
{
	fs->fuse->parked++;
}

void requests_unpark(struct fs *fs)
{
	fs->fuse->parked--;
}
