/* Writes the two meta pages of which an empty LMDB file consists. The structs below show version 1
 * of LMDB's file format, in the machine's byte order. The rest of each page is zero. */
#include "store/machine/mvcc/backend/empty_file.h"

#include "store/machine/mvcc/cost.h"

#include <errno.h>
#include <fcntl.h>
#include <lmdb.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define LMDB_MAGIC 0xbeefc0deu
#define LMDB_FORMAT 1u
#define META_PAGES 2u
#define PAGE_IS_META 8u
#define NO_PAGE UINT64_MAX
/* LMDB 1.0 has a transaction id in the header of each page, so its magic number is 8 bytes later.
 * A file of LMDB 0.9 has `map_address` there, which is 0. */
#define LMDB_1_MAGIC_OFFSET 24

struct lmdb_tree {
	uint32_t page_bytes; /* Only the tree of free pages has this value. */
	uint16_t flags;
	uint16_t depth;
	uint64_t counts[4]; /* The numbers of branch, leaf and overflow pages, and of entries. */
	uint64_t root;
};

struct lmdb_meta_page {
	uint64_t number;
	uint16_t unused;
	uint16_t flags;
	uint32_t bounds;
	uint32_t magic;
	uint32_t format;
	uint64_t map_address;
	uint64_t map_bytes;
	struct lmdb_tree free_pages;
	struct lmdb_tree databases;
	uint64_t last_page;
	uint64_t transaction;
};

_Static_assert(MDB_VERSION_MAJOR == 0 && MDB_VERSION_MINOR == 9, "tallyfs needs LMDB 0.9");
_Static_assert(sizeof(struct lmdb_meta_page) == 152, "a meta page has no padding");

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
