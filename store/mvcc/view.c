/* view.c: a view keeps the revisions from its `floor` on readable, by delaying compaction. A walk
 * iterates over a view's keys, copying them in batches so that it holds the lock only briefly. */
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/stat.h>

/* A walk copies only this many entries after a seek, because another seek often follows. */
#define STRIDE_MIN 4u
#define STRIDE_MAX 512u
/* The type of an entry whose file type only its record can tell. */
#define TYPE_UNKNOWN S_IFMT

/* The head of an entry in mvcc_walk.copied. The path follows. */
struct copied {
	struct rev stored;
	uint32_t type;
	uint32_t path_size;
};

void mvcc_view_open(struct mvcc *m, struct mvcc_view *v)
{
	ASSERT(!mvcc_is_writer(m));
	v->m = m;
	v->replacements = atomic_load(&m->replacements);
	pthread_mutex_lock(&m->committer.lock);
	v->floor = mvcc_whole_revision(m);
	LIST_INSERT_HEAD(&m->committer.views, v, link);
	pthread_mutex_unlock(&m->committer.lock);
}

void mvcc_view_close(struct mvcc_view *v)
{
	if (!v->m)
		return;
	pthread_mutex_lock(&v->m->committer.lock);
	LIST_REMOVE(v, link);
	if (v->floor < mvcc_whole_revision(v->m))
		pthread_cond_signal(&v->m->committer.wake); /* Compaction may be waiting. */
	pthread_mutex_unlock(&v->m->committer.lock);
	v->m = NULL;
}

bool views_block_compaction(const struct mvcc *m, uint64_t compact_rev)
{
	for (const struct mvcc_view *v = LIST_FIRST(&m->committer.views); v; v = LIST_NEXT(v, link))
		if (v->floor < compact_rev)
			return true;
	return false;
}

static bool view_is_replaced(const struct mvcc_view *v)
{
	return v->replacements != atomic_load(&v->m->replacements);
}

int mvcc_view_between_commands(const struct mvcc_view *v, void (*fn)(void *ctx), void *ctx)
{
	mvcc_lock_shared(v->m);
	const bool replaced = view_is_replaced(v);
	if (!replaced)
		fn(ctx);
	mvcc_unlock_shared(v->m);
	return replaced ? -ENODATA : 0;
}

int view_check(const struct mvcc_view *v, uint64_t revision)
{
	return revision < (view_is_replaced(v) ? mvcc_whole_revision(v->m) : v->floor) ? -ENODATA
										       : 0;
}

int mvcc_view_load(const struct mvcc_view *v, struct rev stored, struct record *out)
{
	int error = mvcc_load(v->m, stored, UINT64_MAX, out); /* No check for compaction. */
	if (!view_is_replaced(v))
		return error;
	/* A snapshot may have replaced the store. The new store may still have this old record, but
	 * no longer its content blocks. */
	if (!error)
		record_done(out);
	return mvcc_get_stored(v->m, stored, out);
}

/* Describes a key at a revision, with type 0 if it does not exist then. The index caches only the
 * newest file type, so an older version of a key whose type has changed gets TYPE_UNKNOWN. */
static struct copied view_describe(const struct index_node *n, uint64_t revision)
{
	struct index_view at;
	struct copied c = {.path_size = n->key_size};
	if (index_view_at(n, revision, &at)) {
		c.stored = mark_rev(at.mark);
		c.type = at.known || !(n->bits & NODE_RETYPED) ? at.type : TYPE_UNKNOWN;
	}
	return c;
}

/* Fills in *out, and reads the file type from the record if the index did not know it. */
static int view_fill_entry(const struct mvcc_view *v, const struct copied *c, struct span path,
			   struct mvcc_entry *out)
{
	*out = (struct mvcc_entry){path, c->type, c->stored};
	if (c->type != TYPE_UNKNOWN)
		return 0;
	struct record r = {0};
	int error = mvcc_view_load(v, c->stored, &r);
	out->type = r.mode & S_IFMT;
	record_done(&r);
	return error;
}

int mvcc_view_find(const struct mvcc_view *v, struct span path, uint64_t revision,
		   struct mvcc_entry *out)
{
	mvcc_lock_shared(v->m);
	int error = view_check(v, revision);
	const struct index_node *n = index_find(&v->m->index, path);
	const struct copied c = n ? view_describe(n, revision) : (struct copied){0};
	mvcc_unlock_shared(v->m);
	return error ? error : view_fill_entry(v, &c, path, out);
}

