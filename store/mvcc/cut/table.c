/* table.c: the replicated table of cuts. It is one metadata value, with little-endian integers:
 *
 *   u64  serial
 *   u64  the id of the last erasure
 *        a list of cuts, each:  bytes start, bytes end, u64 from, u64 until, u8 reason
 *        the revisions whose messages are erased (messages.h), unless there are none
 *
 * A list is valid if its ranges of keys are not empty, are sorted, and don't overlap. A cut
 * hides the keys in [start, end) at the revisions in [from, until). A key's "floor" is the end of
 * its cut. An "erasure" also removes the bytes from the LMDB file, and its id is a log index. */
#include "store/mvcc/cut/table.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define HEAD_BYTES 16u
#define BOUND_BYTES_MAX (MVCC_KEY_MAX + 1)

/* --- Lists --- */

void cut_encode(struct writer *w, const struct cut *c)
{
	writer_bytes(w, c->start.data, c->start.size);
	writer_bytes(w, c->end.data, c->end.size);
	writer_u64(w, c->from);
	writer_u64(w, c->until);
	writer_u8(w, c->reason);
}

bool cut_next(struct reader *r, struct cut *out)
{
	struct reader ahead = *r;
	if (reader_left(r) == 0 || (reader_u32(&ahead) == 0 && !ahead.failed))
		return false;
	out->start = reader_bytes(r, BOUND_BYTES_MAX);
	out->end = reader_bytes(r, BOUND_BYTES_MAX);
	out->from = reader_u64(r);
	out->until = reader_u64(r);
	out->reason = reader_u8(r);
	if (out->start.size == 0 || key_compare(out->start, out->end) >= 0 ||
	    out->from > out->until || out->reason < CUT_BUDGET || out->reason > CUT_ERASE)
		reader_fail(r);
	return !r->failed;
}

struct span cuts_without_messages(struct span list)
{
	struct reader r = reader_over(list.data, list.size);
	for (struct cut c; cut_next(&r, &c);)
		continue;
	return (struct span){list.data, r.failed ? list.size : list.size - reader_left(&r)};
}

uint64_t cuts_until(struct span cuts)
{
	struct reader r = reader_over(cuts.data, cuts.size);
	uint64_t until = 0;
	for (struct cut c; cut_next(&r, &c);)
		until = MAX(until, c.until);
	return until;
}

void cut_describe(const struct cut *c, char text[CUT_TEXT_BYTES])
{
	const char *start = c->start.data, *end = c->end.data;
	size_t shared = key_shared_bytes(c->start, c->end);
	const bool single = shared == c->start.size && c->end.size == shared + 1 && !end[shared];
	/* The range from "ab" to "ac" has the keys that begin with "ab". */
	if (shared < c->start.size && c->end.size == shared + 1 && end[shared] == start[shared] + 1)
		shared++;
	const size_t size = MIN(shared, CUT_TEXT_BYTES - 2);
	if (shared == 0) { /* A bare "*" would look like all paths. */
		snprintf(text, CUT_TEXT_BYTES, "%.*s ... %.*s", (int)MIN(c->start.size, 100), start,
			 (int)MIN(c->end.size, 100), end);
		return;
	}
	snprintf(text, CUT_TEXT_BYTES, "%.*s%s", (int)size, start,
		 single && size == shared ? "" : "*");
}

/* Fills t->items and t->messages from a list. Leaves out the cuts that end by `floor`. */
static bool parse_list(struct cuts *t, struct span list, uint64_t floor)
{
	struct reader r = reader_over(list.data, list.size);
	struct span last_end = {0};
	size_t capacity = 0;
	for (struct cut c; cut_next(&r, &c); last_end = c.end) {
		if (key_compare(c.start, last_end) < 0)
			return false;
		if (c.from == c.until || c.until <= floor)
			continue;
		ARRAY_RESERVE(t->items, capacity, t->count + 1);
		t->items[t->count++] = c;
		t->until = MAX(t->until, c.until);
	}
	const struct span messages = reader_raw(&r, reader_left(&r));
	if (r.failed || !messages_are_valid(messages))
		return false;
	t->messages = messages;
	return true;
}

static struct span table_list(const struct cuts *t)
{
	return t->value.size > HEAD_BYTES
		       ? writer_span(&t->value, HEAD_BYTES, t->value.size - HEAD_BYTES)
		       : (struct span){0};
}

void cuts_free(struct cuts *t)
{
	writer_free(&t->value);
	free(t->items);
	*t = (struct cuts){0};
}

int cuts_decode(struct cuts *t, struct span value)
{
	struct reader r = reader_over(value.data, value.size);
	cuts_free(t);
	t->serial = reader_u64(&r);
	t->erasure = reader_u64(&r);
	writer_raw(&t->value, value.data, value.size);
	return !r.failed && parse_list(t, table_list(t), 0) ? 0 : -EIO;
}

int cuts_load(struct mvcc *m)
{
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, span_of_string(CUTS_META), &value, &size);
	if (error)
		return error == -ENOENT ? 0 : error;
	error = cuts_decode(&m->cuts, (struct span){value, size});
	free(value);
	return error;
}

