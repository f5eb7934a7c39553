/* ctl_commands.h: the commands of tallyctl, and their help. */
#ifndef TALLY_CMD_CTL_COMMANDS_H
#define TALLY_CMD_CTL_COMMANDS_H

#include "cmd/ctl.h"

#include <stdio.h>

struct ctl_command {
	const char *name;
	const char *arguments; /* one line */
	int arguments_min;
	int arguments_max;
	unsigned takes; /* enum ctl_given */
	int (*run)(struct ctl *ctl);
	const char *summary; /* for the list of commands */
	const char *help;    /* whole lines of at most 80 columns */
	const char *example; /* whole lines, indented */
};

/* NULL if there is no such command. */
const struct ctl_command *ctl_command_find(const char *name);
/* `tallyctl COMMAND --help`, on stdout. */
void ctl_command_help(const struct ctl_command *command);
/* `tallyctl --help`. */
void ctl_commands_help(FILE *to);

#endif
