/* event_thread.c: a thread that reads the store's change events in batches, and passes them to
 * callbacks. The store's watch hub wakes it after each revision. Callbacks may block, because they
 * get copies of the events and the hub is not locked meanwhile. */
#include "fs/cache/event_thread.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* The thread copies about this many bytes of events in one batch. */
#define BATCH_BYTES 65536u

struct event_thread {
	struct watch_listener listener;
	struct watch_hub *hub;
	struct watch watch;
	struct watch_batch batch;
	struct event_callbacks events;
	pthread_t thread;
	pthread_mutex_t lock;
	pthread_cond_t moved;
	bool woken; /* True if the thread has been asked to wake up. `lock` guards this flag. */
	atomic_bool stop;
	bool joined;
};

static void wake(struct event_thread *f)
{
	pthread_mutex_lock(&f->lock);
	f->woken = true;
	pthread_mutex_unlock(&f->lock);
	pthread_cond_signal(&f->moved);
}

static void on_new_revision(struct watch_listener *l)
{
	wake((struct event_thread *)((char *)l - offsetof(struct event_thread, listener)));
}

/* Copies an event into the batch: first the struct, then its keys. The original is valid only while
 * the store's watch hub is locked. */
static void event_encode(struct writer *out, const struct mvcc_event *e)
{
	writer_raw(out, e, sizeof(*e));
	writer_raw(out, e->key.data, e->key.size);
	if (e->to.size > 0)
		writer_raw(out, e->to.data, e->to.size);
}

static struct mvcc_event event_decode(struct reader *in)
{
	struct mvcc_event e;
	struct span bytes = reader_raw(in, sizeof(e));

	ASSERT(bytes.size == sizeof(e));
	memcpy(&e, bytes.data, sizeof(e));
	e.key = reader_raw(in, e.key.size);
	e.to = reader_raw(in, e.to.size);
	ASSERT(!in->failed);
	return e;
}

/* Waits until the hub announces `revision`, after its writer has the result. False means stop. */
static bool wait_announced(struct event_thread *f, uint64_t revision)
{
	pthread_mutex_lock(&f->lock);
	while (!f->stop && watch_notified_revision(f->hub) < revision) {
		if (!f->woken)
			pthread_cond_wait(&f->moved, &f->lock);
		f->woken = false;
	}
	pthread_mutex_unlock(&f->lock);
	return !f->stop;
}

static void deliver_batch(struct event_thread *f)
{
	struct reader in = reader_over(f->batch.out.data, f->batch.out.size);

	while (reader_left(&in) > 0) {
		struct mvcc_event e = event_decode(&in);
		if (!wait_announced(f, e.rev.main))
			return;
		f->events.event(f->events.ctx, &e);
	}
}

/* Skips to the newest revision, because compaction has removed the next events. */
static void skip_lost_events(struct event_thread *f)
{
	uint64_t revision = watch_notified_revision(f->hub);

	f->watch.next = (struct rev){revision + 1, 0};
	f->events.lost(f->events.ctx, revision);
}

/* Delivers one batch of events, and then reports the last revision that is fully delivered. */
static void process_batch(struct event_thread *f)
{
	writer_clear(&f->batch.out);
	f->batch.events = 0;
	int error = watch_read(f->hub, &f->watch, &f->batch);
	deliver_batch(f);
	if (error)
		skip_lost_events(f);
	if (f->events.passed && wait_announced(f, f->watch.next.main - 1))
		f->events.passed(f->events.ctx, f->watch.next.main - 1);
}

/* Sleeps until the thread is woken, or for at most `wait_ms`. -1 means no timeout. */
static void wait_for_wakeup(struct event_thread *f, int wait_ms)
{
	int64_t until_ns = clock_mono_ns() + wait_ms * NS_PER_MS;
	int error = 0;

	pthread_mutex_lock(&f->lock);
	while (!f->stop && !f->woken && error != ETIMEDOUT)
		error = wait_ms < 0 ? pthread_cond_wait(&f->moved, &f->lock)
				    : cond_wait_until(&f->moved, &f->lock, until_ns);
	f->woken = false;
	pthread_mutex_unlock(&f->lock);
}

static void *event_thread_main(void *arg)
{
	struct event_thread *f = arg;

	if (f->events.begun)
		f->events.begun(f->events.ctx);
	while (!f->stop) {
		while (!f->stop && f->events.event && watch_ready(f->hub, &f->watch))
			process_batch(f);
		int wait_ms = !f->stop && f->events.idle ? f->events.idle(f->events.ctx) : -1;
		wait_for_wakeup(f, wait_ms);
	}
	return NULL;
}

static void event_thread_free(struct event_thread *f)
{
	if (f->events.event)
		watch_unlisten(f->hub, &f->listener);
	watch_end(&f->watch);
	writer_free(&f->batch.out);
	pthread_cond_destroy(&f->moved);
	pthread_mutex_destroy(&f->lock);
	free(f);
}

int event_thread_start(struct watch_hub *hub, const char *name,
		       const struct event_callbacks *events, struct event_thread **out)
{
	struct event_thread *f = xcalloc(1, sizeof(*f));

	f->hub = hub;
	f->events = *events;
	f->listener.wake = on_new_revision;
	f->batch = (struct watch_batch){
		.format = event_encode, .bytes_soft = BATCH_BYTES, .bytes_hard = 16 * BATCH_BYTES};
	pthread_mutex_init(&f->lock, NULL);
	cond_init_monotonic(&f->moved);
	watch_begin(hub, &f->watch, (struct span){"", 0}, WATCH_PREFIX,
		    events->after ? events->after + 1 : 0);
	if (events->event)
		watch_listen(hub, &f->listener);
	*out = f;
	int error = thread_start(&f->thread, name, event_thread_main, f);
	if (error) {
		*out = NULL;
		event_thread_free(f);
	}
	return error;
}

void event_thread_wake(struct event_thread *f)
{
	if (f)
		wake(f);
}

void event_thread_stop(struct event_thread *f)
{
	if (!f)
		return;
	f->stop = true;
	wake(f);
}

bool event_thread_stopping(const struct event_thread *f)
{
	return f->stop;
}

void event_thread_join(struct event_thread *f)
{
	event_thread_stop(f);
	if (!f->joined)
		pthread_join(f->thread, NULL);
	f->joined = true;
}

void event_thread_end(struct event_thread *f)
{
	if (!f)
		return;
	event_thread_join(f);
	event_thread_free(f);
}
