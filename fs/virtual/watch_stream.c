/* watch_stream.c: answers reads of @watch. Each open file is a stream: a position in the store's
 * history, from which it formats events as lines. A stream is "behind" while it has history to
 * scan. A read that finds no events is parked, without a thread, until the event thread sees a
 * match. Permission checks can be slow, so each user gets a "turn" of limited work at a time. */
#include "fs/virtual/watch_stream.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/event_thread.h"
#include "fs/fuse/interrupt.h"
#include "fs/virtual/watch_index.h"
#include "store/owners/id_map.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A stream reads at most this many batches of past events at a time, so that a long scan delays no
 * other stream. The event thread continues the scan later. */
#define SCAN_BATCHES_MAX 16
/* A user's turn ends once permission checks have read this many records. */
#define TURN_READS 4096u
/* Users whose uids are equal modulo this number share one turn. */
#define TURN_USERS 61u
/* Waiting reads are answered after at most this many events, even if more are ready. */
#define ANSWER_EVENTS 256u
/* A line buffer larger than this is freed when it becomes empty. */
#define RETAINED_BYTES_MAX 4096u
/* The interval at which the event thread looks for signals that the kernel no longer reports. */
#define SIGNAL_CHECK_MS 1000

/* A read(2) that is blocked until the stream has lines. */
struct waiter {
	struct request *rq;
	struct stream *stream;
	size_t size;
	atomic_bool interrupted;
	/* True if the read's FUSE_INTERRUPT was ignored. The kernel sends no second one. */
	atomic_bool misses_signals;
	struct waiter *next;
};

struct stream {
	/* The stream's entry in the hash table that maps changed keys to streams (watch_index.h).
	 * Its key points into `watch`. */
	struct key_watcher watcher;
	struct streams *streams;
	/* The opener's IDs are this machine's, because the map can change while it is open. */
	struct acl_user opener;
	atomic_uint refs;

	/* The lock of struct streams guards the next four fields. */
	struct stream *next_queued;
	bool queued;
	/* True if the event thread has found an event for this stream. The first such event is at
	 * or after the position `from` in the store's history. */
	bool found;
	struct rev from;

	pthread_mutex_t lock;      /* This lock guards the fields below. */
	struct past_reader reader; /* The opener, as the map had it at the last scan. */
	bool lacks_map;            /* True if the last scan had to wait for a map. */
	struct watch watch;
	/* True if the store's history may have events for this stream that it has not scanned yet.
	 * If false, it need not scan, because the event thread reports the next matching event. */
	bool behind;
	int error; /* Once this error is set, the stream fails permanently. */
	struct watch_batch lines;
	size_t taken;          /* The number of bytes in `lines` that were already read. */
	struct rev lines_from; /* The position from which `lines` was read. */
	uint64_t skip; /* The number of coming bytes that an earlier daemon has delivered. */
	struct waiter *waiting;
	struct fuse_pollhandle *poll;
};

struct streams {
	struct fs *fs;
	bool (*lacks_map)(struct fs *fs);
	struct store *store;
	struct watch_hub *hub;
	pthread_mutex_t lock; /* This lock guards the fields below. */
	struct watch_index watchers;
	/* The event thread. It starts when the first stream is opened. */
	struct event_thread *event_thread;
	/* The streams that the event thread must serve. The queue holds a reference to each. */
	struct stream *queue;
	/* The event thread has compared all events before this position in the store's history with
	 * the open streams. */
	struct rev seen;
	uint32_t count;
	int over; /* An error that fails all streams, or 0. */
	uint32_t events;

	/* Only the event thread uses the fields below. */
	/* The time of the next check for reads with `misses_signals` or `lacks_map`, or 0. */
	int64_t signal_check_ns;
	bool checks_signals; /* True during that check. */
};