/* --- Questions --- */

/* Returns the position of the first cut that has keys from `key` on. */
static size_t first_cut_from(const struct cuts *t, struct span key)
{
	return BISECT(i, t->count, key_compare(t->items[i].end, key) <= 0);
}

/* Returns true if the cut at position `i` exists and begins before `end`, which may be empty. */
static bool begins_before(const struct cuts *t, size_t i, struct span end)
{
	return i < t->count && (end.size == 0 || key_compare(t->items[i].start, end) < 0);
}

static bool has_revision(const struct cut *c, uint64_t revision)
{
	return c->from <= revision && revision < c->until;
}

/* Returns the cut that has this key, or NULL. */
static const struct cut *cuts_find(const struct cuts *t, struct span key)
{
	const size_t i = first_cut_from(t, key);
	return i < t->count && key_compare(t->items[i].start, key) <= 0 ? &t->items[i] : NULL;
}

uint64_t cuts_floor(const struct cuts *t, struct span key)
{
	const struct cut *c = cuts_find(t, key);
	return c ? c->until : 0;
}

bool cuts_hide_key(const struct cuts *t, struct span key, uint64_t revision)
{
	const struct cut *c = revision < t->until ? cuts_find(t, key) : NULL;
	return c && has_revision(c, revision);
}

bool cuts_hide_range(const struct cuts *t, struct span start, struct span end, uint64_t revision)
{
	if (revision >= t->until)
		return false;
	for (size_t i = first_cut_from(t, start); begins_before(t, i, end); i++)
		if (has_revision(&t->items[i], revision))
			return true;
	return false;
}

/* The range of the keys below a directory. For the root, both bounds are empty. */
struct subtree {
	struct span start, end;
	char bytes[2][BOUND_BYTES_MAX];
};

static void subtree_of(struct subtree *s, struct span dir)
{
	const size_t size = dir.size > 0 ? MIN(dir.size, MVCC_KEY_MAX) + 1 : 0;
	for (int i = 0; i < 2 && size > 0; i++)
		*(char *)mempcpy(s->bytes[i], dir.data, size - 1) = (char)('/' + i);
	s->start = (struct span){s->bytes[0], size};
	s->end = (struct span){s->bytes[1], size};
}

/* Returns true if a cut that overlaps the subtree has keys only in one of its subdirectories. */
static bool is_in_subdirectory(const struct cut *c, const struct subtree *s)
{
	const char *start = c->start.data, *slash = NULL;
	struct subtree inner;
	if (key_compare(s->start, c->start) < 0)
		slash = memchr(start + s->start.size, '/', c->start.size - s->start.size);
	if (slash)
		subtree_of(&inner, (struct span){start, (size_t)(slash - start)});
	return slash && key_compare(c->end, inner.end) <= 0;
}

bool cuts_hide_entries_during(const struct cuts *t, struct span dir, uint64_t from, uint64_t until)
{
	struct subtree s;
	if (until > t->until)
		return false;
	subtree_of(&s, dir);
	for (size_t i = first_cut_from(t, s.start); begins_before(t, i, s.end); i++) {
		const struct cut *c = &t->items[i];
		if (c->from <= from && until <= c->until && !is_in_subdirectory(c, &s))
			return true;
	}
	return false;
}

bool cuts_hide_entries(const struct cuts *t, struct span dir, uint64_t revision)
{
	return revision < t->until && cuts_hide_entries_during(t, dir, revision, revision + 1);
}

uint64_t mvcc_whole_revision(const struct mvcc *m)
{
	return atomic_load(&m->whole_revision);
}

uint64_t mvcc_last_erased_message(struct mvcc *m)
{
	mvcc_lock_shared(m);
	const uint64_t last = messages_last(m->cuts.messages);
	mvcc_unlock_shared(m);
	return last;
}

uint64_t mvcc_key_floor(struct mvcc *m, struct span key)
{
	mvcc_lock_shared(m);
	const uint64_t floor = key_floor(m, key);
	mvcc_unlock_shared(m);
	return floor;
}

bool mvcc_entries_are_cut(struct mvcc *m, struct span dir, uint64_t revision)
{
	mvcc_lock_shared(m);
	const bool hidden = cuts_hide_entries(&m->cuts, dir, revision);
	mvcc_unlock_shared(m);
	return hidden;
}

void mvcc_cuts_below(struct mvcc *m, struct span path, struct writer *out)
{
	const struct cuts *t = &m->cuts;
	struct subtree s;
	subtree_of(&s, path);
	mvcc_lock_shared(m);
	const struct cut *own = cuts_find(t, path);
	for (size_t i = first_cut_from(t, path); begins_before(t, i, s.end); i++) {
		const struct cut *c = &t->items[i];
		if ((c == own || key_compare(c->end, s.start) > 0) &&
		    c->until > m->state.compact_revision)
			cut_encode(out, c);
	}
	mvcc_unlock_shared(m);
}

