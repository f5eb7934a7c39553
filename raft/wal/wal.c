/* Opens, closes and trims the write-ahead log. This comment describes the log's format on disk.
 *
 * Integers are little-endian. The directory holds segments named NNNNNNNN-FFFFFFFFFFFFFFFF.wal,
 * with the segment number and the first index in hexadecimal. Segment numbers rise without gaps.
 * next.tmp is the segment being prepared. It holds no data, and wal_open removes it.
 *
 *   segment:  header (4096 bytes) | frame | frame | ... | zeros up to the segment's size
 *
 *   header:    0 u64 magic "tallywal"
 *              8 u16 format (1)
 *             10 u16 flags (1: the segment resets the log)
 *             12 u32 segment number
 *             16 u64 cluster id
 *             24 u64 node id
 *             32 u64 size of the segment in bytes
 *             40 u64 first index
 *             48 u64 term of the entry before the first index
 *             56 u64 sequence number of the segment's first frame
 *             64 u32 CRC of the last frame of the previous segment
 *             68 u32 CRC of bytes 0..67, followed by zeros
 *
 *   frame:     0 u32 magic "wFRM"
 *              4 u32 size of the payload in bytes
 *              8 u64 sequence number, which rises by 1 with each frame of the log
 *             16 u64 mask
 *             24 u32 CRC of the previous frame
 *             28 u32 CRC of the masked payload
 *             32 u32 zero
 *             36 u32 CRC of bytes 0..35, continued from the CRC of the segment header
 *             40 payload | zeros | end mark (8 bytes, of which the last is not zero)
 *
 *   record:    0 u8 kind, 1 u8 entry type, 2 u16 zero, 4 u32 number of bytes that follow
 *             kind 1, hard state:  8 u64 term, 16 u64 vote, 24 u64 commit
 *             kind 2, entry:       8 u64 index, 16 u64 term, 24 data
 *             kind 3, boot epoch:  8 u64 epoch
 *
 * A frame starts and ends at a multiple of 64 bytes, so its header never crosses a 512-byte sector.
 * Its CRC depends on the segment header, so a frame from another segment never verifies. The
 * payload is a series of records, XORed with the 8-byte mask. The mask is 0 unless a sector of the
 * payload might otherwise be all zeros. An entry record replaces the entry with the same index and
 * all later entries.
 *
 * A segment with the reset flag starts the log (reset.c). All earlier segments are obsolete and
 * get removed. An interrupted removal can also leave obsolete segments. Replay recognizes them
 * because they replace an entry from a segment that is already gone.
 *
 * The first frame of each segment repeats the hard state and the epoch, so older segments can be
 * removed. A segment gets its final name only when its header and first frame are durable. A save
 * of over 4 MiB is split into frames, and each is synced before the next is written.
 *
 * After a crash, each sector of the frame in flight is either still zero or completely written. So
 * at the first offset without a valid frame, one of three cases applies:
 *
 * 1. Only zeros follow, up to the end of the last segment. The log ends here.
 * 2. The frame is torn. This requires the last segment, no later valid frame, and one of these:
 *    - The frame header and the rest of its sector are zero.
 *    - The frame header is incomplete, and only zeros follow it.
 *    - The frame header is valid, but a sector or the last byte of the frame is zero.
 *    wal_open overwrites a torn frame with zeros and syncs, before anything is appended.
 * 3. Otherwise acknowledged data is corrupt, and wal_open fails. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/wal/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define SEGMENT_BYTES_MIN (2 * WAL_HEAD_BYTES)

static int open_disk(struct wal *w, const char *dir, struct error *why)
{
	int rc = wal_disk_open(&w->disk, dir);
	if (rc == -EBUSY)
		return error_fail(why, rc, "%s is in use by another process", dir);
	return rc == 0 ? 0 : error_fail(why, rc, "%s: %s", dir, strerror(-rc));
}

/* Returns the number of starts. An epoch is that number, or has it above 32 random bits. */
uint64_t wal_epoch_count(uint64_t epoch)
{
	return epoch >> 32 ? epoch >> 32 : epoch;
}

/* Returns true if `other` is another run that is no older, as after cloning or a rollback. */
bool wal_epoch_conflicts(uint64_t epoch, uint64_t other)
{
	return other != epoch && wal_epoch_count(other) >= wal_epoch_count(epoch);
}