/* Returns how many of the `left` bytes a read of `size` bytes gets: whole lines, if possible. */
size_t stream_read_size(const char *lines, size_t left, size_t size)
{
	/* The kernel splits a large read(2) into several READ requests. After a full reply it sends
	 * the next request, which would block. So a large reply is at least one byte short. */
	if (size >= 4096)
		size--;
	if (left <= size)
		return left;
	const char *end = memrchr(lines, '\n', size);
	return end ? (size_t)(end - lines) + 1 : size;
}

static void stream_unref(struct stream *s)
{
	if (atomic_fetch_sub(&s->refs, 1) != 1)
		return;
	ASSERT(!s->waiting);
	if (s->poll)
		fuse_pollhandle_destroy(s->poll);
	watch_end(&s->watch);
	past_reader_done(&s->reader);
	free(s->opener.groups);
	writer_free(&s->lines.out);
	pthread_mutex_destroy(&s->lock);
	free(s);
}

/* Queues the stream for the event thread. The caller holds the lock of struct streams. */
static void stream_enqueue(struct stream *s)
{
	struct streams *t = s->streams;

	if (s->queued)
		return;
	s->queued = true;
	atomic_fetch_add(&s->refs, 1);
	s->next_queued = t->queue;
	t->queue = s;
}

static void stream_schedule(struct stream *s)
{
	struct streams *t = s->streams;

	pthread_mutex_lock(&t->lock);
	stream_enqueue(s);
	event_thread_wake(t->event_thread);
	pthread_mutex_unlock(&t->lock);
}

/* --- Helpers whose caller holds the stream's lock --- */

static bool has_lines(const struct stream *s)
{
	return s->taken < s->lines.out.size;
}

static void stream_clear_lines(struct stream *s)
{
	s->taken = 0;
	s->lines.events = 0;
	writer_clear(&s->lines.out);
}

static void begin_turn(struct stream *s)
{
	s->reader.reads = 0;
	s->lines.paused = false;
}

/* Translates the opener's IDs, or pauses the scan while no map is right for all files. */
static void follow_map(struct stream *s)
{
	s->lacks_map = s->streams->lacks_map(s->streams->fs);
	s->lines.paused |= s->lacks_map;
	s->reader.user.uid = uid_to_cluster(s->opener.uid);
	for (size_t i = 0; i < s->opener.groups_count; i++)
		s->reader.user.groups[i] = gid_to_cluster(s->opener.groups[i]);
}

/* Prepares a scan: skips the events that the event thread has found irrelevant to this stream, and
 * fails the stream if the mount is shutting down or the store is unreadable. */
static void stream_prepare_scan(struct stream *s)
{
	struct streams *t = s->streams;

	pthread_mutex_lock(&t->lock);
	struct rev next = s->found ? s->from : t->seen;
	if (!s->behind && rev_less(s->watch.next, next))
		s->watch.next = next;
	s->behind = true;
	s->found = false;
	int over = t->over;
	pthread_mutex_unlock(&t->lock);
	if (!over)
		over = store_readable(t->store);
	if (over && !s->error) {
		stream_clear_lines(s);
		s->error = over;
	}
}

/* Refills the line buffer, and returns whether the stream has lines or an error. One call scans
 * only a limited part of the store's history, so s->behind may stay true. */
static bool stream_refill(struct stream *s)
{
	struct watch_hub *hub = s->streams->hub;

	stream_prepare_scan(s);
	if (s->opener.uid)
		follow_map(s);
	for (int i = 0;
	     i < SCAN_BATCHES_MAX && s->behind && !s->error && !has_lines(s) && !s->lines.paused;
	     i++) {
		s->behind = watch_ready(hub, &s->watch);
		stream_clear_lines(s);
		s->lines_from = s->watch.next;
		if (s->behind)
			s->error = watch_read(hub, &s->watch, &s->lines);
		s->taken = s->skip < s->lines.out.size ? s->skip : s->lines.out.size;
		s->skip -= s->taken; /* Skip what the previous daemon has delivered. */
	}
	return has_lines(s) || s->error;
}

