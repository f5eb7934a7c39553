/* append.c: appends frames to the write-ahead log, and prepares its segment files. A frame is the
 * unit of one write and sync; its `extent` is its size on disk. Segments are filled with zeros in
 * advance, which makes syncs faster, except after large frames (frames_until_zeros > 0). wal.c
 * describes the format. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/wal/internal.h"

#include <errno.h>
#include <sys/param.h>

#define FRAME_PAYLOAD_MAX (4u << 20)
/* Zeros are written in pieces of this size, so that a save never waits long for them. */
#define PREPARE_SLICE_BYTES (256u << 10)
/* Log segments are filled with zeros in advance. That shortens each frame's sync by about 80 us,
 * but doubles the bytes written. It does not pay for frames of this size or more. */
#define LARGE_FRAME_BYTES (128u << 10)
/* After a large frame, the log stops filling its segments with zeros in advance. It resumes after
 * this many small frames. */
#define SMALL_FRAMES_UNTIL_ZEROS 32u

void wal_push_segment(struct wal *w, const struct wal_segment *s)
{
	ASSERT(w->segments_count == 0 || s->number == wal_current(w)->number + 1);
	ARRAY_RESERVE(w->segments, w->segments_capacity, w->segments_count + 1);
	w->segments[w->segments_count++] = *s;
}

/* Records where an entry is on disk, replacing any entries from its index on. If replay meets an
 * entry that overwrites a removed segment, indexing stops, because the log so far is obsolete. */
static int index_log_entry(struct wal *w, struct wal_segment *s, uint64_t frame_offset,
			   const struct wal_record *record)
{
	const struct raft_entry *e = &record->entry;
	if (e->index == 0 || e->index > w->last + 1)
		return -EBADMSG;
	w->needs_removed_segment |= e->index < w->index.first;
	if (!w->needs_removed_segment)
		wal_index_put(&w->index, e->index,
			      (struct wal_position){s->number,
						    (uint32_t)(frame_offset / WAL_BLOCK_BYTES),
						    record->offset});
	w->last = e->index;
	w->last_term = e->term;
	if (e->index < s->low)
		s->low = e->index;
	return 0;
}

int wal_apply_frame(struct wal *w, struct wal_segment *s, uint64_t frame_offset,
		    struct span payload)
{
	struct reader r = reader_over(payload.data, payload.size);
	struct wal_record record;

	while (wal_record_next(&r, &record)) {
		if (record.kind == WAL_RECORD_HARD)
			w->hard = record.hard;
		else if (record.kind == WAL_RECORD_EPOCH)
			w->epoch = record.epoch;
		else if (index_log_entry(w, s, frame_offset, &record) != 0)
			return -EBADMSG;
	}
	return reader_done(&r) ? 0 : -EBADMSG;
}

/* Returns true if wal_prepare should run. A busy log starts later, as that delays its saves. */
bool wal_prepare_due(const struct wal *w, enum wal_load load)
{
	if (w->error != 0 || w->next_segment.gave_up || w->next_segment.filled >= w->segment_bytes)
		return false;
	if (w->frames_until_zeros > 0)
		return false;
	const uint64_t quarter = wal_current(w)->bytes / 4;
	return w->offset > (load == WAL_IDLE ? 2 * quarter : 3 * quarter);
}

void wal_drop_next(struct wal *w)
{
	if (w->next_segment.fd < 0)
		return;
	wal_file_close(w->next_segment.fd);
	wal_disk_remove_temporary(&w->disk);
	w->next_segment = (struct wal_next_segment){.fd = -1, .gave_up = true};
}

/* Space that is only allocated reads as zeros too. */
enum fill { FILL_ALLOCATE_ONLY, FILL_WRITE_ZEROS };

/* Extends the file that will become the next log segment to the size `bytes`. Creates the file if
 * needed. */
static int fill_next(struct wal *w, uint64_t bytes, enum fill fill)
{
	const bool zeros = fill == FILL_WRITE_ZEROS;

	if (w->next_segment.fd < 0) {
		int fd = wal_disk_open_temporary(&w->disk);
		if (fd < 0)
			return fd;
		w->next_segment = (struct wal_next_segment){.fd = fd};
	}
	uint64_t from = zeros ? w->next_segment.filled : w->next_segment.bytes;
	if (from >= bytes)
		return 0;
	int rc = zeros ? wal_file_zero(w->next_segment.fd, from, bytes)
		       : wal_file_allocate(w->next_segment.fd, from, bytes);
	if (rc != 0)
		return rc;
	w->next_segment.bytes = MAX(w->next_segment.bytes, bytes);
	if (zeros)
		w->next_segment.filled = bytes;
	return 0;
}

