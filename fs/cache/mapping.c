/* mapping.c: finds the bytes that programs have changed through mmap(2). The kernel writes whole
 * pages, and storing them whole could undo another machine's changes. So each page is compared with
 * its base: a saved copy of what the kernel had cached, or else the file's current content. */
#include "fs/cache/mapping.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/handle.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* Pages are compared and copied in pieces of this size. A page of the kernel has one or more. */
#define PAGE_BYTES 4096u
#define COMPARE_BYTES (16 * PAGE_BYTES)
/* Normally only the changed bytes of a mapped page are buffered. Once a write buffer has this many
 * byte ranges, whole pages are buffered instead, so that ranges merge. The limit is a quarter of
 * the ranges that one command can hold. */
#define EXACT_RANGES_MAX (COMMAND_RANGES_MAX / 4)

bool mapping_possible(const struct inode *n)
{
	const struct handle *h = LIST_FIRST(&n->open.writing);

	while (h && !h->mappable)
		h = LIST_NEXT(h, writing);
	return h != NULL;
}

/* Reads the file as a mapping shows it, with zeros after the end. */
static int mapping_read(struct fs *fs, const struct inode *n, uint64_t offset, uint8_t *buffer,
			size_t size)
{
	memset(buffer, 0, size);
	ssize_t got = file_read_at(&n->file, fs->mvcc, offset, buffer, size);

	return got < 0 ? (int)got : 0;
}

static uint8_t *mapping_base(const struct mapping *m, uint64_t offset)
{
	return offset / PAGE_BYTES < m->bases_count ? m->bases[offset / PAGE_BYTES] : NULL;
}

/* Returns the number of bytes from `offset` to the end of its page, or `size` if that is less. */
static size_t bytes_within_page(uint64_t offset, size_t size)
{
	size_t left = PAGE_BYTES - offset % PAGE_BYTES;

	return size < left ? size : left;
}

static void mapping_grow(struct mapping *m, size_t count)
{
	if (count <= m->bases_count)
		return;
	m->bases = xrealloc(m->bases, count * sizeof(*m->bases));
	memset(m->bases + m->bases_count, 0, (count - m->bases_count) * sizeof(*m->bases));
	m->bases_count = count;
}

/* Saves a copy of a page that the kernel may still cache from the file's old version. If the page
 * already has a copy, that copy stays, because the kernel has not reread the page since. */
static int mapping_save_page(struct inode *n, uint64_t offset, const uint8_t *page)
{
	struct mapping *m = &n->mapping;
	uint32_t uid = LIST_FIRST(&n->open.writing)->uid;

	ASSERT(offset % PAGE_BYTES == 0);
	ASSERT(offset / PAGE_BYTES < m->bases_count);
	if (mapping_base(m, offset))
		return 0;
	if (!budget_allows(n->file.dirty_budget, uid, PAGE_BYTES))
		return -ENOSPC;
	budget_count(n->file.dirty_budget, &m->part, uid, m->part.bytes + PAGE_BYTES);
	uint8_t *base = xmalloc(PAGE_BYTES);
	m->bases[offset / PAGE_BYTES] = memcpy(base, page, PAGE_BYTES);
	return 0;
}

/* Before `n` switches to the version `newer`, saves the base of each page that differs in it. */
void mapping_save_bases(struct fs *fs, struct inode *n, const struct record *newer,
			enum lock_here lock)
{
	uint64_t size = file_size(&n->file);
	int error = 0;

