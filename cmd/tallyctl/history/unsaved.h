/* unsaved.h: tallyctl's access to the unsaved files of the local node, which it reads from DATA. A
 * function that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_UNSAVED_H
#define TALLY_CMD_TALLYCTL_HISTORY_UNSAVED_H

#include "cmd/tallyctl/ctl.h"
#include "store/recovery/unsaved.h"

struct unsaved_files {
	const char *data;    /* The node's data directory, or NULL if it is on another machine. */
	struct unsaved *all; /* The caller frees this array. */
	int count;
};

/* Finds the entries that an erasure of `path` up to `revision`, with these cuts, deletes. */
int unsaved_files_of_erasure(struct ctl *ctl, struct span path, uint64_t revision, struct span cuts,
			     struct unsaved_files *out);
/* Prints a line for each entry. `verb` is "deleted" or "would delete". */
void unsaved_files_print(const struct unsaved_files *f, const char *verb);
json_t *unsaved_files_json(const struct unsaved_files *f);
/* Removes the entries. If none is left, it waits until the node's health shows that. */
int unsaved_files_remove(struct ctl *ctl, const struct unsaved_files *f);

/* Returns the mount point of the node, or "" if it is not mounted. The next call overwrites it. */
const char *unsaved_mountpoint(const struct ctl *ctl);
/* Stores `content` as the entry's file, unless that has changed since, or its writer may no longer
 * write it. Sets *revision to that of the commit. `path` is that of the content, for messages. */
int unsaved_restore(struct ctl *ctl, const struct unsaved *u, const char *path,
		    struct writer *content, uint64_t *revision);

#endif
