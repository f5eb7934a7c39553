/* Turns stored records into watch events. Records are keyed by revision, so a scan of LMDB and then
 * of the write buffers yields the changes in order.
 *
 * A rename stores the old key's tombstone directly before the new key's record, with the same inode
 * number (plan.c). Unlinking a hard link gives a similar pair, but there the second key is
 * not newly created. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/internal.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdlib.h>

struct item {
	struct rev rev;
	struct record_outline record; /* The bytes of its key are in batch.text instead. */
	size_t key_offset;
};

/* How far back a batch may begin. From the "whole revision" on, nothing is compacted or cut. */
enum reach { REACH_WHOLE_REVISION, REACH_COMPACT_REVISION, REACH_ALL_RECORDS };

/* A batch of records that one call of mvcc_events turns into watch events. One extra record is
 * read, to learn whether the last revision in the batch is complete. */
struct batch {
	struct rev from;
	const struct mvcc_view *view; /* The view that is being read, or NULL. */
	enum reach reach;             /* It applies only without a view. */
	bool raw; /* True if each record becomes an event of its own (mvcc_records). */
	struct item *items;
	size_t count;
	size_t capacity;
	struct writer text;
	int error;
};

/* Appends a record. Returns 1 to stop the scan once the batch is full, or a negative errno. */
static int batch_add_record(void *ctx, struct rev rev, struct span bytes)
{
	struct batch *b = ctx;
	struct record_outline o;
	b->error = record_peek(bytes, &o);
	if (b->error)
		return b->error;
	ASSERT(b->count < b->capacity);
	b->items[b->count++] = (struct item){rev, o, b->text.size};
	b->items[b->count - 1].record.key.data = NULL;
	writer_raw(&b->text, o.key.data, o.key.size);
	return b->count == b->capacity;
}

/* Returns true if the write buffer starts at or before `from`, so LMDB need not be read. */
static bool begins_before(const struct buffer *buffer, struct rev from)
{
	return buffer && buffer->records_count > 0 && !rev_less(from, buffer->records[0].rev);
}

/* Appends the records of a write buffer (or NULL) from b->from on, until the batch is full. */
static void batch_add_buffered(struct batch *b, const struct buffer *buffer)
{
	if (!buffer)
		return;
	size_t at = BISECT(i, buffer->records_count, rev_less(buffer->records[i].rev, b->from));
	for (; at < buffer->records_count && b->count < b->capacity; at++)
		if (batch_add_record(b, buffer->records[at].rev, buffer->records[at].bytes))
			return;
}

/* Fills a batch of records for watch events, from either the write buffers or LMDB. LMDB holds only
 * whole revisions, so a batch may end where LMDB ends. The caller holds the store's lock, and this
 * function releases it. */
static int batch_fill_and_unlock(struct mvcc *m, struct batch *b)
{
	MDB_txn *txn = NULL;
	struct backend *backend = m->backend;
	int error = 0;
	if (begins_before(m->committing, b->from) || begins_before(m->active, b->from)) {
		batch_add_buffered(b, m->committing);
		if (b->count < b->capacity && !b->error)
			batch_add_buffered(b, m->active);
	} else {
		error = backend_begin(backend, &txn);
	}
	/* The requested events are older than the write buffers, so scan LMDB. If it has no record
	 * from that revision on, the caller retries from the first buffered revision. */
	if (!error && txn) {
		bool committing = m->committing && m->committing->records_count > 0;
		const struct buffer *first = committing ? m->committing : m->active;
		struct rev next = first->records_count > 0 ? first->records[0].rev : b->from;
		mvcc_unlock_shared(m);
		error = backend_scan_records(backend, txn, b->from, batch_add_record, b);
		backend_end(backend, txn);
		if (error == 0 && b->count == 0)
			b->from = next;
		return error < 0 ? error : 0;
	}
	mvcc_unlock_shared(m);
	return error ? error : b->error;
}

/* Returns true if compaction or a cut has removed history that the batch would need. */
static bool is_out_of_reach(const struct mvcc *m, const struct batch *b)
{
	if (b->view)
		return view_check(b->view, b->from.main) < 0;
	if (b->reach == REACH_WHOLE_REVISION)
		return b->from.main <= mvcc_whole_revision(m);
	return b->reach == REACH_COMPACT_REVISION && b->from.main <= m->state.compact_revision;
}

/* Reads records from b->from on. Returns -ENODATA if compacted, and -EAGAIN if none exist yet.
 * If LMDB has none, b->from moves up to the write buffers, and the loop reads again. */
static int batch_fill(struct mvcc *m, struct batch *b)
{
	struct rev asked;
	int error;
	do {
		asked = b->from;
		mvcc_lock_shared(m);
		if (is_out_of_reach(m, b))
			error = -ENODATA;
		else if (b->from.main > m->state.revision)
			error = -EAGAIN;
		else
			error = 0;
		if (error) {
			mvcc_unlock_shared(m);
			return error;
		}
		error = batch_fill_and_unlock(m, b);
	} while (!error && b->count == 0 && rev_less(asked, b->from));
	return error;
}

/* Returns how many records at the start of a batch of watch events form complete revisions. If one
 * revision fills the whole batch, returns all records but the last, which was read only to look
 * ahead. */