/* Advances the boot epoch, which counts the node's starts, and makes it durable. A new log stores
 * the epoch in its first segment. An existing log gets an extra frame for it. */
static int advance_epoch(struct wal *w, uint32_t random, struct error *why)
{
	uint64_t epoch = random ? (wal_epoch_count(w->epoch) + 1) << 32 | random : w->epoch + 1;
	size_t done = 0;
	int rc;

	if (w->segments_count == 0) {
		w->epoch = epoch;
		w->seq = 1;
		wal_index_reset(&w->index, 1);
		rc = wal_begin_segment(w, 0);
	} else {
		w->segment_is_cow = wal_disk_can_end_cow(&w->disk, w->fd);
		writer_clear(&w->scratch);
		wal_record_epoch(&w->scratch, epoch);
		rc = wal_append(w, w->scratch.data, w->scratch.size, &done);
	}
	if (rc != 0)
		return error_fail(why, rc, "%s: writing the log: %s", w->disk.path, strerror(-rc));
	return 0;
}

/* Syncs the last segment and the directory, and removes obsolete segments. A process that died
 * before its sync may have left frames or a file name only in the page cache. They must be durable
 * before this node acknowledges them. */
static int sync_existing_log(struct wal *w, struct error *why)
{
	if (w->segments_count == 0)
		return 0;
	int rc = wal_file_sync(w->fd);
	if (rc == 0)
		rc = wal_file_sync(w->disk.dir_fd);
	if (rc == 0)
		rc = wal_drop_obsolete(w);
	if (rc != 0)
		return error_fail(why, rc, "%s: syncing the log: %s", w->disk.path, strerror(-rc));
	return 0;
}

static struct wal *wal_new(void)
{
	struct wal *w = xcalloc(1, sizeof(*w));
	w->disk.dir_fd = w->fd = w->next_segment.fd = w->window.fd = -1;
	return w;
}

int wal_open(const struct wal_config *config, struct wal **out, struct error *why)
{
	struct wal *w = wal_new();
	w->cluster_id = config->cluster_id;
	w->node_id = config->node_id;
	w->segment_bytes = config->segment_bytes ? config->segment_bytes : WAL_SEGMENT_BYTES;
	w->segment_bytes =
		(w->segment_bytes + WAL_HEAD_BYTES - 1) / WAL_HEAD_BYTES * WAL_HEAD_BYTES;
	if (w->segment_bytes < SEGMENT_BYTES_MIN)
		w->segment_bytes = SEGMENT_BYTES_MIN;

	int rc = open_disk(w, config->dir, why);
	if (rc == 0)
		rc = wal_replay(w, why);
	if ((rc == -EBADMSG || rc == -EUCLEAN) && config->salvage) {
		struct wal_config rest = *config;
		rest.salvage = false; /* Cut off the damage, and retry only once. */
		rc = wal_cut_damage(w);
		wal_close(w);
		return rc == 0 ? wal_open(&rest, out, why)
			       : error_fail(why, rc, "%s: %s", config->dir, strerror(-rc));
	}
	if (rc == 0)
		rc = sync_existing_log(w, why);
	if (rc == 0)
		rc = advance_epoch(w, config->boot_random, why);
	if (rc != 0) {
		wal_close(w);
		return rc;
	}
	ASSERT(w->index.first + w->index.count == w->last + 1);
	/* Clamp the saved commit index to the range of the log. It may be too high, because a torn
	 * last write was discarded. It may be too low, because all trimmed entries are known to be
	 * committed. */
	if (w->hard.commit > w->last)
		w->hard.commit = w->last;
	if (w->hard.commit < w->index.first - 1)
		w->hard.commit = w->index.first - 1;
	*out = w;
	return 0;
}

int wal_inspect(const char *dir, struct wal **out, bool *whole)
{
	struct wal *w = wal_new();
	w->disk.read_only = true;
	int rc = access(dir, F_OK) == 0 ? wal_disk_open(&w->disk, dir) : -errno;
	if (rc == 0)
		rc = wal_replay(w, NULL);
	if (w->segments_count == 0 || (rc != 0 && rc != -EBADMSG && rc != -EUCLEAN)) {
		wal_close(w);
		return rc != 0 ? rc : -ENOENT;
	}
	*out = w;
	*whole = rc == 0;
	return 0;
}

