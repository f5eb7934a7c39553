/* pidfile.h: records which daemon uses a data directory. The store holds a lock on DATA/lock, and
 * the daemon writes its process ID into this file. A second daemon that finds the directory locked
 * can then name this process in its error message.
 *
 * That number is only valid in the daemon's PID namespace. So the daemon also takes an fcntl(2)
 * lock on the file, whose holder the kernel names in the namespace of each reader. */
#ifndef TALLY_CMD_LIB_PIDFILE_H
#define TALLY_CMD_LIB_PIDFILE_H

#include "base/error.h"

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* The file holds the line "PID MAJOR:MINOR SOURCE". The device number alone does not identify the
 * mount. A daemon outlives its mount, and the kernel gives the number to the next mount at once. */
struct pidfile {
	int pid;      /* The daemon in the caller's PID namespace, or 0 if none is known. */
	bool hidden;  /* True if the daemon runs outside that namespace. */
	dev_t device; /* The device number that the daemon's mount has or had, or 0 for none. */
	/* The source of that mount: DATA, or the value of fsname=. */
	char source[PATH_MAX];
};

/* Writes this process and its mount into DATA/lock. Errors are ignored, because the daemon itself
 * does not need the record. A process has only one DATA, and must not read its own record. */
void pidfile_write(const char *data, dev_t device, const char *source);
/* Parses the line "PID MAJOR:MINOR SOURCE" in DATA/lock. Returns zeros if the file is missing. */
struct pidfile pidfile_read(const char *data);
/* Returns only the field `pid` of the record. */
int pidfile_read_pid(const char *data);
/* Sleeps briefly before the caller tries again to lock the data directory. The previous daemon may
 * still hold the lock, because umount returns before that daemon has exited. *tries starts at 0.
 * Returns false without sleeping after a total of 5 seconds. */
bool pidfile_wait_for_exit(int *tries);
/* Writes into `why` which daemon uses DATA, and what the user can do. Leaves `why` unchanged if no
 * daemon is recorded. */
void pidfile_describe_owner(const char *data, struct error *why);

#endif
