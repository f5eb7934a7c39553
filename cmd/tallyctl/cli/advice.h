/* advice.h: tells a user who has guessed a command or an option what tallyctl has instead. */
#ifndef TALLY_CMD_TALLYCTL_CLI_ADVICE_H
#define TALLY_CMD_TALLYCTL_CLI_ADVICE_H

#include "cmd/tallyctl/cli/commands.h"

/* Prints one line about `word`, which names no command: `problem`, and then what to try. */
void advise_command(const char *word, const char *problem);
/* Writes why `command`, which may be NULL, refuses the option `typed`, and what may be meant. */
void advise_option(const struct ctl_command *command, const char *typed, char *out, size_t size);

#endif
