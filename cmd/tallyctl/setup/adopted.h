/*
 * adopted.h: records the links that adopt has made on this machine, so that doctor can miss them.
 *
 * Each link has one file in DATA/adopted. An empty file means that the operator has ended the
 * sharing. No function here touches a tallyfs mount, because a mount may hang.
 */
#ifndef TALLY_CMD_TALLYCTL_SETUP_ADOPTED_H
#define TALLY_CMD_TALLYCTL_SETUP_ADOPTED_H

#include "cmd/tallyctl/locate/mount_table.h"
#include "store/datadir.h"

#include <limits.h>

#define ADOPTED_FILE_BYTES (DATADIR_PATH_BYTES + 32)

/* The strings are valid only during the callback of adopted_each. */
struct adopted_link {
	const char *link;
	const char *target;
	const char *file; /* The path of the record. */
	bool in_place;    /* True if the link still leads to the target. */
};

/* Writes the path of the record of `link` into `out`. Returns true if that record exists. */
bool adopted_file(const char *data, const char *link, char out[ADOPTED_FILE_BYTES]);
/* Durably records where the symlink `link` leads now. `original` is the directory that the link has
 * replaced, or an empty string. Does nothing unless `link` is a local symlink into a mount. Returns
 * 0 or a negative errno. */
int adopted_record(const char *data, const char *link, const char *original);
/* Calls `fn` for each recorded link, unless its original is back or its parent is shared now.
 * Returns 0, or a negative errno if a record can't be read. */
int adopted_each(const char *data, void (*fn)(void *ctx, const struct adopted_link *l), void *ctx);
/* Writes into `out` where the absolute `path` leads, without reading a symlink in a FUSE mount of
 * tallyfs. Returns false for a loop or a path that is too long. */
bool adopted_resolve(const struct mount_table *t, const char *path, char out[PATH_MAX]);

#endif
