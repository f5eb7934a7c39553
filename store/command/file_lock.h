/* file_lock.h: describes a flock(2) or fcntl(2) lock in a command. */
#ifndef TALLY_STORE_COMMAND_FILE_LOCK_H
#define TALLY_STORE_COMMAND_FILE_LOCK_H

#include <stdbool.h>
#include <stdint.h>

enum lock_kind {
	/* A flock(2) lock. Its owner is the file handle, and it covers the whole file. */
	LOCK_KIND_FLOCK = 1,
	/* An fcntl(2) lock on a byte range. The locks of one owner are split, merged and
	 * replaced as in POSIX. */
	LOCK_KIND_POSIX = 2
};

struct lock {
	/* The nonzero id of the mount's lock lease. The lock is released when that lease ends. */
	uint64_t lease;
	/* The nonzero inode number of the locked file. The file's existence is not checked. */
	uint64_t ino;
	uint64_t owner;  /* The lock owner's id, which is unique within the mount's lock lease. */
	uint64_t handle; /* The mount's file handle through which the lock was set. */
	/* The first byte of the locked range. `end` is the last byte, inclusive. */
	uint64_t start;
	uint64_t end;
	uint32_t pid; /* The process id that F_GETLK reports. */
	uint8_t kind; /* enum lock_kind */
	bool exclusive;
	uint32_t uid; /* The user whose share of the lock table this lock counts against. */
};

#endif
