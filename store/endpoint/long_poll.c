/* Serves WATCH requests as long polls: each waits until an event matches or its timeout expires.
 * The events come from the watch hub, which distributes the store's changes to all watchers. `ws`
 * is the set of all polls, and `w` is one. wake_pending asks for another long_polls_serve. */
#include "store/endpoint/long_poll.h"

#include "base/assertion.h"

#include <errno.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* The events of one revision are split over several responses only if they exceed this size. */
#define REVISION_BYTES_MAX (64u << 20)

/* Called by the watch hub after a change. Wakes the endpoint thread once, if any poll is open. */
static void long_polls_wake(struct watch_listener *l)
{
	struct long_polls *ws = (struct long_polls *)l;
	/* The write fails only on overflow, and then the eventfd is already readable. */
	if (atomic_load(&ws->count) > 0 && !atomic_exchange(&ws->wake_pending, true))
		eventfd_write(ws->wake_fd, 1);
}

void long_polls_open(struct long_polls *ws, struct watch_hub *hub, int wake_fd)
{
	*ws = (struct long_polls){.listener.wake = long_polls_wake,
				  .hub = hub,
				  .wake_fd = wake_fd,
				  .deadline_ns = INT64_MAX};
	watch_listen(hub, &ws->listener);
}

void long_polls_close(struct long_polls *ws)
{
	ASSERT(LIST_EMPTY(&ws->waiting));
	if (ws->hub)
		watch_unlisten(ws->hub, &ws->listener);
	ws->hub = NULL;
}

static void refuse_compacted_watch(struct long_polls *ws, uint64_t asked, struct answer *out)
{
	uint64_t oldest = watch_oldest(ws->hub);
	answer_refuse(
		out, -ENODATA,
		"the changes of revision %llu have been compacted: the oldest are those of %llu",
		(unsigned long long)asked, (unsigned long long)oldest);
	out->head.revision = oldest;
}

/* Starts a poll at event r->sub of revision r->rev. Returns false with a refusal in `out`. */
bool long_poll_begin(struct long_polls *ws, struct long_poll *w, const struct rpc_request *r,
		     int64_t now_ns, struct answer *out)
{
	bool prefix = r->flags & REQUEST_PREFIX;
	uint64_t wait_ms = r->wait_ms < LONG_POLL_WAIT_MS_MAX ? r->wait_ms : LONG_POLL_WAIT_MS_MAX;
	if (r->is_malformed || !(prefix ? prefix_valid(r->key) : command_key_valid(r->key))) {
		answer_refuse(out, -EINVAL, "%.*s: not a valid %s",
			      (int)(r->key.size < 200 ? r->key.size : 200),
			      r->key.data ? (const char *)r->key.data : "",
			      prefix ? "prefix" : "key");
		return false;
	}
	/* Refuse a new watch (wait_ms is 0) at a compacted revision even if the events are still in
	 * memory, so that all nodes give the same answer. A running watch may still read them.
	 * Revision 1 is the empty store, and has no events. */
	uint64_t first = r->rev == 1 ? 2 : r->rev;
	if (wait_ms == 0 && !r->has_sub && first > 0 && first < watch_oldest(ws->hub)) {
		refuse_compacted_watch(ws, first, out);
		return false;
	}
	/* Count this long poll as active before reading events. Otherwise an event that arrives in
	 * between might not wake the endpoint thread. */
	atomic_fetch_add(&ws->count, 1);
	*w = (struct long_poll){.deadline_ns = now_ns + (int64_t)wait_ms * 1000000};
	watch_begin(ws->hub, &w->watch, r->key, prefix ? WATCH_PREFIX : WATCH_EXACT_KEY, r->rev);
	w->watch.next.sub = r->sub;
	return true;
}

void long_poll_end(struct long_polls *ws, struct long_poll *w)
{
	watch_end(&w->watch);
	atomic_fetch_sub(&ws->count, 1);
}

