/* query.c: runs an etcd range request in bounded steps. With a limit, it sorts and trims the keys
 * whenever it has twice as many as it needs, so memory depends on the limit and not on the range. A
 * "run" is a stretch of paths whose keys ascend. A "bookmark" passes the runs and the count to the
 * next page. *steps is the work that the caller still allows, and *r->budget the response's
 * remaining bytes. */
#include "ext/etcd/keys/query.h"

#include "base/alloc.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Reading a record counts as this many steps, and one more for each STEP_BYTES of its value. */
#define LOAD_STEPS 16u
#define STEP_BYTES 256u

static size_t item_bytes(const struct kv_item *item)
{
	return sizeof(*item) + item->pair.key.size + item->pair.value.size;
}

static void result_truncate(struct kv_result *r, size_t count)
{
	while (r->items_count > count) {
		*r->budget += item_bytes(&r->items[--r->items_count]);
		kv_pair_done(&r->items[r->items_count].pair);
	}
}

void kv_result_done(struct kv_result *r)
{
	result_truncate(r, 0);
	free(r->items);
	r->items = NULL;
}

/* Orders items as requested, with ties by key. With `sorts_page`, the page is picked by key. */
static int query_order(const void *left, const void *right, void *ctx)
{
	const struct kv_request *r = ctx;
	const struct kv_pair *a = &((const struct kv_item *)left)->pair;
	const struct kv_pair *b = &((const struct kv_item *)right)->pair;
	int order;
	if (r->sort == KV_BY_KEY || r->sorts_page)
		order = span_compare(a->key, b->key);
	else if (r->sort == KV_BY_VALUE)
		order = span_compare(a->value, b->value);
	else if (r->sort == KV_BY_VERSION)
		order = (a->version > b->version) - (a->version < b->version);
	else if (r->sort == KV_BY_CREATE)
		order = (a->create_revision > b->create_revision) -
			(a->create_revision < b->create_revision);
	else
		order = (a->mod_revision > b->mod_revision) - (a->mod_revision < b->mod_revision);
	return order == 0 ? span_compare(a->key, b->key) : r->descending ? -order : order;
}

/* Returns the number of items that are worth keeping during the scan. */
static uint64_t query_wanted(const struct kv_request *r)
{
	return r->limit == 0 ? UINT64_MAX : r->limit + r->sorts_page;
}

/* Sorts the items unless they are in order already, and drops those beyond the limit. */
static void query_trim(struct kv_query *q)
{
	struct kv_result *r = q->result;
	size_t sorted = 1;
	while (sorted < r->items_count &&
	       query_order(&r->items[sorted - 1], &r->items[sorted], &q->request) < 0)
		sorted++;
	if (sorted < r->items_count)
		qsort_r(r->items, r->items_count, sizeof(*r->items), query_order, &q->request);
	result_truncate(r, query_wanted(&q->request));
}

static bool query_within(uint64_t revision, int64_t least, int64_t most)
{
	return (least == 0 || (int64_t)revision >= least) &&
	       (most == 0 || (int64_t)revision <= most);
}

/* Counts an item that passes the revision filters. Returns true if it may also be within the
 * limit. */
static bool query_wants(struct kv_query *q, const struct kv_item *item)
{
	struct kv_request *r = &q->request;
	if (!query_within(item->pair.mod_revision, r->min_mod, r->max_mod) ||
	    !query_within(item->pair.create_revision, r->min_create, r->max_create))
		return false;
	q->matches++;
	return !q->trimmed || query_order(item, &q->result->items[query_wanted(r) - 1], r) < 0;
}

/* Adds an item to the result, and takes ownership of its memory. A borrowed key is copied. Returns
 * -EMSGSIZE if the item exceeds the memory that the response may still use (*r->budget). */
