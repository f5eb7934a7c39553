/* send.h: publishes a copy. */
#ifndef TALLY_CMD_TALLYCTL_COPY_SEND_H
#define TALLY_CMD_TALLYCTL_COPY_SEND_H

#include "cmd/tallyctl/ctl.h"

/* Runs `tallyctl publish LOCAL`: tests the edits of a copy, and sends them as one revision.
 * Prints the result or the error, and returns an enum ctl_exit. */
int copy_send(struct ctl *ctl, const char *local);

#endif
