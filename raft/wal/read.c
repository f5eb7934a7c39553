/* Reads entries back from the write-ahead log, through a small read cache (struct wal_window). */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/wal/internal.h"

#include "base/crc32c.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#define WINDOW_BYTES (64u << 10)

void wal_window_free(struct wal_window *v)
{
	wal_file_close(v->fd);
	free(v->data);
	writer_free(&v->plain);
	*v = (struct wal_window){.fd = -1};
}

void wal_window_forget(struct wal_window *v, uint32_t segment)
{
	if (v->fd >= 0 && v->segment == segment)
		wal_window_free(v);
}

/* Points the read cache at segment `s`, and discards what it holds of another segment. */
static int window_open_segment(struct wal *w, const struct wal_segment *s)
{
	struct wal_window *v = &w->window;

	if (v->fd >= 0 && v->segment == s->number)
		return 0;
	int fd = wal_disk_open_segment(&w->disk, s, O_RDONLY);
	if (fd < 0)
		return fd;
	wal_file_close(v->fd);
	v->fd = fd;
	v->segment = s->number;
	v->size = 0;
	v->checked = false;
	return 0;
}

/* Loads the bytes [offset, offset + size) of the segment into the read cache. It reads ahead, but
 * not past the offset `end`. */
static int window_load(struct wal_window *v, uint64_t offset, uint64_t size, uint64_t end)
{
	ASSERT(offset <= end);
	if (size > end - offset)
		return -EBADMSG;
	if (v->size > 0 && offset >= v->start && offset + size <= v->start + v->size)
		return 0;
	uint64_t want = size > WINDOW_BYTES ? size : WINDOW_BYTES;
	if (want > end - offset)
		want = end - offset;
	v->size = 0;
	/* Grow the read buffer if it is too small, or shrink it after a very large frame. */
	if (want > v->capacity || v->capacity > 16 * WINDOW_BYTES) {
		free(v->data);
		v->capacity = want > WINDOW_BYTES ? want : WINDOW_BYTES;
		v->data = xmalloc(v->capacity);
	}
	int rc = wal_file_read(v->fd, offset, v->data, want);
	if (rc != 0)
		return rc == -ENODATA ? -EBADMSG : rc;
	v->start = offset;
	v->size = want;
	return 0;
}

/* Reads and verifies the frame at position `block` of segment `s`, and undoes the XOR mask that its
 * payload may have on disk. The payload is then in the read cache, at w->window.payload. */
static int read_frame(struct wal *w, const struct wal_segment *s, uint32_t block)
{
	struct wal_window *v = &w->window;
	struct wal_frame f;
	uint64_t offset = (uint64_t)block * WAL_BLOCK_BYTES;
	uint64_t end = s == wal_current(w) ? w->offset : s->bytes;

	int rc = window_open_segment(w, s);
	if (rc != 0 || (v->checked && v->block == block))
		return rc;
	v->checked = false;
	rc = window_load(v, offset, WAL_BLOCK_BYTES, end);
	if (rc != 0)
		return rc;
	if (!wal_frame_decode(s->seed, v->data + (offset - v->start), &f))
		return -EBADMSG;
	rc = window_load(v, offset, wal_frame_extent(f.size), end);
	if (rc != 0)
		return rc;
	const uint8_t *payload = v->data + (offset - v->start) + WAL_FRAME_HEAD_BYTES;
	if (crc32c(0, payload, f.size) != f.check)
		return -EBADMSG;
	v->payload = (struct span){payload, f.size};
	if (f.mask != 0) {
		writer_clear(&v->plain);
		writer_raw(&v->plain, payload, f.size);
		wal_frame_mask(v->plain.data, f.size, f.mask);
		v->payload.data = v->plain.data;
	}
	v->block = block;
	v->checked = true;
	return 0;
}

/* Reads one entry. Its data points into the read cache, and is valid until the next read. */
static int read_log_entry(struct wal *w, uint64_t index, struct raft_entry *out)
{
	const struct wal_position *position = wal_index_find(&w->index, index);
	struct wal_record record;

	ASSERT(position->segment - w->segments[0].number < w->segments_count);
	int rc = read_frame(w, &w->segments[position->segment - w->segments[0].number],
			    position->block);
	if (rc != 0)
		return rc;
	struct reader r = reader_over(w->window.payload.data, w->window.payload.size);
	reader_raw(&r, position->record); /* Skip to the entry's record. */
	if (!wal_record_next(&r, &record) || record.kind != WAL_RECORD_ENTRY ||
	    record.entry.index != index)
		return -EBADMSG;
	*out = record.entry;
	return 0;
}

/* Calls `fn` for the entries [lo, hi) that fit `bytes_max`, at least one, while it returns 0. */
int wal_read(struct wal *w, uint64_t lo, uint64_t hi, size_t bytes_max, wal_entry_fn *fn, void *ctx)
{
	struct raft_entry entry;
	uint64_t bytes = 0;

	if (!wal_index_find(&w->index, lo))
		return -ERANGE;
	if (hi > w->last + 1)
		hi = w->last + 1;
	for (uint64_t i = lo; i < hi; i++) {
		int rc = read_log_entry(w, i, &entry);
		if (rc != 0)
			return rc;
		bytes += entry.size;
		if (i > lo && bytes > bytes_max)
			return 0;
		rc = fn(ctx, &entry);
		if (rc != 0)
			return rc;
	}
	return 0;
}
