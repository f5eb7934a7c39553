/* lock_lease.c: obtains, renews and revokes the one lease that owns all file locks of this mount,
 * so that a dead machine's locks can expire. A lease that was not renewed in time is "in doubt"
 * until the cluster confirms it. A request "joins" the lease by becoming one of its users. */
#include "fs/locks/lock_lease.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/thread.h"
#include "fs/locks/fence.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_request.h"
#include "fs/writeback/held_save.h"
#include "store/tables/lease.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

/* The delay before a failed renewal is retried. */
#define RENEW_RETRY_NS INT64_C(100000000)

struct lock_lease {
	struct fs *fs;
	void (*ended)(struct fs *fs);
	char member[STORE_NAME_MAX]; /* The name of this node. */
	pthread_mutex_t lock;        /* Guards all fields below. */
	pthread_cond_t changed;
	/* The thread that renews the lease. It starts with the first lease. */
	pthread_t thread;
	bool runs;
	bool closing;
	uint64_t id; /* The id of the current lease, or 0 if there is none. */
	int64_t ttl_ns;
	/* The lease does not expire before this monotonic time. */
	int64_t until_ns;
	int64_t renew_ns;  /* The monotonic time of the next renewal. */
	uint64_t granting; /* The id of the lease that is being granted, or 0. */
	/* The number of commands in flight that grant, renew or revoke the lease. */
	uint32_t in_flight;
	bool renewing;   /* True while a renewal is in flight. */
	int users;       /* The number of handles and requests that need the lease. */
	int64_t used_ns; /* The monotonic time at which the last of them has ended. */
	/* The requests that wait for the lease to be granted, linked by rq->queue.next. */
	struct request *joins;
	/* The requests of lock_lease_await_cluster, oldest first, and the last of them. */
	struct request *retries, *last_retry;
};

/* A lease command in flight: a grant, a renewal or a revocation. */
struct lease_command {
	/* This field must be first: the callback casts its address to the whole struct. */
	struct store_op op;
	struct lock_lease *s;
	uint8_t type;
	uint64_t id;
	int64_t sent_ns;
};

static void *lease_thread_main(void *ctx);

struct lock_lease *lock_lease_new(struct fs *fs, void (*ended)(struct fs *fs))
{
	struct lock_lease *s = xcalloc(1, sizeof(*s));
	struct store_status status;

	store_status(fs->store, &status);
	memcpy(s->member, status.name, sizeof(s->member));
	s->fs = fs;
	s->ended = ended;
	pthread_mutex_init(&s->lock, NULL);
	cond_init_monotonic(&s->changed);
	return s;
}

/* Resumes the requests that wait for the cluster. The caller holds no mutex. */
static void resume_cluster_waiters(struct lock_lease *s, int error)
{
	pthread_mutex_lock(&s->lock);
	struct request *rq = s->retries;
	s->retries = s->last_retry = NULL;
	pthread_mutex_unlock(&s->lock);
	for (struct request *next; rq; rq = next) {
		next = rq->queue.next;
		rq->queue.next = NULL;
		requests_unpark(s->fs);
		request_resume(rq, error);
	}
}

void lock_lease_stop(struct lock_lease *s)
{
	pthread_mutex_lock(&s->lock);
	bool runs = s->runs;
	s->closing = true;
	s->runs = false;
	pthread_cond_broadcast(&s->changed);
	pthread_mutex_unlock(&s->lock);
	if (runs)
		pthread_join(s->thread, NULL);
	resume_cluster_waiters(s, -ESHUTDOWN);
}

void lock_lease_free(struct lock_lease *s)
{
	if (!s)
		return;
	lock_lease_stop(s);
	ASSERT(s->in_flight == 0);
	ASSERT(!s->joins && !s->retries);
	pthread_cond_destroy(&s->changed);
	pthread_mutex_destroy(&s->lock);
	free(s);
}

/* Gets the lifetime of a lease from this node's store. Returns false if the lease has ended. */
static bool find_lease(const struct lock_lease *s, uint64_t id, uint32_t *ttl_s)
{
	return leases_get(store_leases(s->fs->store), id, 0, ttl_s, &(int64_t){0}, NULL) == 0;
}

