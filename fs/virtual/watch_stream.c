#include "fs/virtual/watch_stream.h"

#include "fs/cache/event_thread.h"
#include "fs/fuse/interrupt.h"
#include "fs/virtual/history_access.h"
#include "fs/virtual/watch_index.h"
#include "store/state/user_share.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Batches that one look may take, so that a long search through the past holds nobody up: then the
 * thread goes on with it, in turn. */
#define LOOKS_MAX 16
/* Records that the permission checks of a user may read in one turn. The rest waits for the
 * next. */
#define TURN_READS 4096u
/* Users whose numbers are equal modulo this share their turns. */
#define TURN_USERS 61u
/* Events after which the thread answers whom it has found, though more are there. */
#define ANSWER_EVENTS 256u
/* A buffer that grew larger than this is not kept when it is empty. */
#define KEEP_BYTES 4096u

/* A read that waits. */
struct waiter {
	struct request *rq;
	struct stream *stream;
	size_t size;
	atomic_bool interrupted;
	struct waiter *next;
};

struct stream {
	struct watcher watcher; /* its key is that of `watch` */
	struct streams *streams;
	struct past_reader reader; /* who opened it */
	atomic_uint refs;

	/* under the lock of the streams */
	struct stream *next_queued;
	bool queued;
	bool found; /* something for it is there, not before `from` */
	struct rev from;

	pthread_mutex_t lock; /* over what follows */
	struct watch watch;
	bool behind; /* there may be something at its position; else the thread looks out for it */
	int error;   /* once and for all */
	struct watch_batch lines;
	size_t taken; /* of them */
	struct waiter *waiting;
	struct fuse_pollhandle *poll;
};

struct streams {
	struct store *store;
	struct watch_hub *hub;
	pthread_mutex_t lock; /* over what follows */
	struct watchers watchers;
	struct follow *follow; /* from the first stream on */
	struct stream *queue;  /* to be looked after by the thread; holds them */
	struct rev seen;       /* the thread has found all before this */
	uint32_t count;
	int over; /* the error for all, once there is one */
	uint32_t events;
};

static bool rev_less(struct rev a, struct rev b)
{
	return a.main < b.main || (a.main == b.main && a.sub < b.sub);
}

size_t stream_cut(const char *lines, size_t left, size_t size)
{
	/* The kernel splits a large read, and goes on waiting after a part that came back full. */
	if (size >= 4096)
		size--;
	if (left <= size)
		return left;
	const char *end = memrchr(lines, '\n', size);
	return end ? (size_t)(end - lines) + 1 : size;
}

static void put(struct stream *s)
{
	if (atomic_fetch_sub(&s->refs, 1) != 1)
		return;
	assert(!s->waiting);
	if (s->poll)
		fuse_pollhandle_destroy(s->poll);
	watch_end(&s->watch);
	past_reader_done(&s->reader);
	writer_free(&s->lines.out);
	pthread_mutex_destroy(&s->lock);
	free(s);
}

/* t->lock is held. */
static void enqueue(struct stream *s)
{
	struct streams *t = s->streams;

	if (s->queued)
		return;
	s->queued = true;
	atomic_fetch_add(&s->refs, 1);
	s->next_queued = t->queue;
	t->queue = s;
}

/* The thread is to look after it soon. */
static void hand_over(struct stream *s)
{
	struct streams *t = s->streams;

	pthread_mutex_lock(&t->lock);
	enqueue(s);
	follow_stir(t->follow);
	pthread_mutex_unlock(&t->lock);
}

/* --- with the stream's lock --- */

static bool has_lines(const struct stream *s)
{
	return s->taken < s->lines.out.size;
}

static void empty(struct stream *s)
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

/* Where it goes on: where it was, unless the thread knows that nothing is there up to what it
 * found, or has seen. */
static void catch_up(struct stream *s)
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
		empty(s);
		s->error = over;
	}
}