/* Returns the position of the next unread byte, from which a restarted daemon can continue. */
static struct stream_position position_of(const struct stream *s)
{
	return has_lines(s) ? (struct stream_position){s->lines_from, s->taken}
			    : (struct stream_position){s->watch.next, s->skip};
}

/* Answers a read from the line buffer, and records the new position for the next daemon (KEEP). */
static void stream_reply_lines(struct stream *s, struct request *rq, size_t size)
{
	const char *lines = (const char *)s->lines.out.data + s->taken;
	size_t count = stream_read_size(lines, s->lines.out.size - s->taken, size);
	const struct stream_position before = position_of(s);

	s->taken += count;
	KEEP(rq->fs, stream_read, rq, before, position_of(s));
	request_data(rq, lines, count);
	if (has_lines(s))
		return;
	if (s->taken > RETAINED_BYTES_MAX)
		writer_free(&s->lines.out);
	stream_clear_lines(s);
}

static void waiter_reply(struct stream *s, struct waiter *w, int error)
{
	/* After this call, libfuse no longer runs the interrupt callback. */
	fuse_req_interrupt_func(w->rq->req, NULL, NULL);
	if (error)
		request_reply(w->rq, error);
	else
		stream_reply_lines(s, w->rq, w->size);
	free(w);
}

static void serve_all_later(struct streams *t)
{
	if (!t->signal_check_ns)
		t->signal_check_ns = clock_mono_ns() + SIGNAL_CHECK_MS * NS_PER_MS;
}

/* Returns whether a signal interrupts the blocked read. The kernel sends only one FUSE_INTERRUPT
 * per request, so after an ignored one the reader's signals are polled on a timer. */
static bool waiter_is_interrupted(struct streams *t, const struct waiter *w)
{
	if (w->interrupted || !w->misses_signals)
		return w->interrupted;
	serve_all_later(t);
	return t->checks_signals && interrupt_of(w->rq->pid) != INTERRUPT_IGNORED;
}

/* Answers each blocked read that has data, an error or a signal. */
static void answer_waiting(struct stream *s)
{
	struct waiter **at = &s->waiting;

	while (*at) {
		struct waiter *w = *at;
		bool ready = stream_refill(s);
		if (!ready && !waiter_is_interrupted(s->streams, w)) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		requests_unpark(w->rq->fs);
		waiter_reply(s, w, has_lines(s) ? 0 : s->error ? s->error : -EINTR);
	}
}

/* Returns whether a reader or poller is waiting while the stream still has history to scan. */
static bool has_waiter_and_backlog(const struct stream *s)
{
	return s->behind && !s->error && !has_lines(s) && (s->waiting || s->poll);
}

/* --- The event thread --- */

/* Serves a stream's blocked reads and its poller. Returns how many records its checks read. */
static uint64_t stream_serve(struct stream *s)
{
	struct fuse_pollhandle *due = NULL;

	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	if (s->waiting)
		answer_waiting(s);
	if (s->poll && stream_refill(s)) {
		due = s->poll;
		s->poll = NULL;
	}
	bool again = has_waiter_and_backlog(s);
	if (again && s->lacks_map) {
		serve_all_later(s->streams);
		again = false;
	}
	uint64_t reads = s->reader.reads;
	pthread_mutex_unlock(&s->lock);
	if (due) {
		fuse_lowlevel_notify_poll(due);
		fuse_pollhandle_destroy(due);
	}
	if (again)
		stream_schedule(s);
	return reads;
}

/* Serves the queued streams. Each user gets one turn per call, however many streams they have. */
static void streams_serve_queue(struct streams *t)
{
	uint64_t reads[TURN_USERS] = {0};

	pthread_mutex_lock(&t->lock);
	struct stream *s = t->queue;
	t->queue = NULL;
	t->events = 0;
	while (s) {
		struct stream *next = s->next_queued;
		s->queued = false;
		uint32_t uid = s->opener.uid;
		bool has_turn = uid == 0 || t->over || reads[uid % TURN_USERS] < TURN_READS;
		pthread_mutex_unlock(&t->lock);
		if (has_turn)
			reads[uid % TURN_USERS] += stream_serve(s);
		else
			stream_schedule(s);
		stream_unref(s);
		pthread_mutex_lock(&t->lock);
		s = next;
	}
	pthread_mutex_unlock(&t->lock);
}

