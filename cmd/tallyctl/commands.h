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
	/* The first command of each group has the group's heading in `tallyctl --help`. */
	const char *heading;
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
/* Returns the only command that has the action `word`, as `member` has `remove`. Returns NULL if no
 * command has it, or several. */
const struct ctl_command *ctl_command_find_by_action(const char *word);
/* Writes into `out` what the user may have meant by `word`, which names no command. That is each
 * command with this action, or else the closest name. Returns false if nothing fits. */
bool ctl_command_suggest(const char *word, char *out, size_t out_size);
/* Prints the text of `tallyctl COMMAND --help` on stdout. */
void ctl_command_help(const struct ctl_command *command);
/* Prints the text of `tallyctl --help`, which lists all commands. */
void ctl_commands_help(FILE *to);

#endif
