/* events.c: translates the store's events on paths into the puts and deletes that etcd watchers
 * see. view.floor is the oldest readable revision. */
#include "ext/etcd/keys/events.h"

#include "base/alloc.h"
#include "base/numbers.h"
#include "store/command/definitions.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#define BATCH_RECORDS 1024u
/* Visiting a key or an event in the index costs about as much as reading this many records. */
#define RECORDS_PER_STEP 2u
#define INDEX_STEPS_MAX 16384u
/* Each event has a copy of its key. To bound the memory, so many bytes count as another step. */
#define KEY_BYTES_PER_STEP 128u

struct translation {
	const struct kv_space *space;
	struct writer events; /* An array of struct kv_event. The keys have only their size yet. */
	struct writer keys;   /* The keys of the events, concatenated. */
	int error;
};

static bool events_was_file(struct translation *t, struct span path, uint64_t revision)
{
	struct mvcc_entry entry = {0};
	if (!t->error && revision > t->space->view.floor && revision > 1)
		t->error = mvcc_view_find(&t->space->view, path, revision - 1, &entry);
	return entry.type == S_IFREG;
}

/* Returns true if the event concerns an editor's swap file. A deletion is judged by the deleted
 * file, unless that has been compacted. */
static bool events_is_hidden(struct translation *t, struct span path, const struct kv_event *e)
{
	struct mvcc_entry before = {0};
	if (t->error || !kv_is_swap_path(path))
		return false;
	if (e->deletes && e->stored.main > t->space->view.floor)
		t->error = mvcc_view_find(&t->space->view, path, e->stored.main - 1, &before);
	const struct rev stored = before.type ? before.stored : e->stored;
	int hidden = t->error ? t->error : kv_is_hidden(t->space, path, stored);
	t->error = MIN(hidden, 0);
	return hidden != 0;
}

/* Adds an etcd put if `path` is now a regular file (`type`), or a delete if it was one before.
 * `type` is 0 if the path is gone, and `old_type` is 0 if unknown. */
static void events_note(struct translation *t, struct span path, struct rev stored, uint32_t type,
			uint32_t old_type)
{
	char key[MVCC_KEY_MAX];
	const struct kv_event e = {.key.size = kv_key_below(t->space->root, path, key),
				   .stored = stored,
				   .deletes = !S_ISREG(type)};
	if (e.key.size == 0 || definitions_hide(t->space->view.m, path))
		return;
	if (e.deletes && !(old_type ? S_ISREG(old_type) : events_was_file(t, path, stored.main)))
		return;
	if (events_is_hidden(t, path, &e))
		return;
	writer_raw(&t->events, &e, sizeof(e));
	writer_raw(&t->keys, key, e.key.size);
}

/* Translates one store event. A rename becomes a delete, and a put at the next sub-revision. */
static void events_translate(void *ctx, const struct mvcc_event *e)
{
	if (e->type != MVCC_EVENT_RENAME) {
		events_note(ctx, e->key, e->rev, e->mode, e->deleted_type);
		return;
	}
	events_note(ctx, e->key, e->rev, 0, e->mode);
	events_note(ctx, e->to, (struct rev){e->rev.main, e->rev.sub + 1}, e->mode, 0);
}

static int events_by_time(const void *left, const void *right)
{
	const struct kv_event *a = left, *b = right;
	if (a->stored.main != b->stored.main)
		return a->stored.main < b->stored.main ? -1 : 1;
	if (a->deletes != b->deletes)
		return a->deletes ? -1 : 1;
	return (a->stored.sub > b->stored.sub) - (a->stored.sub < b->stored.sub);
}

static int events_by_key(const void *left, const void *right)
{
	return span_compare((*(struct kv_event *const *)left)->key,
			    (*(struct kv_event *const *)right)->key);
}

/* Points the events at their keys, sorts them by revision, drops those from b->end on, and builds
 * the index by key. */
static void batch_sort(struct kv_batch *b)
{
	const uint8_t *key = b->keys.data;
	b->by_key = xmalloc(b->count * sizeof(struct kv_event *));
	for (size_t i = 0; i < b->count; key += b->events[i++].key.size) {
		b->events[i].key.data = key;
		b->by_key[i] = &b->events[i];
	}
	qsort(b->events, b->count, sizeof(*b->events), events_by_time);
	b->count = BISECT(i, b->count, b->events[i].stored.main < b->end);
	qsort(b->by_key, b->count, sizeof(struct kv_event *), events_by_key);
	for (size_t i = 0; i < b->count; i++)
		b->by_key[i]->rank = i;
}