int wal_exists(const char *dir)
{
	struct wal_disk disk = {.dir_fd = -1};
	struct wal_segment *segments = NULL;
	uint32_t count = 0;
	int rc = wal_disk_open(&disk, dir);

	if (rc == 0)
		rc = wal_disk_list(&disk, &segments, &count);
	wal_disk_close(&disk);
	free(segments);
	return rc < 0 ? rc : count > 0;
}

void wal_close(struct wal *w)
{
	if (!w)
		return;
	wal_file_close(w->fd);
	wal_drop_next(w);
	wal_window_free(&w->window);
	wal_index_free(&w->index);
	writer_free(&w->scratch);
	wal_disk_close(&w->disk);
	free(w->segments);
	free(w);
}

struct raft_hard_state wal_hard_state(const struct wal *w)
{
	return w->hard;
}

uint64_t wal_epoch(const struct wal *w)
{
	return w->epoch;
}

uint64_t wal_first(const struct wal *w)
{
	return w->index.first;
}

uint64_t wal_last(const struct wal *w)
{
	return w->last;
}

uint64_t wal_last_term(const struct wal *w)
{
	return w->last_term;
}

uint64_t wal_base_term(const struct wal *w)
{
	return w->segments[0].base_term;
}

uint64_t wal_bytes(const struct wal *w)
{
	uint64_t sum = w->next_segment.bytes;
	for (uint32_t i = 0; i < w->segments_count; i++)
		sum += w->segments[i].bytes;
	return sum;
}

/* Returns the first index of the newest segments that fit into `bytes`, at least of the last. */
uint64_t wal_first_within(const struct wal *w, uint64_t bytes)
{
	uint32_t i = w->segments_count - 1;
	uint64_t sum = w->segments[i].bytes;

	while (i > 0 && w->segments[i - 1].bytes <= bytes &&
	       sum <= bytes - w->segments[i - 1].bytes)
		sum += w->segments[--i].bytes;
	return w->segments[i].first;
}

/* Returns the position of the oldest segment that must stay when the log is trimmed up to `index`.
 * After a leader change, a segment can overwrite entries of earlier segments. Those segments are
 * retained with it, or the term of the entry before the log's new start would be unknown. */
static uint32_t first_segment_to_retain(const struct wal *w, uint64_t index)
{
	uint32_t keep = 0;
	uint64_t low = UINT64_MAX;

	for (uint32_t i = w->segments_count; i-- > 0;) {
		if (w->segments[i].low < low)
			low = w->segments[i].low;
		if (w->segments[i].first <= index && low >= w->segments[i].first) {
			keep = i;
			break;
		}
	}
	return keep;
}

int wal_drop_segments(struct wal *w, uint32_t count)
{
	uint32_t gone = 0;
	int rc = 0;

	ASSERT(count < w->segments_count);
	for (; gone < count; gone++) {
		wal_window_forget(&w->window, w->segments[gone].number);
		rc = wal_disk_remove(&w->disk, &w->segments[gone]);
		if (rc != 0)
			break;
	}
	if (gone > 0)
		memmove(w->segments, w->segments + gone,
			(w->segments_count - gone) * sizeof(*w->segments));
	w->segments_count -= gone;
	return rc;
}

int wal_trim(struct wal *w, uint64_t index)
{
	if (w->error != 0)
		return w->error;
	/* Trim the in-memory index first. If a removal fails, the oldest remaining segment may hold
	 * overwritten entries, and so can't be used to find the log's first index. */
	uint32_t keep = first_segment_to_retain(w, index);
	if (w->segments[keep].first > w->index.first)
		wal_index_trim(&w->index, w->segments[keep].first);
	w->error = wal_drop_segments(w, keep);
	return w->error;
}

/* Starts a new segment if that is needed to trim the entries up to `index` later. */
int wal_split_after(struct wal *w, uint64_t index)
{
	if (w->error != 0 || index > w->last ||
	    w->segments[first_segment_to_retain(w, UINT64_MAX)].first > index)
		return w->error;
	/* Only allocate the segment, because saves would have to wait for its zeros. */
	if (w->frames_until_zeros == 0)
		w->frames_until_zeros = 1;
	int rc = wal_begin_segment(w, 0);
	if (rc != -ENOSPC)
		w->error = rc;
	return rc;
}
