/* version_arg.h: lets commands take the paths of old versions, such as app@-1, app@120, app@10m and
 * conf/@120/app. A function that returns an int returns an enum ctl_exit, and has printed any
 * error. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_VERSION_ARG_H
#define TALLY_CMD_TALLYCTL_HISTORY_VERSION_ARG_H

#include "cmd/tallyctl/locate/locate.h"

/* Whether a command reads old versions, and if so, whether its argument is a PATH or a KEY. */
enum version_use { VERSIONS_REFUSED, VERSIONS_OF_PATH, VERSIONS_OF_KEY };

/* If the command's path argument names an old version, removes the version from it, and sets
 * l->revision. */
int version_arg_take(struct ctl *ctl, enum version_use use, struct ctl_location *l);
/* Returns true if `text` names an old version, after printing that `command` can't take one. */
bool version_arg_refuse(const char *command, const char *text);
/* Finds the revision for a revision, a time, or -N, which counts the versions of `path`. */
int version_arg_resolve(struct ctl *ctl, struct span path, const char *text, uint64_t *revision);

#endif
