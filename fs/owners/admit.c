/* admit.c: translates the IDs in a request, or queues it while the map may be outdated for it. */
#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/interrupt.h"
#include "fs/owners/internal.h"

#include <errno.h>
#include <linux/fuse.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define WAITERS_MAX 4096u
#define SIGNAL_CHECK_NS (NS_PER_S / 10)

struct waiter {
	STAILQ_ENTRY(waiter) link;
	owners_retry *retry;
	void *ctx;
	struct fuse_buf request;
	int64_t queued_ns, checked_ns;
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
		/* Root reads stored revisions without a quorum. */
		if (name[0] == fs->config.rev_mark && in->uid == 0)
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

bool owners_are_unsettled(struct fs *fs)
{
	return (fs->owners->follows_table && owners_table_changed(fs)) ||
	       fs->owners->state == OWNERS_CLOSED;
}

/* @status, @members and @metrics show no owners, and must answer everybody without a quorum. */
static bool is_for_status_file(struct fs *fs, const struct fuse_in_header *in)
{
	const struct inode *n = in->opcode == FUSE_OPEN ? inode_of(fs, in->nodeid) : NULL;
	enum path_shape shape = n && n->kind == INODE_CONTROL ? n->virt.shape : PATH_PLAIN;

	if (in->opcode == FUSE_LOOKUP && in->nodeid == FUSE_ROOT_ID)
		shape = path_parse((const char *)(in + 1), IN_ROOT, fs->config.rev_mark).shape;
	return shape == PATH_STATUS || shape == PATH_MEMBERS || shape == PATH_METRICS;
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

/* The thread retries the queue after each wakeup, so a request can't be left behind. */
enum admittance owners_admit(struct fs *fs, const struct fuse_buf *request, owners_retry *retry,
			     void *ctx)
{
	struct owners *o = fs->owners;
	const struct fuse_in_header *in = request->mem;

	if (retry_error == -EINTR)
		return refuse(fs, in, -EINTR);
	if (!must_wait(fs, in) || is_for_status_file(fs, in)) {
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
		w->queued_ns = w->checked_ns = clock_mono_ns();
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
	STAILQ_CONCAT(&all, &o->waiters);
	o->waiters_count = 0;
	pthread_mutex_unlock(&o->lock);
	retry_all(fs, &all, error);
}

/* libfuse can't pass on a FUSE_INTERRUPT for a request that it has not seen. So this polls for
 * signals, by the rules of fs/fuse/interrupt.h, if the caller is visible to this daemon. */
static bool is_ended_by_signal(struct waiter *w, int64_t now_ns)
{
	const pid_t pid = (pid_t)((const struct fuse_in_header *)w->request.mem)->pid;

	if (now_ns - w->checked_ns < SIGNAL_CHECK_NS || pid == 0 || kill(pid, 0) != 0)
		return false;
	w->checked_ns = now_ns;
	const enum interrupt interrupt = interrupt_of(pid);
	return interrupt == INTERRUPT_FATAL ||
	       (interrupt == INTERRUPT_CAUGHT && now_ns - w->queued_ns >= INTERRUPT_GRACE_NS);
}

void owners_end_waiting(struct fs *fs, int64_t patience_ns)
{
	struct owners *o = fs->owners;
	struct waiters all = STAILQ_HEAD_INITIALIZER(all), late = STAILQ_HEAD_INITIALIZER(late);
	struct waiters interrupted = STAILQ_HEAD_INITIALIZER(interrupted);
	const int64_t now_ns = clock_mono_ns();

	pthread_mutex_lock(&o->lock);
	STAILQ_CONCAT(&all, &o->waiters);
	for (struct waiter *w; (w = STAILQ_FIRST(&all));) {
		struct waiters *to = is_ended_by_signal(w, now_ns)          ? &interrupted
				     : now_ns - w->queued_ns >= patience_ns ? &late
									    : &o->waiters;
		STAILQ_REMOVE_HEAD(&all, link);
		STAILQ_INSERT_TAIL(to, w, link);
		o->waiters_count -= to != &o->waiters;
	}
	pthread_mutex_unlock(&o->lock);
	retry_all(fs, &interrupted, -EINTR);
	retry_all(fs, &late, -ETIMEDOUT);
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
	close(o->inotify_fd);
	close(o->wake_fd);
	accounts_free(o->local);
	accounts_free(o->table);
	pthread_mutex_destroy(&o->lock);
	free(o);
}
