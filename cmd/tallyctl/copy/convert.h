/* convert.h: takes over the copies of version 0.6.0. This header is private to the folder. */
#ifndef TALLY_CMD_TALLYCTL_COPY_CONVERT_H
#define TALLY_CMD_TALLYCTL_COPY_CONVERT_H

#include "cmd/tallyctl/copy/options.h"

/* Converts the entry `name` of the state root, if it is a copy of version 0.6.0. Returns false if
 * it is one but can't be converted. *failed then has a problem, and the PATH if that is known, and
 * needs copy_options_free. Any number of processes may try at the same time. */
bool copy_convert(const char *name, struct copy_options *failed);

#endif
