/* mountpoint.h: inspects and detaches mounts. Only fs/ uses this header. fs/fs.h declares the check
 * that precedes a mount. */
#ifndef TALLY_FS_FUSE_MOUNTPOINT_H
#define TALLY_FS_FUSE_MOUNTPOINT_H

#include "fs/fs.h"

/* Gets the device of the topmost mount on the canonical path `real`. Returns false if nothing is
 * mounted there. It reads only the kernel's mount table, so a hung mount can't block it. */
bool mountpoint_device(const char *real, dev_t *device);
/* Detaches the topmost mount on `real` lazily, if it is a tallyfs with this device number and
 * source. After a lazy unmount, another file system may be there. A `device` of 0 matches any. */
void mountpoint_detach(const char *real, dev_t device, const char *source);
/* Applies the option nosymfollow to the new mount, if `c` has it, since libfuse can't. Call it
 * before the first request is answered. */
int mountpoint_restrict_symlinks(const struct fs_config *c, struct error *why);

#endif
