/* lock_lease.c: obtains, renews and revokes the lease to which this mount's file locks belong. */
#include "fs/locks/lock_lease.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/locks/lock_request.h"
#include "store/machine/state/lease.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>

/* The delay before a failed renewal is retried. */
#define RENEW_RETRY_NS INT64_C(100000000)

struct lock_lease {
	struct fs *fs;
	void (*lost)(struct fs *fs);
	pthread_mutex_t lock; /* Guards all fields below. */
	pthread_cond_t changed;
	/* The thread that renews the lease of this mount's file locks. It starts with the first
	 * lease. */
	pthread_t thread;
	bool runs;
	bool closing;
	int64_t ttl_ns;
	uint64_t id; /* The id of the current lease, or 0 if there is none. */
	/* The monotonic time at which the lease expires on this mount. */
	int64_t until_ns;
	int64_t renew_ns;  /* The monotonic time of the next renewal. */
	uint64_t granting; /* The id of the lease that is being granted, or 0. */
	/* The number of commands in flight that grant, renew or revoke the lease. */
	uint32_t in_flight;
	bool renewing; /* True while a renewal is in flight. */
	int users;     /* The number of handles and requests that need the lease. */
	/* The requests that wait for the lease to be granted, linked by rq->queued. */
	struct request *joins;
};

/* A lease command in flight: a grant, a renewal or a revocation. */
struct lease_command {
	/* This field must be first: the completion callback casts its address to the whole
	 * struct. */
	struct store_op op;
	struct lock_lease *s;
	uint8_t type;
	uint64_t id;
	int64_t sent_ns;
};

static void *lease_thread_main(void *ctx);

struct lock_lease *lock_lease_new(struct fs *fs, void (*lost)(struct fs *fs))
{
	struct lock_lease *s = xcalloc(1, sizeof(*s));
	pthread_condattr_t monotonic;

	s->fs = fs;
	s->lost = lost;
	s->ttl_ns = (int64_t)fs->config.lock_ttl_s * 1000000000;
	pthread_mutex_init(&s->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&s->changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	return s;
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
}

void lock_lease_free(struct lock_lease *s)
{
	if (!s)
		return;
	lock_lease_stop(s);
	ASSERT(s->in_flight == 0);
	ASSERT(!s->joins);
	pthread_cond_destroy(&s->changed);
	pthread_mutex_destroy(&s->lock);
	free(s);
}

/* After a grant or renewal, sets the lease's expiry, counting from the time at which that command
 * was sent. The caller holds s->lock. */
static void start_ttl(struct lock_lease *s, int64_t sent_ns)
{
	s->until_ns = sent_ns + s->ttl_ns;
	s->renew_ns = sent_ns + s->ttl_ns / 3;
	pthread_cond_broadcast(&s->changed);
}

/* Records the result of a grant, and returns the requests that waited for it. The caller holds
 * s->lock. */
static struct request *lease_granted(struct lock_lease *s, const struct lease_command *t, int error)
{
	struct request *joins = s->joins;

