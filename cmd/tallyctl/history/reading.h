/* reading.h: prepares the commands that only read history. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_READING_H
#define TALLY_CMD_TALLYCTL_HISTORY_READING_H

#include "cmd/tallyctl/ctl.h"

/* Starts the pager, and pins reads to one node (ctl->serial) if the user wants serial reads, for
 * --follow, or with a warning if there is no quorum. An explicit --consistency is never weakened.
 * Returns an enum ctl_exit, and has printed any error. */
int reading_begin(struct ctl *ctl);

/* The row of --consistency in the options of a command that reads the history. */
/* clang-format off */
#define HISTORY_CONSISTENCY \
	{"consistency", "serial|linearizable", \
	 "serial does not wait for a quorum; linearizable fails without one", \
	 FIELD_AS(serial, consistency)}
/* clang-format on */

#endif
