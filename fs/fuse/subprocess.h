/* subprocess.h: runs a function in a separate process that shares the daemon's memory.
 *
 * Not even SIGKILL ends a thread that waits in the kernel for a FUSE reply, or for a lock whose
 * owner does. With keep_mount=, only the next daemon can send that reply, but it could not start
 * while the stuck thread kept the data directory locked and the ports open. A subprocess holds
 * neither, and the thread that waits for it can be killed. See vfork(2). */
#ifndef TALLY_FS_FUSE_SUBPROCESS_H
#define TALLY_FS_FUSE_SUBPROCESS_H

#include <stdbool.h>
#include <sys/types.h>

/* Returns the result of `call`, or -EINTR if the subprocess was killed. The function can use only
 * the descriptors `fd` and `fd2`, which may be negative, and 64 KiB of stack. It is killed when the
 * daemon ends. If no process can be made, the calling thread runs the function. */
int subprocess_call(int (*call)(void *ctx), void *ctx, int fd, int fd2);
/* Returns whether `pid` is such a subprocess, of this daemon or an earlier one. It reads /proc. */
bool subprocess_exists(pid_t pid);

#endif