uint64_t mvcc_tree_floor(struct mvcc *m, struct span path)
{
	struct writer cuts = {0};
	mvcc_cuts_below(m, path, &cuts);
	const uint64_t until = cuts_until(span_of_writer(&cuts));
	writer_free(&cuts);
	return until > 0 ? until : mvcc_compact_revision(m);
}

/* --- Adding cuts --- */

/* Lets each added cut begin no later than the old cuts that it overlaps. Their keys may have lost
 * the records from which the proposer would have learned that revision. */
static void inherit_beginnings(struct cuts *added, const struct cuts *old)
{
	for (struct cut *c = added->items; c < added->items + added->count; c++)
		for (size_t i = first_cut_from(old, c->start); begins_before(old, i, c->end); i++)
			c->from = MIN(c->from, old->items[i].from);
}

/* Returns the lesser of `end` and the first bound of a cut that comes after `key`. */
static struct span next_bound(const struct cuts *t, struct span key, struct span end)
{
	const size_t i = first_cut_from(t, key);
	if (i == t->count)
		return end;
	const struct cut *c = &t->items[i];
	const struct span bound = key_compare(key, c->start) < 0 ? c->start : c->end;
	return end.size == 0 || key_compare(bound, end) < 0 ? bound : end;
}

/* Appends the union of two tables. It goes from one bound of either table to the next, and joins
 * neighbouring pieces that have the same revisions. */
static void encode_union(const struct cuts *old, const struct cuts *added, struct writer *out)
{
	struct cut run = {0};
	for (struct span at = {0}, end;; at = end) {
		end = next_bound(old, at, next_bound(added, at, (struct span){0}));
		const struct cut *a = cuts_find(added, at), *b = cuts_find(old, at);
		struct cut piece = a && (!b || a->until >= b->until) ? *a
				   : b                               ? *b
								     : (struct cut){0};
		if (a)
			piece.from = a->from;
		if (piece.from != run.from || piece.until != run.until) {
			if (run.until > 0)
				cut_encode(out, &run);
			run = piece;
			run.start = at;
		}
		run.end = end;
		if (end.size == 0)
			return;
	}
}

/* Encodes the table that results from adding a list. Returns false if the list is malformed. */
static bool encode_next_table(const struct mvcc *m, struct span list, uint64_t erasure,
			      struct writer *out)
{
	struct cuts old = {0}, added = {0};
	const uint64_t floor = m->state.compact_revision;
	const bool valid = parse_list(&old, table_list(&m->cuts), floor) &&
			   parse_list(&added, list, floor) &&
			   messages_last(added.messages) <= m->state.revision;
	writer_u64(out, m->cuts.serial + 1);
	writer_u64(out, erasure);
	inherit_beginnings(&added, &old);
	encode_union(&old, &added, out);
	/* No reader sees the message of a compacted revision, but a record may still have it. */
	if (added.messages.size > 0)
		messages_unite(old.messages, added.messages, floor, out);
	else if (old.messages.size > 0)
		writer_raw(out, old.messages.data, old.messages.size);
	cuts_free(&old);
	cuts_free(&added);
	return valid;
}

static bool list_erases(struct span list)
{
	struct reader r = reader_over(list.data, list.size);
	for (struct cut c; cut_next(&r, &c);)
		if (c.reason == CUT_ERASE)
			return true;
	return false;
}

/* Automatic cuts leave a quarter of the table for erasures. The table may always stay as large. */
int mvcc_cut_check(struct mvcc *m, struct span cuts)
{
	const size_t limit = list_erases(cuts) ? CUTS_BYTES_MAX : CUTS_BYTES_MAX / 4 * 3;
	struct writer next = {0};
	mvcc_lock_shared(m);
	const bool valid = cuts_without_messages(cuts).size > 0 &&
			   cuts_until(cuts) <= m->state.revision &&
			   encode_next_table(m, cuts, 0, &next);
	const bool fits = valid && HEAD_BYTES + cuts_without_messages(
							table_list(&(struct cuts){.value = next}))
							   .size <=
					   MAX(limit, m->cuts.value.size - m->cuts.messages.size);
	mvcc_unlock_shared(m);
	writer_free(&next);
	return !valid ? -EINVAL : fits ? 0 : -E2BIG;
}

static void store_table(struct mvcc *m, struct span list, uint64_t erasure)
{
	struct writer next = {0};
	const bool valid = encode_next_table(m, list, erasure, &next);
	const int error = cuts_decode(&m->cuts, span_of_writer(&next));
	ASSERT(valid && error == 0);
	mvcc_put_meta(m, span_of_string(CUTS_META), span_of_writer(&next));
	mvcc_commit_soon(m); /* The sweep starts after the commit. */
	writer_free(&next);
}

void mvcc_cut(struct mvcc *m, struct span cuts)
{
	mvcc_raise_format(m, MVCC_FORMAT_10);
	store_table(m, cuts, list_erases(cuts) ? m->writing.index : m->cuts.erasure);
	erased_paths_add(m, cuts);
}

void mvcc_erase(struct mvcc *m, uint64_t id)
{
	if (id != m->cuts.erasure)
		store_table(m, (struct span){0}, id);
}
