/* write.c: writes a bbolt file, the format of etcd's snapshots, building each tree from its leaves
 * (level 0) up. A full page is appended, and its first key becomes an element of the level above.
 * The meta pages are written last. The file has no free list, which bbolt then computes by a scan.
 * The first error stays in w->error, and makes later calls do nothing. */
#include "ext/etcd/bolt/write.h"

#include "base/assertion.h"
#include "ext/etcd/bolt/format.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#define PAGE_BYTES BOLT_WRITE_PAGE_BYTES
#define META_PAGES 2u
#define OUTPUT_BYTES (256u << 10)

static void flush_output_at(struct bolt_writer *w, uint64_t offset)
{
	for (size_t done = 0; done < w->output.size && !w->error;) {
		ssize_t count = pwrite(w->fd, w->output.data + done, w->output.size - done,
				       (off_t)(offset + done));
		if (count > 0)
			done += (size_t)count;
		else if (count == 0 || errno != EINTR)
			w->error = count == 0 ? -EIO : -errno;
	}
	writer_clear(&w->output);
}

/* Adds the bytes buffered since offset `from` to the file size, and flushes a full buffer. */
static void output_grown(struct bolt_writer *w, size_t from)
{
	w->size += w->output.size - from;
	if (w->output.size >= OUTPUT_BYTES)
		flush_output_at(w, w->size - w->output.size);
}

static void page_header(struct writer *out, uint64_t id, uint16_t flags, uint32_t count,
			uint64_t bytes)
{
	writer_u64(out, id);
	writer_u16(out, flags);
	writer_u16(out, (uint16_t)count);
	writer_u32(out, (uint32_t)((bytes - 1) / PAGE_BYTES)); /* The overflow pages. */
}

static void pad_to_page_end(struct bolt_writer *w)
{
	const size_t from = w->output.size, gap = -w->size % PAGE_BYTES;
	if (gap > 0)
		memset(writer_reserve(&w->output, gap), 0, gap);
	output_grown(w, from);
}

static void leaf_element(struct bolt_writer *w, size_t position, size_t key_size, size_t value_size)
{
	writer_u32(&w->output, w->leaf_flags);
	writer_u32(&w->output, (uint32_t)position);
	writer_u32(&w->output, (uint32_t)key_size);
	writer_u32(&w->output, (uint32_t)value_size);
}

/* The value of a branch's element is the id of a page, which is stored within the element. */
static size_t element_bytes(unsigned level, struct span key, struct span value)
{
	return BOLT_ELEMENT_BYTES + key.size + (level == 0 ? value.size : 0);
}

/* Appends a page with the first `count` elements of a level, and removes them from the level. */
static void level_write_page(struct bolt_writer *w, unsigned level, uint32_t count)
{
	struct bolt_level *l = &w->levels[level];
	struct reader r = reader_over(l->elements.data, l->elements.size);
	const size_t from = w->output.size;
	size_t position = (size_t)count * BOLT_ELEMENT_BYTES;
	page_header(&w->output, w->size / PAGE_BYTES, level ? BOLT_PAGE_BRANCH : BOLT_PAGE_LEAF,
		    count, PAGE_BYTES);
	for (uint32_t i = 0; i < count; i++) {
		const struct span key = reader_bytes(&r, PAGE_BYTES);
		const struct span value = reader_bytes(&r, PAGE_BYTES);
		if (level == 0) {
			leaf_element(w, position, key.size, value.size);
		} else {
			writer_u32(&w->output, (uint32_t)position);
			writer_u32(&w->output, (uint32_t)key.size);
			writer_raw(&w->output, value.data, value.size);
		}
		/* Add the data size, less one header: a position is relative to its header. */
		position += element_bytes(level, key, value) - 2 * BOLT_ELEMENT_BYTES;
		l->bytes -= element_bytes(level, key, value);
	}
	r = reader_over(l->elements.data, l->elements.size);
	for (uint32_t i = 0; i < 2 * count; i++) { /* Keys and, in a leaf, values follow. */
		const struct span bytes = reader_bytes(&r, PAGE_BYTES);
		if (level == 0 || i % 2 == 0)
			writer_raw(&w->output, bytes.data, bytes.size);
	}
	ASSERT(w->output.size - from <= PAGE_BYTES);
	if (reader_left(&r) > 0)
		memmove(l->elements.data, l->elements.data + r.offset, reader_left(&r));
	l->elements.size = reader_left(&r);
	l->count -= count;
	output_grown(w, from);
	pad_to_page_end(w);
}

