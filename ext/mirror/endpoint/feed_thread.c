/* Runs the feed, the server for mirrors (ext/mirror/feed), on a thread, and connects it to the
 * listener, the store and the clock. On a member, the thread also tells mirrors the members'
 * addresses, and records new mirrors in the replicated registry. */
#include "ext/mirror/endpoint/feed_thread.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/random.h"
#include "base/thread.h"
#include "ext/mirror/feed/feed.h"
#include "ext/mirror/fleet/roster.h"
#include "ext/mirror/follow/mirror.h"
#include "ext/mirror/endpoint/fleet_io.h"
#include "store/watch/watch.h"
#include "ext/mirror/endpoint/upstreams.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define INBOX_BYTES_MAX (8u << 20)
/* With this many open requests, the thread pauses after each turn. It then takes new requests in
 * batches, and is not woken for each one. */
#define BUSY_REQUESTS 64u
#define BUSY_PAUSE_NS NS_PER_MS
/* A mirror tells the mirrors below it that it is stale once it has not been current for this long.
 * Otherwise mirrors that follow each other in a circle would never turn to another upstream. */
#define MIRROR_STALE_NS INT64_C(20000000000)
/* A member checks this often whether the members have changed. */
#define MEMBERS_CHECK_NS INT64_C(250000000)
/* A member records new mirrors one by one, with this pause. So even a mirror that invents others
 * adds little to the log. After a failure, the pause is longer. */
#define RECORD_PAUSE_NS INT64_C(10000000)
#define RECORD_RETRY_NS NS_PER_S

struct feed_thread {
	struct store *store;
	struct listener *listener;
	struct feed *feed;
	struct watch_listener watcher;
	struct store_op barrier;
	int64_t members_due_ns; /* The time of the next look at the members. */
	/* The command that puts the mirror `recorded` into the registry. */
	struct store_op record;
	struct fleet_row recorded;
	pthread_t thread;
	bool runs;

	pthread_mutex_t lock; /* This mutex guards the fields below. */
	pthread_cond_t wake;
	struct writer inbox; /* For each message: its route and its bytes, each with a length. */
	bool barrier_runs;
	bool barrier_ended;
	bool registering;
	int64_t record_ns; /* The earliest time of the next record. */
	bool revised;      /* The store has a new revision. */
	bool watching;     /* A new revision must wake the thread. */
	bool stopping;
	uint32_t format; /* The format of the cluster when the mirrors were last registered. */
};

#define THREAD_OF(pointer, field)                                                                  \
	((struct feed_thread *)((char *)(pointer)-offsetof(struct feed_thread, field)))

static void on_revision(struct watch_listener *l)
{
	struct feed_thread *t = THREAD_OF(l, watcher);

	pthread_mutex_lock(&t->lock);
	t->revised = true;
	if (t->watching)
		pthread_cond_signal(&t->wake);
	pthread_mutex_unlock(&t->lock);
}

static void on_barrier_done(struct store_op *op)
{
	struct feed_thread *t = THREAD_OF(op, barrier);

	writer_free(&op->result.reply);
	pthread_mutex_lock(&t->lock);
	t->barrier_runs = false;
	t->barrier_ended = true;
	pthread_cond_signal(&t->wake);
	pthread_mutex_unlock(&t->lock);
}

/* Starts a read barrier for the feed. With `birth`, instead submits the command that gives the
 * cluster its random identifier (birth number), unless it has one. */
static void begin_barrier(void *ctx, bool birth)
{
	struct feed_thread *t = ctx;
	struct command c;

	pthread_mutex_lock(&t->lock);
	t->barrier_runs = true;
	pthread_mutex_unlock(&t->lock);
	t->barrier = (struct store_op){.done = on_barrier_done};
	/* The command acts as a barrier too: all earlier writes are applied before it. */
	if (birth) {
		label_command_birth(&c, random_nonzero());
		store_submit(t->store, &c, &t->barrier);
	} else {
		store_barrier(t->store, &t->barrier);
	}
	store_interrupt(t->store, &t->barrier, clock_mono_ns() + FEED_BARRIER_NS);
}

/* Tells the feed whether this node may serve mirrors, and on a mirror also how current it is. */
static void describe(void *ctx, struct feed_source *out)
{
	struct feed_thread *t = ctx;
	struct mirror *mirror = store_mirror(t->store);
	struct mirror_status m;

	out->is_mirror = mirror != NULL;
	if (mirror) {
		mirror_status(mirror, &m);
		out->status = m.may_feed ? FEED_OK : FEED_UNAVAILABLE;
		out->paths = m.paths;
		out->current_ns = m.current_ns;
		out->stale = m.cut_off || clock_mono_ns() - m.current_ns > MIRROR_STALE_NS;
	} else if (!store_complete(t->store) || store_readable(t->store) != 0) {
		out->status = FEED_UNAVAILABLE;
	} else {
		out->status = FEED_OK;
		out->keep_from = store_extra_history_end(t->store); /* Mirrors compact here. */
	}
}

