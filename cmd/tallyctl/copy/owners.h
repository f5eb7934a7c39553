/* owners.h: the record of a copy's owners, which is the file COPY_OWNERS in the shared directory.
 *
 * The shared files themselves stay root's, because a user ID means another user on each machine.
 * The record names the owner and group that each file had on the machine that published it. This
 * header is private to the folder. The functions print nothing. */
#ifndef TALLY_CMD_TALLYCTL_COPY_OWNERS_H
#define TALLY_CMD_TALLYCTL_COPY_OWNERS_H

#include "cmd/tallyctl/copy/files.h"
#include "cmd/tallyctl/json.h"

/* A zeroed struct is an empty record. In the functions below, `name` is a key without the copy's
 * NAME, as "/sites/a", and is empty for NAME itself. */
struct copy_owners {
	json_t *lines; /* Maps each escaped name to "USER:GROUP". */
	/* The last owner that was looked up, and its IDs. Most files have the same one. */
	char last[128];
	uint32_t uid, gid;
};

/* Adds the lines of a record. Returns false if one is malformed. */
bool copy_owners_decode(struct copy_owners *o, struct span text);
void copy_owners_encode(const struct copy_owners *o, struct writer *out);
void copy_owners_free(struct copy_owners *o);
/* Sets the owner and group of `f` if the record has a line for `name`. Returns NULL, or the
 * borrowed "USER:GROUP" if this machine does not know one of the two. */
const char *copy_owners_apply(struct copy_owners *o, struct span name, struct copy_file *f);
/* Adds or replaces the line for `name`, with the owner and group of `f`. */
void copy_owners_set(struct copy_owners *o, struct span name, const struct copy_file *f);
/* Gives the owner and group of `f` to each line below `directory` that has the user `from`. */
void copy_owners_transfer(struct copy_owners *o, struct span directory, uint32_t from,
			  const struct copy_file *f);

#endif
