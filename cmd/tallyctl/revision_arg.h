/* revision_arg.h: parses the arguments of commands that read history: revisions, times and paths. A
 * function that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_REVISION_ARG_H
#define TALLY_CMD_TALLYCTL_REVISION_ARG_H

#include "cmd/tallyctl/ctl.h"

#define REVISION_ARG_EXAMPLES "120, 10m, 1h30m, yesterday, 10:00 or 2026-11-22T10:00:00+01:00"

struct revision_arg {
	uint64_t revision; /* The revision that the user gave, or 0 for a time or "now". */
	int64_t time_ns; /* The wall-clock time that the user gave, or 0 for a revision or "now". */
	int64_t end_ns;  /* The last moment that it includes; see struct timestamp. */
	const char *problem; /* Why a time names no single moment, or NULL. */
	bool informal;       /* True for a form that may be a file's name, like "today" or "1w". */
};

/* Returns true for a revision ("120"), "now", or a time or an age of base/timestamp.h, even one
 * with a problem. An "@" may come first, as in a path, and a date alone is then in UTC. */
bool revision_arg_parse(const char *text, struct revision_arg *out);
/* Says what to write instead of a text that revision_arg_parse has rejected. */
const char *revision_arg_advice(const char *text);
/* Works like revision_arg_parse, but refuses a time with a problem. A number beyond the cluster's
 * revisions becomes a time if it is a date (20261122) or seconds since 1970. */
int revision_arg_read(struct ctl *ctl, const char *text, struct revision_arg *out);
/* Returns N for "-N" or "@-N", which count versions back. Returns 0 for any other text. */
uint64_t revision_arg_steps(const char *text);
/* Asks the cluster which revision an argument names. Fails if this revision cannot be read. */
int revision_arg_resolve(struct ctl *ctl, const char *text, uint64_t *revision);
/* Finds the first revision from a time on. A number is taken as it is. */
int revision_arg_first(struct ctl *ctl, const char *text, uint64_t *revision);
/* Works like revision_arg_resolve, but does not check a number that can only be a revision. */
int revision_arg_number(struct ctl *ctl, const char *text, uint64_t *revision);
/* Reads the value of --if-unchanged. A number is taken as it is, so it may be 0 or compacted. */
int revision_arg_condition(struct ctl *ctl, const char *text, uint64_t *revision);
/* Turns a path argument into a key, which points into `text`. A leading "./" and trailing slashes
 * are dropped. "/" and "." give the empty key of the root. */
int ctl_tree_path(const char *text, struct span *out);

#endif
