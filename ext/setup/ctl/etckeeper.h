/*
 * etckeeper.h: keeps a mount below /etc out of the git repository that etckeeper maintains there.
 *
 * If git tracks the mount, `git checkout .` in /etc on one machine reverts the shared files on all
 * machines. No function here looks into the mount, which may hang.
 */
#ifndef TALLY_EXT_SETUP_CTL_ETCKEEPER_H
#define TALLY_EXT_SETUP_CTL_ETCKEEPER_H

#include <stdbool.h>

#define ETCKEEPER_DIR "/etc"

/* In all functions, `top` is the repository's directory, and `name` is the mount point relative to
 * it, such as "shared". */

/* Returns true if top/.gitignore excludes the mount. */
bool etckeeper_ignores(const char *top, const char *name);
/* Returns true if git has files of the mount in its index, where .gitignore has no effect. */
bool etckeeper_tracks(const char *top, const char *name);
/* Appends the mount to top/.gitignore. Returns 0 or a negative errno, which is -ENOENT if there is
 * no such file. */
int etckeeper_ignore(const char *top, const char *name);

#endif
