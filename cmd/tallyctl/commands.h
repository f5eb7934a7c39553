/* commands.h: looks up the commands of tallyctl, and prints their help. */
#ifndef TALLY_CMD_TALLYCTL_COMMANDS_H
#define TALLY_CMD_TALLYCTL_COMMANDS_H

#include "cmd/tallyctl/locate/locate.h"

#include <stdio.h>

struct ctl_command {
	const char *name;
	const char *arguments; /* The synopsis of the command's arguments, on one line. */
	int arguments_min;
	int arguments_max;
	unsigned takes; /* The options that the command accepts, as bits of enum ctl_given. */
	int (*run)(struct ctl *ctl);
	/* A short description for the list of commands in `tallyctl --help`. */
	const char *summary;
	const char *help; /* The help text of the command, in whole lines of at most 80 columns. */
	const char *example; /* An example of the command, in whole indented lines. */
	/* Tells which argument of the command is a file's path, which is converted to a key before
	 * the command runs. */
	enum ctl_path_mark path;
};

/* Returns the command with this name, or NULL. */
const struct ctl_command *ctl_command_find(const char *name);
/* If `name` is a command of the last release that is gone, returns what to do instead. Otherwise
 * returns NULL. */
const char *ctl_command_replacement(const char *name);
/* Returns the name of the command that is closest to a mistyped name, or NULL. */
const char *ctl_command_suggest(const char *name);
/* Prints the text of `tallyctl COMMAND --help` on stdout. */
void ctl_command_help(const struct ctl_command *command);
/* Prints the text of `tallyctl --help`, which lists all commands. */
void ctl_commands_help(FILE *to);

#endif
