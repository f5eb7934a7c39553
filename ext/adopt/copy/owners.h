/* owners.h: the owners of a copy's files, by name.
 *
 * The shared files themselves stay root's, because a user ID means another user on each machine.
 * Each has in TREE_OWNER the owner and group that it had on the machine that published it. Files
 * without that attribute fall back to the "record", the file COPY_OWNERS, in which 0.8.0 stored all
 * owners. This header is private to the folder. The functions print nothing. */
#ifndef TALLY_EXT_ADOPT_COPY_OWNERS_H
#define TALLY_EXT_ADOPT_COPY_OWNERS_H

#include "ext/adopt/copy/files.h"
#include "cmd/tallyctl/json.h"
#include "store/command/tree.h"

/* A struct without lines is an empty record. */
struct copy_owners {
	size_t name_size; /* The length of the copy's NAME. Lines name their keys without it. */
	json_t *lines;    /* Maps each escaped name to "USER:GROUP". */
	/* The last owner that was looked up, and its IDs. Most files have the same one. */
	char last[TREE_OWNER_BYTES];
	uint32_t uid, gid;
};

/* Adds the lines of a record. Returns false if one is malformed. */
bool copy_owners_decode(struct copy_owners *o, struct span text);
void copy_owners_encode(const struct copy_owners *o, struct writer *out);
void copy_owners_free(struct copy_owners *o);
/* Returns the borrowed "USER:GROUP" of the line for `key`, or an empty span. */
struct span copy_owners_find(const struct copy_owners *o, struct span key);
/* Sets the IDs of `f`, unless `owner` is empty. Returns false if this machine lacks a name. */
bool copy_owners_resolve(struct copy_owners *o, struct span owner, struct copy_file *f);
/* Returns "USER:GROUP" of `f`, which lives in `out`. */
struct span copy_owners_text(const struct copy_file *f, char out[TREE_OWNER_BYTES]);
/* Adds or replaces the line for `key`, unless `owner` is empty. */
void copy_owners_set(struct copy_owners *o, struct span key, struct span owner);
/* Gives the lines of the user `from` below `directory` to `to`. Returns false if there are none. */
bool copy_owners_transfer(struct copy_owners *o, struct span directory, uint32_t from,
			  const char *to);

#endif
