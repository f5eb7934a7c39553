/* watch.c: the shared ring of recent events, and the watchers that read it. A watcher that falls
 * behind the ring reads its events from the store instead. */
#include "store/watch/watch.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"
#include "store/mvcc/cut.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* One read from the store takes at most this many records. */
#define BATCH_RECORDS 1024u
/* The event ring is updated only when a watcher reads. If it lags by more revisions than this,
 * it restarts at the current revision. */
#define FOLLOW_REVISIONS_MAX 65536u

struct ring_event {
	struct mvcc_event event; /* The event, whose keys point into `bytes`. */
	char *bytes;
};

struct watch_hub {
	struct mvcc *m;
	_Atomic uint64_t notified; /* The last revision of which the listeners were notified. */
	_Atomic uint64_t watches;
	pthread_mutex_t listeners_lock;
	struct watch_listener *listeners;
	pthread_rwlock_t lock; /* This lock guards the event ring. */
	struct rev first;      /* The ring holds all events from this revision up to `next`. */
	struct rev next;       /* The position of the first event that is not yet in the ring. */
	struct ring_event ring[WATCH_RING_EVENTS];
	size_t head; /* The index of the oldest event in the ring. */
	size_t count;
	size_t bytes;
};

/* Returns the position after an event. A rename takes two sub-revisions. */
static struct rev position_after(struct rev rev, uint8_t type)
{
	return (struct rev){rev.main, rev.sub + (type == MVCC_EVENT_RENAME ? 2u : 1u)};
}

struct watch_hub *watch_hub_new(struct mvcc *m)
{
	struct watch_hub *h = xcalloc(1, sizeof(*h));
	h->m = m;
	h->notified = mvcc_revision(m);
	h->first = h->next = (struct rev){mvcc_revision(m) + 1, 0};
	pthread_mutex_init(&h->listeners_lock, NULL);
	pthread_rwlock_init(&h->lock, NULL);
	return h;
}

static struct ring_event *ring_at(struct watch_hub *h, size_t i)
{
	return &h->ring[(h->head + i) % WATCH_RING_EVENTS];
}

static void ring_drop_oldest(struct watch_hub *h)
{
	ASSERT(h->count > 0);
	struct ring_event *oldest = ring_at(h, 0);
	h->first = position_after(oldest->event.rev, oldest->event.type);
	ASSERT(h->bytes >= oldest->event.key.size + oldest->event.to.size);
	h->bytes -= oldest->event.key.size + oldest->event.to.size;
	free(oldest->bytes);
	h->head = (h->head + 1) % WATCH_RING_EVENTS;
	h->count--;
}

/* Copies an event into the ring, and drops the oldest ones to make space. */
static void ring_add(void *ctx, const struct mvcc_event *e)
{
	struct watch_hub *h = ctx;
	while (h->count == WATCH_RING_EVENTS || (h->count > 0 && h->bytes > WATCH_RING_BYTES))
		ring_drop_oldest(h);
	struct ring_event *k = ring_at(h, h->count++);
	k->bytes = xmalloc(e->key.size + e->to.size + 1);
	memcpy(k->bytes, e->key.data, e->key.size);
	span_copy(k->bytes + e->key.size, e->to);
	k->event = *e;
	k->event.key.data = k->bytes;
	k->event.to.data = k->bytes + e->key.size;
	h->bytes += e->key.size + e->to.size;
}

/* Empties the ring, which then continues after the store's current revision. */
static void ring_restart(struct watch_hub *h)
{
	while (h->count > 0)
		ring_drop_oldest(h);
	ASSERT(h->bytes == 0);
	h->first = h->next = (struct rev){mvcc_revision(h->m) + 1, 0};
}

void watch_hub_free(struct watch_hub *h)
{
	if (!h)
		return;
	ring_restart(h);
	pthread_mutex_destroy(&h->listeners_lock);
	pthread_rwlock_destroy(&h->lock);
	free(h);
}

