/* reading.h: prepares the commands that only read history. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_READING_H
#define TALLY_CMD_TALLYCTL_HISTORY_READING_H

#include "cmd/tallyctl/ctl.h"

/* Starts the pager. Without a majority, it warns and sets ctl->serial. Returns an enum ctl_exit,
 * and has printed any error. */
int reading_begin(struct ctl *ctl);

#endif