/* Queues a stream that may have events at or after position *ctx. The caller holds t->lock. */
static void stream_matched(void *ctx, struct key_watcher *w)
{
	struct stream *s = (struct stream *)((char *)w - offsetof(struct stream, watcher));
	const struct rev *from = ctx;

	if (!s->found)
		s->from = *from;
	s->found = true;
	stream_enqueue(s);
}

/* Queues the streams that watch a changed key, and serves them every ANSWER_EVENTS events. */
static void on_event(void *ctx, const struct mvcc_event *e)
{
	struct streams *t = ctx;
	struct rev rev = e->rev;
	bool rename = e->type == MVCC_EVENT_RENAME;

	pthread_mutex_lock(&t->lock);
	watch_index_match(&t->watchers, e->key, stream_matched, &rev);
	if (rename)
		watch_index_match(&t->watchers, e->to, stream_matched, &rev);
	/* A rename takes two records in the history, and any other event one. */
	t->seen = (struct rev){rev.main, rev.sub + (rename ? 2u : 1u)};
	bool enough = ++t->events >= ANSWER_EVENTS;
	pthread_mutex_unlock(&t->lock);
	if (enough)
		streams_serve_queue(t);
}

/* The thread has missed compacted events, so each stream must scan the history itself. */
static void on_lost(void *ctx, uint64_t revision)
{
	struct streams *t = ctx;

	pthread_mutex_lock(&t->lock);
	struct rev from = t->seen;
	watch_index_each(&t->watchers, stream_matched, &from);
	t->seen = (struct rev){revision + 1, 0};
	pthread_mutex_unlock(&t->lock);
}

/* Serves the queued streams, or all streams if the store has failed or it is time to poll blocked
 * readers for signals. Returns how many ms the event thread may sleep, or -1 for no limit. */
static int on_idle(void *ctx)
{
	struct streams *t = ctx;

	t->checks_signals = t->signal_check_ns && clock_mono_ns() >= t->signal_check_ns;
	if (t->checks_signals)
		t->signal_check_ns = 0;
	pthread_mutex_lock(&t->lock);
	struct rev from = t->seen;
	bool fails = !t->over && (t->over = store_readable(t->store));
	if (fails || t->checks_signals)
		watch_index_each(&t->watchers, stream_matched, &from);
	pthread_mutex_unlock(&t->lock);
	streams_serve_queue(t);
	t->checks_signals = false;
	return t->signal_check_ns ? SIGNAL_CHECK_MS : -1;
}

/* --- Opening, reading and closing streams --- */

struct streams *streams_new(struct fs *fs, struct store *store, bool (*lacks_map)(struct fs *fs))
{
	struct streams *t = xcalloc(1, sizeof(*t));

	t->fs = fs;
	t->lacks_map = lacks_map;
	t->store = store;
	t->hub = store_watch(store);
	pthread_mutex_init(&t->lock, NULL);
	return t;
}

void streams_end(struct streams *t)
{
	if (!t)
		return;
	pthread_mutex_lock(&t->lock);
	struct event_thread *event_thread = t->event_thread;
	t->event_thread = NULL;
	t->over = -ESHUTDOWN;
	pthread_mutex_unlock(&t->lock);
	/* Without the event thread, this function must fail the remaining reads itself. */
	event_thread_end(event_thread);
	pthread_mutex_lock(&t->lock);
	struct rev from = t->seen;
	watch_index_each(&t->watchers, stream_matched, &from);
	pthread_mutex_unlock(&t->lock);
	streams_serve_queue(t);
}