void watch_hub_applied(struct watch_hub *h)
{
	uint64_t revision = mvcc_revision(h->m);
	if (atomic_exchange(&h->notified, revision) != revision)
		watch_hub_wake(h);
}

void watch_hub_wake(struct watch_hub *h)
{
	pthread_mutex_lock(&h->listeners_lock);
	for (struct watch_listener *l = h->listeners; l; l = l->next)
		l->wake(l);
	pthread_mutex_unlock(&h->listeners_lock);
}

void watch_listen(struct watch_hub *h, struct watch_listener *l)
{
	pthread_mutex_lock(&h->listeners_lock);
	ASSERT(l != h->listeners);
	l->next = h->listeners;
	h->listeners = l;
	pthread_mutex_unlock(&h->listeners_lock);
}

void watch_unlisten(struct watch_hub *h, struct watch_listener *l)
{
	pthread_mutex_lock(&h->listeners_lock);
	for (struct watch_listener **at = &h->listeners; *at; at = &(*at)->next) {
		if (*at != l)
			continue;
		*at = l->next;
		break;
	}
	pthread_mutex_unlock(&h->listeners_lock);
}

void watch_begin(struct watch_hub *h, struct watch *w, struct span key, enum watch_match match,
		 uint64_t rev)
{
	/* Revision 1 is the empty store, and has no events. Start at 2, so that the watch does
	 * not appear to be compacted. */
	uint64_t from = rev == 0 ? mvcc_revision(h->m) + 1 : rev == 1 ? 2 : rev; /* 0 means now. */
	*w = (struct watch){.next = {from, 0}, .match = match, .key_size = key.size, .hub = h};
	atomic_fetch_add(&h->watches, 1);
	w->key = xmalloc(key.size + 1);
	span_copy_string(w->key, key);
}

void watch_end(struct watch *w)
{
	if (w->hub) {
		uint64_t before = atomic_fetch_sub(&w->hub->watches, 1);
		ASSERT(before > 0);
	}
	free(w->key);
	*w = (struct watch){0};
}

uint64_t watch_count(const struct watch_hub *h)
{
	return atomic_load(&h->watches);
}

bool watch_ready(const struct watch_hub *h, const struct watch *w)
{
	return w->next.main <= mvcc_revision(h->m);
}

uint64_t watch_notified_revision(const struct watch_hub *h)
{
	return atomic_load(&h->notified);
}

uint64_t watch_oldest(const struct watch_hub *h)
{
	return mvcc_whole_revision(h->m) + 1;
}

static bool key_matches(const struct watch *w, struct span key)
{
	if (key.size < w->key_size || (w->match == WATCH_EXACT_KEY && key.size > w->key_size))
		return false;
	return w->key_size == 0 || memcmp(key.data, w->key, w->key_size) == 0;
}

static bool event_matches(const struct watch *w, const struct mvcc_event *e)
{
	return key_matches(w, e->key) || (e->type == MVCC_EVENT_RENAME && key_matches(w, e->to));
}

/* The state of one watch_read call. */
struct reading {
	const struct watch *w;
	struct watch_batch *b;
	uint64_t revision; /* The revision whose events are being added to the batch. */
	/* The batch's size and event count before that revision, to take it out again if it does
	 * not fit. */
	size_t bytes_before;
	uint32_t events_before;
	bool full;
	struct rev resume; /* The position at which the next read continues if the batch is full. */
};

/* Adds a matching event to the batch. Past the soft size limit, the current revision is taken out
 * again unless it is the only one. Only the hard limit or a pause splits a revision. */