bool lock_lease_valid(struct lock_lease *s, uint64_t id)
{
	return id && lock_lease_current(s) == id && find_lease(s, id, &(uint32_t){0});
}

uint64_t lock_lease_current(struct lock_lease *s)
{
	pthread_mutex_lock(&s->lock);
	uint64_t id = s->id;
	pthread_mutex_unlock(&s->lock);
	return id;
}

void lock_lease_use(struct lock_lease *s, int change)
{
	pthread_mutex_lock(&s->lock);
	s->users += change;
	s->used_ns = clock_mono_ns();
	ASSERT(s->users >= 0);
	pthread_mutex_unlock(&s->lock);
}

void lock_lease_notice_end(struct lock_lease *s)
{
	pthread_mutex_lock(&s->lock);
	bool ended = s->id && !find_lease(s, s->id, &(uint32_t){0});
	if (ended)
		s->id = 0;
	pthread_mutex_unlock(&s->lock);
	if (!ended)
		return;
	s->ended(s->fs);
	resume_cluster_waiters(s, 0);
}

/* --- Granting and renewing --- */

/* Extends the lease after a grant or renewal, counting from before that command was sent, to be
 * safe. The next renewal is due after a third of the lifetime. The caller holds s->lock. */
static void extend_lease(struct lock_lease *s, uint64_t id, int64_t sent_ns)
{
	if (id != s->id || sent_ns + s->ttl_ns <= s->until_ns)
		return;
	s->until_ns = sent_ns + s->ttl_ns;
	s->renew_ns = sent_ns + s->ttl_ns / 3;
	pthread_cond_broadcast(&s->changed);
}

/* Makes `id` the mount's lease, in doubt. The caller holds s->lock. */
static void set_lease(struct lock_lease *s, uint64_t id, uint32_t ttl_s)
{
	s->id = id;
	s->ttl_ns = (int64_t)ttl_s * NS_PER_S;
	s->until_ns = s->renew_ns = 0;
	s->used_ns = clock_mono_ns();
}

/* Records the result of a grant, and returns the requests that waited for it. Hold s->lock. */
static struct request *lease_granted(struct lock_lease *s, const struct lease_command *t, int error)
{
	struct request *joins = s->joins;

	ASSERT(s->granting == t->id);
	s->joins = NULL;
	s->granting = 0;
	if (!error) {
		set_lease(s, t->id, s->fs->config.lock_ttl_s);
		extend_lease(s, t->id, t->sent_ns);
	}
	for (const struct request *rq = joins; rq && !error; rq = rq->queue.next)
		s->users++;
	return joins;
}

/* Records the result of a renewal. A failed renewal is retried. The caller holds s->lock. */
static void lease_renewed(struct lock_lease *s, const struct lease_command *t, int error)
{
	ASSERT(s->renewing);
	s->renewing = false;
	if (!error)
		extend_lease(s, t->id, t->sent_ns);
	else if (t->id == s->id)
		s->renew_ns = clock_mono_ns() + RENEW_RETRY_NS;
}

/* Gives the outcome of a grant to the requests that waited for it. */
static void resume_lease_waiters(struct request *joins, uint64_t id, int error)
{
	while (joins) {
		struct request *rq = joins;
		joins = rq->queue.next;
		rq->queue.next = NULL;
		rq->ask->lock.lease = id;
		request_resume(rq, error);
	}
}

/* Completes a grant, renewal or revocation. -ENOENT means that the lease has ended. */
static void lease_command_done(struct store_op *op)
{
	struct lease_command *t = (struct lease_command *)op;
	struct lock_lease *s = t->s;
	struct request *joins = NULL;
	int error = op->result.error;

	pthread_mutex_lock(&s->lock);
	if (t->type == COMMAND_LEASE_GRANT)
		joins = lease_granted(s, t, error);
	else if (t->type == COMMAND_LEASE_KEEPALIVE)
		lease_renewed(s, t, error);
	pthread_mutex_unlock(&s->lock);
	if (error == -ENOENT)
		lock_lease_notice_end(s);
	if (!error || t->type == COMMAND_LEASE_REVOKE)
		resume_cluster_waiters(s, 0);
	resume_lease_waiters(joins, t->id, error == -EINTR ? -ETIMEDOUT : error);
	pthread_mutex_lock(&s->lock);
	ASSERT(s->in_flight > 0);
	s->in_flight--;
	pthread_cond_broadcast(&s->changed);
	pthread_mutex_unlock(&s->lock);
	free(t);
}