/* Appends the marks of `n` in [from, *end) to `out`, and lowers *end if there are too many. */
static void view_copy_marks(const struct index_node *n, uint64_t from, uint64_t *end,
			    uint32_t count_max, struct writer *out)
{
	struct mark one;
	size_t count;
	const struct mark *marks = index_marks(n, &one, &count);
	const size_t first = index_marks_until(marks, count, from - 1);
	if (count - first > count_max)
		*end = MIN(*end, marks[first + count_max].main);
	writer_raw(out, marks + first,
		   (index_marks_until(marks, count, *end - 1) - first) * sizeof(*marks));
}

int mvcc_view_path_events(const struct mvcc_view *v, struct span path, uint64_t from, uint64_t *end,
			  uint32_t count_max, void (*fn)(void *ctx, const struct mvcc_event *e),
			  void *ctx)
{
	struct writer copied = {0};
	struct copied c = {0};
	int calls = 0;
	mvcc_lock_shared(v->m);
	int error = view_check(v, from - 1);
	const struct index_node *n = index_find(&v->m->index, path);
	if (n) {
		c.type = n->bits & NODE_RETYPED ? TYPE_UNKNOWN : index_node_type(n);
		view_copy_marks(n, from, end, count_max, &copied);
	}
	mvcc_unlock_shared(v->m);
	const struct mark *marks = (const struct mark *)copied.data;
	for (size_t i = 0; !error && i < copied.size / sizeof(*marks); i++) {
		const bool deletes = marks[i].sub & MARK_TOMBSTONE;
		struct mvcc_entry entry;
		c.stored = mark_rev(marks[i]);
		if (marks[i].sub & MARK_TOUCH || (error = view_fill_entry(v, &c, path, &entry)))
			continue;
		fn(ctx, &(struct mvcc_event){.type = deletes ? MVCC_EVENT_DELETE : MVCC_EVENT_PUT,
					     .mode = deletes ? 0 : entry.type,
					     .deleted_type = deletes ? entry.type : 0,
					     .rev = c.stored,
					     .key = path});
		calls++;
	}
	writer_free(&copied);
	return error ? error : calls;
}

void mvcc_walk_seek(struct mvcc_walk *w, struct span path)
{
	writer_set(&w->from, path.data, path.size);
	w->offset = w->copied.size;
	w->stride = 0;
}

/* Copies the next batch of index entries, doubling the batch size each time up to STRIDE_MAX. */
static int walk_copy(struct mvcc_walk *w)
{
	struct mvcc *m = w->view->m;
	const struct index_node *n, *last = NULL;
	writer_clear(&w->copied);
	w->offset = 0;
	w->stride = MIN(MAX(2 * w->stride, STRIDE_MIN), STRIDE_MAX);
	mvcc_lock_shared(m);
	int error = view_check(w->view, w->revision);
	struct index_cursor c = index_seek(&m->index, span_of_writer(&w->from));
	for (uint32_t i = 0;
	     !error && i < w->stride && (n = index_skip_deleted(&m->index, &c, w->revision));
	     i++, index_next(&c)) {
		const struct copied head = view_describe(n, w->revision);
		uint8_t *to = writer_reserve(&w->copied, sizeof(head) + n->key_size);
		memcpy(to, &head, sizeof(head));
		memcpy(to + sizeof(head), n->key, n->key_size);
		last = n;
	}
	/* A path plus a zero byte is the smallest greater path. */
	if (last) {
		writer_set(&w->from, last->key, last->key_size);
		writer_u8(&w->from, 0);
	}
	mvcc_unlock_shared(m);
	return error;
}

/* Returns 1 for an entry, 0 at the end, or an error. A key with type 0 does not exist then. */
int mvcc_walk_next(struct mvcc_walk *w, struct mvcc_entry *out)
{
	struct copied head;
	int error = w->offset == w->copied.size ? walk_copy(w) : 0;
	if (error || w->copied.size == 0)
		return error;
	const uint8_t *at = w->copied.data + w->offset;
	memcpy(&head, at, sizeof(head));
	w->offset += sizeof(head) + head.path_size;
	ASSERT(w->offset <= w->copied.size);
	error = view_fill_entry(w->view, &head, (struct span){at + sizeof(head), head.path_size},
				out);
	return error ? error : 1;
}

void mvcc_walk_done(struct mvcc_walk *w)
{
	writer_free(&w->from);
	writer_free(&w->copied);
}
