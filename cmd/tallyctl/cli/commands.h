/* commands.h: the tables from which tallyctl parses, explains and completes a command line. */
#ifndef TALLY_CMD_TALLYCTL_CLI_COMMANDS_H
#define TALLY_CMD_TALLYCTL_CLI_COMMANDS_H

#include "cmd/tallyctl/option_values.h"
#include "cmd/tallyctl/locate/locate.h"

#include <stddef.h>
#include <stdio.h>

/* These macros name the field of struct ctl_options that an option sets. With FIELD, its C type
 * selects the parser. With FIELD_AS, that is option_parse_KIND of option_values.h. */
/* clang-format off */
#define FIELD(name) \
	.offset = offsetof(struct ctl_options, name), \
	.parse = _Generic((struct ctl_options){0}.name, bool: option_parse_flag, \
			  const char *: option_parse_text, char *: option_parse_text, \
			  uint64_t: option_parse_number, int64_t: option_parse_duration)
/* clang-format on */
#define FIELD_AS(name, kind)                                                                       \
	.offset = offsetof(struct ctl_options, name), .parse = option_parse_##kind

/* One option of a command. A row without a name ends a table. */
struct ctl_option {
	const char *name;
	const char *value; /* The value in the usage, as "FILE" or "text|json". NULL for a flag. */
	const char *help;  /* The help is one phrase. NULL hides the option. */
	size_t offset;     /* FIELD or FIELD_AS sets this and `parse`. */
	bool (*parse)(const struct option_value *v);
	char letter;        /* The short form, or 0. */
	const char *action; /* The form of the command that has the option. NULL means the first. */
};

struct ctl_command {
	const char *name;
	/* The arguments without the options. " | " outside brackets separates the forms. */
	const char *arguments;
	int arguments_min;
	int arguments_max;
	const struct ctl_option *options; /* NULL if it takes only the common options. */
	/* Runs before a node is looked for, unless it is NULL. It returns an exit status, or
	 * CTL_CONTINUE to have `run` called. */
	int (*begin)(struct ctl *ctl);
	int (*run)(struct ctl *ctl);
	/* The first command of each group has the group's heading in `tallyctl help all`. */
	const char *heading;
	/* A short description for the list of commands in `tallyctl help all`. */
	const char *summary;
	const char *help; /* The help text of the command, in whole lines of at most 80 columns. */
	const char *example; /* An example of the command, in whole indented lines. */
	/* Tells which argument of the command is a file's path, which is converted to a key before
	 * the command runs. */
	enum ctl_path_mark path;
	bool everyday;      /* True if the one-screen `tallyctl help` lists the command. */
	bool reads_history; /* True if the command has a pager, and needs no majority. */
};

/* All commands in the order of `tallyctl help all`, and then NULL. */
extern const struct ctl_command *const ctl_commands[];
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