	n->mapping.grown = n->mapping.grown || newer->size > size; /* For page_inval.c. */
	/* Comparing both versions is slow, so do it only if a program may be changing mapped pages:
	 * this mount has locked the file, or the kernel has written back such a page. Pages that
	 * were dirty before a lock are flushed when the lock is requested. */
	if (!mapping_possible(n) || !(n->mapping.writebacks || lock == LOCKED_HERE))
		return;
	uint8_t *old = xmalloc(2 * COMPARE_BYTES);
	uint8_t *new = old + COMPARE_BYTES;
	/* The kernel's last page has zeros after the end of the file. They are old content too. */
	uint64_t cached = roundup(size, (uint64_t)getpagesize());
	mapping_grow(&n->mapping, (size_t)(cached / PAGE_BYTES));
	for (uint64_t at = 0; at < cached && !error; at += COMPARE_BYTES) {
		memset(new, 0, COMPARE_BYTES);
		ssize_t got = mvcc_read(fs->mvcc, newer, at, new, COMPARE_BYTES);
		error = got < 0 ? (int)got : mapping_read(fs, n, at, old, COMPARE_BYTES);
		for (size_t i = 0; i < COMPARE_BYTES && at + i < cached && !error; i += PAGE_BYTES)
			if (memcmp(old + i, new + i, PAGE_BYTES) != 0)
				error = mapping_save_page(n, at + i, old + i);
	}
	free(old);
	if (error)
		n->mapping.error = error;
}

void mapping_drop_bases(struct inode *n)
{
	struct mapping *m = &n->mapping;

	ASSERT(!n->pages.dropping);
	m->error = 0;
	if (!m->bases)
		return;
	for (size_t i = 0; i < m->bases_count; i++)
		free(m->bases[i]);
	free(m->bases);
	m->bases = NULL;
	m->bases_count = 0;
	budget_count(n->file.dirty_budget, &m->part, m->part.uid, 0);
}

/* Updates the bases with data that enters the page cache by read(2) or write(2). */
void mapping_cached(struct inode *n, uint64_t offset, const void *data, size_t size)
{
	for (size_t done = 0, piece; n->mapping.bases && done < size; done += piece) {
		uint8_t *base = mapping_base(&n->mapping, offset + done);
		piece = bytes_within_page(offset + done, size - done);
		if (base)
			memcpy(base + (offset + done) % PAGE_BYTES, (const uint8_t *)data + done,
			       piece);
	}
}

/* Buffers each run of bytes in which the page `data` differs from its earlier content `base`. */
static int mapping_write_runs(struct file *f, uint64_t offset, const uint8_t *data,
			      const uint8_t *base, size_t size, uint32_t uid)
{
	int error = 0;

	for (size_t start = 0, end; start < size && !error; start = end + 1) {
		uint64_t at = offset + start;
		for (end = start; end < size && data[end] != base[end];)
			end++;
		if (end > start)
			error = file_write_at(f, data + start, end - start, &at, AT_OFFSET, uid);
	}
	return error;
}

/* Buffers the changed bytes of a range within one page. If the write buffer already has many byte
 * ranges, it buffers the whole range instead, so that neighbouring ranges merge. */
static int mapping_write_page(struct fs *fs, struct inode *n, uint64_t offset, const uint8_t *data,
			      size_t size, uint32_t uid)
{
	ASSERT(offset % PAGE_BYTES + size <= PAGE_BYTES);
	const uint8_t *saved = mapping_base(&n->mapping, offset);
	uint8_t now[PAGE_BYTES];
	const uint8_t *base = saved ? saved + offset % PAGE_BYTES : now;
	int error = mapping_read(fs, n, offset, now, size);

	if (error || memcmp(data, base, size) == 0)
		return error;
	if (n->file.written.count < EXACT_RANGES_MAX)
		return mapping_write_runs(&n->file, offset, data, base, size, uid);
	for (size_t i = 0; i < size; i++)
		if (data[i] != base[i])
			now[i] = data[i];
	return file_write_at(&n->file, now, size, &offset, AT_OFFSET, uid);
}

int mapping_write(struct fs *fs, struct inode *n, uint64_t offset, const void *data, size_t size,
		  uint32_t uid)
{
	int error = n->mapping.error;

	n->mapping.writebacks++;
	for (size_t done = 0, piece; done < size && !error; done += piece) {
		piece = bytes_within_page(offset + done, size - done);
		error = mapping_write_page(fs, n, offset + done, (const uint8_t *)data + done,
					   piece, uid);
	}
	/* A non-root write clears set-ID bits, so the kernel's cached mode is now stale. */
	if (uid != 0 && n->file.st.st_mode != mode_without_privileges(n->file.st.st_mode))
		page_inval_attr(fs, n);
	return error;
}
