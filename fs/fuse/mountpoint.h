/* mountpoint.h: inspects and detaches mounts. Only fs/ uses this header. fs/fs.h declares the check
 * that precedes a mount. */
#ifndef TALLY_FS_FUSE_MOUNTPOINT_H
#define TALLY_FS_FUSE_MOUNTPOINT_H

#include <stdbool.h>
#include <sys/types.h>

/* Gets the device of the topmost mount on the canonical path `real`. Returns false if nothing is
 * mounted there. It reads only the kernel's mount table, so a hung mount can't block it. */
bool mountpoint_device(const char *real, dev_t *device);
/* Like mountpoint_shows, but it looks only at the topmost mount on `real`. */
bool mountpoint_is(const char *real, dev_t device, const char *source);
/* Detaches the mount on `real` lazily, even if it is in use. */
void mountpoint_clear(const char *real);

#endif
