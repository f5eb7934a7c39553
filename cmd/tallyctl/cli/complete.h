/* complete.h: completes a command line for a shell (cmd/lib/completion.h). */
#ifndef TALLY_CMD_TALLYCTL_CLI_COMPLETE_H
#define TALLY_CMD_TALLYCTL_CLI_COMPLETE_H

#include "cmd/tallyctl/ctl.h"

/* Completes the last word of argv, which it changes. It ignores argv[0], and returns CTL_DONE. */
int ctl_complete(int argc, char **argv);

#endif
