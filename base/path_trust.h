/* path_trust.h: checks that no other user can redirect a path that root is about to use.
 *
 * A path that has passed stays safe, because only trusted users can change its directories and
 * symlinks. In a process that is not root, all paths pass. Any thread may call these functions.
 * On failure, they return a negative errno and write one line to `why`, unless it is NULL. */
#ifndef TALLY_BASE_PATH_TRUST_H
#define TALLY_BASE_PATH_TRUST_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Returns true for root, and for the caller of sudo(8). Also returns true for the owner of "/",
 * because a user namespace shows the real root under another ID. */
bool path_trust_user(uid_t user);
/*
 * Checks all directories and symlinks that lead to `path`. The last component may belong to any
 * user, unless its directory is sticky. The check succeeds at the first missing component. In a
 * sticky directory, another user can still create that component, so check again after creating it.
 */
int path_trust_parents(const char *path, struct error *why);
/* Checks only that the last component of `path`, if it exists, belongs to a trusted user. A symlink
 * is not followed. */
int path_trust_name(const char *path, struct error *why);
/* Like path_trust_parents, but `path` must also exist, belong to a trusted user, and not be
 * writable by others. */
int path_trust_content(const char *path, struct error *why);

#endif
