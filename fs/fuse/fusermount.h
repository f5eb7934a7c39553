/* fusermount.h: mounts through libfuse, and captures the error messages of fusermount3(1), which
 * mounts for unprivileged users. Only fs/ uses this header. */
#ifndef TALLY_FS_FUSE_FUSERMOUNT_H
#define TALLY_FS_FUSE_FUSERMOUNT_H

#include <fuse_lowlevel.h>
#include <stddef.h>

/* Calls fuse_session_mount and returns its result. The last message of fusermount3 is copied to
 * `said`, which is untouched if there is none. Other output still reaches standard error. */
int fusermount(struct fuse_session *session, const char *mountpoint, char *said, size_t said_size);

#endif
