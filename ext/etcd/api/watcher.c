/* Sends etcd watchers their events. A round is one pass over all watchers, which share the batches
 * of events that it reads from the store. An event's rank is its key's position in the batch's key
 * order, so a watcher's key range becomes a range of ranks. A watcher's `next` is its first unsent
 * revision, and view.floor is the oldest that can be read. */
#include "ext/etcd/api/watcher.h"

#include "base/alloc.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* In one round, a watcher gets whole revisions until they have this size, or are this many. A
 * watcher that lags by no more revisions counts as up to date. */
#define RESPONSE_BYTES (256u << 10)
#define RESPONSE_REVISIONS 1000u
/* etcd sends the past in responses of any size. A watcher that catches up gets this size, unless
 * the server is short of memory. */
#define CATCH_UP_BYTES (16u << 20)
/* A client can ask for large watch responses to be split into fragments. As in etcd, a fragment
 * stays below this size unless it has only one event. */
#define FRAGMENT_BYTES (2u << 20)
/* Encoded events are cached so that further watchers can reuse them. In one pass over the watchers,
 * the cache grows to at most this size. */
#define ENCODED_BYTES_MAX (16u << 20)
/* A response leaves this much of ETCD_RESPONSE_BYTES_MAX for its header and the watcher's id. */
#define HEAD_BYTES 128u
/* A new watcher that starts this many revisions back first tries the index. */
#define INDEX_REVISIONS_MIN 32u
/* After visiting this many keys and events in the index, a round lets other calls run. */
#define ROUND_INDEX_STEPS 65536u

/* Returns in *out the batch of events that contains `revision`, reading it from the store if
 * needed. *out is NULL if the batch must wait for the next round, as when all slots are in use. */
static int round_batch(struct watch_round *r, uint64_t revision, struct watch_round_batch **out)
{
	struct watch_round_batch *b = r->batches;
	while (b < r->batches + r->batches_count &&
	       (revision < b->batch.from || revision >= b->batch.end))
		b++;
	*out = b < r->batches + WATCH_ROUND_BATCHES ? b : NULL;
	if (!*out || b < r->batches + r->batches_count)
		return 0;
	int error = kv_batch_read(&r->space, revision, &b->batch);
	/* If permissions changed during the round, the next round must check them first. */
	if (error || guard_view(r->service)->version != r->auth_version) {
		kv_batch_done(&b->batch);
		*out = NULL;
		return error;
	}
	b->encoded = xcalloc(b->batch.count + 1, sizeof(*b->encoded));
	r->batches_count++;
	return 0;
}

static void round_batch_done(struct watch_round_batch *b)
{
	for (size_t i = 0; i < b->batch.count; i++) {
		writer_free(&b->encoded[i][false]); /* The second index is prev_kv. */
		writer_free(&b->encoded[i][true]);
	}
	free(b->encoded);
	kv_batch_done(&b->batch);
}

static bool range_serves(const struct watch_round_range *slot, const struct etcd_watcher *w)
{
	return (slot->wide || (w->next >= slot->b.batch.from && w->next < slot->b.batch.end)) &&
	       span_equal(w->range.key, span_of_writer(&slot->key)) &&
	       span_equal(w->range.end, span_of_writer(&slot->end));
}

static struct watch_round_range *round_read_range(struct watch_round *r,
						  const struct etcd_watcher *w)
{
	struct watch_round_range *slot = &r->ranges[r->ranges_count++ % WATCH_ROUND_RANGES];
	round_batch_done(&slot->b);
	slot->wide = !kv_batch_read_range(&r->space, w->range, w->next, r->revision + 1,
					  &r->index_steps, &slot->b.batch);
	slot->b.encoded = xcalloc(slot->b.batch.count + 1, sizeof(*slot->b.encoded));
	writer_set(&slot->key, w->range.key.data, w->range.key.size);
	writer_set(&slot->end, w->range.end.data, w->range.end.size);
	return slot;
}

/* Returns a batch from the index with the watcher's next events, or NULL if it must wait for the
 * next round. Otherwise each watcher that reconnects would read the changes of all other keys. */
static struct watch_round_batch *round_range_batch(struct watch_round *r, struct etcd_watcher *w)
{
	struct watch_round_range *slot = r->ranges;
	while (slot < r->ranges + WATCH_ROUND_RANGES && !range_serves(slot, w))
		slot++;
	if (slot == r->ranges + WATCH_ROUND_RANGES)
		slot = r->index_steps < ROUND_INDEX_STEPS ? round_read_range(r, w) : NULL;
	/* If permissions changed during the round, the next round must check them first. */
	if (!slot || guard_view(r->service)->version != r->auth_version)
		return NULL;
	w->wide = slot->wide;
	return w->wide ? NULL : &slot->b;
}

/* *head is the next revision of the up-to-date watchers. Its batch is read first, so that lagging
 * watchers cannot use up the slots. *head advances past it, or after an error to the end. */
