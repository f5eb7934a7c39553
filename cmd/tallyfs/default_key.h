/* default_key.h: the key file of a member that was started without secret=.
 *
 * Any local user can reach a loopback port, so even the members on one machine need a key. All
 * nodes of one user share this file, and therefore accept each other and nobody else. */
#ifndef TALLY_CMD_TALLYFS_DEFAULT_KEY_H
#define TALLY_CMD_TALLYFS_DEFAULT_KEY_H

#include "base/error.h"

#include <limits.h>

#define DEFAULT_KEY_IN_HOME ".tallyfs.key"

/* Writes the absolute path of this user's key file to `file`, and creates the file if it is
 * missing. Daemons that do this at the same time get the same key. An existing file is never
 * changed, and secret_load checks its mode and content. On failure, returns a negative errno and
 * writes one line to `why`. */
int default_key_prepare(char file[PATH_MAX], struct error *why);

#endif
