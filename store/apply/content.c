/* content.c: turns an edit of a file into new inline content or new blocks. Files up to
 * MVCC_INLINE_MAX are stored inline in their record. `cut` is the offset up to which the old
 * content survives. "Kept" bytes are those that other writers have appended meanwhile, which the
 * edit preserves. */
#include "store/apply/content.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

static uint64_t blocks_for(uint64_t size)
{
	return (size + MVCC_BLOCK_BYTES - 1) / MVCC_BLOCK_BYTES;
}

uint64_t content_blocks(const struct record *r)
{
	return S_ISREG(r->mode) && r->size > MVCC_INLINE_MAX ? blocks_for(r->size) : 0;
}

/* Describes a file's content after a write or truncation. The old bytes remain up to offset `cut`,
 * and the written byte ranges lie over them. Zeros fill all gaps up to `size`. */
struct new_content {
	struct plan *p;
	struct change *at;
	/* The byte ranges to write at fixed offsets of the file. Data to append is in `last`
	 * instead. */
	const struct command_range *ranges;
	uint32_t ranges_count;
	/* The two byte ranges that go at the new end of the file. The first holds what other
	 * writers have appended meanwhile, and the second what this write appends. */
	struct command_range last[2];
	uint32_t count; /* The total number of ranges in `ranges` and `last`. */
	uint64_t cut;
	uint64_t size;
	bool rewrites; /* True if the edit does more than append. */
	/* True if the edit rewrites the file, and at->record still describes the stored content. */
	bool compares;
};

static const struct command_range *range_at(const struct new_content *r, uint32_t i)
{
	ASSERT(i < r->count);
	return i < r->ranges_count ? &r->ranges[i] : &r->last[i - r->ranges_count];
}

static uint64_t range_end(const struct command_range *range)
{
	return range->offset + range->data.size;
}

/* Reads `size` bytes of the file's stored content. They must lie within the old file size. */
static int read_old(const struct new_content *r, uint64_t offset, uint8_t *to, size_t size)
{
	ASSERT(offset + size <= r->at->record.size);
	while (size > 0) {
		ssize_t got = mvcc_read(r->p->m, &r->at->record, offset, to, size);
		if (got <= 0) {
			r->p->broken = true;
			return -EIO;
		}
		offset += (uint64_t)got;
		to += got;
		size -= (size_t)got;
	}
	return 0;
}

/* Copies the overlapping part of `range` to `to`, the buffer for [start, start + size). */
static void overlay_range(const struct command_range *range, uint64_t start, uint8_t *to,
			  size_t size)
{
	uint64_t end = MIN(range_end(range), start + size);
	uint64_t begin = MAX(range->offset, start);
	if (begin < end)
		memcpy(to + (begin - start),
		       (const uint8_t *)range->data.data + (begin - range->offset), end - begin);
}

/* Builds the new content of a small file. A write that covers all of it needs no copy. */
static int build_inline(const struct new_content *r)
{
	struct content *content = &r->at->content;
	size_t size = (size_t)r->size;
	if (r->count == 1 && range_at(r, 0)->offset == 0 && range_at(r, 0)->data.size == size) {
		r->at->record.data = range_at(r, 0)->data;
		return 0;
	}
	uint8_t *bytes = xcalloc(1, size);
	int err = read_old(r, 0, bytes, (size_t)MIN(r->cut, size));
	if (err < 0) {
		free(bytes);
		return err;
	}
	for (uint32_t i = 0; i < r->count; i++)
		overlay_range(range_at(r, i), 0, bytes, size);
	content->memory = bytes;
	r->at->record.data = (struct span){bytes, size};
	return 0;
}

static struct block *block_at(const struct new_content *r, uint64_t number)
{
	ASSERT(number - r->at->content.first < r->at->content.count);
	return &r->at->content.blocks[number - r->at->content.first];
}

static size_t block_size(const struct new_content *r, uint64_t number)
{
	ASSERT(number * MVCC_BLOCK_BYTES < r->size);
	return (size_t)MIN(MVCC_BLOCK_BYTES, r->size - number * MVCC_BLOCK_BYTES);
}

/* Gives a file block a private, writable copy of its current content, so that a write can change
 * part of the block. */
static int block_make_writable(const struct new_content *r, uint64_t number)
{
	struct block *b = block_at(r, number);
	uint64_t start = number * MVCC_BLOCK_BYTES;
	if (b->owned)
		return 0;
	uint8_t *memory = xcalloc(1, MVCC_BLOCK_BYTES);
	int err = 0;
	if (b->data)
		memcpy(memory, b->data, block_size(r, number));
	else if (start < r->cut)
		err = read_old(r, start, memory, (size_t)MIN(MVCC_BLOCK_BYTES, r->cut - start));
	b->owned = memory;
	b->data = memory;
	return err;
}

