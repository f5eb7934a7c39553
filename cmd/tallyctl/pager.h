/* pager.h: shows long output one screen at a time. */
#ifndef TALLY_CMD_TALLYCTL_PAGER_H
#define TALLY_CMD_TALLYCTL_PAGER_H

#include "cmd/tallyctl/ctl.h"

/* On a terminal, sends the output and the messages to $PAGER or less(1). It does nothing with
 * --no-pager or --json, or if the program is missing. Call it once, before any output. The process
 * then waits for the pager when it exits, and exits with status 0 if the user quits the pager
 * early. */
void pager_start(const struct ctl_options *o);

#endif
