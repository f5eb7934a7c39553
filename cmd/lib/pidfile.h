/*
 * pidfile.h: records which daemon uses a data directory. The store holds a lock on DATA/lock, and
 * the daemon writes its process ID into this file. A second daemon that finds the directory locked
 * can then name this process in its error message.
 */
#ifndef TALLY_CMD_LIB_PIDFILE_H
#define TALLY_CMD_LIB_PIDFILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/*
 * Writes the daemon's process ID and the device number of its mount (0 for none) into DATA/lock.
 * Errors are ignored, because the record is only informational.
 */
void pidfile_write(const char *data, dev_t device);
/*
 * Returns the daemon's process ID from DATA/lock, or 0 if there is none. The process may have
 * exited since.
 */
int pidfile_read_pid(const char *data);
/* Returns the device number of the daemon's mount from DATA/lock, or 0 if there is none. */
dev_t pidfile_read_device(const char *data);
/*
 * Sleeps briefly before the caller tries again to lock the data directory. The previous daemon may
 * still hold the lock, because umount returns before that daemon has exited. *tries starts at 0.
 * Returns false without sleeping after a total of 5 seconds.
 */
bool pidfile_wait_for_exit(int *tries);
/*
 * Writes into `why` which daemon uses DATA, and what the user can do. Leaves `why` unchanged if no
 * daemon is recorded.
 */
void pidfile_describe_owner(const char *data, char *why, size_t why_size);

#endif