/* Encodes a watch event for the response. The value is the new key of a rename, or empty. */
static void format_kv(struct writer *out, const struct mvcc_event *e)
{
	struct kv kv = {.key = e->key, .mod_revision = e->rev.main};
	if (e->type == MVCC_EVENT_DELETE)
		kv.flags = KV_DELETED;
	else if (e->type == MVCC_EVENT_RENAME)
		kv.flags = KV_RENAMED;
	void *room = kv_encode(out, &kv, (uint32_t)e->to.size);
	span_copy(room, e->to);
}

static void refuse_long_poll(struct long_polls *ws, struct long_poll *w, int error,
			     struct answer *out)
{
	if (error == -ENODATA)
		refuse_compacted_watch(ws, w->watch.next.main, out);
	else
		answer_refuse(out, error, "watch: %s", strerror(-error));
}

/* Reads the poll's new events into `out`. Returns true if that response should be sent now. */
bool long_poll_answer(struct long_polls *ws, struct long_poll *w, int64_t now_ns,
		      struct answer *out)
{
	answer_clear(out);
	struct watch_batch b = {.format = format_kv,
				.out = out->kvs,
				.bytes_soft = PROTOCOL_PAGE_BYTES,
				.bytes_hard = REVISION_BYTES_MAX};
	struct rev before = w->watch.next;
	int error = watch_read(ws->hub, &w->watch, &b);
	out->kvs = b.out;
	if (error) {
		refuse_long_poll(ws, w, error, out);
		return true;
	}
	out->head.revision = w->watch.next.main;
	out->head.next_sub = w->watch.next.sub;
	out->head.kvs_count = b.events;
	/* While a watch is still reading old revisions, respond with its new position even if no
	 * event matched. The client can then continue from that position on another node. */
	bool moved = before.main != w->watch.next.main || before.sub != w->watch.next.sub;
	return b.events > 0 || now_ns >= w->deadline_ns ||
	       (moved && watch_ready(ws->hub, &w->watch));
}

static void update_next_deadline(struct long_polls *ws, const struct long_poll *w)
{
	if (w->deadline_ns < ws->deadline_ns)
		ws->deadline_ns = w->deadline_ns;
}

void long_poll_wait(struct long_polls *ws, struct long_poll *w)
{
	LIST_INSERT_HEAD(&ws->waiting, w, link);
	update_next_deadline(ws, w);
	if (watch_ready(ws->hub, &w->watch))
		atomic_store(&ws->wake_pending, true);
}

void long_polls_serve(struct long_polls *ws, int64_t now_ns, struct answer *out,
		      void (*answered)(void *ctx, struct long_poll *w), void *ctx)
{
	struct long_poll *next;
	if (!atomic_exchange(&ws->wake_pending, false) && now_ns < ws->deadline_ns)
		return;
	ws->deadline_ns = INT64_MAX;
	for (struct long_poll *w = LIST_FIRST(&ws->waiting); w; w = next) {
		next = LIST_NEXT(w, link);
		if ((now_ns >= w->deadline_ns || watch_ready(ws->hub, &w->watch)) &&
		    long_poll_answer(ws, w, now_ns, out)) {
			LIST_REMOVE(w, link);
			answered(ctx, w);
			continue;
		}
		update_next_deadline(ws, w);
		if (watch_ready(ws->hub, &w->watch))
			atomic_store(&ws->wake_pending, true);
	}
}

void long_polls_stop(struct long_polls *ws, int error, const char *why, struct answer *out,
		     void (*answered)(void *ctx, struct long_poll *w), void *ctx)
{
	while (!LIST_EMPTY(&ws->waiting)) {
		struct long_poll *w = LIST_FIRST(&ws->waiting);
		LIST_REMOVE(w, link);
		answer_refuse(out, error, "%s", why);
		answered(ctx, w);
	}
}

int64_t long_polls_deadline_ns(const struct long_polls *ws)
{
	return atomic_load(&ws->wake_pending) ? 0 : ws->deadline_ns;
}