/* Submits a lease command. The caller holds s->lock. */
static void submit_lease_command(struct lock_lease *s, enum command_type type, uint64_t id)
{
	struct command c = {.type = (uint8_t)type,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .lease.id = id,
			    .lease.ttl_s = s->fs->config.lock_ttl_s};
	struct lease_command *t = xcalloc(1, sizeof(*t));

	ASSERT(id != 0);
	*t = (struct lease_command){.op = {.done = lease_command_done},
				    .s = s,
				    .type = (uint8_t)type,
				    .id = id,
				    .sent_ns = clock_mono_ns()};
	s->in_flight++;
	store_submit(s->fs->store, &c, &t->op);
}

/* The caller holds s->lock. */
static void start_lease_thread(struct lock_lease *s)
{
	if (!s->runs && thread_start(&s->thread, "locks", lease_thread_main, s) != 0)
		abort_because("cannot start a thread; raise the process limit (ulimit -u)");
	s->runs = true;
}

bool lock_lease_adopt(struct lock_lease *s, uint64_t id)
{
	uint32_t ttl_s;

	/* The earlier daemon may have had another lock_ttl=. */
	if (!find_lease(s, id, &ttl_s))
		return false;
	pthread_mutex_lock(&s->lock);
	set_lease(s, id, ttl_s);
	pthread_mutex_unlock(&s->lock);
	return true;
}

void lock_lease_resume(struct lock_lease *s)
{
	pthread_mutex_lock(&s->lock);
	if (s->id)
		start_lease_thread(s);
	pthread_mutex_unlock(&s->lock);
}

/* Requests a new lease with a random id. The caller holds s->lock. */
static void request_new_lease(struct lock_lease *s)
{
	for (uint64_t random; s->granting == 0;)
		if (getrandom(&random, sizeof(random), 0) == (ssize_t)sizeof(random))
			s->granting = locks_lease_id(random, s->member);
	start_lease_thread(s);
	KEEP(s->fs, lease_chosen, s->fs, s->granting);
	submit_lease_command(s, COMMAND_LEASE_GRANT, s->granting);
}

/* Returns whether an uncommitted save may depend on the lease, and so would be refused after a
 * revocation. That includes held saves, which the cluster has stored but not yet applied. */
static bool saves_need_lease(struct fs *fs, uint64_t id)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);
	bool needed = held_save_any(fs);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		fence_refresh(fs, n);
		needed = needed || writeback_lease(n) == id || writeback_sent_lease(n) == id;
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	return needed;
}

/* Returns whether no handle or request has needed the lease for timeout=. By then, no caller waits
 * for a command that names it. The caller holds s->lock. */
static bool lease_is_idle(const struct lock_lease *s)
{
	return s->users == 0 && clock_mono_ns() - s->used_ns >= s->fs->settings->timeout_ns;
}

/* Renews the lease, or revokes it if nothing needs it. The caller holds s->lock, which is dropped
 * temporarily. */
static void renew_or_revoke(struct lock_lease *s)
{
	uint64_t id = s->id;
	bool needed = !lease_is_idle(s);

	if (!needed) {
		pthread_mutex_unlock(&s->lock);
		needed = saves_need_lease(s->fs, id);
		pthread_mutex_lock(&s->lock);
	}
	if (id != s->id)
		return;
	s->renewing = needed || !lease_is_idle(s);
	submit_lease_command(s, s->renewing ? COMMAND_LEASE_KEEPALIVE : COMMAND_LEASE_REVOKE, id);
	s->id = s->renewing ? id : 0;
}

static void *lease_thread_main(void *ctx)
{
	struct lock_lease *s = ctx;

	pthread_mutex_lock(&s->lock);
	while (!s->closing) {
		if (!s->id || s->renewing)
			pthread_cond_wait(&s->changed, &s->lock);
		else if (clock_mono_ns() >= s->renew_ns)
			renew_or_revoke(s);
		else
			cond_wait_until(&s->changed, &s->lock, s->renew_ns);
	}
	pthread_mutex_unlock(&s->lock);
	return NULL;
}

/* --- Requests --- */

