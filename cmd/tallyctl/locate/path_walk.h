/* path_walk.h: resolves a path like `realpath -m`, without hanging in a tallyfs mount. */
#ifndef TALLY_CMD_TALLYCTL_LOCATE_PATH_WALK_H
#define TALLY_CMD_TALLYCTL_LOCATE_PATH_WALK_H

#include "cmd/tallyctl/locate/mount_table.h"

#include <limits.h>
#include <stdint.h>

/* Writes the working directory into `out`, as the kernel last knew it. It touches no mount. If the
 * kernel does not know it, $PWD takes its place. Returns false if both are unknown. */
bool path_working_directory(const struct mount_table *mounts, char out[PATH_MAX]);

/* Selects the symlinks to follow: those that the kernel would, or only those of the users whom
 * base/path_trust.h trusts. LINKS_LOCAL is like the kernel, but never asks a tallyfs mount. */
enum path_links { LINKS_LIKE_KERNEL, LINKS_TRUSTED, LINKS_LOCAL };

/* Writes into `out` the absolute form of `path`, without symlinks, "." and "..". Components need
 * not exist. A symlink inside a tallyfs mount is not followed if it is the last component, because
 * such a link has its own history. Symlinks in another user's FUSE mount are never read. A relative
 * path follows a working directory that another machine has moved.
 *
 * Errors: -ETIMEDOUT if a mount does not answer within `timeout_ns`; -EACCES for a symlink that the
 * kernel would not follow; -EPERM for a symlink that LINKS_TRUSTED excludes; -ENOENT without a
 * working directory; -ELOOP; -ENAMETOOLONG. */
int path_walk(const struct mount_table *mounts, const char *path, int64_t timeout_ns,
	      enum path_links follow, char out[PATH_MAX]);

#endif
