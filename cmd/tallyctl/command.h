/* command.h: the table that describes one command of tallyctl. It stands beside the command's code,
 * and cli/ parses, explains and completes a command line from it. */
#ifndef TALLY_CMD_TALLYCTL_COMMAND_H
#define TALLY_CMD_TALLYCTL_COMMAND_H

#include "cmd/tallyctl/option_values.h"

#include <stddef.h>

/* These macros name the variable that an option sets. OWN takes any variable, usually a field of a
 * static struct beside the command. FIELD takes a field of struct ctl_options, for an option that
 * the code of several commands reads. The C type selects the parser. With OWN_AS and FIELD_AS, that
 * is the function option_parse_KIND, as in option_values.h. */
/* clang-format off */
#define PARSER_OF(variable) \
	_Generic(variable, bool: option_parse_flag, \
		 const char *: option_parse_text, char *: option_parse_text, \
		 uint64_t: option_parse_number, int64_t: option_parse_duration)
#define OWN(variable) .own = &(variable), .parse = PARSER_OF(variable)
#define OWN_AS(variable, kind) .own = &(variable), .parse = option_parse_##kind
#define FIELD(name) \
	.offset = offsetof(struct ctl_options, name), \
	.parse = PARSER_OF((struct ctl_options){0}.name)
#define FIELD_AS(name, kind) \
	.offset = offsetof(struct ctl_options, name), .parse = option_parse_##kind
/* clang-format on */

/* One option of a command. A row without a name ends a table. */
struct ctl_option {
	const char *name;
	const char *value; /* The value in the usage, as "FILE" or "text|json". NULL for a flag. */
	const char *help;  /* The help is one phrase. NULL hides the option. */
	/* The macros above set `own` or `offset`, and `parse`. */
	void *own;
	size_t offset;
	bool (*parse)(const struct option_value *v);
	char letter;        /* The short form, or 0. */
	const char *action; /* The form of the command that has the option. NULL means the first. */
};

/* Tells which argument of a command names a file, and whether it is a PATH or a KEY. A relative
 * PATH starts at the working directory, and a KEY at the cluster's root. Outside a mount, a
 * PATH starts at the root too, unless it leads into a mount. */
enum ctl_path_mark {
	MARK_NONE,
	MARK_KEY_FIRST,
	MARK_PATH_FIRST,
	MARK_FILE, /* The first argument is a PATH. In a copy, it means the shared file. */
	/* The last argument is a PATH, unless it is a revision or a time, as in `diff 120 130`. */
	MARK_PATH_OR_REVISION_LAST,
	/* The two arguments are a PATH and a revision or -N. ctl_locate puts the PATH first. */
	MARK_PATH_AND_REVISION,
	/* The second argument, if any, is a PATH. In a copy, it means the shared file. */
	MARK_PATH_AFTER_REVISION,
	/* The first argument is a local path, and stays one. Its copy, if any, selects the node. */
	MARK_COPY,
	MARK_COPY_OR_TO, /* The value of --to is a PATH. Without it, this is like MARK_COPY. */
};

/* Tells where the words of a child command begin, which are not parsed as options. */
enum ctl_child {
	CHILD_NONE,
	CHILD_AFTER_PATH,  /* They are the arguments after the first. */
	CHILD_AFTER_DASHES /* They follow an argument and "--", and go to ctl_options.child. */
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
	/* May set o->endpoints to a node that does not run, before a running one is looked for. */
	void (*choose_node)(struct ctl_options *o);
	int (*run)(struct ctl *ctl);
	/* Gives the exit status if this machine's node is stopped. With NULL, that is CTL_USAGE. */
	int (*without_node)(struct ctl *ctl);
	/* The first command of each group has the group's heading in `tallyctl help all`. */
	const char *heading;
	/* A short description for the list of commands in `tallyctl help all`. */
	const char *summary;
	const char *help; /* The help text of the command, in whole lines of at most 80 columns. */
	const char *example; /* An example of the command, in whole indented lines. */
	/* Tells which argument of the command is a file's path, which is converted to a key before
	 * the command runs. */
	enum ctl_path_mark path;
	enum ctl_child child;
	/* An option that the command lacks, but that people try, and what they should do. */
	struct {
		const char *name, *advice;
	} missing_option;
	bool offline;              /* True if `run` needs no node, and gets no client. */
	const char *online_action; /* The one form of such a command that needs a node, or NULL. */
	/* True if `without_node` also runs if the node's directory is missing, or after
	 * CTL_NO_ANSWER. */
	bool expects_outage;
	bool reads_keys;    /* True if its KEY may name a version, as in app@-1. */
	bool everyday;      /* True if the one-screen `tallyctl help` lists the command. */
	bool reads_history; /* True if the command has a pager, and needs no majority. */
};

/* The options of the commands that commit a change and wait for it. */
/* clang-format off */
#define COMMIT_OPTIONS \
	{"wait", NULL, "also exit with 4 if a machine is down, or a copy is not running", \
	 FIELD(commit.wait)}, \
	{"no-wait", NULL, "return at the commit, before other machines have the change", \
	 FIELD(commit.no_wait)}, \
	{"verbose", NULL, "print the counts of files, copies and mirrors", FIELD(verbose)}, \
	{"message", "TEXT", "record why, for log and show: one line of up to 200 bytes", \
	 FIELD_AS(commit.message, message), .letter = 'm'}
/* clang-format on */

#endif
