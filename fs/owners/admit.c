/* admit.c: translates the IDs in a request, or queues it while the map may be outdated for it. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/interrupt.h"
#include "fs/owners/internal.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define WAITERS_MAX 4096u

struct waiter {
	STAILQ_ENTRY(waiter) link;
	owners_retry *retry;
	void *ctx;
	struct fuse_buf request;
};

struct interrupted {
	uint64_t unique;
	int64_t at_ns;
};

/* The error for a request that the thread retries, if it would have to wait again. With -EINTR, it
 * fails in any case. */
static _Thread_local int retry_error;

static bool sets_ids(const struct fuse_in_header *in)
{
	const struct fuse_setattr_in *set = (const void *)(in + 1);

	return in->opcode == FUSE_SETXATTR ||
	       (in->opcode == FUSE_SETATTR && set->valid & (FATTR_UID | FATTR_GID));
}

/* Returns the first state in which a request must wait, or OWNERS_CURRENT if it never does. */
static enum owners_state waits_from(const struct fs *fs, const struct fuse_in_header *in)
{
	const char *name = (const char *)(in + 1);

	switch (in->opcode) {
	case FUSE_CREATE:
	case FUSE_MKDIR:
	case FUSE_MKNOD:
	case FUSE_SYMLINK:
		return in->uid || in->gid ? OWNERS_BINDING : OWNERS_CLOSED;
	case FUSE_OPEN:
	case FUSE_OPENDIR:
		return in->uid ? OWNERS_READING : OWNERS_CURRENT;
	case FUSE_LOOKUP:
		if (name[0] == fs->config.rev_mark &&
		    in->uid == 0) /* @status must always answer. */
			return OWNERS_CURRENT;
		return in->uid && !ids_has_user(in->uid) ? OWNERS_READING : OWNERS_CLOSED;
	case FUSE_UNLINK:
	case FUSE_RMDIR:
	case FUSE_RENAME:
	case FUSE_RENAME2:
	case FUSE_LINK:
	case FUSE_SETATTR:
	case FUSE_SETXATTR:
	case FUSE_REMOVEXATTR:
		return sets_ids(in) ? OWNERS_BINDING : in->uid ? OWNERS_READING : OWNERS_CURRENT;
	default:
		return OWNERS_CURRENT;
	}
}

bool owners_table_changed(struct fs *fs)
{
	struct owners *o = fs->owners;
	const uint64_t position = mvcc_applied(fs->mvcc) ^ mvcc_revision(fs->mvcc) << 32;
	uint64_t stamp;

	if (position == o->table_checked || accounts_stamp(fs->mvcc, &stamp) != 0)
		return false;
	if (stamp != o->table_stamp)
		return true;
	o->table_checked = position;
	return false;
}

/* The thread raises the state before it forgets a change, so the state is tested last. */
static bool must_wait(struct fs *fs, const struct fuse_in_header *in)
{
	struct owners *o = fs->owners;
	const enum owners_state from = waits_from(fs, in);

	if (from == OWNERS_CURRENT || (pid_t)in->pid == o->tid || (pid_t)in->pid == fs->replay_tid)
		return false;
	if ((from <= OWNERS_READING && account_files_changed(o)) ||
	    (o->follows_table && owners_table_changed(fs)))
		return true;
	if (o->state < from)
		return false;
	/* Without a cluster, root must get the store's own answer, or reach its stale files. */
	return in->uid || from != OWNERS_CLOSED ||
	       (!retry_error && store_complete(fs->store) && !store_cut_off(fs->store));
}

static void translate(const struct fuse_buf *request)
{
	struct fuse_in_header *in = request->mem;
	struct fuse_setattr_in *set = (void *)(in + 1);

	if (!ids_differ())
		return;
	in->uid = uid_to_cluster(in->uid);
	in->gid = gid_to_cluster(in->gid);
	if (in->opcode == FUSE_SETATTR) {
		set->uid = uid_to_cluster(set->uid);
		set->gid = gid_to_cluster(set->gid);
	}
}

static enum admittance refuse(struct fs *fs, const struct fuse_in_header *in, int error)
{
	const struct fuse_out_header out = {sizeof(out), error, in->unique};

	if (write(fuse_session_fd(fs->session), &out, sizeof(out)) < 0)
		log_debug("a request that waited for the map of IDs is gone");
	return ADMIT_REFUSED;
}

/* Returns when a request was interrupted, or 0. The caller holds the lock. */
static int64_t interrupted_ns(const struct owners *o, uint64_t unique)
{
	const struct interrupted *all = (const void *)o->interrupts.data;

	for (size_t i = 0; i < o->interrupts.size / sizeof(*all); i++)
		if (all[i].unique == unique)
			return all[i].at_ns;
	return 0;
}

