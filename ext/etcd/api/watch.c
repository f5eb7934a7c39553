/* etcd's Watch service. A stream is one client call, with any number of watchers, each for one key
 * range. A round is one pass over all watchers that sends them their next events.
 *
 * After a write, the apply thread only posts a task (watches_run), which runs one round. A lock or
 * election call that waits for a key is a stream too, with one watcher and a `wake` callback. A
 * watcher's `next` is its first unsent revision. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/cut.h"
#include "ext/etcd/api/watcher.h"

#include "ext/etcd/keys/floor.h"
#include "store/watch/watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define STREAM_WATCHERS_MAX 16384u
/* All watchers of a node may take this much memory, which is enough for about 100,000. */
#define WATCHERS_BYTES_MAX (16u << 20)
#define PROGRESS_REQUESTS_MAX 64u
#define PROGRESS_INTERVAL_NS INT64_C(5000000000)
/* The id in a response that concerns no single watcher. */
#define NO_WATCHER (-1)

struct etcd_watches {
	struct watch_listener listener; /* This field is first, because its callback casts it. */
	struct etcd_task task;
	struct etcd_service *service;
	LIST_HEAD(, etcd_watch_stream) streams;
	_Atomic size_t bytes;  /* The memory of all watchers. The apply thread reads this too. */
	uint64_t head;         /* The next revision of the watchers that are up to date. */
	uint64_t auth_version; /* The auth_view.version at the last tick. */
	int64_t progress_ns;   /* The time of the next periodic progress notification. */
};

static struct etcd_watches *watches_of(const struct etcd_call *call)
{
	return ((struct etcd_shared *)call->service->methods)->watches;
}

static uint64_t watch_revision(const struct etcd_call *call)
{
	return mvcc_revision(store_mvcc(call->service->store));
}

static void watch_send(struct etcd_call *call, Etcd__WatchResponse *response, int64_t id,
		       uint64_t revision)
{
	Etcd__ResponseHeader header = etcd_header(call->service, revision);
	response->header = &header;
	response->watch_id = id;
	etcd_call_send(call, &response->base);
	response->header = NULL;
}

static void watch_send_progress(struct etcd_call *call, int64_t id, uint64_t revision)
{
	watch_send(call, &(Etcd__WatchResponse)ETCD__WATCH_RESPONSE__INIT, id, revision);
}

static size_t watcher_bytes(const struct kv_range *range)
{
	return sizeof(struct etcd_watcher) + range->key.size + range->end.size;
}

static void stream_remove(struct etcd_watch_stream *s, size_t index)
{
	watches_of(s->call)->bytes -= watcher_bytes(&s->watchers[index]->range);
	free(s->watchers[index]);
	s->watchers[index] = s->watchers[--s->count];
}

/* Returns the oldest revision at which a watch may start: after all compactions and cuts, and
 * etcd's Compact. A disk error is ignored, because the watch gets it when it reads its events. */
static uint64_t watch_oldest_revision(const struct etcd_call *call)
{
	struct mvcc *m = store_mvcc(call->service->store);
	uint64_t oldest = mvcc_whole_revision(m);
	kv_oldest_revision(m, call->service->root, &oldest);
	return oldest;
}

/* Cancels a watcher and tells the client why: 0 is its own request, -ENODATA is compaction. */
static void stream_cancel(struct etcd_watch_stream *s, size_t index, int error)
{
	Etcd__WatchResponse response = ETCD__WATCH_RESPONSE__INIT;
	response.canceled = true;
	if (error == -ENODATA)
		response.compact_revision = (int64_t)watch_oldest_revision(s->call);
	else if (error)
		response.cancel_reason =
			(char *)etcd_error_info(error == -EMSGSIZE ? ETCD_RESPONSE_TOO_LARGE
								   : ETCD_INTERNAL)
				->text;
	watch_send(s->call, &response, s->watchers[index]->id, watch_revision(s->call));
	stream_remove(s, index);
}

/* Returns etcd's exact cancel_reason text for an authorization error, or NULL for no error. */
static const char *watch_denial(enum etcd_error error)
{
	switch (error) {
	case ETCD_USER_EMPTY:
		return "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
	case ETCD_INVALID_TOKEN:
		return "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
	case ETCD_PERMISSION_DENIED:
		return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
	default:
		return error ? etcd_error_info(error)->text : NULL;
	}
}