/* Has it lines, or an error? Bounded work: s->behind may be left. */
static bool look(struct stream *s)
{
	struct watch_hub *hub = s->streams->hub;

	catch_up(s);
	for (int i = 0;
	     i < LOOKS_MAX && s->behind && !s->error && !has_lines(s) && !s->lines.paused; i++) {
		s->behind = watch_ready(hub, &s->watch);
		empty(s);
		if (s->behind)
			s->error = watch_read(hub, &s->watch, &s->lines);
	}
	return has_lines(s) || s->error;
}

static void give(struct stream *s, struct request *rq, size_t size)
{
	const char *lines = (const char *)s->lines.out.data + s->taken;
	size_t count = stream_cut(lines, s->lines.out.size - s->taken, size);

	request_data(rq, lines, count);
	s->taken += count;
	if (has_lines(s))
		return;
	if (s->taken > KEEP_BYTES)
		writer_free(&s->lines.out);
	empty(s);
}

static void answer(struct stream *s, struct waiter *w, int error)
{
	/* From here on `interrupted` is not called any more. */
	fuse_req_interrupt_func(w->rq->req, NULL, NULL);
	if (error)
		request_error(w->rq, error);
	else
		give(s, w->rq, w->size);
	free(w);
}

/* Those who can be answered are; what is taken may make room for more. */
static void answer_waiting(struct stream *s)
{
	struct waiter **at = &s->waiting;

	while (*at) {
		struct waiter *w = *at;
		bool ready = look(s);
		if (!ready && !w->interrupted) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		answer(s, w, has_lines(s) ? 0 : s->error ? s->error : -EINTR);
	}
}

/* Somebody waits for what has not been found yet, though there is more to be looked through. */
static bool unfinished(const struct stream *s)
{
	return s->behind && !s->error && !has_lines(s) && (s->waiting || s->poll);
}

/* --- the thread --- */

/* Returns how many records it read for permission checks. */
static uint64_t look_after(struct stream *s)
{
	struct fuse_pollhandle *due = NULL;

	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	if (s->waiting)
		answer_waiting(s);
	if (s->poll && look(s)) {
		due = s->poll;
		s->poll = NULL;
	}
	bool again = unfinished(s);
	uint64_t reads = s->reader.reads;
	pthread_mutex_unlock(&s->lock);
	if (due) {
		fuse_lowlevel_notify_poll(due);
		fuse_pollhandle_destroy(due);
	}
	if (again)
		hand_over(s);
	return reads;
}

/* A user gets one turn in each call, however many streams the user has. */
static void look_after_queue(struct streams *t)
{
	uint64_t reads[TURN_USERS] = {0};

	pthread_mutex_lock(&t->lock);
	struct stream *s = t->queue;
	t->queue = NULL;
	t->events = 0;
	while (s) {
		struct stream *next = s->next_queued;
		s->queued = false;
		uint32_t uid = s->reader.user.uid;
		bool has_turn = uid == 0 || t->over || reads[uid % TURN_USERS] < TURN_READS;
		pthread_mutex_unlock(&t->lock);
		if (has_turn)
			reads[uid % TURN_USERS] += look_after(s);
		else
			hand_over(s);
		put(s);
		pthread_mutex_lock(&t->lock);
		s = next;
	}
	pthread_mutex_unlock(&t->lock);
}

static void found(void *ctx, struct watcher *w)
{
	struct stream *s = (struct stream *)((char *)w - offsetof(struct stream, watcher));
	const struct rev *from = ctx;

	if (!s->found)
		s->from = *from;
	s->found = true;
	enqueue(s);
}