static void batch_add_event(void *ctx, const struct mvcc_event *e)
{
	struct reading *r = ctx;
	struct watch_batch *b = r->b;
	struct mvcc_event shown = *e;
	if (r->full)
		return;
	if (e->rev.main != r->revision) {
		r->revision = e->rev.main;
		r->bytes_before = b->out.size;
		r->events_before = b->events;
	}
	if (!event_matches(r->w, e))
		return;
	if (!b->admit || (b->admit(b->ctx, &shown) && event_matches(r->w, &shown))) {
		b->format(&b->out, &shown);
		b->events++;
	}
	if (b->out.size > b->bytes_soft && r->events_before > 0) {
		b->out.size = r->bytes_before;
		b->events = r->events_before;
		r->full = true;
		r->resume = (struct rev){e->rev.main, 0};
	} else if (b->out.size >= b->bytes_hard || b->paused) {
		r->full = true;
		r->resume = position_after(e->rev, e->type);
	}
}

/* Copies a bounded number of new events from the store into the ring. If it lags too far, or the
 * read fails, the ring restarts empty at the current revision. The caller holds the write lock. */
static void ring_catch_up(struct watch_hub *h)
{
	uint64_t revision = mvcc_revision(h->m);
	if (h->next.main > revision)
		return;
	if (revision - h->next.main > FOLLOW_REVISIONS_MAX ||
	    mvcc_events(h->m, &h->next, BATCH_RECORDS, ring_add, h) < 0)
		ring_restart(h);
}

/* Returns the index of the first event in the ring at or after `from`. */
static size_t ring_find(struct watch_hub *h, struct rev from)
{
	return BISECT(i, h->count, rev_less(ring_at(h, i)->event.rev, from));
}

static bool ring_has(struct watch_hub *h, struct rev from)
{
	return !rev_less(from, h->first) && rev_less(from, h->next);
}

/* Reads a watcher's events from the ring, which must contain its position. The caller holds the
 * read lock. */
static void read_ring(struct watch_hub *h, struct watch *w, struct reading *r)
{
	ASSERT(ring_has(h, w->next));
	for (size_t i = ring_find(h, w->next); i < h->count && !r->full; i++)
		batch_add_event(r, &ring_at(h, i)->event);
	w->next = r->full ? r->resume : h->next;
}

/* Fetches a watcher's next events on the caller's thread, for the mount's cache invalidation,
 * @watch files and clients' long polls. The apply thread never fills the shared ring: the first
 * watcher that finds it out of date does, so apply does no work per event. A watcher that is behind
 * the ring reads the store directly, and only then can it fail because of compaction. */
int watch_read(struct watch_hub *h, struct watch *w, struct watch_batch *b)
{
	struct reading r = {
		.w = w, .b = b, .bytes_before = b->out.size, .events_before = b->events};
	if (!watch_ready(h, w))
		return 0;
	pthread_rwlock_rdlock(&h->lock);
	bool in_ring = ring_has(h, w->next);
	bool ring_lags = h->next.main <= mvcc_revision(h->m);
	/* Read from the ring before updating it, because the update can evict the events that
	 * this watcher needs. */
	bool read_some = in_ring && ring_lags;
	if (read_some)
		read_ring(h, w, &r);
	if (ring_lags) {
		pthread_rwlock_unlock(&h->lock);
		pthread_rwlock_wrlock(&h->lock);
		ring_catch_up(h);
		pthread_rwlock_unlock(&h->lock);
		pthread_rwlock_rdlock(&h->lock);
		in_ring = ring_has(h, w->next);
	}
	/* The ring serves events even after compaction has removed them from the store. So
	 * compaction cannot cut a revision short for a watcher that reads the ring. */
	if (in_ring)
		read_ring(h, w, &r);
	bool not_yet_in_ring = !in_ring && !rev_less(w->next, h->next);
	pthread_rwlock_unlock(&h->lock);
	if (read_some || in_ring || not_yet_in_ring)
		return 0;
	struct rev next = w->next;
	int err = mvcc_events(h->m, &next, BATCH_RECORDS, batch_add_event, &r);
	if (err == 0)
		w->next = r.full ? r.resume : next;
	return err;
}