static void level_add(struct bolt_writer *w, unsigned level, struct span key, struct span value);

static void level_add_child(struct bolt_writer *w, unsigned level, struct span key, uint64_t page)
{
	uint8_t id[sizeof(page)];
	for (size_t i = 0; i < sizeof(id); i++)
		id[i] = (uint8_t)(page >> 8 * i);
	level_add(w, level, key, (struct span){id, sizeof(id)});
}

/* Makes a page of the first `count` elements of a level, and links it to the level above. */
static void level_flush(struct bolt_writer *w, unsigned level, uint32_t count)
{
	struct reader r =
		reader_over(w->levels[level].elements.data, w->levels[level].elements.size);
	const struct span first = reader_bytes(&r, BOLT_WRITE_KEY_MAX);
	const uint64_t page = w->size / PAGE_BYTES;
	uint8_t key[BOLT_WRITE_KEY_MAX];
	if (count == 0)
		return;
	memcpy(key, first.data, first.size);
	level_write_page(w, level, count);
	level_add_child(w, level + 1, (struct span){key, first.size}, page);
}

static void level_add(struct bolt_writer *w, unsigned level, struct span key, struct span value)
{
	ASSERT(level < BOLT_WRITE_LEVELS);
	struct bolt_level *l = &w->levels[level];
	/* bbolt requires two children of each branch. So a full branch leaves its last child to the
	 * next one. */
	if (BOLT_HEADER_BYTES + l->bytes + element_bytes(level, key, value) > PAGE_BYTES)
		level_flush(w, level, l->count - (level > 0));
	writer_bytes(&l->elements, key.data, key.size);
	writer_bytes(&l->elements, value.data, value.size);
	l->bytes += element_bytes(level, key, value);
	l->count++;
}

/* Writes the remaining elements of the current tree, and returns its root page. */
static uint64_t tree_end(struct bolt_writer *w)
{
	unsigned level = 0;
	for (; w->levels[level + 1].count > 0 || (level == 0 && w->levels[0].count > 0); level++)
		level_flush(w, level, w->levels[level].count);
	struct bolt_level *top = &w->levels[level];
	if (top->count != 1) {
		const uint64_t root = w->size / PAGE_BYTES;
		level_write_page(w, level, top->count);
		return root;
	}
	/* A branch needs two children, so an only child becomes the root. Skip to its page id. */
	struct reader r = reader_over(top->elements.data, top->elements.size);
	reader_bytes(&r, BOLT_WRITE_KEY_MAX);
	reader_u32(&r);
	writer_clear(&top->elements);
	top->bytes = top->count = 0;
	return reader_u64(&r);
}

void bolt_write_begin(struct bolt_writer *w, int fd)
{
	*w = (struct bolt_writer){.fd = fd, .size = META_PAGES * PAGE_BYTES};
}

/* Ends the current bucket, and begins `name` unless that is NULL. */
void bolt_write_bucket(struct bolt_writer *w, const char *name)
{
	ASSERT(!w->bucket || !name || strcmp(w->bucket, name) < 0);
	if (w->bucket && !w->error) {
		ASSERT(w->pending == 0);
		writer_string(&w->buckets, w->bucket);
		writer_u64(&w->buckets, tree_end(w));
		writer_u64(&w->buckets, 0); /* The bucket's sequence, which is unused. */
	}
	w->bucket = name;
}