/* libfuse gets the interrupt too, and applies it if the request is admitted later. */
static void note_interrupt(struct owners *o, const struct fuse_interrupt_in *in)
{
	const struct interrupted one = {in->unique, clock_mono_ns()};

	pthread_mutex_lock(&o->lock);
	if ((o->state != OWNERS_CURRENT || o->waiters_count > 0) &&
	    o->interrupts.size < WAITERS_MAX * sizeof(one) && !interrupted_ns(o, one.unique))
		writer_raw(&o->interrupts, &one, sizeof(one));
	pthread_mutex_unlock(&o->lock);
}

/* The thread retries the queue after each wakeup, so a request can't be left behind. */
enum admittance owners_admit(struct fs *fs, const struct fuse_buf *request, owners_retry *retry,
			     void *ctx)
{
	struct owners *o = fs->owners;
	const struct fuse_in_header *in = request->mem;

	if (in->opcode == FUSE_INTERRUPT)
		note_interrupt(o, (const void *)(in + 1));
	if (retry_error == -EINTR)
		return refuse(fs, in, -EINTR);
	if (!must_wait(fs, in)) {
		translate(request);
		return ADMITTED;
	}
	pthread_mutex_lock(&o->lock);
	/* The thread has not tried yet what a further change of the accounts needs. */
	int error = retry_error && !account_files_changed(o) ? retry_error : o->refusal;
	if (!error && o->waiters_count == WAITERS_MAX)
		error = -EAGAIN;
	if (!error) {
		struct waiter *w = xmalloc(sizeof(*w) + request->size);
		*w = (struct waiter){.retry = retry, .ctx = ctx, .request.size = request->size};
		w->request.mem = memcpy(w + 1, request->mem, request->size);
		STAILQ_INSERT_TAIL(&o->waiters, w, link);
		o->waiters_count++;
	}
	pthread_mutex_unlock(&o->lock);
	if (error)
		return refuse(fs, in, error);
	if (gettid() != o->tid)
		eventfd_write(o->wake_fd, 1);
	return ADMIT_QUEUED;
}

static void retry_all(struct fs *fs, struct waiters *list, int error)
{
	retry_error = error;
	for (struct waiter *w; (w = STAILQ_FIRST(list)); free(w)) {
		STAILQ_REMOVE_HEAD(list, link);
		w->retry(fs, w->ctx, &w->request);
	}
	retry_error = 0;
}

void owners_enter(struct fs *fs, enum owners_state state, int error)
{
	struct owners *o = fs->owners;
	struct waiters all = STAILQ_HEAD_INITIALIZER(all);

	pthread_mutex_lock(&o->lock);
	o->state = state;
	if (o->waiters_count == 0)
		writer_clear(&o->interrupts);
	STAILQ_CONCAT(&all, &o->waiters);
	o->waiters_count = 0;
	pthread_mutex_unlock(&o->lock);
	retry_all(fs, &all, error);
}

/* This follows the rules of fs/fuse/interrupt.h. The caller holds the lock. */
static bool is_ended_by_signal(const struct owners *o, const struct fuse_in_header *in)
{
	const int64_t at_ns = interrupted_ns(o, in->unique);
	const enum interrupt interrupt = at_ns ? interrupt_of((pid_t)in->pid) : INTERRUPT_IGNORED;

	return interrupt == INTERRUPT_FATAL ||
	       (interrupt == INTERRUPT_CAUGHT && clock_mono_ns() - at_ns >= INTERRUPT_GRACE_NS);
}

void owners_end_interrupted(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct waiters all = STAILQ_HEAD_INITIALIZER(all), ended = STAILQ_HEAD_INITIALIZER(ended);

	pthread_mutex_lock(&o->lock);
	STAILQ_CONCAT(&all, &o->waiters);
	for (struct waiter *w; (w = STAILQ_FIRST(&all));) {
		const bool ends = is_ended_by_signal(o, w->request.mem);
		struct waiters *to = ends ? &ended : &o->waiters;
		STAILQ_REMOVE_HEAD(&all, link);
		STAILQ_INSERT_TAIL(to, w, link);
		o->waiters_count -= ends;
	}
	pthread_mutex_unlock(&o->lock);
	retry_all(fs, &ended, -EINTR);
}

void owners_fail(struct fs *fs)
{
	for (struct waiter *w = STAILQ_FIRST(&fs->owners->waiters); w; w = STAILQ_NEXT(w, link))
		refuse(fs, w->request.mem, -ENOTCONN);
}

void owners_free(struct fs *fs)
{
	struct owners *o = fs->owners;

	for (struct waiter *w; (w = STAILQ_FIRST(&o->waiters)); free(w))
		STAILQ_REMOVE_HEAD(&o->waiters, link);
	writer_free(&o->interrupts);
	close(o->inotify_fd);
	close(o->wake_fd);
	accounts_free(o->local);
	accounts_free(o->table);
	pthread_mutex_destroy(&o->lock);
	free(o);
}
