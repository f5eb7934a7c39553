/* etcd_root.h: turns the value of etcd_root= into a key of the store. */
#ifndef TALLY_CMD_LIB_ETCD_ROOT_H
#define TALLY_CMD_LIB_ETCD_ROOT_H

#include <limits.h>
#include <stdbool.h>

#define ETCD_ROOT_ADVICE "give a directory relative to the mount point, without '..'"

/* Returns the rest of `path` after `top`, or NULL if the path is neither `top` nor below it. */
const char *path_after(const char *path, const char *top);
/* Copies `given` without the mount point, and without needless slashes and dots. `mountpoint` is
 * absolute or empty. Returns false for "..", and for an overlong name or path. */
bool etcd_root_resolve(const char *given, const char *mountpoint, char out[PATH_MAX]);

#endif
