/* path.h: parses special file names, such as NAME@120 and @watch. The "mark" is the character @.
 * See docs/history.md. The functions are pure. */
#ifndef TALLY_FS_INODE_PATH_H
#define TALLY_FS_INODE_PATH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The default character that marks special names, as in NAME@120. The option rev_mark= overrides
 * it. */
#define PATH_MARK '@'

enum path_shape {
	PATH_PLAIN,    /* The name has no special meaning. */
	PATH_REVISION, /* NAME@120 or @120 selects the revision `number`. */
	PATH_BACK,     /* NAME@-2 goes back by `number` versions. */
	PATH_VERSIONS, /* NAME@ lists the versions of a file. */
	PATH_TIME,     /* NAME@2026-11-22T10:00:00Z selects the time `time_ns`. */
	PATH_STATUS,   /* The name is @status, in the root directory. */
	PATH_MEMBERS,  /* The name is @members, in the root directory. */
	PATH_METRICS,  /* The name is @metrics, in the root directory. */
	PATH_WATCH,    /* The name is @watch or NAME@watch. */
	PATH_IF,       /* A rename to NAME@if@120 replaces NAME, unless that changed after 120. */
	PATH_LEASE     /* NAME@lease@10 keeps NAME alive, under a lease of `number` seconds. */
};

struct path_name {
	enum path_shape shape;
	/* The length of the name before its last @ (or the rev_mark= character), or the whole
	 * length of a plain name. For PATH_IF and PATH_LEASE, it is the length of NAME. */
	size_t base_len;
	/* The number after the @, as in NAME@120 or NAME@-2, clamped to UINT64_MAX. */
	uint64_t number;
	/* True if a PATH_TIME names an impossible date, such as February 30. */
	bool no_date;
	/* True if a PATH_TIME is the word "now", which selects the newest revision. */
	bool now;
	/* The time of a PATH_TIME since 1970, clamped to the range of int64_t. */
	int64_t time_ns;
	int64_t end_ns; /* The last moment that it includes; see struct timestamp. */
};

/* Only the root directory has @status, @members and @metrics. */
enum name_parent { IN_SUBDIR, IN_ROOT };
/* Classifies a name in a directory of the current tree (not of an old revision), by the text after
 * its last `mark` character. */
struct path_name path_parse(const char *name, enum name_parent parent, char mark);

/* Parses the forms that paths and tallyctl share: a revision ("120"), a time with its zone
 * ("2026-11-22T10:00:00+01:00"), a date at 00:00 UTC, an age before `now_ns` ("10m"), or "now". The
 * shape is PATH_REVISION or PATH_TIME, or PATH_PLAIN for other text. `now_ns` is not negative. */
struct path_name path_parse_revision(const char *text, int64_t now_ns);
/* Returns true for a date alone, such as 2026-11-22. */
bool path_is_date(const char *text);

/* Parses a file name whose suffix after the last `mark` is an age, a date, a time with an offset or
 * "now", such as NAME@10m. Unlike NAME@120, such names are also allowed for real files. So the
 * caller uses the result only if no file has the name. */
struct path_name path_parse_unreserved(const char *name, char mark, int64_t now_ns);

/* Returns whether rev_mark= may be this character. It must be ASCII punctuation, but neither a
 * slash nor a character that occurs in revision suffixes. */
bool path_mark_valid(char mark);

#endif
