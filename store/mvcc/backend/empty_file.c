/* Writes the two meta pages of which an empty LMDB file consists. The rest of each page is zero. */
#include "store/mvcc/backend/empty_file.h"

#include "store/mvcc/backend/file_format.h"
#include "store/mvcc/cost.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* LMDB 1.0 has a transaction id in the header of each page, so its magic number is 8 bytes later.
 * A file of LMDB 0.9 has `map_address` there, which is 0. */
#define LMDB_1_MAGIC_OFFSET 24

static int empty_file_fill(int fd)
{
	uint8_t pages[META_PAGES][COST_PAGE_BYTES] = {0};
	struct lmdb_meta_page meta = {
		.flags = PAGE_IS_META,
		.magic = LMDB_MAGIC,
		.format = LMDB_FORMAT,
		.map_bytes = sizeof pages,
		.free_pages = {COST_PAGE_BYTES, MDB_INTEGERKEY, .root = NO_PAGE},
		.databases = {.root = NO_PAGE},
		.last_page = META_PAGES - 1,
	};

	for (; meta.number < META_PAGES; meta.number++)
		memcpy(pages[meta.number], &meta, sizeof meta);
	ssize_t written = pwrite(fd, pages, sizeof pages, 0);
	if (written < 0)
		return -errno;
	return (size_t)written == sizeof pages ? 0 : -ENOSPC;
}

int backend_empty_file_write(const char *path)
{
	struct stat st;
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return -errno;
	int error = fstat(fd, &st) ? -errno : 0;
	if (!error && st.st_size == 0)
		error = empty_file_fill(fd);
	close(fd);
	return error;
}

bool backend_file_is_of_lmdb_1(const char *path)
{
	uint32_t magic = 0;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return false;
	ssize_t got = pread(fd, &magic, sizeof magic, LMDB_1_MAGIC_OFFSET);
	close(fd);
	return got == sizeof magic && magic == LMDB_MAGIC;
}
