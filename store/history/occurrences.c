/* occurrences.c: counts a text block by block. An occurrence belongs to the block in which it ends.
 * So the count of a block depends only on its bytes, and on the "carry": the last bytes of the
 * previous block, in which an occurrence may begin. */
#include "store/history/occurrences.h"

#include "base/alloc.h"
#include "base/numbers.h"
#include "store/history/content.h"
#include "store/mvcc/copy.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

struct counted_block {
	uint64_t main; /* The revision that stored the block. */
	uint32_t size, count;
	uint32_t carry; /* The number of bytes that it passes on to the next block. */
};

/* The version of a file that was counted last. */
struct counted_file {
	uint64_t ino; /* It comes first, because it is the key in the tree. */
	uint64_t rewritten;
	uint32_t count, capacity;
	struct counted_block *blocks;
};

uint64_t occurrences_in_window(struct writer *window, struct span text)
{
	const uint8_t *at = window->data, *end = at + window->size, *found;
	uint64_t count = 0;

	for (; (found = memmem(at, (size_t)(end - at), text.data, text.size));
	     at = found + text.size)
		count++;
	window->size = MIN((size_t)(end - at), text.size - 1);
	memmove(window->data, end - window->size, window->size);
	return count;
}

static struct counted_file *occurrences_file(struct occurrences *o, uint64_t ino)
{
	struct counted_file **found = tfind(&ino, &o->files, compare_u64);

	if (found)
		return *found;
	struct counted_file *f = xcalloc(1, sizeof(*f));
	f->ino = ino;
	alloc_check(tsearch(f, &o->files, compare_u64));
	return f;
}

/* Finds the revision that stored a block. Appends don't change a full block, so a log file needs no
 * lookup for those that `f` has. */
static int occurrences_locate(struct occurrences *o, const struct counted_file *f,
			      const struct record *r, uint32_t index, struct counted_block *b)
{
	struct mvcc_block found = {0};

	if (index + 1 < f->count && b->size == MVCC_BLOCK_BYTES && r->rewritten > 0 &&
	    r->rewritten == f->rewritten) {
		b->main = f->blocks[index].main;
		return 0;
	}
	const int error = mvcc_get_block(o->m, r, index, NULL, &found);
	b->main = found.main;
	o->work++;
	return error;
}

/* Reads and counts the block at `offset`. Its carry is in the window, unless that was emptied. */
static int occurrences_read(struct occurrences *o, const struct record *r, uint64_t offset,
			    uint32_t carry, struct counted_block *b)
{
	const size_t missing = carry - o->window.size, size = missing + b->size;
	const ssize_t got =
		mvcc_read(o->m, r, offset - missing, writer_reserve(&o->window, size), size);

	if (got < 0)
		return (int)got;
	b->count = (uint32_t)occurrences_in_window(&o->window, o->text);
	b->carry = (uint32_t)o->window.size;
	o->work += size / HISTORY_BYTES_PER_WORK;
	return 0;
}

static int64_t occurrences_in_blocks(struct occurrences *o, const struct record *r)
{
	struct counted_file *f = occurrences_file(o, r->ino);
	const uint32_t count = record_blocks(r);
	bool same_carry = true; /* True if this block gets the same bytes as its counterpart. */
	int64_t total = 0;
	int error = 0;

	ARRAY_RESERVE(f->blocks, f->capacity, count);
	for (uint32_t i = 0; i < count && !error; i++) {
		const uint64_t offset = (uint64_t)i * MVCC_BLOCK_BYTES;
		const struct counted_block old =
			i < f->count ? f->blocks[i] : (struct counted_block){0};
		struct counted_block b = {
			.size = (uint32_t)MIN(r->size - offset, MVCC_BLOCK_BYTES)};
		error = occurrences_locate(o, f, r, i, &b);
		const bool same = b.main == old.main && b.size == old.size;
		if (same && same_carry) {
			b = old;
			writer_clear(&o->window);
		} else if (!error) {
			error = occurrences_read(o, r, offset, i ? f->blocks[i - 1].carry : 0, &b);
		}
		same_carry = same && b.carry == old.carry;
		f->blocks[i] = b;
		total += b.count;
	}
	f->count = error ? 0 : count;
	f->rewritten = r->rewritten;
	return error ? error : total;
}

int64_t occurrences_count(struct occurrences *o, const struct record *r)
{
	writer_clear(&o->window);
	if (record_blocks(r) > 0)
		return occurrences_in_blocks(o, r);
	writer_raw(&o->window, r->data.data, r->data.size);
	return r->data.size > 0 ? (int64_t)occurrences_in_window(&o->window, o->text) : 0;
}

static void counted_file_free(void *file)
{
	free(((struct counted_file *)file)->blocks);
	free(file);
}

void occurrences_done(struct occurrences *o)
{
	tdestroy(o->files, counted_file_free);
	writer_free(&o->window);
}