	ASSERT(s->granting == t->id);
	s->joins = NULL;
	s->granting = 0;
	if (!error) {
		s->id = t->id;
		start_ttl(s, t->sent_ns);
	}
	for (const struct request *rq = joins; rq && !error; rq = rq->queued)
		s->users++;
	return joins;
}

/* Records the result of a renewal, and returns whether the lease is lost. A failed renewal is
 * retried until the lease expires. The caller holds s->lock. */
static bool lease_renewed(struct lock_lease *s, const struct lease_command *t, int error)
{
	ASSERT(s->renewing);
	s->renewing = false;
	if (t->id != s->id)
		return false;
	if (!error) {
		start_ttl(s, t->sent_ns);
		return false;
	}
	if (error == -ENOENT) {
		s->id = 0;
		return true;
	}
	s->renew_ns = clock_mono_ns() + RENEW_RETRY_NS;
	pthread_cond_broadcast(&s->changed);
	return false;
}

static void resume_lease_waiters(struct request *joins, uint64_t id, bool late, int error)
{
	while (joins) {
		struct request *rq = joins;
		joins = rq->queued;
		rq->queued = NULL;
		rq->ask->lock.lease = id;
		if (late && request_age_ns(rq) < rq->fs->settings->timeout_ns)
			lock_lease_join(rq, request_pop(rq));
		else
			request_resume(rq, error);
	}
}

static void report_lease_lost(struct lock_lease *s, uint64_t id)
{
	log_warn("the session %016llx of this mount's locks is lost: changes of the locked files "
		 "fail until their holders close them",
		 (unsigned long long)id);
	s->lost(s->fs);
}

static void lease_command_done(struct store_op *op)
{
	struct lease_command *t = (struct lease_command *)op;
	struct lock_lease *s = t->s;
	struct request *joins = NULL;
	int error = op->result.error;
	bool lost = false;
	/* A slow cluster can grant a lease that has already expired. Its requests ask again. */
	bool late = t->type == COMMAND_LEASE_GRANT && !error &&
		    clock_mono_ns() >= t->sent_ns + s->ttl_ns;

	if (late)
		error = -ETIMEDOUT;
	pthread_mutex_lock(&s->lock);
	if (t->type == COMMAND_LEASE_GRANT)
		joins = lease_granted(s, t, error);
	else if (t->type == COMMAND_LEASE_KEEPALIVE)
		lost = lease_renewed(s, t, error);
	pthread_mutex_unlock(&s->lock);
	if (lost)
		report_lease_lost(s, t->id);
	resume_lease_waiters(joins, t->id, late, error == -EINTR ? -ETIMEDOUT : error);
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

static bool lease_is_alive(const struct lock_lease *s)
{
	return s->id && clock_mono_ns() < s->until_ns;
}

/* The caller holds s->lock. */
static void start_lease_thread(struct lock_lease *s)
{
	if (!s->runs && thread_start(&s->thread, "locks", lease_thread_main, s) != 0)
		abort_because("a thread cannot start; raise the limit of processes");
	s->runs = true;
}

void lock_lease_adopt(struct lock_lease *s, uint64_t id, uint32_t ttl_s, int64_t renewed_ns)
{
	pthread_mutex_lock(&s->lock);
	s->id = id;
	/* The earlier daemon may have had another lock_ttl=. */
	if (ttl_s < s->fs->config.lock_ttl_s)
		s->ttl_ns = (int64_t)ttl_s * 1000000000;
	start_ttl(s, renewed_ns);
	start_lease_thread(s);
	pthread_mutex_unlock(&s->lock);
}

/* Requests a new lease with a random id. The caller holds s->lock. */
static void request_new_lease(struct lock_lease *s)
{
	while (s->granting == 0)
		if (getrandom(&s->granting, sizeof(s->granting), 0) != (ssize_t)sizeof(s->granting))
			s->granting = 0;
	start_lease_thread(s);
	KEEP(s->fs, lease_chosen, s->fs, s->granting);
	submit_lease_command(s, COMMAND_LEASE_GRANT, s->granting);
}

/* Renews the lease, or revokes it if no handle or request needs it. The caller holds s->lock. */
static void renew_or_revoke(struct lock_lease *s)
{
	if (s->users > 0) {
		s->renewing = true;
		submit_lease_command(s, COMMAND_LEASE_KEEPALIVE, s->id);
		return;
	}
	submit_lease_command(s, COMMAND_LEASE_REVOKE, s->id);
	s->id = 0;
}

static void lease_wait_until(struct lock_lease *s, int64_t at_ns)
{
	struct timespec at = {at_ns / 1000000000, at_ns % 1000000000};

	pthread_cond_timedwait(&s->changed, &s->lock, &at);
}

static void *lease_thread_main(void *ctx)
{
	struct lock_lease *s = ctx;

	pthread_mutex_lock(&s->lock);
	while (!s->closing) {
		uint64_t id = s->id;
		if (!id) {
			pthread_cond_wait(&s->changed, &s->lock);
		} else if (!lease_is_alive(s)) {
			s->id = 0;
			pthread_mutex_unlock(&s->lock);
			report_lease_lost(s, id);
			pthread_mutex_lock(&s->lock);
		} else if (!s->renewing && clock_mono_ns() >= s->renew_ns) {
			renew_or_revoke(s);
		} else {
			lease_wait_until(s, s->renewing ? s->until_ns : s->renew_ns);
		}
	}
	pthread_mutex_unlock(&s->lock);
	return NULL;
}

void lock_lease_join(struct request *rq, request_step *next)
{
	struct lock_lease *s = rq->fs->lock_lease;
	uint64_t id = 0;
	int error = 0;

	ASSERT(!rq->queued);
	pthread_mutex_lock(&s->lock);
	if (s->closing) {
		error = -EIO;
	} else if (lease_is_alive(s)) {
		id = s->id;
		s->users++;
	} else {
		request_push(rq, next);
		rq->queued = s->joins;
		s->joins = rq;
		/* A lease that has expired is replaced by a new one here. The renewal thread
		 * reports the loss of the old lease. */
		if (!s->granting)
			request_new_lease(s);
		pthread_mutex_unlock(&s->lock);
		return;
	}
	pthread_mutex_unlock(&s->lock);
	rq->ask->lock.lease = id;
	next(rq, error);
}

bool lock_lease_is_current(struct lock_lease *s, uint64_t id)
{
	return id && lock_lease_current(s) == id;
}

bool lock_lease_valid(struct lock_lease *s, uint64_t id)
{
	uint32_t ttl_s;
	int64_t remaining_ns;

	return lock_lease_is_current(s, id) &&
	       leases_get(store_leases(s->fs->store), id, clock_mono_ns(), &ttl_s, &remaining_ns,
			  NULL) == 0;
}

uint64_t lock_lease_current(struct lock_lease *s)
{
	pthread_mutex_lock(&s->lock);
	uint64_t id = lease_is_alive(s) ? s->id : 0;
	pthread_mutex_unlock(&s->lock);
	return id;
}

void lock_lease_use(struct lock_lease *s, int change)
{
	pthread_mutex_lock(&s->lock);
	s->users += change;
	ASSERT(s->users >= 0);
	pthread_mutex_unlock(&s->lock);
}

void lock_lease_lost(struct lock_lease *s, uint64_t id)
{
	pthread_mutex_lock(&s->lock);
	bool lost = id && s->id == id;
	if (lost)
		s->id = 0;
	pthread_mutex_unlock(&s->lock);
	if (lost)
		report_lease_lost(s, id);
}

/* Returns how long to wait for the revocation: until the deadline, or until the lease expires
 * anyway. */
static struct timespec revoke_deadline(const struct lock_lease *s, const struct timespec *until)
{
	struct timespec runs_out = {s->until_ns / 1000000000, s->until_ns % 1000000000};

	return lease_is_alive(s) && runs_out.tv_sec < until->tv_sec ? runs_out : *until;
}

void lock_lease_end(struct lock_lease *s, const struct timespec *until)
{
	lock_lease_stop(s);
	pthread_mutex_lock(&s->lock);
	struct timespec end = revoke_deadline(s, until);
	if (lease_is_alive(s))
		submit_lease_command(s, COMMAND_LEASE_REVOKE, s->id);
	s->id = 0;
	while (s->in_flight && pthread_cond_timedwait(&s->changed, &s->lock, &end) == 0)
		;
	pthread_mutex_unlock(&s->lock);
}
