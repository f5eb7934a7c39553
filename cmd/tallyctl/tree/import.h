/* import.h: compares a local directory with a key, as `init` and `join` do with old files.
 * Nothing here changes the local directory. A function that returns an int returns an enum
 * ctl_exit, and has printed any error. `ctl` needs only its options and a connected client. */
#ifndef TALLY_CMD_TALLYCTL_TREE_IMPORT_H
#define TALLY_CMD_TALLYCTL_TREE_IMPORT_H

#include "cmd/tallyctl/tree/publish.h"

#include <limits.h>

/* The struct points into itself, so it must not be copied. */
struct import {
	struct local_tree tree;
	/* The listing of the local directory: the directory itself, and then all files below it. */
	struct listing local;
	/* The listing of the target key in the cluster. It is empty if the key does not exist. */
	struct listing shared;
};

/* Lists `directory`, and `key` in the cluster. The empty key is the top. Both are borrowed until
 * import_close, which the caller must call after an error too. */
int import_open(struct ctl *ctl, const char *directory, struct span key, struct import *out);
void import_close(struct import *i);

/* Returns true if the key is missing or an empty directory, so that an import deletes nothing. */
bool import_key_is_vacant(const struct import *i);

/* Returns the number of names whose presence, content, mode, owner or links differ. */
size_t import_count_differences(const struct import *i);
/* Returns the nearest ancestor of `path` that other users can't search, in `out`, or NULL. */
const char *import_closed_parent(const char *path, char out[PATH_MAX]);
/* Prints, as `tallyctl diff` does, the changes that lead from the directory to the key. It prints
 * no line of a file that other users may not read. `target` is the key's path in the mount. */
int import_print_differences(struct ctl *ctl, const struct import *i, const char *target);

#endif
