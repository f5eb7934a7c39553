/* options.h: the options of a copy, and the text file that holds them.
 *
 * Only `adopt` and the administrator's editor write that file, and each pass reads it. It is the
 * only source of a copy's commands, so nobody who can write the cluster can choose them. The
 * commands of a definition (definition.h) get there only if root on this machine agrees. */
#ifndef TALLY_EXT_ADOPT_COPY_OPTIONS_H
#define TALLY_EXT_ADOPT_COPY_OPTIONS_H

#include "cmd/tallyctl/ctl.h"
#include "store/command/definitions.h"

#include <limits.h>

#define CTL_RELOADS_MAX 32
#define CTL_RECIPES_MAX 32
#define COPY_PATHS_MAX 64
#define COPY_NEEDS_MAX 8
#define COPY_FILE_BYTES (PATH_MAX + COPY_ID_BYTES + 32)
#define COPY_OPTIONS_SUFFIX ".conf"

enum copy_edits { EDITS_KEEP, EDITS_PUBLISH, EDITS_REVERT };

/* The keys of the file. A set of keys is a mask of these bits. */
enum copy_option {
	OPTION_PATH = 1 << 0,
	OPTION_NAME = 1 << 1,
	OPTION_TEST = 1 << 2,
	OPTION_COMMAND = 1 << 3,
	OPTION_RELOAD = 1 << 4,
	OPTION_VERIFY = 1 << 5,
	OPTION_EDITS = 1 << 6,
	OPTION_EXCLUDE = 1 << 7,
	OPTION_PRIVATE = 1 << 8,
	OPTION_ROLLING = 1 << 9,
	OPTION_MAX_TIME = 1 << 10,
	OPTION_RESTART = 1 << 11,
	OPTION_RECIPE = 1 << 12,  /* Only in a definition. */
	OPTION_MACHINE = 1 << 13, /* node, mountpoint and warning, which are never in one. */

	OPTIONS_PLACE = OPTION_PATH | OPTION_NAME,
	OPTIONS_LOAD = OPTION_COMMAND | OPTION_RELOAD | OPTION_RESTART,
	OPTIONS_COMMANDS = OPTION_TEST | OPTIONS_LOAD | OPTION_VERIFY,
	OPTIONS_DEFINED = OPTION_RECIPE - 1, /* All keys that a definition gives to a machine. */
	OPTIONS_FILE = OPTIONS_DEFINED | OPTION_MACHINE,
};

/* A text that is not set is NULL, and each array ends with NULL. The pointers are borrowed from
 * `text`, so a caller may assign its own. */
struct copy_options {
	char id[COPY_ID_BYTES];                /* Names the options file and the state directory. */
	const char *paths[COPY_PATHS_MAX + 1]; /* The PATHs: absolute, and without links. */
	const char *name;                      /* The key of the shared file or directory. */
	const char *node;                      /* The endpoints, usually a data directory. */
	const char *mountpoint;                /* The node's mount point. Only messages use it. */
	const char *test;
	const char *command; /* The words of COMMAND, quoted as for a shell. */
	const char *reloads[CTL_RELOADS_MAX + 1];
	const char *restarts[CTL_RELOADS_MAX + 1];
	const char *verify;
	const char *edits_text;
	const char *excludes[CTL_EXCLUDES_MAX + 1];
	bool private;
	bool rolling;
	const char *max_time_text;
	const char *warning; /* What 0.7.0 could not keep when it converted an older copy. */
	const char *needs[COPY_NEEDS_MAX + 1]; /* Only in a recipe: the files that must exist. */
	/* Only in a definition: the built-in recipes that its commands came from. */
	const char *recipes[CTL_RECIPES_MAX + 1];

	/* copy_options_check sets these three fields. */
	enum copy_edits edits;
	int64_t max_time_ns;
	/* One line that says why the copy can't be used and what to do, or an empty string. With a
	 * problem, only `id` is certain to be set. */
	char problem[1024];
	struct writer text;
};

/* Returns the directory with the state of all copies: $TALLYCTL_STATE or /var/lib/tallyctl. */
const char *copy_state_root(void);
/* Each of these functions returns `out`. */
const char *copy_options_directory(char out[COPY_FILE_BYTES]);
const char *copy_options_file(const char *id, char out[COPY_FILE_BYTES]);

/* Reads and checks the options file of a copy. It prints nothing, but sets out->problem. Returns
 * false if the file does not exist. After true, call copy_options_free. */
bool copy_options_read(const char *id, struct copy_options *out);
/* Parses a recipe, which has the same format but fewer keys. Sets out->problem if it is malformed.
 * Call copy_options_free. */
void copy_options_parse_recipe(const char *text, struct copy_options *out);
/* Parses some lines of a definition, and returns the keys that they have. Sets out->problem if one
 * is malformed. Call copy_options_free. */
unsigned copy_options_parse(struct span lines, struct copy_options *out);
/* Copies OPTIONS_DEFINED, as they would be read back from a file. Call copy_options_free. */
void copy_options_clone(const struct copy_options *o, struct copy_options *out);
void copy_options_free(struct copy_options *o);
/* Returns false unless `text` is "keep", "publish" or "revert". */
bool copy_edits_parse(const char *text, enum copy_edits *out);
/* Fills in the defaults, and returns true if the options are valid. Otherwise sets o->problem. */
bool copy_options_complete(struct copy_options *o);
/* Works like copy_options_complete, and also refuses patterns, units and commands that would not
 * work as meant. A definition is exempt, so that `adopt --all` can still correct it. */
bool copy_options_check(struct copy_options *o);
/* Sets o->problem, unless it is set already. Returns false. */
bool copy_options_fail(struct copy_options *o, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Prints o->problem and returns CTL_REFUSED. Without a problem, returns CTL_DONE. */
int copy_options_refuse(const struct copy_options *o);
/* Replaces the options file atomically and durably. Otherwise returns false and sets o->problem. */
bool copy_options_write(struct copy_options *o);

/* Returns the keys of OPTIONS_DEFINED whose values differ. The order of patterns is ignored. */
unsigned copy_options_differ(const struct copy_options *a, const struct copy_options *b);
/* Replaces the values of `keys` in `to` by those of `from`, which it then borrows. */
void copy_options_take(struct copy_options *to, const struct copy_options *from, unsigned keys);
/* Adds the patterns that `o` lacks. Sets o->problem if there are too many. */
void copy_options_add_excludes(struct copy_options *o, const char *const *patterns);
/* Returns true if `value` is in a list that ends with NULL. */
bool copy_options_lists(const char *const *list, const char *value);
/* Returns the unit number `index` among those of --reload and --restart, or NULL after the last. */
const char *copy_options_unit(const struct copy_options *o, size_t index);
/* The names of some keys, separated by commas. Like shell_word, this is for a message. */
struct copy_option_names {
	char text[128];
};
struct copy_option_names copy_options_names(unsigned keys);

/* Appends the lines "key = value" for those of `keys` that are set. */
void copy_options_encode(const struct copy_options *o, unsigned keys, struct writer *out);
/* Works like copy_options_encode, but also appends "key =" for each key that is not set. */
void copy_options_encode_overrides(const struct copy_options *o, unsigned keys, struct writer *out);
json_t *copy_options_json(const struct copy_options *o);
/* Appends the words as one C string for o->command, or for the user to paste into a shell. */
void copy_quote_words(const char *const *words, struct writer *out);

#endif
