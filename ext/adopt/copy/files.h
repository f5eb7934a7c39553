/* files.h: the files of a copy, as a list of local paths with type, mode, owner and digest. */
#ifndef TALLY_EXT_ADOPT_COPY_FILES_H
#define TALLY_EXT_ADOPT_COPY_FILES_H

#include "store/command/tree.h"

/* An owner or group that is not known. It compares equal to any other, and chown(2) ignores it. */
#define COPY_UNKNOWN_ID UINT32_MAX

struct copy_file {
	char *path;    /* The absolute local path, also for a shared file. */
	uint32_t mode; /* A result of copy_mode. 0 means that the file does not exist. */
	uint32_t uid;  /* The owner and the group, by this machine's numbers. */
	uint32_t gid;
	bool variant;                      /* True if the file comes from this node's variant. */
	uint8_t digest[TREE_DIGEST_BYTES]; /* As in a listing, but zero for a directory. */
	uint64_t size;                     /* The bytes of content. It is not encoded. */
	struct span extras; /* During a rollback, the borrowed result of copy_local_extras. */
};

/* A list starts zeroed, and owns its paths. It is sorted, so a directory precedes its entries. */
struct copy_files {
	struct copy_file *items;
	size_t count;
	size_t capacity;
};

/* Appends `path` with the attributes of `like`, or as missing if that is NULL. The result is valid
 * until the next call. If paths come out of order, call copy_files_sort before a search. */
struct copy_file *copy_files_add(struct copy_files *l, const char *path,
				 const struct copy_file *like);
void copy_files_sort(struct copy_files *l);
/* Returns the item with this path, or NULL. */
struct copy_file *copy_files_find(const struct copy_files *l, const char *path);
/* Returns the item of the directory that holds `path`, or NULL. */
struct copy_file *copy_files_parent(const struct copy_files *l, const char *path);
/* Adds or replaces each item of `changes` in `l`, including those with mode 0. */
void copy_files_merge(struct copy_files *l, const struct copy_files *changes);
/* Removes the items with mode 0. */
void copy_files_drop_missing(struct copy_files *l);
/* Calls copy_files_merge, and then copy_files_drop_missing. */
void copy_files_update(struct copy_files *l, const struct copy_files *changes);
/* Makes `to` a list of the existing files in `from`. */
void copy_files_assign(struct copy_files *to, const struct copy_files *from);
/* Leaves the list empty. */
void copy_files_free(struct copy_files *l);
/* Prints a line "PATH: what" for each of the first items, and counts the others. */
void copy_files_print(const struct copy_files *l, const char *prefix, const char *what);
#define copy_files_report(l, what) copy_files_print(l, "tallyctl: ", what)
void copy_files_encode(struct writer *w, const struct copy_files *l);
void copy_files_decode(struct reader *r, struct copy_files *out);

/* In the following functions, NULL is the same as an item with mode 0. */

/* Returns how two files differ, as bits of enum aspect (store/history/change.h). */
unsigned copy_file_aspects(const struct copy_file *from, const struct copy_file *to);
/* Compares type, content, mode and owner. */
bool copy_file_same(const struct copy_file *a, const struct copy_file *b);
/* Compares only type and content. */
bool copy_file_same_content(const struct copy_file *a, const struct copy_file *b);
bool copy_file_is_directory(const struct copy_file *f);

/* Returns the type and the permissions that a copy carries. Set-ID bits are dropped. */
uint32_t copy_mode(uint32_t mode);
/* Returns true for a regular file or a symbolic link. */
bool copy_has_content(uint32_t mode);

#endif