/* Applies one written range to the blocks. A fully covered block borrows the range's bytes. */
static int apply_range(const struct new_content *r, const struct command_range *range)
{
	uint64_t from = range->offset;
	uint64_t end = range_end(range);
	if (from == end)
		return 0;
	for (uint64_t number = from / MVCC_BLOCK_BYTES; number <= (end - 1) / MVCC_BLOCK_BYTES;
	     number++) {
		uint64_t start = number * MVCC_BLOCK_BYTES;
		size_t size = block_size(r, number);
		struct block *b = block_at(r, number);
		if (from <= start && end >= start + size && !b->owned) {
			b->data = (const uint8_t *)range->data.data + (start - from);
			continue;
		}
		int err = block_make_writable(r, number);
		if (err < 0)
			return err;
		overlay_range(range, start, b->owned, size);
	}
	return 0;
}

/* Allocates the array of changed blocks. It spans all written ranges and, if `old_block`, block
 * `old_number`: a partly truncated block, or block 0 of a file that is no longer inline. */
static void allocate_blocks(const struct new_content *r, bool old_block, uint64_t old_number)
{
	struct content *content = &r->at->content;
	uint64_t first = old_block ? old_number : UINT64_MAX;
	uint64_t last = old_block ? old_number : 0;
	for (uint32_t i = 0; i < r->count; i++) {
		const struct command_range *range = range_at(r, i);
		if (range->data.size == 0)
			continue;
		uint64_t low = range->offset / MVCC_BLOCK_BYTES;
		uint64_t high = (range_end(range) - 1) / MVCC_BLOCK_BYTES;
		first = MIN(low, first);
		last = MAX(high, last);
	}
	if (first == UINT64_MAX)
		return;
	content->first = first;
	content->count = last - first + 1;
	content->blocks = xcalloc(content->count, sizeof(*content->blocks));
}

/* Builds the changed blocks of a large file. One block may be needed although no write touches it:
 * the formerly inline content, or the block in which a truncation ends. */
static int build_blocks(const struct new_content *r)
{
	const struct record *old = &r->at->record;
	bool was_inline = r->at->stored_blocks == 0 && r->cut > 0;
	bool cut_inside =
		r->at->stored_blocks > 0 && r->cut < old->size && r->cut % MVCC_BLOCK_BYTES != 0;
	uint64_t old_number = cut_inside ? r->cut / MVCC_BLOCK_BYTES : 0;

	r->at->content.dead_from = blocks_for(r->cut);
	allocate_blocks(r, was_inline || cut_inside, old_number);
	for (uint32_t i = 0; i < r->count; i++) {
		int err = apply_range(r, range_at(r, i));
		if (err < 0)
			return err;
	}
	if ((was_inline || cut_inside) && !block_at(r, old_number)->data)
		return block_make_writable(r, old_number);
	return 0;
}

/* Marks the new blocks that equal the stored ones, so that an unchanged file is not stored again.
 * It stops at the first difference, to waste at most one read. A damaged block counts as different,
 * and is thus repaired. That can vary between nodes, so it must not affect the command's cost. */
static void find_equal_blocks(const struct new_content *r)
{
	const struct content *c = &r->at->content;
	uint8_t *old = xmalloc(MVCC_BLOCK_BYTES);
	for (uint64_t number = c->first; number < MIN(c->first + c->count, r->at->stored_blocks);
	     number++) {
		struct block *b = block_at(r, number);
		size_t size = block_size(r, number);
		if (!b->data)
			continue;
		b->equal = mvcc_read(r->p->m, &r->at->record, number * MVCC_BLOCK_BYTES, old,
				     MVCC_BLOCK_BYTES) == (ssize_t)size &&
			   memcmp(old, b->data, size) == 0;
		if (!b->equal)
			break;
	}
	free(old);
}

/* Builds the file's new content, inline or in blocks, and sets its new size. */
static int build_content(const struct new_content *r)
{
	ASSERT(r->cut <= r->size);
	ASSERT(r->size <= CONTENT_BYTES_MAX);
	struct record *record = &r->at->record;
	int err;
	r->at->content.changed = true;
	if (r->size <= MVCC_INLINE_MAX) {
		err = build_inline(r);
	} else {
		err = build_blocks(r);
		if (err == 0 && r->compares)
			find_equal_blocks(r);
		record->data = (struct span){NULL, 0};
	}
	record->size = r->size;
	return err;
}

