/* options.h: parses the command line. */
#ifndef TALLY_CMD_TALLYCTL_CLI_OPTIONS_H
#define TALLY_CMD_TALLYCTL_CLI_OPTIONS_H

#include "cmd/tallyctl/ctl.h"

/* The options, and what else the parser has found out. */
struct command_line {
	struct ctl_options options;
	char wrong[160];    /* The first error in the command line, or an empty string. */
	unsigned own_count; /* The number of given options that not all commands take. */
	/* Completion needs these two. */
	const struct ctl_option *unfinished; /* The last option if it lacks its value, or NULL. */
	bool options_ended; /* True if further words would be arguments, as after "--". */
};

/* Parses the command line, and reorders argv. Options may precede or follow the command name. For
 * `on-change`, all words from COMMAND on belong to the child process. Always fills *out, and
 * reports an error in out->wrong. */
void command_line_parse(int argc, char **argv, struct command_line *out);

#endif
