/* offload.c: a thread that runs users' expensive requests, so that they can't occupy the FUSE
 * workers. Requests are queued by uid, and the queues are served round-robin. */
#include "fs/fuse/offload.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/thread.h"
#include "fs/fuse/internal.h"

#include <errno.h>
#include <stdlib.h>

/* A queued request fails if the offload thread has spent this much CPU time on the requests ahead
 * of it in the same user's queue. The kernel locks a directory during a LOOKUP, so a long queue
 * would stall the directory's writers. */
#define BACKLOG_NS_MAX INT64_C(1000000000)

struct offload_queue {
	_Atomic int64_t served_ns; /* The CPU time that this queue's requests have taken so far. */
	struct request *first;     /* The requests are linked by queue.next. */
	struct request *last;
};

struct offload {
	pthread_t thread;
	_Atomic int64_t barrier_ns; /* The arrival of the last request that passed a barrier. */
	pthread_mutex_t lock;       /* This lock guards the fields below. */
	pthread_cond_t more;
	struct offload_queue queues[OFFLOAD_QUEUES];
	size_t count;
	size_t turn; /* The index of the queue that was served last. */
	bool ending;
};

/* Waits for the next request. Returns NULL when the thread must exit. */
static struct request *offload_take(struct offload *o)
{
	struct request *rq = NULL;

	pthread_mutex_lock(&o->lock);
	while (!o->count && !o->ending)
		pthread_cond_wait(&o->more, &o->lock);
	while (o->count && !rq) {
		o->turn = (o->turn + 1) % OFFLOAD_QUEUES;
		rq = o->queues[o->turn].first;
	}
	if (rq) {
		o->queues[o->turn].first = rq->queue.next;
		rq->queue.next = NULL;
		o->count--;
	}
	pthread_mutex_unlock(&o->lock);
	return rq;
}

static struct offload_queue *offload_queue_of(const struct request *rq)
{
	return &rq->fs->fuse->offload->queues[rq->uid % OFFLOAD_QUEUES];
}

/* Runs the request's next step, with -EBUSY if its user's backlog has used too much CPU time. */
static void offload_serve(struct request *rq)
{
	struct offload_queue *q = offload_queue_of(rq);
	int error = rq->fs->ending ? -ESHUTDOWN : store_readable(rq->fs->store);
	int64_t start_ns = clock_thread_ns();

	if (!error && q->served_ns - rq->queue.offload_served_ns > BACKLOG_NS_MAX)
		error = -EBUSY;
	request_resume(rq, error);
	q->served_ns += clock_thread_ns() - start_ns;
}

static void *offload_run(void *arg)
{
	for (struct request *rq = offload_take(arg); rq; rq = offload_take(arg))
		offload_serve(rq);
	return NULL;
}

/* Appends the request to its user's queue, unless the previous step has failed with `error`. */
static void offload_put(struct request *rq, int error)
{
	struct offload *o = rq->fs->fuse->offload;
	struct offload_queue *q = offload_queue_of(rq);

	ASSERT(!rq->queue.next);
	if (error) {
		request_resume(rq, error);
		return;
	}
	rq->queue.offload_served_ns = q->served_ns;
	pthread_mutex_lock(&o->lock);
	*(q->first ? &q->last->queue.next : &q->first) = rq;
	q->last = rq;
	o->count++;
	pthread_cond_signal(&o->more);
	pthread_mutex_unlock(&o->lock);
}

/* Runs `next` on the offload thread. Root skips the queue, except in the _always variants. */
void offload(struct request *rq, request_step *next)
{
	request_push(rq, next);
	if (rq->uid)
		offload_put(rq, 0);
	else
		request_resume(rq, store_readable(rq->fs->store));
}

void offload_always(struct request *rq, request_step *next)
{
	request_push(rq, next);
	offload_put(rq, 0);
}

static void offload_after_barrier(struct request *rq, int error)
{
	if (!error && !rq->op.unconfirmed)
		rq->fs->fuse->offload->barrier_ns = rq->arrived_ns;
	offload_put(rq, error);
}

bool offload_read_is_recent(const struct request *rq)
{
	return request_lookup_was_fresh(rq) &&
	       clock_mono_ns() - rq->fs->fuse->offload->barrier_ns < NS_PER_S;
}

/* Passes a read barrier first. */
void offload_read(struct request *rq, request_step *next)
{
	request_push(rq, next);
	request_read(rq, rq->uid ? offload_after_barrier : request_resume);
}

void offload_read_always(struct request *rq, request_step *next)
{
	request_push(rq, next);
	request_read(rq, offload_put);
}

static void offload_free(struct offload *o)
{
	ASSERT(o->count == 0);
	pthread_cond_destroy(&o->more);
	pthread_mutex_destroy(&o->lock);
	free(o);
}

int offload_start(struct fs *fs)
{
	struct offload *o = xcalloc(1, sizeof(*o));

	pthread_mutex_init(&o->lock, NULL);
	pthread_cond_init(&o->more, NULL);
	int error = thread_start(&o->thread, "offload", offload_run, o);
	if (error)
		offload_free(o);
	else
		fs->fuse->offload = o;
	return error;
}

void offload_end(struct fs *fs)
{
	struct offload *o = fs->fuse->offload;

	if (!o)
		return;
	pthread_mutex_lock(&o->lock);
	o->ending = true;
	pthread_cond_signal(&o->more);
	pthread_mutex_unlock(&o->lock);
	pthread_join(o->thread, NULL);
	offload_free(o);
	fs->fuse->offload = NULL;
}
