/* option_values.h: parsers for the values of options. */
#ifndef TALLY_CMD_TALLYCTL_OPTION_VALUES_H
#define TALLY_CMD_TALLYCTL_OPTION_VALUES_H

#include "cmd/tallyctl/ctl.h"

/* The options, and what else the parser has found out. */
struct command_line {
	struct ctl_options options;
	char wrong[240]; /* The first error in the command line, or an empty string. */
	/* Completion needs these two. */
	const struct ctl_option *unfinished; /* The last option if it lacks its value, or NULL. */
	bool options_ended; /* True if further words would be arguments, as after "--". */
};

/* One option as it was typed. */
struct option_value {
	struct command_line *line;
	const char *name; /* The long name with its dashes, for messages. */
	const char *text; /* The value. NULL for a flag. */
	void *field;      /* Where the value belongs. */
};

/* Puts "TEXT: WHAT" into line->wrong, unless that holds an earlier error. */
void option_error(struct command_line *line, const char *what, const char *text);
/* Appends the value to the array v->field. Returns false if that has `max` values already. */
bool option_append(const struct option_value *v, size_t max);

/* Each parser stores the value in v->field, which must have the type in the comment. It returns
 * false for the generic error "malformed value", or records a better one with option_error. */

/* bool */
bool option_parse_flag(const struct option_value *v);
bool option_parse_output(const struct option_value *v);
bool option_parse_consistency(const struct option_value *v); /* Also sets consistency_given. */
/* const char * */
bool option_parse_text(const struct option_value *v);
bool option_parse_text_or_empty(const struct option_value *v);
bool option_parse_revision(const struct option_value *v); /* A revision, a time or an age. */
bool option_parse_revision_or_zero(const struct option_value *v);
/* uint64_t */
bool option_parse_number(const struct option_value *v);
bool option_parse_positive(const struct option_value *v);
bool option_parse_lines(const struct option_value *v);   /* Also sets log.no_lines. */
bool option_parse_seconds(const struct option_value *v); /* A number, or a duration such as 2m. */
/* int64_t, in nanoseconds and at most a day */
bool option_parse_duration(const struct option_value *v);
bool option_parse_duration_or_zero(const struct option_value *v);
bool option_parse_timeout(const struct option_value *v); /* Also sets timeout_given. */
/* An array of const char * that ends with NULL. The value is appended. */
bool option_parse_exclude(const struct option_value *v);
bool option_parse_only(const struct option_value *v);
/* struct override */
bool option_parse_chown(const struct option_value *v);
bool option_parse_chmod(const struct option_value *v);

bool option_parse_balance(const struct option_value *v); /* enum balance_policy */
bool option_parse_confirm(const struct option_value *v); /* uint32_t, in seconds */
bool option_parse_message(const struct option_value *v); /* struct span */

#endif
