/* A mirror's write-ahead log: received revisions are synced here before readers see them. The file
 * is a series of batches, each applied as a unit. A batch has one frame per answer from the
 * upstream, and is sealed once it is complete. Integers are little-endian.
 *
 *   u32  size of the items, plus 2^31 in the last frame of a batch
 *   u32  CRC32C of the first field and the items, which continues that of the frame before, also
 *        from one batch to the next; the first frame of the file continues 0
 *        items (ext/mirror/feed/item.h)
 *
 * A batch is sealed if all frames from the start of the file to its last frame are intact. Zeros
 * follow the last batch, up to a multiple of PAD_BYTES. So most small batches overwrite allocated
 * space, and their sync writes one page and no metadata. Once the batch has been applied, the first
 * of these zeros becomes APPLIED_MARK, without a sync. The next batch overwrites the mark.
 *
 * Like the log of a member, the journal relies on a power cut leaving each sector either old or
 * new. Both versions have the same bytes for the earlier batches, so only the new batch can tear.
 *
 * The file is truncated when frames are dropped, but a power cut can undo that. Old frames behind
 * new ones are then not intact, because each checksum depends on the frames before. Old batches at
 * the start of the file do no harm, because the store was flushed and has their revisions. Only a
 * switch to another store must sync the truncation.
 *
 * Version 0.6.0 writes a single batch in the same format, and reads only the first. So a mirror
 * empties its journal when it stops. */
#include "ext/mirror/follow/journal.h"

#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/dir_sync.h"
#include "store/datadir.h"
#include "ext/mirror/feed/message.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define LAST_FRAME 0x80000000u
#define PAD_BYTES (32u << 10)
#define APPLIED_MARK 0xffu

struct frame_head {
	uint32_t size;
	uint32_t crc;
};

static uint32_t frame_crc(uint32_t before, const struct frame_head *head, struct span items)
{
	return crc32c(crc32c(before, &head->size, sizeof(head->size)), items.data, items.size);
}

/* Returns -EIO if the file ends early. */
static int read_exactly(int fd, void *to, size_t size, uint64_t offset)
{
	ssize_t got = pread(fd, to, size, (off_t)offset);

	return got < 0 ? -errno : (size_t)got < size ? -EIO : 0;
}

static uint64_t batch_end(const struct journal *j)
{
	return j->start + j->size;
}

/* Begins an empty batch after the current one. */
static void begin_batch(struct journal *j)
{
	j->start = batch_end(j);
	j->start_crc = j->crc;
	j->size = 0;
	j->sealed = false;
}

/* Forgets the frames of the current batch, but leaves them in the file. */
static void rewind_batch(struct journal *j)
{
	j->crc = j->start_crc;
	j->size = 0;
	j->sealed = false;
}

/* Reads the next frame of the current batch into `items`, and advances *at over it. */
static int read_frame(struct journal *at, struct writer *items)
{
	struct frame_head head;
	int error = read_exactly(at->fd, &head, sizeof(head), batch_end(at));

	if (error)
		return error;
	const uint32_t size = le32toh(head.size) & ~LAST_FRAME;
	if (size > FEED_ANSWER_BYTES_MAX)
		return -EIO;
	writer_clear(items);
	if (size > 0)
		error = read_exactly(at->fd, writer_reserve(items, size), size,
				     batch_end(at) + sizeof(head));
	if (error)
		return error;
	at->crc = frame_crc(at->crc, &head, (struct span){items->data, size});
	at->size += sizeof(head) + size;
	at->sealed = le32toh(head.size) & LAST_FRAME;
	return at->crc == le32toh(head.crc) ? 0 : -EIO;
}

/* Reads the rest of the batch, passing each frame's items to `fn` unless it is NULL. */
static int read_batch(struct journal *at, int (*fn)(void *ctx, struct span items), void *ctx)
{
	struct writer items = {0};
	int error = 0;

	while (!error && !at->sealed && !(error = read_frame(at, &items)))
		error = fn ? fn(ctx, span_of_writer(&items)) : 0;
	writer_free(&items);
	return error;
}

int journal_each(const struct journal *j, int (*fn)(void *ctx, struct span items), void *ctx)
{
	struct journal at = *j;

	rewind_batch(&at);
	return read_batch(&at, fn, ctx);
}

