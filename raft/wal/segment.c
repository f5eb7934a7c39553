/* Wraps the system calls that create, list, read, write, sync and remove segment files. */
#include "raft/wal/segment.h"

#include "base/alloc.h"
#include "base/cow.h"
#include "base/dir_sync.h"
#include "base/fd_limit.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEMPORARY "next.tmp"
#define NAME_LENGTH 29
/* Zeros are written in small pieces, because ext4 caches each piece as one folio. The write and the
 * sync of a frame visit all blocks of its folio (tests/assumptions/ext4-counts-whole-folios.sh). */
#define ZERO_BYTES (32u << 10)

static int write_error(void)
{
	return errno == EDQUOT ? -ENOSPC : -errno;
}

/* Calls openat(2), and retries while the process is out of file descriptors, because that is not a
 * disk failure. */
static int open_retrying(int dir_fd, const char *name, int flags)
{
	unsigned waits = 0;
	int fd;

	do
		fd = openat(dir_fd, name, flags | O_CLOEXEC, 0600);
	while (fd < 0 && fd_limit_wait(errno, &waits));
	return fd < 0 ? write_error() : fd;
}

void wal_segment_name(const struct wal_segment *s, char name[WAL_NAME_BYTES])
{
	snprintf(name, WAL_NAME_BYTES, "%08" PRIx32 "-%016" PRIx64 ".wal", s->number, s->first);
}

int wal_disk_open(struct wal_disk *d, const char *dir)
{
	int fd = -1;
	int rc = 0;

	if (mkdir(dir, 0700) == 0)
		rc = dir_sync_parent(dir);
	else if (errno != EEXIST)
		rc = -errno;
	if (rc != 0)
		return rc;
	fd = open_retrying(AT_FDCWD, dir, O_RDONLY | O_DIRECTORY);
	if (fd < 0)
		return fd;
	if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
		rc = errno == EWOULDBLOCK ? -EBUSY : -errno;
		close(fd);
		return rc;
	}
	d->path = xstrdup(dir);
	d->dir_fd = fd;
	return 0;
}

void wal_disk_close(struct wal_disk *d)
{
	if (d->dir_fd >= 0)
		close(d->dir_fd);
	free(d->path);
	*d = (struct wal_disk){.dir_fd = -1};
}

/* Parses a segment's file name. Formatting it again rejects all but the exact spelling. */
static bool parse_name(const char *name, struct wal_segment *out)
{
	char expected[WAL_NAME_BYTES];
	char *end;

	if (strlen(name) != NAME_LENGTH)
		return false;
	*out = (struct wal_segment){.low = UINT64_MAX};
	out->number = (uint32_t)strtoul(name, &end, 16);
	if (*end != '-')
		return false;
	out->first = strtoull(end + 1, NULL, 16);
	wal_segment_name(out, expected);
	return strcmp(name, expected) == 0;
}

static int by_segment_number(const void *a, const void *b)
{
	const struct wal_segment *x = a, *y = b;
	return (x->number > y->number) - (x->number < y->number);
}

/* Returns the segment files in `dir` as an array sorted by number. Other files are ignored. */
static int read_names(DIR *dir, struct wal_segment **out, uint32_t *count)
{
	struct wal_segment *list = NULL;
	uint32_t n = 0, capacity = 0;
	struct dirent *e;

	for (errno = 0; (e = readdir(dir)); errno = 0) {
		struct wal_segment s;
		if (!parse_name(e->d_name, &s))
			continue;
		ARRAY_RESERVE(list, capacity, n + 1);
		list[n++] = s;
	}
	if (errno != 0) {
		int rc = -errno;
		free(list);
		return rc;
	}
	if (n > 0)
		qsort(list, n, sizeof(*list), by_segment_number);
	*out = list;
	*count = n;
	return 0;
}

int wal_disk_list(struct wal_disk *d, struct wal_segment **out, uint32_t *count)
{
	int fd = open_retrying(d->dir_fd, ".", O_RDONLY | O_DIRECTORY);
	if (fd < 0)
		return fd;
	DIR *dir = fdopendir(fd);
	if (!dir) {
		int rc = -errno;
		close(fd);
		return rc;
	}
	if (!d->read_only)
		wal_disk_remove_temporary(d);
	int rc = read_names(dir, out, count);
	closedir(dir);
	return rc;
}

