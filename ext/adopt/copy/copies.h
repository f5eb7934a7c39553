/* copies.h: lists the copies of this machine, and finds the one that a path belongs to. These
 * functions take no lock. */
#ifndef TALLY_EXT_ADOPT_COPY_COPIES_H
#define TALLY_EXT_ADOPT_COPY_COPIES_H

#include "ext/adopt/copy/names.h"

struct copy_list {
	struct copy_options *items;
	size_t count;
	size_t capacity;
};

/* Reads the options of all copies that the caller may see, including those that have a problem. */
void copy_list_read(struct copy_list *out);
void copy_list_free(struct copy_list *l);

/* Makes a path absolute, and resolves all but its last name. It follows no link that another user
 * could have made. Returns an enum ctl_exit, and has printed any error. */
int copy_resolve_argument(const char *path, char out[PATH_MAX]);

/* Finds the copy that has `path` at or below one of its PATHs, and resolves the path into `real`.
 * Prints nothing. After true, the options may have a problem, and need copy_options_free. */
bool copy_find(const char *path, struct copy_options *out, char real[PATH_MAX]);

/* The copy that an argument on the command line names. */
struct copy_argument {
	char id[COPY_ID_BYTES];
	char path[PATH_MAX]; /* The resolved argument. */
	bool is_part;        /* True if it is below one of the copy's PATHs. */
};

/* Works like copy_find, but returns an enum ctl_exit, and has printed any error. */
int copy_find_argument(const char *path, struct copy_argument *out);

#endif