/* Allocates the next segment when this one is half used, to have space if the disk fills up. */
void wal_reserve(struct wal *w)
{
	if (w->next_segment.gave_up || w->offset <= wal_current(w)->bytes / 2)
		return;
	if (fill_next(w, w->segment_bytes, FILL_ALLOCATE_ONLY) != 0) {
		wal_drop_next(w);
		w->next_segment.gave_up = true;
	}
}

/* Fills one more slice of the next segment's file with zeros, and syncs it after the last. Returns
 * 1 if slices remain, 0 if none do, or a negative errno. */
int wal_prepare(struct wal *w)
{
	uint64_t from = w->next_segment.filled;
	uint64_t target = MIN(from + PREPARE_SLICE_BYTES, w->segment_bytes);

	int rc = w->error;
	if (rc == 0 && from < target)
		rc = fill_next(w, target, FILL_WRITE_ZEROS);
	if (rc == 0 && from < target)
		wal_file_start_writing(w->next_segment.fd, from, target);
	if (rc == 0 && target == w->segment_bytes)
		rc = wal_file_sync(w->next_segment.fd);
	if (rc != 0) {
		/* Delete the file: a failed sync may have lost its zeros, and on a full disk other
		 * files need the space. */
		wal_drop_next(w);
		w->next_segment.gave_up = true;
		return rc;
	}
	return w->next_segment.filled < w->segment_bytes;
}

/* Encodes the Raft hard state and the node's boot epoch, which counts its starts. Every segment
 * starts with them, so that older segments can be removed. */
static void state_records(const struct wal *w, struct writer *out)
{
	wal_record_hard(out, &w->hard);
	wal_record_epoch(out, w->epoch);
}

/* Writes and syncs the header and the first frame (`state`) of the next segment's file. */
static int write_head(struct wal *w, struct wal_segment *s, struct wal_sealed *sealed,
		      struct writer *state)
{
	uint8_t head[WAL_HEAD_BYTES];
	struct wal_head h = {
		.resets_log = s->resets_log,
		.number = s->number,
		.prev = w->prev,
		.cluster_id = w->cluster_id,
		.node_id = w->node_id,
		.bytes = s->bytes,
		.first = s->first,
		.base_term = s->base_term,
		.seq = w->seq,
	};
	wal_head_encode(&h, head);
	s->seed = h.crc;
	wal_frame_seal(s->seed, w->seq, w->prev, state->data, (uint32_t)state->size, sealed);
	struct iovec iov[] = {{head, sizeof(head)},
			      {sealed->head, sizeof(sealed->head)},
			      {state->data, state->size},
			      {sealed->tail, sealed->tail_size}};
	int rc = wal_file_write(w->next_segment.fd, 0, iov, 4);
	if (rc == 0)
		rc = wal_file_sync(w->next_segment.fd);
	return rc;
}

/* Durably starts a new segment, large enough for a frame of `extent` bytes, and switches to it. */
static int begin_segment(struct wal *w, struct wal_segment s, uint64_t extent)
{
	struct writer state = {0};
	struct wal_sealed sealed;

	ASSERT(w->error == 0);
	s.number = w->segments_count > 0 ? wal_current(w)->number + 1 : 1;
	s.low = UINT64_MAX;
	s.bytes = w->segment_bytes;

	state_records(w, &state);
	uint64_t used = WAL_HEAD_BYTES + wal_frame_extent(state.size);
	if (s.bytes < used + extent)
		s.bytes = roundup(used + extent, WAL_HEAD_BYTES);
	ASSERT(s.bytes <= UINT32_MAX);
	int rc = fill_next(w, s.bytes,
			   w->frames_until_zeros == 0 ? FILL_WRITE_ZEROS : FILL_ALLOCATE_ONLY);
	if (rc == 0)
		rc = write_head(w, &s, &sealed, &state);
	if (rc == 0)
		rc = wal_disk_install(&w->disk, &s);
	if (rc != 0) {
		wal_drop_next(w);
		goto out;
	}
	wal_file_close(w->fd);
	w->fd = w->next_segment.fd;
	w->segment_is_cow = false;
	w->unwritten_bytes = s.bytes - MIN(w->next_segment.filled, s.bytes);
	w->next_segment = (struct wal_next_segment){.fd = -1};
	wal_push_segment(w, &s);
	w->offset = used;
	w->seq++;
	w->prev = sealed.frame.crc;
	w->syncs++;
out:
	writer_free(&state);
	return rc;
}

int wal_begin_segment(struct wal *w, uint64_t extent)
{
	const struct wal_segment s = {.first = w->last + 1, .base_term = w->last_term};
	return begin_segment(w, s, extent);
}

int wal_begin_reset_segment(struct wal *w, uint64_t index, uint64_t term)
{
	const struct wal_segment s = {.resets_log = true, .first = index + 1, .base_term = term};
	return begin_segment(w, s, 0);
}