static int query_keep(struct kv_query *q, struct kv_item *item)
{
	struct kv_result *r = q->result;
	if (item_bytes(item) > *r->budget) {
		kv_pair_done(&item->pair);
		return -EMSGSIZE;
	}
	ARRAY_RESERVE(r->items, q->capacity, r->items_count + 1);
	if (!item->pair.memory) {
		item->pair.memory = xmalloc(item->pair.key.size);
		item->pair.key.data =
			memcpy(item->pair.memory, item->pair.key.data, item->pair.key.size);
	}
	*r->budget -= item_bytes(item);
	r->items[r->items_count++] = *item;
	if (r->items_count / 2 >= query_wanted(&q->request)) {
		query_trim(q);
		q->trimmed = true;
	}
	return 0;
}

static int query_load(struct kv_query *q, struct span key, bool with_value, struct kv_item *item,
		      size_t *steps)
{
	int error = kv_pair_load(q->scan.space, key, item->stored,
				 with_value ? KV_WITH_VALUE : KV_WITHOUT_VALUE, &item->pair);
	item->loaded = with_value || q->request.keys_only;
	*steps -= MIN(*steps, LOAD_STEPS + item->pair.value.size / STEP_BYTES);
	return error;
}

/* Counts a key, and keeps it if wanted. Its record is read now only for sorting or filtering. */
static int query_add(struct kv_query *q, struct span key, struct rev stored, size_t *steps)
{
	const struct kv_request *r = &q->request;
	struct kv_item item = {.pair.key = key, .stored = stored};
	bool needs_record =
		r->sort != KV_BY_KEY || r->min_mod || r->max_mod || r->min_create || r->max_create;
	q->result->count++;
	if (r->count_only)
		return 0;
	int error = needs_record ? query_load(q, key, r->sort == KV_BY_VALUE, &item, steps) : 0;
	if (!error && query_wants(q, &item))
		return query_keep(q, &item);
	free(item.pair.memory);
	return error;
}

/* Adds the keys of the range that the transaction has put before the request. */
static int query_add_puts(struct kv_query *q, size_t *steps)
{
	const struct kv_request *r = &q->request;
	int error = 0;
	for (uint32_t i = 0; r->txn && i < r->step && !error; i++) {
		const struct kv_step *s = &r->txn->steps[i];
		struct mvcc_entry entry;
		if (!s->runs || s->type != KV_PUT || !kv_range_has(&r->range, s->range.key))
			continue;
		writer_clear(&q->scan.path);
		error = kv_find(q->scan.space, s->range.key, r->revision + 1, &q->scan.path,
				&entry);
		if (!error && entry.type != 0)
			error = query_add(q, s->range.key, entry.stored, steps);
	}
	return error;
}

/* Returns true if an earlier step of the same transaction has put or deleted the key. */
static bool query_is_overwritten(const struct kv_request *r, struct span key, size_t *steps)
{
	*steps -= MIN(*steps, r->step / 8); /* Charge for searching the earlier steps. */
	return kv_txn_covers(r->txn, r->step, KV_PUT, key) ||
	       kv_txn_covers(r->txn, r->step, KV_DELETE, key);
}

/* Returns true if the request can be one of a series of pages. */
static bool query_is_pageable(const struct kv_request *r)
{
	return r->limit > 0 && r->range.end.size > 0 && r->range.end.size <= MVCC_KEY_MAX &&
	       r->sort == KV_BY_KEY && !r->descending && !r->count_only && !r->txn &&
	       !(r->min_mod || r->max_mod || r->min_create || r->max_create);
}

/* Notes where the scan of a first page begins a new run. With too many runs, the page leaves no
 * bookmark. */
static void query_note_run(struct kv_query *q)
{
	struct kv_bookmark *b = &q->bookmark;
	if (span_compare(q->scan.key, span_of_writer(&b->last)) <= 0)
		writer_bytes(&b->runs, q->scan.entry.path.data, q->scan.entry.path.size);
	writer_set(&b->last, q->scan.key.data, q->scan.key.size);
	if (b->runs.size > KV_BOOKMARK_RUNS_BYTES_MAX)
		q->request.bookmarks = NULL;
}

/* If the scan's key lies beyond the page, so does the rest of its run. The scan then continues with
 * the next run. Returns false if there is none. */
