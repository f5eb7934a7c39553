/* command_options.h: the options of a family of commands, which shared code reads. An option of a
 * single command stands beside its code.
 *
 * A field has the name of its option. It is zero or NULL if the option was not given, unless a
 * comment says otherwise. Texts point into argv. An array holds the values of a repeated option,
 * and ends with NULL. */
#ifndef TALLY_CMD_TALLYCTL_COMMAND_OPTIONS_H
#define TALLY_CMD_TALLYCTL_COMMAND_OPTIONS_H

#include "base/codec.h"
#include "cmd/tallyctl/override.h"

#define CTL_EXCLUDES_MAX 64
#define CTL_ONLY_MAX 128

/* The commands that commit a change and wait for it: `publish`, `edit`, `undo` and `rollback`. */
struct ctl_commit_options {
	bool wait;    /* Also fail if a machine is down, or a copy is not running. */
	bool no_wait; /* Return at the commit. TALLYCTL_NO_WAIT sets this too. */
	struct span message;
};

/* `publish`, in addition to struct ctl_commit_options. */
struct ctl_publish_options {
	char *to;                 /* The shared path to replace, or NULL to publish a copy. */
	struct override override; /* All --chown and --chmod options. */
	/* Patterns of names that are neither sent nor deleted. */
	const char *excludes[CTL_EXCLUDES_MAX + 1];
	const char *if_unchanged; /* A revision or a time, or NULL. */
	uint32_t confirm_s;
	bool force; /* Local edits win a conflict. */
};

/* `log`. */
struct ctl_log_options {
	bool patch;
	bool all;    /* List every revision instead of every save. */
	bool follow; /* Keep printing new changes. */
	const char *since;
	const char *until;
	uint64_t limit; /* The value of --limit or -n. 0 means no limit. */
	bool no_lines;  /* True after -n 0. */
	const char *user;
	const char *node;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names to hide. */
	const char *grep;                           /* A text in the message. */
	const char *search;                         /* A text that was added or removed (-S). */
};

/* `diff`. */
struct ctl_diff_options {
	bool keys_only; /* Leave out the changed lines. */
};

/* The commands that take a KEY: `get`, `watch` and `del`. */
struct ctl_key_options {
	bool prefix;     /* KEY stands for all keys that start with it. */
	const char *rev; /* get, watch: a revision or a time. The default is "0". */
	uint64_t limit;  /* get: the most keys to print. */
	bool keys_only;  /* get: leave out the contents. */
	bool count_only; /* get: print only the number of keys. */
	bool recursive;  /* del: also delete everything below KEY. */
	/* put, del: a revision or a time, or NULL. */
	const char *if_unchanged;
};

#endif
