/* watcher.c: matches the events of a batch against watchers, and encodes their responses. */
#include "store/serve/etcd/watcher.h"

#include "base/alloc.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* A response takes whole revisions until it has this size. */
#define RESPONSE_BYTES (256u << 10)
/* Encoded events are cached so that further watchers can reuse them. In one pass over the watchers,
 * the cache grows to at most this size. */
#define ENCODED_BYTES_MAX (16u << 20)
/* A response leaves this much of ETCD_RESPONSE_BYTES_MAX for its header and the watcher's id. */
#define HEAD_BYTES 128u

/* Returns in *out the batch of events that contains this revision, and reads it from the store if
 * needed. *out is NULL if this pass over the watchers has read its limit of batches. */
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
	if (error) {
		kv_batch_done(&b->batch);
		return error;
	}
	b->encoded = xcalloc(b->batch.count + 1, sizeof(*b->encoded));
	r->batches_count++;
	return 0;
}

void watch_round_begin(struct watch_round *r, struct etcd_service *service, uint64_t *head)
{
	struct watch_round_batch *b;
	*r = (struct watch_round){.space.root = service->root};
	mvcc_view_open(store_mvcc(service->store), &r->space.view);
	r->revision = mvcc_revision(r->space.view.m);
	if (*head <= r->revision)
		*head = round_batch(r, *head, &b) == 0 ? b->batch.end : r->revision + 1;
}

void watch_round_end(struct watch_round *r)
{
	for (struct watch_round_batch *b = r->batches; b < r->batches + r->batches_count; b++) {
		for (size_t i = 0; i < b->batch.count; i++) {
			writer_free(&b->encoded[i][false]);
			writer_free(&b->encoded[i][true]);
		}
		free(b->encoded);
		kv_batch_done(&b->batch);
	}
	writer_free(&r->response);
	mvcc_view_close(&r->space.view);
}

/* Appends an encoded response. In protobuf, the concatenation of messages is their union. */
static void round_append(struct writer *out, const Etcd__WatchResponse *response)
{
	size_t size = protobuf_c_message_get_packed_size(&response->base);
	protobuf_c_message_pack(&response->base, writer_reserve(out, size));
}

/* Encodes a response that has nothing but this event. */
static int round_encode(struct watch_round *r, const struct kv_event *e, bool prev_kv,
			struct writer *out)
{
	struct kv_pair pair = {.key = e->key, .mod_revision = e->stored.main}, previous = {0};
	int error = e->deletes ? 0 : kv_pair_load(&r->space, e->key, e->stored, true, &pair);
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

static int round_add_event(struct watch_round *r, struct watch_round_batch *b, size_t index,
			   bool prev_kv)
{
	struct writer *encoded = &b->encoded[index][prev_kv];
	int error = 0;
	if (encoded->size == 0) {
		bool keeps = r->encoded_bytes < ENCODED_BYTES_MAX;
		error = round_encode(r, &b->batch.events[index], prev_kv,
				     keeps ? encoded : &r->response);
		r->encoded_bytes += encoded->capacity;
	}
	writer_raw(&r->response, encoded->data, encoded->size);
	return !error && r->response.size > ETCD_RESPONSE_BYTES_MAX - HEAD_BYTES ? -EMSGSIZE
										 : error;
}

/* Collects a watcher's events in r->response. *end gets the first revision that is left out. */
static int round_collect(struct watch_round *r, struct watch_round_batch *b,
			 const struct etcd_watcher *w, uint64_t *end)
{
	size_t first_rank, end_rank;
	uint64_t last = 0;
	int error = 0;
	kv_batch_find(&b->batch, &w->range, &first_rank, &end_rank);
	*end = b->batch.end;
	for (size_t i = 0; first_rank < end_rank && i < b->batch.count && !error; i++) {
		const struct kv_event *e = &b->batch.events[i];
		if (e->rank < first_rank || e->rank >= end_rank || e->stored.main < w->next ||
		    (e->deletes ? w->no_deletions : w->no_puts))
			continue;
		if (e->stored.main != last && r->response.size >= RESPONSE_BYTES) {
			*end = e->stored.main;
			break;
		}
		last = e->stored.main;
		error = round_add_event(r, b, i, w->prev_kv);
	}
	return error;
}

int watch_round_serve(struct watch_round *r, struct etcd_call *call, struct etcd_watcher *w)
{
	struct watch_round_batch *b;
	uint64_t end;
	writer_clear(&r->response);
	int error = w->next < r->space.view.floor ? -ENODATA : round_batch(r, w->next, &b);
	if (error || !b || (error = round_collect(r, b, w, &end)) < 0)
		return error;
	w->next = end;
	if (r->response.size == 0)
		return 0;
	/* The header has a revision up to which the watcher has all events. */
	Etcd__ResponseHeader header = etcd_header(call->service, end - 1);
	Etcd__WatchResponse head = ETCD__WATCH_RESPONSE__INIT;
	head.header = &header;
	head.watch_id = w->id;
	round_append(&r->response, &head);
	etcd_call_send_packed(call, &etcd__watch_response__descriptor,
			      (struct span){r->response.data, r->response.size});
	w->active = true;
	return 0;
}
