/* options.h: parses the command line. */
#ifndef TALLY_CMD_TALLYCTL_CLI_OPTIONS_H
#define TALLY_CMD_TALLYCTL_CLI_OPTIONS_H

#include "cmd/tallyctl/ctl.h"

/* Parses the command line, and reorders argv. Options may precede or follow the command name. For
 * `on-change`, all words from COMMAND on belong to the child process. Always fills *out, and
 * reports an error in out->wrong. */
void ctl_options_parse(int argc, char **argv, struct ctl_options *out);

#endif
