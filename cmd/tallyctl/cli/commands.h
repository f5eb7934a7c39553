/* commands.h: the list of tallyctl's commands, and the forms of their usage. */
#ifndef TALLY_CMD_TALLYCTL_CLI_COMMANDS_H
#define TALLY_CMD_TALLYCTL_CLI_COMMANDS_H

#include "cmd/tallyctl/command.h"

#include <stdio.h>

/* Returns all commands in the order of `tallyctl help all`, and then NULL. */
const struct ctl_command *const *ctl_commands(void);
/* The options that all commands take. */
extern const struct ctl_option ctl_common_options[];

/* One form of a command, such as "add NAME HOST[:PORT]" of `member`. */
struct ctl_form {
	char text[128];
	char action[32]; /* The lowercase word that begins the form, or an empty string. */
};
/* Fills *out with form `index` of the usage, split at " | ". Returns false if there is none. */
bool ctl_command_form(const struct ctl_command *command, unsigned index, struct ctl_form *out);
/* Fills *out with the form whose action is `word`, which may be NULL. If none matches, falls back
 * to the first form, and returns true only if that form has no action. */
bool ctl_command_form_for(const struct ctl_command *command, const char *word,
			  struct ctl_form *out);
bool ctl_command_has_action(const struct ctl_command *command, const char *word);

/* Returns the command with this name, or NULL. */
const struct ctl_command *ctl_command_find(const char *name);
/* Returns the only command that has the action `word`, as `member` has `remove`. Returns NULL if no
 * command has it, or several. */
const struct ctl_command *ctl_command_find_by_action(const char *word);

#endif
