/* tree_read.c: loads the entries of a draft (the tree prepared by a publish or rollback) into the
 * sorted array swap->wanted. They come from a client, so they are checked to form a valid tree. */
#include "base/alloc.h"
#include "store/apply/tree.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

static int swap_add_record(void *ctx, const struct record *r)
{
	const struct tree_entry e = tree_entry_of(r);
	tree_entry_encode(ctx, &e);
	return 0;
}

int swap_add_chunk(void *ctx, struct span data)
{
	writer_raw(ctx, data.data, data.size);
	return 0;
}

static int swap_by_key(const void *key, const void *w)
{
	return span_compare(*(const struct span *)key, ((const struct wanted *)w)->entry.key);
}

const struct wanted *swap_find(const struct swap *s, struct span key)
{
	return bsearch(&key, s->wanted, s->count, sizeof(*s->wanted), swap_by_key);
}

/* Returns true if `key` may be the next entry: in sorted order, and below a listed directory. */
static bool swap_may_follow(const struct swap *s, struct span key)
{
	if (s->count == 0)
		return span_equal(key, s->draft->path);
	const struct wanted *parent = swap_find(s, key_parent(key));
	return parent && S_ISDIR(parent->entry.mode) &&
	       span_compare(s->wanted[s->count - 1].entry.key, key) < 0;
}

static int swap_by_file(const void *a, const void *b)
{
	const struct wanted *x = *(struct wanted *const *)a, *y = *(struct wanted *const *)b;
	if (x->entry.file != y->entry.file)
		return x->entry.file > y->entry.file ? 1 : -1;
	return (x > y) - (x < y);
}

/* Points the hard links of each file (equal entry.file, not 0) at the first, which counts them. */
int swap_join_names(struct swap *s)
{
	struct wanted **linked = xcalloc((size_t)s->count + 1, sizeof(*linked));
	size_t count = 0;
	int err = 0;
	for (uint32_t i = 0; i < s->count; i++)
		if (s->wanted[i].entry.file != 0)
			linked[count++] = &s->wanted[i];
	qsort(linked, count, sizeof(*linked), swap_by_file);
	for (size_t i = 1; i < count; i++) {
		if (linked[i]->entry.file != linked[i - 1]->entry.file)
			continue;
		linked[i]->first = linked[i - 1]->first;
		if (++s->wanted[linked[i]->first].names > COMMAND_LINKS_MAX)
			err = -EMLINK;
	}
	free(linked);
	return err;
}

/* Fills s->wanted from the old revision for a rollback, and otherwise from the uploaded list. An
 * entry with only digests of its content is for comparing, and can't be stored. */
int swap_read(struct swap *s, const struct command *c)
{
	/* 0.8.0 takes an entry with an owner for malformed, but has no store of format 10. */
	const bool has_owners = MAX(c->format, mvcc_format(s->p->m)) >= MVCC_FORMAT_10;
	const struct draft *d = s->draft;
	const struct stage_id stage = draft_stage(d);
	int err = d->restores ? tree_each(s->p->m, d->path, (struct span){0}, d->revision,
					  swap_add_record, &s->entries)
			      : mvcc_stage_read(s->p->m, &stage, swap_add_chunk, &s->entries);
	if (plan_check_read(s->p, err) < 0 || d->count > s->entries.size / TREE_ENTRY_BYTES_MIN)
		return -EINVAL;
	struct reader r = reader_over(s->entries.data, s->entries.size);
	s->wanted = xcalloc((size_t)d->count + 1, sizeof(*s->wanted));
	for (; s->count < d->count; s->count++) {
		struct wanted *w = &s->wanted[s->count];
		*w = (struct wanted){.revision = d->revision, .first = s->count, .names = 1};
		tree_entry_decode(&r, &w->entry);
		if (r.failed || w->entry.source == TREE_DIGESTS ||
		    (w->entry.owner.size > 0 && !has_owners) || !swap_may_follow(s, w->entry.key))
			return -EINVAL;
		s->rewrites_record |=
			tree_is_owners_record(w->entry.key) && w->entry.source != TREE_PAST;
	}
	return reader_done(&r) ? swap_join_names(s) : -EINVAL;
}

/* Reads a record. An old directory whose entries are cut gives -ENODATA, because nodes sweep at
 * different times, and so may differ in that record. */
int swap_get(struct swap *s, struct span key, uint64_t revision, struct record *out)
{
	const int err = plan_check_read(s->p, mvcc_get(s->p->m, key, revision, out));
	if (err < 0 || !S_ISDIR(out->mode) || revision == MVCC_NEWEST ||
	    !mvcc_entries_are_cut(s->p->m, key, revision))
		return err;
	record_done(out);
	return -ENODATA;
}

/* Builds the record that `w` should get. A TREE_PAST entry takes its content from w->revision. */
int swap_record(struct swap *s, const struct wanted *w, struct record *out)
{
	const struct tree_entry *e = &w->entry;
	struct record r = {.size = e->size, .data = e->data, .atime_ns = s->p->clock_ns};
	if (e->source == TREE_PAST) {
		int err = swap_get(s, e->key, w->revision, &r);
		if (err < 0 || ((r.mode ^ e->mode) & S_IFMT) || tree_entry_of(&r).size != e->size) {
			record_done(&r);
			return err == -ENODATA ? err : -EINVAL;
		}
	}
	r.mode = e->mode;
	r.uid = e->uid;
	r.gid = e->gid;
	r.rdev = e->rdev;
	r.mtime_ns = e->mtime_ns;
	*out = r;
	return 0;
}

void swap_done(struct swap *s)
{
	writer_free(&s->entries);
	writer_free(&s->unwanted);
	writer_free(&s->blocks);
	writer_free(&s->leased_keys);
	for (uint32_t i = 0; i < s->count; i++)
		free(s->wanted[i].content);
	free(s->wanted);
}