void watch_round_begin(struct watch_round *r, struct etcd_service *service, uint64_t *head)
{
	struct watch_round_batch *b;
	*r = (struct watch_round){.space.root = service->root,
				  .service = service,
				  .auth_version = guard_view(service)->version};
	mvcc_view_open(store_mvcc(service->store), &r->space.view);
	r->revision = mvcc_revision(r->space.view.m);
	if (*head <= r->revision)
		*head = round_batch(r, *head, &b) == 0 && b ? b->batch.end : r->revision + 1;
}

void watch_round_end(struct watch_round *r)
{
	for (struct watch_round_batch *b = r->batches; b < r->batches + r->batches_count; b++)
		round_batch_done(b);
	for (size_t i = 0; i < WATCH_ROUND_RANGES; i++) {
		round_batch_done(&r->ranges[i].b);
		writer_free(&r->ranges[i].key);
		writer_free(&r->ranges[i].end);
	}
	writer_free(&r->response);
	writer_free(&r->cuts);
	mvcc_view_close(&r->space.view);
}

/* Appends an encoded response. In protobuf, the concatenation of messages is their union. */
static void round_append(struct writer *out, const Etcd__WatchResponse *response)
{
	size_t size = protobuf_c_message_get_packed_size(&response->base);
	protobuf_c_message_pack(&response->base, writer_reserve(out, size));
}

/* Appends a WatchResponse with only this event and, if `prev_kv`, the key's previous value. */
static int round_encode(struct watch_round *r, const struct kv_event *e, bool prev_kv,
			struct writer *out)
{
	struct kv_pair pair = {.key = e->key, .mod_revision = e->stored.main}, previous = {0};
	int error =
		e->deletes ? 0 : kv_pair_load(&r->space, e->key, e->stored, KV_WITH_VALUE, &pair);
	if (!error && prev_kv)
		error = kv_event_previous(&r->space, e, &previous);
	Etcd__KeyValue kv = etcd_key_value(&pair), previous_kv = etcd_key_value(&previous);
	Etcd__Event event = ETCD__EVENT__INIT, *events[] = {&event};
	Etcd__WatchResponse response = ETCD__WATCH_RESPONSE__INIT;
	event.type = e->deletes ? ETCD__EVENT__EVENT_TYPE__DELETE : ETCD__EVENT__EVENT_TYPE__PUT;
	event.kv = &kv;
	event.prev_kv = previous.memory ? &previous_kv : NULL;
	response.events = events;
	response.n_events = 1;
	if (!error)
		round_append(out, &response);
	kv_pair_done(&pair);
	kv_pair_done(&previous);
	return error;
}

/* Appends an event to r->response, and caches its encoding for other watchers if memory allows. */
static int round_add_event(struct watch_round *r, struct watch_round_batch *b, size_t index,
			   bool prev_kv)
{
	struct writer *encoded = &b->encoded[index][prev_kv];
	int error = 0;
	if (encoded->size == 0) {
		bool caches = r->encoded_bytes < ENCODED_BYTES_MAX;
		error = round_encode(r, &b->batch.events[index], prev_kv,
				     caches ? encoded : &r->response);
		r->encoded_bytes += encoded->capacity;
	}
	writer_raw(&r->response, encoded->data, encoded->size);
	return !error && r->response.size > ETCD_RESPONSE_BYTES_MAX - HEAD_BYTES ? -EMSGSIZE
										 : error;
}

/* Returns true if an event is news for a watcher whose range has these ranks in the batch. */
static bool watcher_wants(const struct etcd_watcher *w, const struct kv_event *e, size_t first_rank,
			  size_t end_rank)
{
	return e->rank >= first_rank && e->rank < end_rank && e->stored.main >= w->next &&
	       !(e->deletes ? w->no_deletions : w->no_puts);
}

/* A watcher's position among the events of a batch. */
struct cursor {
	struct watch_round_batch *b;
	size_t first_rank, end_rank; /* The ranks of the watcher's range in the batch. */
	size_t index;                /* The next event. */
	uint64_t last;               /* The revision of the last collected event. */
};

/* Collects a watcher's next events in r->response: one revision, then more while it is below
 * `bytes_max`. r->cuts gets the offsets for fragmenting it, and *end the first omitted revision. */
static int round_collect(struct watch_round *r, struct cursor *c, const struct etcd_watcher *w,
			 size_t bytes_max, uint64_t *end)
{
	size_t revisions = 0, fragment_start = 0;
	int error = 0;
	writer_clear(&r->response);
	writer_clear(&r->cuts);
	*end = c->b->batch.end;
	for (; c->first_rank < c->end_rank && c->index < c->b->batch.count && !error; c->index++) {
		const struct kv_event *e = &c->b->batch.events[c->index];
		size_t offset = r->response.size;
		if (!watcher_wants(w, e, c->first_rank, c->end_rank))
			continue;
		if (e->stored.main != c->last &&
		    (offset >= bytes_max || ++revisions > RESPONSE_REVISIONS)) {
			*end = e->stored.main;
			break;
		}
		c->last = e->stored.main;
		error = round_add_event(r, c->b, c->index, w->prev_kv);
		if (w->fragment && offset > fragment_start &&
		    r->response.size - fragment_start >= FRAGMENT_BYTES - HEAD_BYTES) {
			writer_u64(&r->cuts, offset);
			fragment_start = offset;
		}
	}
	return error;
}