/* After users or roles have changed, cancels the watchers that may no longer read their range. */
static void stream_check_rights(struct etcd_watch_stream *s, uint64_t auth_version)
{
	if (s->auth_version == auth_version)
		return;
	s->auth_version = auth_version;
	for (size_t i = s->count; i > 0; i--) {
		const struct etcd_watcher *w = s->watchers[i - 1];
		Etcd__WatchResponse response = ETCD__WATCH_RESPONSE__INIT;
		enum etcd_error error = guard_recheck(s->call, AUTH_READ, &w->range);
		if (!error)
			continue;
		response.canceled = true;
		response.cancel_reason = (char *)watch_denial(error);
		if (s->wake) /* A lock or election call. */
			etcd_call_finish(s->call, error);
		else
			watch_send(s->call, &response, w->id, watch_revision(s->call));
		stream_remove(s, i - 1);
	}
}

/* Answers pending progress requests with the revision that all of the stream's watchers have
 * reached, once that is at least s->progress_revision. As in etcd, requests are dropped while a
 * watcher starts at a future revision: its client would resume from the answer, which is too
 * early. */
static void stream_answer_progress(struct etcd_watch_stream *s)
{
	const uint64_t newest = watch_revision(s->call);
	uint64_t revision = newest;
	for (size_t i = 0; i < s->count && s->progress_requests > 0; i++) {
		revision = MIN(revision, s->watchers[i]->next - 1);
		if (s->watchers[i]->next > newest + 1)
			s->progress_requests = 0;
	}
	for (; revision >= s->progress_revision && s->progress_requests > 0; s->progress_requests--)
		watch_send_progress(s->call, NO_WATCHER, revision);
}

/* Sends a stream's watchers their events in turn. Returns true if one needs another round. A
 * congested stream does not: it resumes at s->turn once its client has read its output. */
static bool stream_serve(struct etcd_watch_stream *s, struct watch_round *round)
{
	bool lags = false;
	for (size_t left = s->count; left > 0 && s->count > 0; left--) {
		struct etcd_watcher *w = s->watchers[s->turn %= s->count];
		bool behind = w->next <= round->revision;
		if (behind && (etcd_call_closed(s->call) || etcd_call_congested(s->call)))
			return false;
		int error = behind ? watch_round_serve(round, s->call, w) : 0;
		/* Removing a watcher reorders the others, so another round follows. */
		lags |= error || w->next <= round->revision;
		if (behind)
			s->progress_revision = MAX(s->progress_revision, w->next - 1);
		if (error)
			stream_cancel(s, s->turn, error);
		else
			s->turn++;
	}
	stream_answer_progress(s);
	return lags;
}

/* Wakes a lock or election call (etcd_watch_once) if its range has changed. Returns true if it
 * needs another round. */
static bool stream_serve_waiter(struct etcd_watch_stream *s, struct watch_round *round)
{
	struct etcd_watcher *w = s->count > 0 ? s->watchers[0] : NULL;
	if (!w || w->next > round->revision || etcd_call_closed(s->call) ||
	    etcd_call_congested(s->call))
		return false;
	int found = watch_round_seek(round, w);
	if (found == 0)
		return w->next <= round->revision;
	s->woken_at = found > 0 ? w->next : 0; /* 0: the history is compacted or unreadable. */
	stream_remove(s, 0);
	etcd_call_yield(s->call, s->wake);
	return false;
}

/* Runs one round, and posts itself again while new revisions remain unread, or a watcher lags whose
 * client is still reading. */
static void watches_run(struct etcd_task *task)
{
	struct etcd_watches *all = (void *)((char *)task - offsetof(struct etcd_watches, task));
	bool readable = store_readable(all->service->store) == 0, lags = false;
	struct watch_round round;
	watch_round_begin(&round, all->service, &all->head);
	for (struct etcd_watch_stream *s = LIST_FIRST(&all->streams); s; s = LIST_NEXT(s, link)) {
		stream_check_rights(s, round.auth_version);
		if (readable)
			lags |= s->wake ? stream_serve_waiter(s, &round) : stream_serve(s, &round);
		else
			etcd_call_finish(s->call, ETCD_CORRUPT);
	}
	if (lags || all->head <= round.revision)
		etcd_post(all->service, task);
	watch_round_end(&round);
}

static void watches_wake(struct watch_listener *listener)
{
	struct etcd_watches *all = (struct etcd_watches *)listener;
	if (all->bytes > 0) /* There are watchers. */
		etcd_post(all->service, &all->task);
}