/* Adds `data` as a range at the file's new end. */
static void append_range(struct new_content *r, struct span data)
{
	ASSERT(r->count - r->ranges_count < sizeof(r->last) / sizeof(r->last[0]));
	r->last[r->count++ - r->ranges_count] = (struct command_range){r->size, data};
	r->size += data.size;
}

/* Computes the offset of each range, and the new file size. The e->kept bytes that other writers
 * have appended move to the new end, followed by this edit's own append. */
static int compute_offsets(struct new_content *r, const struct edit *e)
{
	ASSERT(e->kept <= r->at->record.size);
	bool appends = e->append && e->count > 0;
	uint64_t old_size = r->at->record.size - e->kept;
	r->ranges = e->ranges;
	r->ranges_count = r->count = e->count - appends;
	r->cut = MIN(old_size, e->truncate_to);
	r->size = MAX(r->cut, e->extend_to);
	for (uint32_t i = 0; i < r->count; i++) {
		const struct command_range *range = &e->ranges[i];
		if (range->data.size == 0)
			continue;
		r->rewrites = true;
		if (range->offset > CONTENT_BYTES_MAX || range->data.size > CONTENT_BYTES_MAX)
			return -EFBIG;
		if (range_end(range) > r->size)
			r->size = range_end(range);
	}
	r->rewrites |= r->cut != old_size || r->size != old_size;
	if (r->size > CONTENT_BYTES_MAX || e->kept > CONTENT_KEPT_MAX)
		return -EFBIG;
	if (e->kept > 0)
		append_range(r, (struct span){NULL, e->kept});
	if (appends)
		append_range(r, e->ranges[r->ranges_count].data);
	return r->size > CONTENT_BYTES_MAX ? -EFBIG : 0;
}

/* Reads the bytes that other writers have appended to the file (edit.kept), so that this write can
 * put them back at the file's new end. */
static int read_kept_tail(struct new_content *r)
{
	struct span *kept = &r->last[0].data;
	r->at->content.kept = xcalloc(1, kept->size);
	kept->data = r->at->content.kept;
	return read_old(r, r->at->record.size - kept->size, r->at->content.kept, kept->size);
}

/* Plans the edit `e` of the file `at`. *changed is false if the edit has no effect. */
int content_edit(struct plan *p, struct change *at, const struct edit *e, bool *changed)
{
	struct new_content r = {.p = p, .at = at};
	int err = compute_offsets(&r, e);
	if (err < 0)
		return err;
	*changed = r.rewrites || r.size != at->record.size;
	if (!*changed)
		return 0;
	if (r.rewrites)
		at->record.rewritten = mvcc_revision(p->m) + 1; /* This command's revision. */
	r.compares = r.rewrites && !at->content.changed;
	content_done(&at->content);
	if (e->kept > 0 && (err = read_kept_tail(&r)) < 0)
		return err;
	return build_content(&r);
}

static bool has_new_data(const struct content *c, uint64_t number)
{
	return number >= c->first && number - c->first < c->count &&
	       c->blocks[number - c->first].data;
}

/* Stores the changed blocks of a file. A truncated block becomes a hole, so that its old data stays
 * hidden if the file grows again. */
void content_commit(struct plan *p, struct change *at)
{
	const struct content *c = &at->content;
	uint64_t ino = at->record.ino;
	if (!c->changed)
		return;
	for (uint64_t number = c->dead_from; number < at->stored_blocks; number++)
		if (!has_new_data(c, number))
			mvcc_put_block(p->m, ino, (uint32_t)number, (struct span){NULL, 0});
	for (uint64_t i = 0; i < c->count; i++) {
		uint64_t start = (c->first + i) * MVCC_BLOCK_BYTES;
		ASSERT(start < at->record.size);
		struct span data = {c->blocks[i].data,
				    (size_t)MIN(MVCC_BLOCK_BYTES, at->record.size - start)};
		if (c->blocks[i].equal)
			mvcc_keep_block(p->m, ino, (uint32_t)(c->first + i), data);
		else if (data.data)
			mvcc_put_block(p->m, ino, (uint32_t)(c->first + i), data);
	}
}

void content_done(struct content *c)
{
	for (uint64_t i = 0; i < c->count; i++)
		free(c->blocks[i].owned);
	free(c->blocks);
	free(c->memory);
	free(c->kept);
	*c = (struct content){0};
}