/* Makes the batch for the revisions in [from, end), and takes over the memory of `t`. */
static struct kv_batch batch_of(const struct translation *t, uint64_t from, uint64_t end)
{
	struct kv_batch b = {.from = from,
			     .end = end,
			     .events = (struct kv_event *)t->events.data,
			     .count = t->events.size / sizeof(struct kv_event),
			     .keys = t->keys};
	if (b.count > 0)
		batch_sort(&b);
	return b;
}

/* Reads the events of some whole revisions, from the revision `from` up to out->end (exclusive). */
int kv_batch_read(const struct kv_space *s, uint64_t from, struct kv_batch *out)
{
	struct translation t = {.space = s};
	struct rev next = {from, 0};
	const uint64_t newest = mvcc_revision(s->view.m);
	int error = 0;
	bool goes_on = true;
	/* One read stops at the end of LMDB, before the write buffer. etcd's clients expect both in
	 * one response, so read again after few events, and to finish a revision (next.sub > 0). */
	for (bool first = true; goes_on; first = false) {
		error = mvcc_view_events(&s->view, &next, BATCH_RECORDS, events_translate, &t);
		bool few = t.events.size < BATCH_RECORDS / 2 * sizeof(struct kv_event);
		goes_on = !error && !t.error &&
			  (next.sub > 0 || (first && few && next.main <= newest));
	}
	/* The revision at which a store was restored may have no records. */
	*out = batch_of(&t, from, next.main > from ? next.main : from + 1);
	return error ? error : t.error;
}

/* A scan at the revision before `from` also visits the paths that were created or deleted later. A
 * path with many changes lowers `end`, so earlier paths may have left events beyond it. */
bool kv_batch_read_range(const struct kv_space *s, struct kv_range range, uint64_t from,
			 uint64_t end, size_t *steps, struct kv_batch *out)
{
	struct translation t = {.space = s};
	struct writer after = {0};
	struct kv_scan scan;
	size_t taken = 0;
	int found = KV_SCAN_SKIPPED;
	if (range.end.size == 0) { /* A lookup would find only the spelling of one revision. */
		writer_raw(&after, range.key.data, range.key.size);
		writer_u8(&after, 0);
		range.end = span_of_writer(&after);
	}
	kv_scan_begin(&scan, s, &range, from - 1);
	while (++taken < MIN((end - from) / RECORDS_PER_STEP, INDEX_STEPS_MAX) && !t.error &&
	       (found = kv_scan_next(&scan)) > 0) {
		if (!scan.in_range)
			continue;
		const int count = mvcc_view_path_events(&s->view, scan.entry.path, from, &end,
							BATCH_RECORDS, events_translate, &t);
		if (count < 0)
			break;
		taken += (size_t)count * (1 + scan.key.size / KEY_BYTES_PER_STEP);
	}
	kv_scan_done(&scan);
	writer_free(&after);
	*steps += taken;
	*out = batch_of(&t, from, end);
	return found == KV_SCAN_OVER;
}

/* Returns the number of events whose key sorts before `key`. */
static size_t batch_count_below(const struct kv_batch *b, struct span key)
{
	return BISECT(i, b->count, span_compare(b->by_key[i]->key, key) < 0);
}

/* Finds the indexes [*first, *end) in b->by_key of the events whose keys are in `range`. */
void kv_batch_find(const struct kv_batch *b, const struct kv_range *range, size_t *first,
		   size_t *end)
{
	*first = batch_count_below(b, range->key);
	if (kv_range_is_open(range))
		*end = b->count;
	else if (range->end.size == 0) /* A single key. */
		*end = BISECT(i, b->count, span_compare(b->by_key[i]->key, range->key) <= 0);
	else
		*end = batch_count_below(b, range->end);
}

void kv_batch_done(struct kv_batch *b)
{
	free(b->events);
	free(b->by_key);
	writer_free(&b->keys);
	*b = (struct kv_batch){0};
}

/* Loads the pair that `e` replaced. *out is untouched if there was none, or it is compacted. */
int kv_event_previous(const struct kv_space *s, const struct kv_event *e, struct kv_pair *out)
{
	struct writer path = {0};
	struct mvcc_entry entry;
	if (e->stored.main <= s->view.floor)
		return 0;
	int error = kv_find(s, e->key, e->stored.main - 1, &path, &entry);
	if (!error && entry.type != 0)
		error = kv_pair_load(s, e->key, entry.stored, KV_WITH_VALUE, out);
	writer_free(&path);
	return error;
}