static void on_event(void *ctx, const struct mvcc_event *e)
{
	struct streams *t = ctx;
	struct rev rev = e->rev;
	bool rename = e->type == MVCC_EVENT_RENAME;

	pthread_mutex_lock(&t->lock);
	watchers_match(&t->watchers, e->key, found, &rev);
	if (rename)
		watchers_match(&t->watchers, e->to, found, &rev);
	/* A rename takes two records. */
	t->seen = (struct rev){rev.main, rev.sub + (rename ? 2u : 1u)};
	bool enough = ++t->events >= ANSWER_EVENTS;
	pthread_mutex_unlock(&t->lock);
	if (enough)
		look_after_queue(t);
}

static void on_lost(void *ctx, uint64_t revision)
{
	struct streams *t = ctx;

	pthread_mutex_lock(&t->lock);
	struct rev from = t->seen;
	watchers_each(&t->watchers, found, &from);
	t->seen = (struct rev){revision + 1, 0};
	pthread_mutex_unlock(&t->lock);
}

static int on_idle(void *ctx)
{
	struct streams *t = ctx;

	pthread_mutex_lock(&t->lock);
	if (!t->over && store_readable(t->store)) {
		struct rev from = t->seen;
		t->over = store_readable(t->store);
		watchers_each(&t->watchers, found, &from);
	}
	pthread_mutex_unlock(&t->lock);
	look_after_queue(t);
	return -1;
}

/* --- */

struct streams *streams_new(struct store *store)
{
	struct streams *t = calloc(1, sizeof(*t));

	if (!t)
		abort();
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
	struct follow *follow = t->follow;
	t->follow = NULL;
	t->over = -ESHUTDOWN;
	pthread_mutex_unlock(&t->lock);
	/* It looks at no event any more: the rest is done here. */
	follow_end(follow);
	pthread_mutex_lock(&t->lock);
	struct rev from = t->seen;
	watchers_each(&t->watchers, found, &from);
	pthread_mutex_unlock(&t->lock);
	look_after_queue(t);
}

