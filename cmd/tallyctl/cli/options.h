/* options.h: parses the command line. */
#ifndef TALLY_CMD_TALLYCTL_CLI_OPTIONS_H
#define TALLY_CMD_TALLYCTL_CLI_OPTIONS_H

#include "cmd/tallyctl/option_values.h"

/* Parses the command line, and reorders argv. Options may precede or follow the command name.
 * Always fills *out, and reports an error in out->wrong. Call it once, because it also sets the
 * variables of the command's own options. */
void command_line_parse(int argc, char **argv, struct command_line *out);

#endif