static bool query_skip_run(struct kv_query *q)
{
	if (!q->trimmed ||
	    span_compare(q->scan.key, q->result->items[query_wanted(&q->request) - 1].pair.key) <=
		    0)
		return true;
	while (reader_left(&q->runs_left) > 0) {
		const struct span first = reader_bytes(&q->runs_left, MVCC_KEY_MAX);
		if (span_compare(first, q->scan.entry.path) > 0) {
			mvcc_walk_seek(&q->scan.walk, first);
			return true;
		}
	}
	return false;
}

/* For a page that is not the last, sets the total count and saves a bookmark for the next page. */
static void query_end_page(struct kv_query *q)
{
	struct kv_bookmark *b = &q->bookmark;
	struct kv_result *r = q->result;
	const struct span last = r->items[r->items_count - 1].pair.key, end = q->request.range.end;
	r->count = MAX(r->count, q->known_count);
	b->revision = q->request.revision;
	b->count = r->count - r->items_count;
	writer_set(&b->last, last.data, last.size);
	writer_set(&b->end, end.data, end.size);
	kv_bookmarks_add(q->request.bookmarks, b);
}

/* Takes one step of the scan. After the last key, it sorts and trims the result. */
static int query_scan(struct kv_query *q, size_t *steps)
{
	struct kv_request *r = &q->request;
	int found = kv_scan_next(&q->scan);
	--*steps;
	if (found == KV_SCAN_KEY && r->bookmarks && q->known_count == 0) /* A first page. */
		query_note_run(q);
	else if (found == KV_SCAN_KEY && r->bookmarks && !query_skip_run(q))
		found = KV_SCAN_OVER;
	if (found == KV_SCAN_KEY && !(r->txn && query_is_overwritten(r, q->scan.key, steps)))
		return query_add(q, q->scan.key, q->scan.entry.stored, steps);
	if (found != KV_SCAN_OVER)
		return MIN(found, 0);
	int error = query_add_puts(q, steps);
	query_trim(q);
	if (r->sorts_page) { /* The page was picked by key. Now sort it as requested. */
		r->sorts_page = false;
		query_trim(q);
	}
	q->result->more = q->matches > q->result->items_count;
	if (r->bookmarks && q->result->more)
		query_end_page(q);
	q->scanned = true;
	return error;
}

/* Loads the record and value of a result that the scan has kept without them. */
static int query_complete(struct kv_query *q, struct kv_item *item, size_t *steps)
{
	struct kv_item whole = {.stored = item->stored};
	if (item->loaded)
		return 0;
	int error = query_load(q, item->pair.key, !q->request.keys_only, &whole, steps);
	if (!error && whole.pair.value.size > *q->result->budget)
		error = -EMSGSIZE;
	kv_pair_done(error ? &whole.pair : &item->pair);
	if (error)
		return error;
	*q->result->budget -= whole.pair.value.size;
	*item = whole;
	return 0;
}

void kv_query_begin(struct kv_query *q, const struct kv_space *s, const struct kv_request *request,
		    struct kv_result *result)
{
	q->request = *request;
	q->result = result;
	q->capacity = q->loaded = q->matches = 0;
	q->trimmed = q->scanned = false;
	q->bookmark = (struct kv_bookmark){0};
	q->known_count = 0;
	if (request->bookmarks && query_is_pageable(request))
		q->known_count = kv_bookmarks_take(request->bookmarks, &request->range,
						   request->revision, &q->bookmark);
	else
		q->request.bookmarks = NULL;
	q->runs_left = reader_over(q->bookmark.runs.data, q->bookmark.runs.size);
	kv_scan_begin(&q->scan, s, &request->range, request->revision);
}

/* Returns 0 when the result is complete, 1 if *steps ran out first, or a negative errno. */
int kv_query_run(struct kv_query *q, size_t *steps)
{
	int error = 0;
	while (!error && (!q->scanned || q->loaded < q->result->items_count)) {
		if (*steps == 0)
			return 1;
		error = q->scanned ? query_complete(q, &q->result->items[q->loaded++], steps)
				   : query_scan(q, steps);
	}
	return error;
}

void kv_query_done(struct kv_query *q)
{
	kv_scan_done(&q->scan);
	kv_bookmark_done(&q->bookmark);
}
