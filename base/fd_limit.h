/* fd_limit.h: handles a shortage of file descriptors or memory.
 *
 * EMFILE, ENFILE and ENOMEM are temporary, and do not mean that the disk has failed. So the daemon
 * raises its descriptor limit at startup. The log and the store also retry after these errors
 * before they report a failure. */
#ifndef TALLY_BASE_FD_LIMIT_H
#define TALLY_BASE_FD_LIMIT_H

#include <stdbool.h>

/* The highest descriptor limit that the daemon asks for. No node needs more, and a loop over so
 * many descriptors is still quick. */
#define FD_LIMIT_MAX 65536u

/* Raises the soft RLIMIT_NOFILE to the hard limit, but at most to FD_LIMIT_MAX. The limit is
 * never lowered. */
void fd_limit_raise(void);
/* Returns the current soft limit on file descriptors, but at most FD_LIMIT_MAX. */
unsigned fd_limit_get(void);

/* Decides whether to retry a call that failed with the positive errno `error`. For EMFILE, ENFILE
 * and ENOMEM, it sleeps for 20 ms and returns true. *waits must start at 0 and counts the sleeps.
 * After a minute of sleeping, the result is false. */
bool fd_limit_wait(int error, unsigned *waits);

#endif