/* Overwriting zeros syncs faster than writing into space that is only allocated. So if small frames
 * reach such space, this writes some zeros ahead of the next frame, which ends at `frame_end`. */
static int zero_ahead(struct wal *w, uint64_t frame_end)
{
	uint64_t bytes = wal_current(w)->bytes;
	uint64_t to = MIN(frame_end + PREPARE_SLICE_BYTES, bytes);
	ASSERT(w->unwritten_bytes <= bytes);
	if (w->frames_until_zeros > 0 || frame_end <= bytes - w->unwritten_bytes)
		return 0;
	w->unwritten_bytes = bytes - to;
	return frame_end < to ? wal_file_zero(w->fd, frame_end, to) : 0;
}

/* Begins a new segment if the disk has space for it. */
static int leave_cow_segment(struct wal *w)
{
	int rc = fill_next(w, w->segment_bytes, FILL_ALLOCATE_ONLY);

	if (rc == 0)
		rc = wal_begin_segment(w, 0);
	if (rc != 0)
		wal_drop_next(w);
	return rc == -ENOSPC ? 0 : rc;
}

/* Writes and syncs one frame, in a new segment if necessary, and indexes its records. */
static int append_frame(struct wal *w, uint8_t *payload, uint32_t size)
{
	struct wal_sealed sealed;
	uint64_t extent = wal_frame_extent(size);
	int rc = 0;

	if (size >= LARGE_FRAME_BYTES)
		w->frames_until_zeros = SMALL_FRAMES_UNTIL_ZEROS;
	else if (w->frames_until_zeros > 0)
		w->frames_until_zeros--;
	if (w->segment_is_cow)
		rc = leave_cow_segment(w);
	if (rc == 0 && w->offset + extent > wal_current(w)->bytes)
		rc = wal_begin_segment(w, extent);
	if (rc == 0)
		rc = zero_ahead(w, w->offset + extent);
	if (rc != 0)
		return rc;
	struct wal_segment *s = wal_current(w);
	ASSERT(w->offset > WAL_HEAD_BYTES);
	ASSERT(w->offset % WAL_BLOCK_BYTES == 0);
	ASSERT(w->offset + extent <= s->bytes);
	wal_frame_seal(s->seed, w->seq, w->prev, payload, size, &sealed);
	struct iovec iov[] = {{sealed.head, sizeof(sealed.head)},
			      {payload, size},
			      {sealed.tail, sealed.tail_size}};
	rc = wal_file_write(w->fd, w->offset, iov, 3);
	if (rc == 0)
		rc = wal_file_sync(w->fd);
	wal_frame_mask(payload, size, sealed.frame.mask); /* Undo wal_frame_seal's XOR. */
	if (rc != 0)
		return rc;
	w->syncs++;
	w->seq++;
	w->prev = sealed.frame.crc;
	rc = wal_apply_frame(w, s, w->offset, (struct span){payload, size});
	ASSERT(rc == 0);
	ASSERT(w->index.first + w->index.count == w->last + 1);
	w->offset += extent;
	/* Large frames are rarely read again, and the next frame reuses their pages. */
	if (size >= LARGE_FRAME_BYTES)
		wal_file_evict(w->fd, w->offset);
	return rc;
}

/* Returns how many bytes of `records` go into the next frame, the unit of one write and sync. A
 * frame takes at least one record. Asserts that the entries leave no gap in the log, because such a
 * log would not open again. */
static size_t next_frame_bytes(const struct wal *w, const uint8_t *records, size_t size)
{
	struct reader r = reader_over(records, size);
	struct wal_record record;
	uint64_t last = w->last;
	size_t end = 0;

	while (wal_record_next(&r, &record)) {
		if (end > 0 && r.offset > FRAME_PAYLOAD_MAX)
			return end;
		end = r.offset;
		if (record.kind != WAL_RECORD_ENTRY)
			continue;
		ASSERT(record.entry.index >= w->index.first && record.entry.index <= last + 1);
		last = record.entry.index;
	}
	ASSERT(!r.failed && end == size);
	return end;
}

/* Durably appends `records` from the byte offset *done, which it advances. After -ENOSPC, a later
 * call can resume there. Any other error is permanent. */
int wal_append(struct wal *w, uint8_t *records, size_t size, size_t *done)
{
	ASSERT(*done <= size);
	while (*done < size && w->error == 0) {
		size_t n = next_frame_bytes(w, records + *done, size - *done);
		int rc = append_frame(w, records + *done, (uint32_t)n);
		if (rc == -ENOSPC)
			return rc;
		w->error = rc;
		if (rc == 0)
			*done += n;
	}
	return w->error;
}