int wal_disk_open_segment(struct wal_disk *d, const struct wal_segment *s, int flags)
{
	char name[WAL_NAME_BYTES];

	wal_segment_name(s, name);
	return open_retrying(d->dir_fd, name, flags);
}

int wal_disk_open_temporary(struct wal_disk *d)
{
	return open_retrying(d->dir_fd, TEMPORARY, O_RDWR | O_CREAT | O_TRUNC);
}

/* Converts the errno of a failed sync. A full disk becomes -EIO, because a failed sync may have
 * lost data, and callers treat -ENOSPC as harmless. */
static int sync_error(void)
{
	return errno == ENOSPC || errno == EDQUOT ? -EIO : -errno;
}

int wal_disk_install(struct wal_disk *d, const struct wal_segment *s)
{
	char name[WAL_NAME_BYTES];

	wal_segment_name(s, name);
	if (renameat(d->dir_fd, TEMPORARY, d->dir_fd, name) != 0)
		return write_error();
	return fsync(d->dir_fd) != 0 ? sync_error() : 0;
}

void wal_disk_remove_temporary(struct wal_disk *d)
{
	unlinkat(d->dir_fd, TEMPORARY, 0);
}

int wal_disk_remove(struct wal_disk *d, const struct wal_segment *s)
{
	char name[WAL_NAME_BYTES];

	wal_segment_name(s, name);
	if (unlinkat(d->dir_fd, name, 0) != 0)
		return -errno;
	if (fsync(d->dir_fd) != 0)
		return sync_error();
	cow_show_freed_space(d->dir_fd);
	return 0;
}

bool wal_disk_can_end_cow(const struct wal_disk *d, int fd)
{
	return cow_reason_of(fd) == COW_FLAG && cow_reason_of(d->dir_fd) != COW_FLAG;
}

int wal_file_size(int fd, uint64_t *out)
{
	struct stat st;
	if (fstat(fd, &st) != 0)
		return -errno;
	*out = (uint64_t)st.st_size;
	return 0;
}

int wal_file_read(int fd, uint64_t offset, void *out, size_t size)
{
	uint8_t *p = out;
	while (size > 0) {
		ssize_t n = pread(fd, p, size, (off_t)offset);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n < 0 ? -errno : -ENODATA;
		p += n;
		offset += (uint64_t)n;
		size -= (size_t)n;
	}
	return 0;
}

/* Advances an iovec array by the `n` bytes that a short write has consumed. */
static void skip_written(struct iovec **iov, int *count, size_t n)
{
	while (*count > 0 && n >= (*iov)->iov_len) {
		n -= (*iov)->iov_len;
		(*iov)++;
		(*count)--;
	}
	if (n > 0) {
		(*iov)->iov_base = (uint8_t *)(*iov)->iov_base + n;
		(*iov)->iov_len -= n;
	}
}

int wal_file_write(int fd, uint64_t offset, struct iovec *iov, int count)
{
	while (count > 0) {
		ssize_t n = pwritev(fd, iov, count, (off_t)offset);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n < 0 ? write_error() : -EIO;
		offset += (uint64_t)n;
		skip_written(&iov, &count, (size_t)n);
	}
	return 0;
}

int wal_file_zero(int fd, uint64_t from, uint64_t to)
{
	static const uint8_t zeros[ZERO_BYTES];

	while (from < to) {
		uint64_t size = to - from < sizeof(zeros) ? to - from : sizeof(zeros);
		struct iovec iov = {(void *)zeros, size};
		int rc = wal_file_write(fd, from, &iov, 1);
		if (rc != 0)
			return rc;
		from += size;
	}
	return 0;
}

int wal_file_allocate(int fd, uint64_t from, uint64_t to)
{
	if (fallocate(fd, 0, (off_t)from, (off_t)(to - from)) == 0)
		return 0;
	return errno == EOPNOTSUPP || errno == EINTR ? wal_file_zero(fd, from, to) : write_error();
}

void wal_file_start_writing(int fd, uint64_t from, uint64_t to)
{
	sync_file_range(fd, (off_t)from, (off_t)(to - from), SYNC_FILE_RANGE_WRITE);
}

void wal_file_evict(int fd, uint64_t end)
{
	posix_fadvise(fd, 0, (off_t)end, POSIX_FADV_DONTNEED);
}

int wal_file_sync(int fd)
{
	return fdatasync(fd) != 0 ? sync_error() : 0;
}

void wal_file_close(int fd)
{
	if (fd >= 0)
		close(fd);
}
