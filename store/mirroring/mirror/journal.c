/* Writes and reads the journal, which is a sequence of frames. Integers are little-endian.
 *
 *   u32  size of the items, plus 2^31 in the last frame
 *   u32  CRC32C of the first field and the items, which continues that of the frame before
 *        items (store/mirroring/feed/item.h)
 *
 * A journal is sealed if all frames up to a last one are intact. Each checksum depends on the
 * frames before, so a frame that is left from an earlier journal is not intact. */
#include "store/mirroring/mirror/journal.h"

#include "base/assertion.h"
#include "base/crc32c.h"
#include "base/dir_sync.h"
#include "store/datadir.h"
#include "store/mirroring/feed/message.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define LAST_FRAME 0x80000000u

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

/* Reads the frame at at->size into `items`, and advances *at over it. */
static int read_frame(struct journal *at, struct writer *items)
{
	struct frame_head head;
	int error = read_exactly(at->fd, &head, sizeof(head), at->size);

	if (error)
		return error;
	const uint32_t size = le32toh(head.size) & ~LAST_FRAME;
	if (size > FEED_ANSWER_BYTES_MAX)
		return -EIO;
	writer_clear(items);
	if (size > 0)
		error = read_exactly(at->fd, writer_reserve(items, size), size,
				     at->size + sizeof(head));
	if (error)
		return error;
	at->crc = frame_crc(at->crc, &head, (struct span){items->data, size});
	at->size += sizeof(head) + size;
	at->sealed = le32toh(head.size) & LAST_FRAME;
	return at->crc == le32toh(head.crc) ? 0 : -EIO;
}

int journal_each(const struct journal *j, int (*fn)(void *ctx, struct span items), void *ctx)
{
	struct journal at = {.fd = j->fd};
	struct writer items = {0};
	int error = 0;

	while (!error && !at.sealed && !(error = read_frame(&at, &items)))
		error = fn ? fn(ctx, (struct span){items.data, items.size}) : 0;
	writer_free(&items);
	return error;
}

int journal_open(struct journal *j, const char *data)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_JOURNAL, path);
	*j = (struct journal){.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600)};
	if (j->fd < 0)
		return -errno;
	j->sealed = journal_each(j, NULL, NULL) == 0;
	/* Syncs the journal again, because the previous process may have died between writing and
	 * syncing it. */
	int error = !j->sealed ? journal_clear(j, false) : fdatasync(j->fd) ? -errno : 0;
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
			pwrite(j->fd, (const char *)bytes + done, size - done, (off_t)j->size);
		if (written < 0)
			return -errno;
		done += (size_t)written;
		j->size += (uint64_t)written;
	}
	return 0;
}

int journal_append(struct journal *j, struct span items, bool last)
{
	struct frame_head head = {.size = htole32((uint32_t)items.size | (last ? LAST_FRAME : 0))};
	const uint32_t crc = frame_crc(j->crc, &head, items);

	ASSERT(!j->sealed);
	/* A reader begins with the checksum 0, and refuses a larger frame. */
	ASSERT(j->size > 0 || j->crc == 0);
	ASSERT(items.size <= FEED_ANSWER_BYTES_MAX);
	head.crc = htole32(crc);
	int error = append_bytes(j, &head, sizeof(head));
	if (!error)
		error = append_bytes(j, items.data, items.size);
	if (!error && last && fdatasync(j->fd) != 0)
		error = -errno;
	if (!error)
		j->crc = crc;
	j->sealed = last && !error;
	return error;
}

int journal_clear(struct journal *j, bool sync)
{
	*j = (struct journal){.fd = j->fd};
	return ftruncate(j->fd, 0) != 0 || (sync && fdatasync(j->fd) != 0) ? -errno : 0;
}
