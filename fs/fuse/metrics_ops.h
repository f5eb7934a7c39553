/* metrics_ops.h: wraps the FUSE operations so that each request is counted (metrics.h). */
#ifndef TALLY_FS_FUSE_METRICS_OPS_H
#define TALLY_FS_FUSE_METRICS_OPS_H

#include "fs/fuse/mount.h"

/* Returns a table with a counting wrapper for each operation that is set in `operations`. The
 * wrappers call the originals through fs->operations. */
struct fuse_lowlevel_ops metrics_ops_wrap(const struct fuse_lowlevel_ops *operations);

#endif
