/* outside.h: keeps the cluster's secrets out of the mounts of tallyfs. A file there reaches other
 * machines, also mirrors, and stays in the history after its deletion. */
#ifndef TALLY_CMD_TALLYCTL_LOCATE_OUTSIDE_H
#define TALLY_CMD_TALLYCTL_LOCATE_OUTSIDE_H

#include "cmd/tallyctl/ctl.h"

/* Returns CTL_DONE if `path` leads outside the mounts of all clusters. The path need not exist.
 * Otherwise, or if that is unknown, prints why and returns CTL_REFUSED. `secret` names the content,
 * such as "the key". */
int outside_require(const struct ctl_options *o, const char *path, const char *secret);
/* Works like outside_require for the file, if any, to which standard output is redirected. */
int outside_require_output(const char *secret);
/* Prints a warning if the standard output, which gets `secret`, is a file in such a mount. */
void outside_warn_of_output(const char *secret);
/* Refuses "-" for a local file or directory that would be created, because the user probably means
 * standard input or output. Returns true if it has printed a refusal. */
bool outside_refuse_dash(const char *path);

#endif