static size_t batch_complete_count(const struct batch *b)
{
	size_t count = b->count;
	if (count < b->capacity)
		return count;
	uint64_t last = b->items[count - 1].rev.main;
	while (count > 0 && b->items[count - 1].rev.main == last)
		count--;
	return count > 0 ? count : b->count - 1;
}

static bool creates_key(const struct item *at)
{
	return at->record.created_main == at->rev.main;
}

/* Returns true if two adjacent records delete a key and create another for the same inode. */
static bool is_rename(const struct item *gone, const struct item *put)
{
	return (gone->record.flags & RECORD_TOMBSTONE) &&
	       !(put->record.flags & (RECORD_TOMBSTONE | RECORD_TOUCH)) && creates_key(put) &&
	       gone->record.ino == put->record.ino && gone->rev.main == put->rev.main &&
	       gone->record.ino != 0;
}

static struct mvcc_event event_from_item(const struct batch *b, const struct item *at)
{
	struct mvcc_event e = {.rev = at->rev,
			       .ino = at->record.ino,
			       .outline = &at->record,
			       .key = writer_span(&b->text, at->key_offset, at->record.key.size)};

	e.type = at->record.flags & RECORD_TOMBSTONE ? MVCC_EVENT_DELETE : MVCC_EVENT_PUT;
	if (e.type == MVCC_EVENT_DELETE) {
		e.deleted_type = at->record.mode; /* A tombstone keeps only the file type. */
		return e;
	}
	e.mode = at->record.mode;
	e.created = creates_key(at);
	e.attributes = at->record.flags & RECORD_ATTRIBUTES;
	e.touch = at->record.flags & RECORD_TOUCH;
	return e;
}

/* Delivers the first `count` records as events, plus one more if the last begins a rename. Returns
 * the number consumed. Unless b->raw is set, a rename's two records become one event, and the root
 * and updates of a directory for a child (`touch`) are skipped. */
static size_t deliver_events(const struct batch *b, size_t count,
			     void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	size_t i = 0;
	while (i < count) {
		const struct item *at = &b->items[i++];
		struct mvcc_event e = event_from_item(b, at);
		if (!b->raw && (e.touch || at->record.key.size == 0))
			continue;
		if (!b->raw && i < b->count && is_rename(at, &b->items[i])) {
			e.type = MVCC_EVENT_RENAME;
			e.mode = b->items[i].record.mode;
			e.to = writer_span(&b->text, b->items[i].key_offset,
					   b->items[i].record.key.size);
			i++;
		}
		fn(ctx, &e);
	}
	return i;
}

/* Delivers one batch of events, and advances *from past them, possibly within a revision. */
static int read_events(struct mvcc *m, struct batch b, struct rev *from, uint32_t records_max,
		       void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	ASSERT(records_max > 0);
	const uint64_t newest = mvcc_revision(m);
	b.from = from->main > 0 ? *from : (struct rev){1, 0};
	b.capacity = (size_t)records_max + 1;
	b.items = xmalloc(b.capacity * sizeof *b.items);
	int error = batch_fill(m, &b);
	if (!error && b.count > 0) {
		size_t delivered = deliver_events(&b, batch_complete_count(&b), fn, ctx);
		ASSERT(delivered > 0);
		struct rev last = b.items[delivered - 1].rev;
		bool split = delivered < b.count && b.items[delivered].rev.main == last.main;
		if (split || (b.count == b.capacity && delivered == b.count))
			*from = (struct rev){last.main, last.sub + 1};
		else
			*from = (struct rev){last.main + 1, 0};
	}
	/* There are no more records: the previous batch ended exactly at the end of the last
	 * revision, or the latest revisions have none, as on a mirror (copy.h). */
	if (!error && b.count == 0 && from->main <= newest)
		*from = (struct rev){newest + 1, 0};
	free(b.items);
	writer_free(&b.text);
	return error == -EAGAIN ? 0 : error;
}

int mvcc_events(struct mvcc *m, struct rev *from, uint32_t records_max,
		void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	return read_events(m, (struct batch){0}, from, records_max, fn, ctx);
}

int mvcc_records(struct mvcc *m, struct rev *from, uint32_t records_max,
		 void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	return read_events(m, (struct batch){.raw = true}, from, records_max, fn, ctx);
}

int mvcc_view_events(const struct mvcc_view *v, struct rev *from, uint32_t records_max,
		     void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	return read_events(v->m, (struct batch){.view = v}, from, records_max, fn, ctx);
}

int mvcc_past_events(struct mvcc *m, struct rev *from, uint32_t records_max,
		     void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	const struct batch b = {.reach = REACH_COMPACT_REVISION};
	return read_events(m, b, from, records_max, fn, ctx);
}

int mvcc_stored_records(struct mvcc *m, struct rev *from, uint32_t records_max,
			void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	const struct batch b = {.reach = REACH_ALL_RECORDS, .raw = true};
	return read_events(m, b, from, records_max, fn, ctx);
}

static void note_first_revision(void *ctx, const struct mvcc_event *e)
{
	uint64_t *first = ctx;
	if (*first == 0)
		*first = e->rev.main;
}

int mvcc_next_stored(struct mvcc *m, uint64_t revision, uint64_t *out)
{
	const struct batch b = {.reach = REACH_COMPACT_REVISION, .raw = true};
	*out = 0;
	return read_events(m, b, &(struct rev){revision, 0}, 1, note_first_revision, out);
}