/* Handles the reply to a renewal. -ENOENT means that the lease has ended, and is no error here. */
static void lease_confirmed(struct request *rq, int error)
{
	struct lock_lease *s = lock_lease_of(rq->fs);

	pthread_mutex_lock(&s->lock);
	if (!error)
		extend_lease(s, rq->confirming_lease, rq->arrived_ns);
	pthread_mutex_unlock(&s->lock);
	lock_lease_notice_end(s);
	if (!error)
		resume_cluster_waiters(s, 0);
	request_resume(rq, error == -ENOENT ? 0 : error);
}

/* Renews the lease before `next` runs, if it is in its last third or this node has no quorum. */
void lock_lease_confirm(struct request *rq, request_step *next)
{
	struct lock_lease *s = lock_lease_of(rq->fs);

	lock_lease_notice_end(s);
	pthread_mutex_lock(&s->lock);
	rq->confirming_lease = s->id;
	bool in_doubt = s->id && (clock_mono_ns() >= s->until_ns - s->ttl_ns / 3 ||
				  store_cut_off(rq->fs->store));
	pthread_mutex_unlock(&s->lock);
	if (!in_doubt) {
		next(rq, 0);
		return;
	}
	const struct command renewal = {.type = COMMAND_LEASE_KEEPALIVE,
					.write.truncate_to = COMMAND_NO_TRUNCATE,
					.lease.id = rq->confirming_lease};
	request_push(rq, next);
	request_submit(rq, &renewal, lease_confirmed);
}

/* Gives the request the mount's lease, or queues it until a new one is granted. */
static void join_confirmed(struct request *rq, int error)
{
	struct lock_lease *s = lock_lease_of(rq->fs);

	ASSERT(!rq->queue.next);
	pthread_mutex_lock(&s->lock);
	error = s->closing ? -EIO : error;
	bool waits = !error && !s->id;
	rq->ask->lock.lease = s->id;
	s->users += !error && s->id;
	if (waits) {
		rq->queue.next = s->joins;
		s->joins = rq;
	}
	if (waits && !s->granting)
		request_new_lease(s);
	pthread_mutex_unlock(&s->lock);
	if (!waits)
		request_resume(rq, error);
}

void lock_lease_join(struct request *rq, request_step *next)
{
	request_push(rq, next);
	lock_lease_confirm(rq, join_confirmed);
}

/* Parks a background request until an early renewal shows that the cluster answers. */
void lock_lease_await_cluster(struct request *rq, request_step *next)
{
	struct lock_lease *s = lock_lease_of(rq->fs);

	ASSERT(!rq->req && !rq->queue.next);
	pthread_mutex_lock(&s->lock);
	int error = s->closing ? -ESHUTDOWN : 0;
	bool waits = !error && s->id;
	if (waits) {
		request_push(rq, next);
		*(s->retries ? &s->last_retry->queue.next : &s->retries) = rq;
		s->last_retry = rq;
		requests_park(s->fs);
		s->renew_ns = MIN(s->renew_ns, clock_mono_ns() + RENEW_RETRY_NS);
		pthread_cond_broadcast(&s->changed);
	}
	pthread_mutex_unlock(&s->lock);
	if (!waits)
		next(rq, error);
}

/* --- Ending --- */

/* Returns when to stop waiting for the revocation: at `until`, or when the lease expires anyway. */
static struct timespec revoke_deadline(const struct lock_lease *s, const struct timespec *until)
{
	struct timespec runs_out = {s->until_ns / NS_PER_S, s->until_ns % NS_PER_S};

	return s->id && runs_out.tv_sec < until->tv_sec ? runs_out : *until;
}

void lock_lease_end(struct lock_lease *s, const struct timespec *until)
{
	lock_lease_stop(s);
	pthread_mutex_lock(&s->lock);
	struct timespec end = revoke_deadline(s, until);
	if (s->id)
		submit_lease_command(s, COMMAND_LEASE_REVOKE, s->id);
	s->id = 0;
	while (s->in_flight && pthread_cond_timedwait(&s->changed, &s->lock, &end) == 0)
		;
	pthread_mutex_unlock(&s->lock);
}

struct lock_lease *lock_lease_of(const struct fs *fs)
{
	return fs->locks->lease;
}
