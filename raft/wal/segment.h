/* segment.h: file I/O for the write-ahead log, which makes all its system calls here. This
 * header is private to the log. Errors are negative errnos.
 *
 * -ENOSPC means that the disk is full or a quota is reached, and that no durable data has changed.
 * The call may be repeated later. A sync never returns -ENOSPC. */
#ifndef TALLY_RAFT_WAL_SEGMENT_H
#define TALLY_RAFT_WAL_SEGMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define WAL_NAME_BYTES 32

/* The open log directory. An flock(2) keeps other processes out. */
struct wal_disk {
	int dir_fd;
	char *path;
	bool read_only; /* No file may change, not even by a repair after a crash (wal_inspect). */
};

/* One segment of the log. Its file name has the segment number and the first index in hexadecimal,
 * as in 00000001-0000000000000001.wal. */
struct wal_segment {
	uint32_t number;
	/* The CRC of the segment header, which is the initial value for the CRCs of the segment's
	 * frames. */
	uint32_t seed;
	/* True if the log starts with this segment, which makes all earlier segments obsolete. */
	bool resets_log;
	uint64_t first;
	uint64_t base_term; /* The term of the entry just before the segment's first index. */
	/* The lowest entry index that was written to this segment, or UINT64_MAX if it has no
	 * entry. */
	uint64_t low;
	uint64_t bytes;
};

void wal_segment_name(const struct wal_segment *s, char name[WAL_NAME_BYTES]);

/* Opens and locks the log directory. A missing directory is created durably. Returns -EBUSY if
 * another process has locked it. */
int wal_disk_open(struct wal_disk *d, const char *dir);
void wal_disk_close(struct wal_disk *d);
/* Lists the segments in order of their numbers, with the fields `number` and `first` set. The
 * caller frees *out. A temporary file that a crash left behind is removed. */
int wal_disk_list(struct wal_disk *d, struct wal_segment **out, uint32_t *count);
/* Opens a segment file. Returns the descriptor or a negative errno. */
int wal_disk_open_segment(struct wal_disk *d, const struct wal_segment *s, int flags);
/* Creates the temporary file for the next segment, and returns its descriptor. */
int wal_disk_open_temporary(struct wal_disk *d);
/* Renames the temporary file to the name of segment `s`, and syncs the directory. */
int wal_disk_install(struct wal_disk *d, const struct wal_segment *s);
void wal_disk_remove_temporary(struct wal_disk *d);
/* Removes a segment file and syncs the directory, so that segments always disappear in order. */
int wal_disk_remove(struct wal_disk *d, const struct wal_segment *s);
/* Returns whether the segment `fd` is copy-on-write (base/cow.h), but a new one would not be. */
bool wal_disk_can_end_cow(const struct wal_disk *d, int fd);

int wal_file_size(int fd, uint64_t *out);
/* Reads exactly `size` bytes. Returns -ENODATA if the file is too short. */
int wal_file_read(int fd, uint64_t offset, void *out, size_t size);
int wal_file_write(int fd, uint64_t offset, struct iovec *iov, int count);
int wal_file_zero(int fd, uint64_t from, uint64_t to);
/* Extends a file of the size `from` to the size `to`, and reserves the space. The new range reads
 * as zeros, but is written only if the file system lacks fallocate(2). */
int wal_file_allocate(int fd, uint64_t from, uint64_t to);
/* Starts writeback of a byte range without waiting for it, so that a later sync is short. */
void wal_file_start_writing(int fd, uint64_t from, uint64_t to);
/* Drops the synced bytes before `end` from the page cache. */
void wal_file_evict(int fd, uint64_t end);
int wal_file_sync(int fd);
void wal_file_close(int fd);

#endif