void bolt_put(struct bolt_writer *w, struct span key, struct span value)
{
	if (w->error)
		return;
	ASSERT(key.size > 0 && key.size <= BOLT_WRITE_KEY_MAX && w->pending == 0);
	if (BOLT_HEADER_BYTES + element_bytes(0, key, value) <= PAGE_BYTES) {
		level_add(w, 0, key, value);
		return;
	}
	bolt_put_begin(w, key, value.size);
	bolt_put_more(w, value);
}

/* Starts a leaf of its own for a large value, whose bytes bolt_put_more then supplies. */
void bolt_put_begin(struct bolt_writer *w, struct span key, uint64_t value_size)
{
	if (!w->error && value_size > BOLT_WRITE_VALUE_MAX)
		w->error = -EFBIG;
	if (w->error)
		return;
	ASSERT(key.size > 0 && key.size <= BOLT_WRITE_KEY_MAX && w->pending == 0);
	level_flush(w, 0, w->levels[0].count);
	/* Adding the child may append branches, which must not land within the value. So the child
	 * is added first, and gets the id of its page afterwards. */
	level_add_child(w, 1, key, 0);
	w->levels[1].elements.size -= sizeof(uint64_t);
	writer_u64(&w->levels[1].elements, w->size / PAGE_BYTES);
	const size_t from = w->output.size;
	page_header(&w->output, w->size / PAGE_BYTES, BOLT_PAGE_LEAF, 1,
		    BOLT_HEADER_BYTES + BOLT_ELEMENT_BYTES + key.size + value_size);
	leaf_element(w, BOLT_ELEMENT_BYTES, key.size, value_size);
	writer_raw(&w->output, key.data, key.size);
	output_grown(w, from);
	w->pending = value_size;
	if (value_size == 0)
		pad_to_page_end(w);
}

void bolt_put_more(struct bolt_writer *w, struct span piece)
{
	const size_t from = w->output.size;
	if (w->error)
		return;
	ASSERT(piece.size <= w->pending);
	writer_raw(&w->output, piece.data, piece.size);
	output_grown(w, from);
	w->pending -= piece.size;
	if (w->pending == 0)
		pad_to_page_end(w);
}

static void write_meta_pages(struct bolt_writer *w, uint64_t root)
{
	struct writer *out = &w->output;
	for (uint64_t id = 0; id < META_PAGES; id++) {
		const size_t gap = PAGE_BYTES - BOLT_HEADER_BYTES - BOLT_META_BYTES;
		page_header(out, id, BOLT_PAGE_META, 0, PAGE_BYTES);
		writer_u32(out, BOLT_MAGIC);
		writer_u32(out, BOLT_VERSION);
		writer_u32(out, PAGE_BYTES);
		writer_u32(out, 0); /* flags */
		writer_u64(out, root);
		writer_u64(out, 0); /* sequence */
		writer_u64(out, BOLT_NO_FREELIST);
		writer_u64(out, w->size / PAGE_BYTES);
		/* The transaction id. bbolt expects transaction N in meta page N % 2. */
		writer_u64(out, id + 2);
		writer_u64(out,
			   bolt_meta_checksum(out->data + id * PAGE_BYTES + BOLT_HEADER_BYTES));
		memset(writer_reserve(out, gap), 0, gap);
	}
	flush_output_at(w, 0);
}

int bolt_write_end(struct bolt_writer *w)
{
	bolt_write_bucket(w, NULL);
	w->leaf_flags = BOLT_LEAF_BUCKET;
	for (struct reader r = reader_over(w->buckets.data, w->buckets.size);
	     reader_left(&r) > 0;) {
		const struct span name = reader_bytes(&r, BOLT_WRITE_KEY_MAX);
		bolt_put(w, name, reader_raw(&r, BOLT_BUCKET_BYTES));
	}
	if (!w->error) {
		const uint64_t root = tree_end(w);
		flush_output_at(w, w->size - w->output.size);
		write_meta_pages(w, root);
	}
	/* These buffers may have held the hashes of passwords. */
	for (unsigned level = 0; level < BOLT_WRITE_LEVELS; level++)
		writer_wipe(&w->levels[level].elements);
	writer_wipe(&w->output);
	writer_free(&w->buckets);
	return w->error;
}