struct etcd_watches *etcd_watches_new(struct etcd_service *service)
{
	struct etcd_watches *all = xcalloc(1, sizeof(*all));
	all->listener.wake = watches_wake;
	all->task.run = watches_run;
	all->service = service;
	watch_listen(store_watch(service->store), &all->listener);
	return all;
}

void etcd_watches_free(struct etcd_watches *all)
{
	watch_unlisten(store_watch(all->service->store), &all->listener);
	free(all);
}

void etcd_watches_tick(struct etcd_watches *all, int64_t now_ns)
{
	/* A change of rights makes no revision, and so starts no round by itself. */
	if (all->auth_version != guard_view(all->service)->version) {
		all->auth_version = guard_view(all->service)->version;
		watches_wake(&all->listener);
	}
	if (now_ns < all->progress_ns)
		return;
	all->progress_ns = now_ns + PROGRESS_INTERVAL_NS;
	for (struct etcd_watch_stream *s = LIST_FIRST(&all->streams); s; s = LIST_NEXT(s, link)) {
		for (size_t i = 0; i < s->count; i++) {
			struct etcd_watcher *w = s->watchers[i];
			/* A watcher gets no progress notification while it is behind the store, or
			 * if it starts at a future revision. */
			bool current =
				w->next >= all->head && w->next <= watch_revision(s->call) + 1;
			if (w->progress_notify && !w->active && current &&
			    !etcd_call_congested(s->call))
				watch_send_progress(s->call, w->id, w->next - 1);
			w->active = false;
		}
	}
}

/* Returns the index of the watcher with this id, or s->count. */
static size_t stream_find(const struct etcd_watch_stream *s, int64_t id)
{
	size_t i = id > s->highest_id ? s->count : 0;
	while (i < s->count && s->watchers[i]->id != id)
		i++;
	return i;
}

/* Adds a watcher to the stream, with its own copy of the key range. */
static struct etcd_watcher *stream_add(struct etcd_watch_stream *s, const struct kv_range *range)
{
	struct etcd_watches *all = watches_of(s->call);
	struct etcd_watcher *w = xcalloc(1, watcher_bytes(range));
	s->watchers = xrealloc(s->watchers, (s->count + 1) * sizeof(struct etcd_watcher *));
	w->range = (struct kv_range){{w->keys, range->key.size},
				     {w->keys + range->key.size, range->end.size}};
	memcpy(w->keys, range->key.data, range->key.size);
	span_copy(w->keys + range->key.size, range->end);
	if (all->bytes == 0) /* Without watchers no rounds run, so `head` is stale. */
		all->head = watch_revision(s->call) + 1;
	all->bytes += watcher_bytes(range);
	return s->watchers[s->count++] = w;
}

/* Returns the reason why the stream can't take this watcher, or NULL. */
static const char *stream_refusal(const struct etcd_watch_stream *s, const struct kv_range *range,
				  int64_t id)
{
	if (range->end.size > 0 && !kv_range_is_open(range) &&
	    span_compare(range->key, range->end) >= 0)
		return "mvcc: watcher range is empty";
	if (id != 0 && stream_find(s, id) < s->count)
		return "mvcc: duplicate watch ID provided on the WatchStream";
	if (s->count == STREAM_WATCHERS_MAX ||
	    watches_of(s->call)->bytes + watcher_bytes(range) > WATCHERS_BYTES_MAX)
		return "tallyfs: too many watchers";
	return NULL;
}

static const char *watch_check_rights(struct etcd_call *call, const struct kv_range *range)
{
	struct auth_rights rights;
	enum etcd_error error = guard_identify(call, &rights);
	if (!error && !auth_allows(&rights, AUTH_READ, range))
		error = ETCD_PERMISSION_DENIED;
	return watch_denial(error);
}

/* Creates a watcher and confirms it. As in etcd, an empty key means "\0", the id 0 asks for an
 * unused id, and a refusal is sent as both created and canceled. */
