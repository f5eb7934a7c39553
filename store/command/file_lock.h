/* file_lock.h: a lock of flock(2) or fcntl(2), as a command names it. */
#ifndef TALLY_STORE_COMMAND_FILE_LOCK_H
#define TALLY_STORE_COMMAND_FILE_LOCK_H

#include <stdbool.h>
#include <stdint.h>

enum lock_kind {
	/* of an open file: the owner is its handle, and the range is all of it */
	LOCK_KIND_FLOCK = 1,
	/* of a process, and a range: its locks are split, joined and replaced as fcntl(2) has it */
	LOCK_KIND_POSIX = 2
};

struct lock {
	uint64_t session; /* not 0 */
	uint64_t ino;     /* not 0. Any number: nothing here asks whether there is such a file */
	uint64_t owner;   /* within the session */
	uint64_t handle;  /* of the session, through which it was set */
	uint64_t start;   /* the range, both ends in it */
	uint64_t end;
	uint32_t pid; /* for F_GETLK */
	uint8_t kind; /* enum lock_kind */
	bool exclusive;
	uint32_t uid; /* whose share it counts for: the `uid` of its command */
};

#endif