/* Sends r->response, split at the offsets in r->cuts. Each fragment gets the header appended, which
 * protobuf merges with the events. All but the last are flagged as fragments. They are sent back to
 * back, because clients join only consecutive fragments. */
static void round_send(struct watch_round *r, struct etcd_call *call, int64_t id, uint64_t revision)
{
	Etcd__ResponseHeader header = etcd_header(call->service, revision);
	Etcd__WatchResponse head = ETCD__WATCH_RESPONSE__INIT;
	struct writer fragment = {0};
	size_t start = 0;
	head.header = &header;
	head.watch_id = id;
	head.fragment = true;
	for (struct reader cuts = reader_over(r->cuts.data, r->cuts.size);
	     reader_left(&cuts) > 0;) {
		size_t end = reader_u64(&cuts);
		writer_set(&fragment, r->response.data + start, end - start);
		round_append(&fragment, &head);
		etcd_call_send_packed(call, &etcd__watch_response__descriptor,
				      span_of_writer(&fragment));
		start = end;
	}
	writer_free(&fragment);
	head.fragment = false;
	round_append(&r->response, &head);
	etcd_call_send_packed(call, &etcd__watch_response__descriptor,
			      (struct span){r->response.data + start, r->response.size - start});
}

/* Sends a watcher that is up to date one response for each revision, as etcd does. The header has
 * that revision. The responses of a round still share one write to the socket. */
static int round_serve_current(struct watch_round *r, struct cursor *c, struct etcd_call *call,
			       struct etcd_watcher *w)
{
	for (size_t sent = 0; sent < RESPONSE_BYTES && w->next < c->b->batch.end;) {
		uint64_t end;
		int error = round_collect(r, c, w, 1, &end); /* A 1-byte limit: one revision. */
		if (error)
			return error;
		w->next = end;
		if (r->response.size > 0) {
			round_send(r, call, w->id, c->last);
			w->active = true;
		}
		sent += r->response.size;
	}
	return 0;
}

/* Sends a watcher that lags one response with many revisions. */
static int round_serve_lagging(struct watch_round *r, struct cursor *c, struct etcd_call *call,
			       struct etcd_watcher *w)
{
	bool large = w->catching_up && !etcd_memory_is_short(call->service);
	uint64_t end;
	int error = round_collect(r, c, w, large ? CATCH_UP_BYTES : RESPONSE_BYTES, &end);
	if (error)
		return error;
	/* As in etcd, the header has the present revision while the watcher catches up.
	 * Afterwards it has a revision up to which the watcher has all events. */
	uint64_t revision = w->catching_up ? MAX(r->revision, end - 1) : end - 1;
	w->next = end;
	w->catching_up &= end <= r->revision;
	if (r->response.size == 0)
		return 0;
	round_send(r, call, w->id, revision);
	w->active = true;
	return 0;
}

int watch_round_serve(struct watch_round *r, struct etcd_call *call, struct etcd_watcher *w)
{
	struct cursor c = {0};
	const bool lags = w->next + RESPONSE_REVISIONS <= r->revision;
	int error = w->next < r->space.view.floor ? -ENODATA : 0;
	const bool is_far =
		lags || (w->catching_up && w->next + INDEX_REVISIONS_MIN <= r->revision);
	w->wide &= is_far;
	if (is_far && !w->wide && w->next > MAX(r->space.view.floor, 1))
		c.b = round_range_batch(r, w);
	else if (!error)
		error = round_batch(r, w->next, &c.b);
	if (error || !c.b)
		return error;
	kv_batch_find(&c.b->batch, &w->range, &c.first_rank, &c.end_rank);
	if (w->catching_up || lags)
		return round_serve_lagging(r, &c, call, w);
	return round_serve_current(r, &c, call, w);
}

/* Advances w->next to the watcher's next event without sending it. Returns 1 if one was found. */
int watch_round_seek(struct watch_round *r, struct etcd_watcher *w)
{
	struct watch_round_batch *b;
	size_t first_rank, end_rank;
	int error = w->next < r->space.view.floor ? -ENODATA : round_batch(r, w->next, &b);
	if (error || !b)
		return error;
	kv_batch_find(&b->batch, &w->range, &first_rank, &end_rank);
	for (size_t i = 0; first_rank < end_rank && i < b->batch.count; i++) {
		if (watcher_wants(w, &b->batch.events[i], first_rank, end_rank)) {
			w->next = b->batch.events[i].stored.main;
			return 1;
		}
	}
	w->next = b->batch.end;
	return 0;
}