static void send_reply(void *ctx, struct span route, struct span message)
{
	struct feed_thread *t = ctx;
	struct listener_route to = {.size = route.size};

	memcpy(to.bytes, route.data, route.size);
	listener_reply(t->listener, &to, message, (struct span){NULL, 0});
}

/* Records a mirror's request in the node's table of mirrors (the fleet). */
static void on_heard(void *ctx, const struct feed_request *r, const struct grant *g,
		     const struct exchange *x, enum feed_verdict verdict, int64_t now_ns)
{
	const bool refused = verdict == FEED_REFUSED_HISTORY;
	struct feed_thread *t = ctx;
	struct fleet *fleet = store_fleet(t->store);

	fleet_heard(fleet, &(struct fleet_contact){r, g, x->second_secret, refused, now_ns});
}

/* Records that the revisions in (after, last] skip `paths`, so their mirrors count as current. */
static void on_quiet(void *ctx, const struct mirror_paths *paths, uint64_t after, uint64_t last)
{
	struct feed_thread *t = ctx;

	fleet_note_quiet(store_fleet(t->store), paths, after, last);
}

static int compare_addresses(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Gives the feed the members' client addresses, sorted so that only a real change counts as one. */
static void announce_members(struct feed_thread *t, int64_t now_ns)
{
	char list[FEED_MEMBERS_BYTES] = "";
	struct upstreams u;

	t->members_due_ns = now_ns + MEMBERS_CHECK_NS;
	upstreams_collect(t->store, &u);
	qsort(u.addresses, u.count, sizeof(*u.addresses), compare_addresses);
	for (unsigned i = 0; i < u.count && i < STORE_UPSTREAMS_MAX; i++)
		snprintf(list + strlen(list), sizeof(list) - strlen(list), "%s%s", i ? "/" : "",
			 u.addresses[i]);
	feed_set_members(t->feed, list, now_ns);
}

/* Completes the registration of a mirror, and sets the earliest time for the next one. */
static void on_registration_done(struct store_op *op)
{
	struct feed_thread *t = THREAD_OF(op, record);
	/* A mirror for which the registry has no space is not tried again. */
	const bool settled = op->result.error == 0 || op->result.error == -ENOSPC;

	writer_free(&op->result.reply);
	if (settled)
		fleet_mark_seen(store_fleet(t->store), &t->recorded);
	pthread_mutex_lock(&t->lock);
	t->registering = false;
	t->record_ns = clock_mono_ns() + (settled ? RECORD_PAUSE_NS : RECORD_RETRY_NS);
	pthread_cond_signal(&t->wake);
	pthread_mutex_unlock(&t->lock);
}

/* Starts adding the mirror t->recorded to the registry. Returns false if it is there already. */
static bool begin_registration(struct feed_thread *t)
{
	struct writer bytes = {0}, page = {0};
	const struct registry_record wanted = roster_record(&t->recorded, &bytes);
	struct registry_record found;
	struct command c;
	const bool known = registry_find(store_mvcc(t->store), wanted.name, &page, &found) == 0 &&
			   found.expires_ns == 0 && span_equal(found.value, wanted.value);

	if (!known) {
		pthread_mutex_lock(&t->lock);
		t->registering = true;
		pthread_mutex_unlock(&t->lock);
		t->record = (struct store_op){.done = on_registration_done};
		registry_command(&c, &wanted);
		store_submit(t->store, &c, &t->record);
	}
	writer_free(&bytes);
	writer_free(&page);
	return !known;
}

/* Starts adding the next new mirror to the registry, one at a time and with pauses, to limit the
 * load on the log. Returns the time at which to call this function again. */
static int64_t register_next_mirror(struct feed_thread *t, int64_t now_ns)
{
	struct fleet *fleet = store_fleet(t->store);

	pthread_mutex_lock(&t->lock);
	const int64_t due_ns = t->registering ? now_ns + RECORD_PAUSE_NS : t->record_ns;
	pthread_mutex_unlock(&t->lock);
	if (due_ns > now_ns)
		return due_ns;
	/* A member of 0.9.0 may have removed the version from a record. */
	if (t->format != store_format(t->store))
		fleet_mark_all_unseen(fleet);
	t->format = store_format(t->store);
	while (fleet_find_unseen(fleet, now_ns, &t->recorded)) {
		if (begin_registration(t))
			return now_ns + RECORD_PAUSE_NS;
		fleet_mark_seen(fleet, &t->recorded);
	}
	return INT64_MAX;
}

static int64_t cpu_ns(void *ctx)
{
	(void)ctx;
	return clock_thread_ns();
}

/* Sleeps until there is work, swaps the inbox with the empty `messages`, and reports a finished
 * barrier to the feed. Returns false if the thread must exit. */
static bool await_work(struct feed_thread *t, int64_t until_ns, struct writer *messages)
{
	int timed_out = until_ns <= clock_mono_ns();

	pthread_mutex_lock(&t->lock);
	t->watching = feed_has_polls(t->feed); /* Only waiting mirrors need new revisions. */
	while (!timed_out && !t->stopping && t->inbox.size == 0 && !t->barrier_ended &&
	       !(t->watching && t->revised))
		timed_out = cond_wait_until(&t->wake, &t->lock, until_ns);
	const struct writer arrived = t->inbox;
	t->inbox = *messages;
	*messages = arrived;
	if (t->barrier_ended)
		feed_barrier_done(t->feed, t->barrier.result.error);
	t->barrier_ended = t->revised = t->watching = false;
	const bool keep_running = !t->stopping;
	pthread_mutex_unlock(&t->lock);
	return keep_running;
}

static void *feed_thread_run(void *ctx)
{
	struct feed_thread *t = ctx;
	const bool is_member = !store_mirror(t->store);
	struct writer messages = {0};

	for (int64_t until_ns = 0; await_work(t, until_ns, &messages);) {
		const int64_t now_ns = clock_mono_ns();
		for (struct reader r = reader_over(messages.data, messages.size);
		     reader_left(&r) > 0;) {
			const struct span route = reader_bytes(&r, LISTENER_ROUTE_MAX);
			if (!feed_receive(t->feed, route, reader_bytes(&r, INBOX_BYTES_MAX),
					  now_ns))
				store_count_refused(t->store, REFUSED_UNAUTHENTICATED);
		}
		writer_clear(&messages);
		if (is_member && now_ns >= t->members_due_ns)
			announce_members(t, now_ns);
		until_ns = feed_run(t->feed, now_ns);
		const int64_t record_ns = is_member ? register_next_mirror(t, now_ns) : INT64_MAX;
		until_ns = MIN(until_ns, record_ns);
		if (is_member && feed_open_requests(t->feed) > 0)
			until_ns = MIN(until_ns, t->members_due_ns);
		if (feed_open_requests(t->feed) >= BUSY_REQUESTS)
			nanosleep(&(struct timespec){.tv_nsec = BUSY_PAUSE_NS}, NULL);
	}
	/* Send the final member list: this member may be the only one that its mirrors know. */
	if (is_member) {
		announce_members(t, clock_mono_ns());
		feed_run(t->feed, clock_mono_ns());
	}
	writer_free(&messages);
	return NULL;
}

struct feed_thread *feed_thread_new(struct store *s, struct listener *l)
{
	struct feed_thread *t = xcalloc(1, sizeof(*t));

	t->store = s;
	t->listener = l;
	t->watcher.wake = on_revision;
	t->feed = feed_new(store_mvcc(s), store_settings(s)->keyring,
			   &(struct feed_ports){.ctx = t,
						.describe = describe,
						.reply = send_reply,
						.barrier = begin_barrier,
						.heard = on_heard,
						.quiet = on_quiet,
						.cpu_ns = cpu_ns});
	pthread_mutex_init(&t->lock, NULL);
	cond_init_monotonic(&t->wake);
	return t;
}

void feed_thread_add(struct feed_thread *t, const struct listener_route *route, struct span message)
{
	if (!t->runs) {
		if (thread_start(&t->thread, "feed", feed_thread_run, t) != 0)
			return;
		t->runs = true;
		watch_listen(store_watch(t->store), &t->watcher);
	}
	pthread_mutex_lock(&t->lock);
	if (t->inbox.size < INBOX_BYTES_MAX) {
		writer_bytes(&t->inbox, route->bytes, route->size);
		writer_bytes(&t->inbox, message.data, message.size);
	}
	pthread_cond_signal(&t->wake);
	pthread_mutex_unlock(&t->lock);
}

/* Stops the thread, and waits for its store operations, whose callbacks still use *t. */
static void end_thread(struct feed_thread *t)
{
	watch_unlisten(store_watch(t->store), &t->watcher);
	pthread_mutex_lock(&t->lock);
	t->stopping = true;
	pthread_cond_signal(&t->wake);
	pthread_mutex_unlock(&t->lock);
	pthread_join(t->thread, NULL);
	store_interrupt(t->store, &t->barrier, clock_mono_ns());
	store_interrupt(t->store, &t->record, clock_mono_ns());
	pthread_mutex_lock(&t->lock);
	while (t->barrier_runs || t->registering)
		pthread_cond_wait(&t->wake, &t->lock);
	pthread_mutex_unlock(&t->lock);
}

void feed_thread_free(struct feed_thread *t)
{
	if (!t)
		return;
	if (t->runs)
		end_thread(t);
	feed_free(t->feed);
	writer_free(&t->inbox);
	pthread_cond_destroy(&t->wake);
	pthread_mutex_destroy(&t->lock);
	free(t);
}