/* At startup, makes the first sealed batch current, and truncates the file after the last. */
static int find_batches(struct journal *j)
{
	struct journal at = *j;
	uint32_t next = 0;

	for (; read_batch(&at, NULL, NULL) == 0; begin_batch(&at))
		if (at.start == 0)
			*j = at;
	j->found_end = j->padded_end = at.start;
	/* APPLIED_MARK, or the start of another batch, shows that all these were applied. */
	j->found_applied = pread(j->fd, &next, sizeof(next), (off_t)at.start) > 0 && next != 0;
	/* The previous process may have died between writing a batch and syncing it. */
	if (j->sealed && fdatasync(j->fd) != 0)
		return -errno;
	/* Truncating needs space on a copy-on-write file system, but a full disk must not keep the
	 * mirror from starting. */
	const int error = journal_drop(&at);
	return error == -ENOSPC || error == -EDQUOT ? 0 : error;
}

int journal_open(struct journal *j, const char *data)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_JOURNAL, path);
	*j = (struct journal){.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600)};
	const int error = j->fd < 0 ? -errno : find_batches(j);
	return error ? error : dir_sync_entries(data);
}

void journal_close(struct journal *j)
{
	if (j->fd >= 0)
		close(j->fd);
	j->fd = -1;
}

static int append_bytes(struct journal *j, const void *bytes, size_t size)
{
	for (size_t done = 0; done < size;) {
		ssize_t written =
			pwrite(j->fd, (const char *)bytes + done, size - done, (off_t)batch_end(j));
		if (written < 0)
			return -errno;
		done += (size_t)written;
		j->size += (uint64_t)written;
	}
	return 0;
}

/* Writes zeros after the batch, unless they are there already or the journal is full. They only
 * save time, so a disk without space for them is no error. */
static int pad(struct journal *j)
{
	static uint8_t zeros[PAD_BYTES]; /* With const, these would take space in the program. */
	struct journal at = *j;

	if (batch_end(j) < j->padded_end || batch_end(j) >= JOURNAL_FULL_BYTES)
		return 0;
	const int error = append_bytes(&at, zeros, PAD_BYTES - batch_end(j) % PAD_BYTES);
	j->padded_end = batch_end(&at);
	return error == -ENOSPC || error == -EDQUOT ? 0 : error;
}

int journal_append(struct journal *j, struct span items, enum journal_part part)
{
	const bool last = part == JOURNAL_LAST;
	struct frame_head head = {.size = htole32((uint32_t)items.size | (last ? LAST_FRAME : 0))};
	const uint32_t crc = frame_crc(j->crc, &head, items);

	ASSERT(!j->sealed);
	ASSERT(j->start >= j->found_end);
	/* A reader continues the checksum of the batch before, and refuses a larger frame. */
	ASSERT(j->size > 0 || j->crc == j->start_crc);
	ASSERT(items.size <= FEED_ANSWER_BYTES_MAX);
	head.crc = htole32(crc);
	int error = append_bytes(j, &head, sizeof(head));
	if (!error)
		error = append_bytes(j, items.data, items.size);
	if (!error && last)
		error = pad(j);
	if (!error && last && fdatasync(j->fd) != 0)
		error = -errno;
	if (!error)
		j->crc = crc;
	j->sealed = last && !error;
	return error;
}

/* Moves past a batch that was applied to `store`. Empties the journal if it is full. */
int journal_next(struct journal *j, struct mvcc *store)
{
	struct journal next = *j;
	int error = 0;

	ASSERT(j->sealed);
	begin_batch(&next);
	if (next.start < j->found_end)
		error = read_batch(&next, NULL, NULL);
	else if (next.start >= JOURNAL_FULL_BYTES)
		return journal_retire(j, store, JOURNAL_NO_SYNC);
	else /* If this write fails, a restart only takes longer (open_journal in mirror.c). */
		(void)!pwrite(j->fd, &(uint8_t){APPLIED_MARK}, 1, (off_t)next.start);
	if (!error)
		*j = next;
	return error;
}

int journal_drop(struct journal *j)
{
	rewind_batch(j);
	j->padded_end = j->start;
	return ftruncate(j->fd, (off_t)j->start) != 0 ? -errno : 0;
}

/* Empties the journal, after flushing the store so that its applied batches are not lost. */
int journal_retire(struct journal *j, struct mvcc *store, enum journal_sync sync)
{
	const int error = batch_end(j) > 0 ? mvcc_flush(store) : 0;

	return error ? error : journal_clear(j, sync);
}

int journal_clear(struct journal *j, enum journal_sync sync)
{
	*j = (struct journal){.fd = j->fd};
	return ftruncate(j->fd, 0) != 0 || (sync == JOURNAL_SYNC && fdatasync(j->fd) != 0) ? -errno
											   : 0;
}
