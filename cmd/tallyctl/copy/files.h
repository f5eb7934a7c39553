/* files.h: the files of a copy, as a sorted list of names with type, mode and digest. */
#ifndef TALLY_CMD_TALLYCTL_COPY_FILES_H
#define TALLY_CMD_TALLYCTL_COPY_FILES_H

#include "store/machine/command/tree.h"

/* NAME##NODE is the variant of NAME for one node. */
#define COPY_VARIANT "##"
/* As an owner or group, this value leaves a new file to its creator. */
#define COPY_SAME_ID UINT32_MAX

struct copy_file {
	char *name;    /* "" for the top, or else "/a/b". Append it to LOCAL to get the path. */
	uint32_t mode; /* A result of copy_mode. 0 means that the file does not exist. */
	uint32_t uid;
	uint32_t gid;
	bool variant;                      /* True if the file comes from this node's variant. */
	uint8_t digest[TREE_DIGEST_BYTES]; /* As in a listing, but zero for a directory. */
	struct span extras; /* On the way back, the borrowed result of copy_local_extras. */
};

/* A list starts zeroed, and owns its names. A directory sorts before its entries. */
struct copy_files {
	struct copy_file *items;
	size_t count;
	size_t capacity;
};

/* Appends `name` with the attributes of `like`, or as missing if that is NULL. The result is valid
 * until the next call. If names come out of order, call copy_files_sort before a search. */
struct copy_file *copy_files_add(struct copy_files *l, const char *name,
				 const struct copy_file *like);
void copy_files_sort(struct copy_files *l);
/* Returns the item with this name, or NULL. */
struct copy_file *copy_files_find(const struct copy_files *l, const char *name);
/* Adds or replaces each item of `changes` in `l`. An item with mode 0 removes its name. */
void copy_files_update(struct copy_files *l, const struct copy_files *changes);
/* Leaves the list empty. */
void copy_files_free(struct copy_files *l);
/* Prints a line "TOP/NAME: what" for each of the first items, and counts the others. */
void copy_files_tell(const struct copy_files *l, const char *top, const char *what);
void copy_files_encode(struct writer *w, const struct copy_files *l);
void copy_files_decode(struct reader *r, struct copy_files *out);

/* Compares type, mode and content. NULL equals an item with mode 0. */
bool copy_file_same(const struct copy_file *a, const struct copy_file *b);
/* Returns the type and the permissions that a copy carries. Set-ID bits are dropped. */
uint32_t copy_mode(uint32_t mode);
/* Returns true for a regular file or a symbolic link. */
bool copy_has_content(uint32_t mode);
/* Returns true if a component of `name`, without its ##NODE, is always excluded or matches one of
 * `patterns`. That array ends with NULL. */
bool copy_excludes(const char *const *patterns, const char *name);

#endif
