/* daemon.h: runs the real fs/ and a real store of one node under the model. */
#ifndef TALLY_TESTS_KERNEL_DAEMON_H
#define TALLY_TESTS_KERNEL_DAEMON_H

#include "fs/fs.h"

#define DAEMON_TIMEOUT_NS INT64_C(5000000000)
#define DAEMON_MAX_FILE (1 << 20)

struct setup {
	uint64_t seed;
	uint32_t protocol; /* The kernel's minor version of FUSE (wire.h). */
	bool serial;
	/* This function runs as a task while the mount serves. */
	void (*play)(void *result);
};

/* These two are valid during `play`. */
extern struct setup setup;
extern struct store *store;

/* Mounts, plays and unmounts in a child process, and copies the child's `result` back. Returns
 * false after a violation. An inode, request or change that the daemon keeps is one. */
bool daemon_run(const struct setup *s, void *result, size_t size);
/* Returns the inode number in the store of the file that shows this st_ino, which may be an
 * alias. */
uint64_t daemon_stored_ino(uint64_t st_ino);

#endif