void streams_free(struct streams *t)
{
	if (!t)
		return;
	assert(t->count == 0 && !t->queue);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

struct tally {
	uint32_t uid;
	uint32_t count;
};

static void count_own(void *ctx, struct watcher *w)
{
	struct tally *own = ctx;
	const struct stream *s = (struct stream *)((char *)w - offsetof(struct stream, watcher));

	own->count += s->reader.user.uid == own->uid;
}

/* t->lock is held. Whose they are matters only once many are open. */
static bool has_room(struct streams *t, uint32_t uid)
{
	struct tally own = {.uid = uid};

	if (user_share_allows(uid, t->count, t->count, STREAMS_MAX, 1))
		return true;
	watchers_each(&t->watchers, count_own, &own);
	return user_share_allows(uid, own.count, t->count, STREAMS_MAX, 1);
}

/* t->lock is held. */
static int admit(struct streams *t, uint32_t uid)
{
	const struct follow_events events = {
		.ctx = t, .event = on_event, .idle = on_idle, .lost = on_lost};

	if (t->over)
		return t->over;
	if (!has_room(t, uid))
		return -ENFILE;
	return t->follow ? 0 : follow_start(t->hub, "tally-watch", &events, &t->follow);
}

/* From here on the thread finds what is for it; what was there before is found by its position. */
static int list(struct streams *t, struct stream *s)
{
	pthread_mutex_lock(&t->lock);
	int error = admit(t, s->reader.user.uid);
	if (!error) {
		t->count++;
		watchers_add(&t->watchers, &s->watcher);
	}
	pthread_mutex_unlock(&t->lock);
	return error;
}

/* Whoever watches a file knows its name, and only has to get to it. */
static bool knows(struct stream *s, struct span key, uint64_t rev)
{
	bool named = !s->watcher.below && span_equal(key, s->watcher.key);
	bool may = past_names(&s->reader, key, rev, named ? X_OK : R_OK);

	s->lines.paused = s->reader.reads >= TURN_READS;
	return may;
}

/* A name that goes belongs to the directory before the revision, and any other to that after it.
 * Whoever may know only one name of a rename is told of a deletion or a creation. */
static bool admits(void *ctx, struct mvcc_event *e)
{
	bool from = knows(ctx, e->key, e->rev.main - (e->type != MVCC_EVENT_PUT));

	if (e->type != MVCC_EVENT_RENAME)
		return from;
	bool to = knows(ctx, e->to, e->rev.main);
	if (from && !to) {
		e->type = MVCC_EVENT_DELETE;
	} else if (to && !from) {
		e->type = MVCC_EVENT_PUT;
		e->key = e->to;
	}
	return from || to;
}

int stream_open(const struct request *rq, struct span key, bool below, uint64_t rev,
		struct stream **out)
{
	struct streams *t = rq->fs->streams;
	struct stream *s = calloc(1, sizeof(*s));
	struct writer prefix = {0};

	if (!s)
		abort();
	writer_raw(&prefix, key.data, key.size);
	if (below && key.size)
		writer_u8(&prefix, '/');
	s->streams = t;
	s->refs = 1;
	pthread_mutex_init(&s->lock, NULL);
	s->behind = true;
	s->reader = past_reader_of(rq);
	s->lines =
		(struct watch_batch){.format = watch_format_line,
				     .admit = rq->uid ? admits : NULL,
				     .ctx = s,
				     .bytes_soft = rq->uid ? STREAM_USER_BYTES : STREAM_BYTES,
				     .bytes_hard = rq->uid ? STREAM_USER_BYTES : STREAM_BYTES_HARD};
	watch_begin(t->hub, &s->watch, (struct span){prefix.data, prefix.size}, below, rev);
	writer_free(&prefix);
	s->watcher.key = (struct span){s->watch.key, key.size};
	s->watcher.below = below;
	int error = list(t, s);
	if (error) {
		put(s);
		return error;
	}
	/* If nothing is there for it, it has no position that could be passed. */
	pthread_mutex_lock(&s->lock);
	look(s);
	pthread_mutex_unlock(&s->lock);
	*out = s;
	return 0;
}

void stream_close(struct stream *s)
{
	if (!s)
		return;
	pthread_mutex_lock(&s->streams->lock);
	watchers_remove(&s->watcher);
	s->streams->count--;
	pthread_mutex_unlock(&s->streams->lock);
	put(s);
}

/* libfuse calls it with a lock of `req` held, so the answer is the thread's to give. */
static void interrupted(fuse_req_t req, void *data)
{
	struct waiter *w = data;

	if (interrupt_of(fuse_req_ctx(req)->pid) == INTERRUPT_IGNORED)
		return;
	w->interrupted = true;
	hand_over(w->stream);
}

static void park(struct stream *s, struct waiter *w)
{
	struct waiter **at = &s->waiting;

	/* How long it waits tells nothing about how fast this is. */
	request_answers(w->rq, 0);
	while (*at)
		at = &(*at)->next;
	*at = w;
	fuse_req_interrupt_func(w->rq->req, interrupted, w);
}

void stream_read(struct stream *s, struct request *rq, size_t size, bool wait)
{
	struct waiter *w = calloc(1, sizeof(*w));

	if (!w)
		abort();
	*w = (struct waiter){.rq = rq, .stream = s, .size = size};
	/* Whoever is answered may close it before this is over. */
	atomic_fetch_add(&s->refs, 1);
	pthread_mutex_lock(&s->lock);
	begin_turn(s);
	if (look(s))
		answer(s, w, has_lines(s) ? 0 : s->error);
	else if (wait)
		park(s, w);
	else
		answer(s, w, -EAGAIN);
	bool again = unfinished(s);
	pthread_mutex_unlock(&s->lock);
	if (again)
		hand_over(s);
	put(s);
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
	if (look(s))
		events = POLLIN | POLLRDNORM | (has_lines(s) ? 0 : POLLERR);
	bool again = unfinished(s);
	pthread_mutex_unlock(&s->lock);
	if (again)
		hand_over(s);
	return events;
}