void streams_free(struct streams *t)
{
	if (!t)
		return;
	ASSERT(t->count == 0 && !t->queue);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

struct tally {
	uint32_t uid;
	uint32_t count;
};

static void count_user_streams(void *ctx, struct key_watcher *w)
{
	struct tally *own = ctx;
	const struct stream *s = (struct stream *)((char *)w - offsetof(struct stream, watcher));

	own->count += s->opener.uid == own->uid;
}

/* Returns whether the user may open another stream. Counting the user's streams is slow, so the
 * first test assumes that all streams are theirs. The caller holds t->lock. */
static bool streams_have_capacity(struct streams *t, uint32_t uid)
{
	struct tally own = {.uid = uid};

	if (user_share_allows(uid, t->count, t->count, STREAMS_MAX, 1))
		return true;
	watch_index_each(&t->watchers, count_user_streams, &own);
	return user_share_allows(uid, own.count, t->count, STREAMS_MAX, 1);
}

/* Admits a new stream, and starts the event thread if needed. The caller holds t->lock. */
static int streams_admit(struct streams *t, uint32_t uid)
{
	const struct event_callbacks events = {
		.ctx = t, .event = on_event, .idle = on_idle, .lost = on_lost};

	if (t->over)
		return t->over;
	if (!streams_have_capacity(t, uid))
		return -ENFILE;
	return t->event_thread
		       ? 0
		       : event_thread_start(t->hub, "tally-watch", &events, &t->event_thread);
}

/* Registers the stream, so that the event thread matches new events to it. A stream that is
 * restored after a restart counts as root's (uid 0) to bypass the per-user limit. */
static int streams_add(struct streams *t, struct stream *s, enum stream_origin origin)
{
	pthread_mutex_lock(&t->lock);
	int error = streams_admit(t, origin == STREAM_RESTORED ? 0 : s->opener.uid);
	if (!error) {
		t->count++;
		watch_index_add(&t->watchers, &s->watcher);
	}
	pthread_mutex_unlock(&t->lock);
	return error;
}

/* Returns whether the reader may learn the name `key`. The watcher of a file already knows that
 * name, and needs only search permission. */
static bool stream_may_see(struct stream *s, struct span key, uint64_t rev)
{
	bool named = !s->watcher.below && span_equal(key, s->watcher.key);
	bool may = past_may_see_name(&s->reader, key, rev, named ? X_OK : R_OK);

	s->lines.paused = s->reader.reads >= TURN_READS; /* The user's turn is used up. */
	return may;
}

/* Filters an event by permissions. A removed name is checked against the permissions before the
 * event's revision, and a new name against those after it. A reader who may see only one name of a
 * rename gets a deletion or a creation. */
static bool stream_filter_event(void *ctx, struct mvcc_event *e)
{
	bool from = stream_may_see(ctx, e->key, e->rev.main - (e->type != MVCC_EVENT_PUT));

	if (e->type != MVCC_EVENT_RENAME)
		return from;
	bool to = stream_may_see(ctx, e->to, e->rev.main);
	if (from && !to) {
		e->type = MVCC_EVENT_DELETE;
	} else if (to && !from) {
		e->type = MVCC_EVENT_PUT;
		e->key = e->to;
	}
	return from || to;
}

/* Opens a stream for `key`, or with `below` for all keys under it. A zeroed `at` means now. */
int stream_open(struct streams *t, struct past_reader reader, struct span key, bool below,
		struct stream_position at, enum stream_origin origin, struct stream **out)
{
	uint32_t uid = reader.user.uid;
	struct stream *s = xcalloc(1, sizeof(*s));
	struct writer prefix = {0};

	writer_raw(&prefix, key.data, key.size);
	if (below && key.size)
		writer_u8(&prefix, '/');
	s->streams = t;
	s->refs = 1;
	pthread_mutex_init(&s->lock, NULL);
	s->behind = true;
	s->opener = reader.user;
	s->reader = reader;
	s->reader.user.groups = xcalloc(reader.user.groups_count + 1, sizeof(*reader.user.groups));
	/* Root (uid 0) needs no filter, and gets larger buffers. */
	s->lines = (struct watch_batch){.format = watch_format_line,
					.admit = uid ? stream_filter_event : NULL,
					.ctx = s,
					.bytes_soft = uid ? STREAM_USER_BYTES : STREAM_BYTES,
					.bytes_hard = uid ? STREAM_USER_BYTES : STREAM_BYTES_HARD};
	watch_begin(t->hub, &s->watch, span_of_writer(&prefix),
		    below ? WATCH_PREFIX : WATCH_EXACT_KEY, at.from.main);
	s->watch.next.sub = at.from.sub;
	s->skip = at.taken;
	writer_free(&prefix);
	s->watcher.key = (struct span){s->watch.key, key.size};
	s->watcher.below = below;
	int error = streams_add(t, s, origin);
	if (error) {
		stream_unref(s);
		return error;
	}
	/* Scan the history once now. If that finds nothing, the stream's position advances with the
	 * event thread from here on, so compaction can't overtake it. */
	pthread_mutex_lock(&s->lock);
	stream_refill(s);
	pthread_mutex_unlock(&s->lock);
	*out = s;
	return 0;
}

struct stream_position stream_tell(struct stream *s)
{
	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	stream_refill(s);
	const struct stream_position at = position_of(s);
	pthread_mutex_unlock(&s->lock);
	return at;
}

const struct acl_user *stream_user(const struct stream *s)
{
	return &s->opener;
}

void stream_close(struct stream *s)
{
	if (!s)
		return;
	pthread_mutex_lock(&s->streams->lock);
	watch_index_remove(&s->watcher);
	s->streams->count--;
	pthread_mutex_unlock(&s->streams->lock);
	stream_unref(s);
}

/* Handles FUSE_INTERRUPT. libfuse holds a lock of `req` here, so the event thread must reply. */
static void waiter_on_interrupt(fuse_req_t req, void *data)
{
	struct waiter *w = data;

	if (interrupt_of(fuse_req_ctx(req)->pid) == INTERRUPT_IGNORED)
		w->misses_signals = true;
	else
		w->interrupted = true;
	stream_schedule(w->stream);
}

static void waiter_park(struct stream *s, struct waiter *w)
{
	struct waiter **at = &s->waiting;

	/* The metrics record the read now, because waiting for events is not latency. */
	request_record_reply(w->rq, 0);
	w->rq->wait.no_signal_grace = true; /* Any caught signal interrupts the read. */
	while (*at)
		at = &(*at)->next;
	*at = w;
	requests_park(w->rq->fs);
	fuse_req_interrupt_func(w->rq->req, waiter_on_interrupt, w);
}

void stream_read(struct stream *s, struct request *rq, size_t size, bool wait)
{
	struct waiter *w = xcalloc(1, sizeof(*w));

	*w = (struct waiter){.rq = rq, .stream = s, .size = size};
	/* The reader may close the stream as soon as it has the reply. */
	atomic_fetch_add(&s->refs, 1);
	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	if (stream_refill(s))
		waiter_reply(s, w, has_lines(s) ? 0 : s->error);
	else if (wait)
		waiter_park(s, w);
	else
		waiter_reply(s, w, -EAGAIN);
	bool again = has_waiter_and_backlog(s);
	pthread_mutex_unlock(&s->lock);
	if (again)
		stream_schedule(s);
	stream_unref(s);
}

unsigned stream_poll(struct stream *s, struct fuse_pollhandle *handle)
{
	unsigned events = 0;

	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	if (handle) {
		if (s->poll)
			fuse_pollhandle_destroy(s->poll);
		s->poll = handle;
	}
	if (stream_refill(s))
		events = POLLIN | POLLRDNORM | (has_lines(s) ? 0 : POLLERR);
	bool again = has_waiter_and_backlog(s);
	pthread_mutex_unlock(&s->lock);
	if (again)
		stream_schedule(s);
	return events;
}