static void watch_create(struct etcd_call *call)
{
	const Etcd__WatchCreateRequest *r =
		((const Etcd__WatchRequest *)call->request)->create_request;
	const struct kv_range range = {r->key.len ? etcd_span(r->key) : (struct span){"", 1},
				       etcd_span(r->range_end)};
	struct etcd_watch_stream *s = call->state;
	struct etcd_watches *all = watches_of(call);
	Etcd__WatchResponse response = ETCD__WATCH_RESPONSE__INIT;
	const char *refusal = r->start_revision < 0 ? etcd_error_info(ETCD_COMPACTED)->text
						    : watch_check_rights(call, &range);
	uint64_t revision = watch_revision(call);
	int64_t id = r->watch_id;
	response.created = true;
	if (!refusal)
		refusal = stream_refusal(s, &range, r->watch_id);
	if (refusal) {
		response.canceled = true;
		response.cancel_reason = (char *)refusal;
		watch_send(call, &response, NO_WATCHER, revision);
		return;
	}
	while (r->watch_id == 0 && stream_find(s, id = s->next_id++) < s->count)
		continue;
	struct etcd_watcher *w = stream_add(s, &range);
	w->id = id;
	s->highest_id = MAX(s->highest_id, id);
	w->next = r->start_revision == 0 ? revision + 1 : (uint64_t)r->start_revision;
	w->catching_up = w->next <= revision;
	w->fragment = r->fragment;
	w->prev_kv = r->prev_kv;
	w->progress_notify = r->progress_notify;
	for (size_t i = 0; i < r->n_filters; i++) {
		w->no_puts |= r->filters[i] == ETCD__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
		w->no_deletions |=
			r->filters[i] == ETCD__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
	}
	watch_send(call, &response, id, revision);
	/* Checked only here: a later Compact call deletes no events, so it cancels no watcher. */
	if (w->next <= revision && w->next < watch_oldest_revision(call))
		stream_cancel(s, s->count - 1, -ENODATA);
	/* A round visits all watchers, so a new one starts it only if it is behind. The revision is
	 * read again, because a write before stream_add may have found no watcher to wake. */
	else if (w->next <= watch_revision(call))
		etcd_post(call->service, &all->task);
}

/* Records a client's progress request. The answer will carry at least the current revision, so it
 * is never older than an earlier read on this node. */
static void watch_ask_progress(struct etcd_watch_stream *s)
{
	s->progress_revision = watch_revision(s->call);
	s->progress_requests = MIN(s->progress_requests + 1, PROGRESS_REQUESTS_MAX);
	stream_answer_progress(s);
}

/* Returns the call's stream. On first use, adds it to the list of streams that rounds serve. */
static struct etcd_watch_stream *stream_of(struct etcd_call *call)
{
	struct etcd_watch_stream *s = call->state;
	if (!s->call) {
		s->call = call;
		LIST_INSERT_HEAD(&watches_of(call)->streams, s, link);
	}
	return s;
}

/* Makes a lock or election call wait for the first event in `range` from the revision `from` on. */
void etcd_watch_once(struct etcd_call *call, const struct kv_range *range, uint64_t from,
		     void (*then)(struct etcd_call *call))
{
	struct etcd_watch_stream *s = stream_of(call);
	ASSERT(s->count == 0);
	s->wake = then;
	if (stream_refusal(s, range, 0)) {
		etcd_call_finish(call, ETCD_TOO_MANY_REQUESTS);
		return;
	}
	stream_add(s, range)->next = from;
	etcd_post(call->service, &watches_of(call)->task);
}

void etcd_watch_request(struct etcd_call *call)
{
	const Etcd__WatchRequest *r = (const void *)call->request;
	struct etcd_watch_stream *s = stream_of(call);
	if (r->request_union_case == ETCD__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
		if (store_complete(call->service->store) && !guard_wants_barrier(call))
			watch_create(call);
		else
			etcd_call_barrier(call, watch_create);
	} else if (r->request_union_case == ETCD__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST) {
		size_t index = stream_find(s, r->cancel_request->watch_id);
		if (index < s->count)
			stream_cancel(s, index, 0);
		stream_answer_progress(s);
	} else if (r->request_union_case == ETCD__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST) {
		watch_ask_progress(s);
	}
}

void etcd_watch_drained(struct etcd_call *call)
{
	if (watches_of(call)->bytes > 0) /* There are watchers, which can now continue. */
		etcd_post(call->service, &watches_of(call)->task);
}

void etcd_watch_release(struct etcd_call *call)
{
	struct etcd_watch_stream *s = call->state;
	if (!s->call)
		return;
	while (s->count > 0)
		stream_remove(s, s->count - 1);
	free(s->watchers);
	LIST_REMOVE(s, link);
}
