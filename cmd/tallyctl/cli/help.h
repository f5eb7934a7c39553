/* help.h: prints usage and help from the commands' tables, within 80 columns. */
#ifndef TALLY_CMD_TALLYCTL_CLI_HELP_H
#define TALLY_CMD_TALLYCTL_CLI_HELP_H

#include "cmd/tallyctl/cli/commands.h"

/* Writes a one-line usage for the subcommand `word` (may be NULL), or lists the subcommands. */
void ctl_command_usage(const struct ctl_command *command, const char *word, char *out, size_t size);
/* Prints the text of `tallyctl COMMAND --help` on stdout. */
void ctl_command_help(const struct ctl_command *command);
/* Prints the text of `tallyctl help`: the everyday commands, on one screen of 80x24. */
void ctl_short_help(FILE *to);
/* Prints the text of `tallyctl help all` on stdout: every command and common option. */
void ctl_full_help(void);

#endif
