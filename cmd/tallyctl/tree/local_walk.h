/* local_walk.h: reads local files and directory trees, for `publish` and for copies.
 *
 * root reads directories that other users may change at any time. So no function here follows a
 * symbolic link, even if the link replaces a directory meanwhile. The owner, mode and content of a
 * file all come from one descriptor, so a rename can't give one file's content another's owner.
 *
 * The functions print nothing. They return a negative errno after a failure, where -ESTALE means
 * that a file changed while it was read. */
#ifndef TALLY_CMD_TALLYCTL_TREE_LOCAL_WALK_H
#define TALLY_CMD_TALLYCTL_TREE_LOCAL_WALK_H

#include "store/command/tree.h"

#include <limits.h>
#include <sys/stat.h>

/* Opens the entry `name` of the directory `dir`, fills *st, and returns the descriptor. A regular
 * file or a directory is open for reading, and any other file with O_PATH. */
int local_file_open(int dir, const char *name, struct stat *st);
/* Opens `name` in `dir`, and fills *st. Returns -ESTALE unless it has `type`, such as S_IFREG. */
int local_file_open_as(int dir, const char *name, mode_t type, struct stat *st);
/* Reads `size` bytes of an open file, or the target of an open link, and computes the digest that a
 * listing has. Unless `fn` is NULL, it gets each block of MVCC_BLOCK_BYTES. If it returns anything
 * but 0, so does this function. */
int local_file_digest(int fd, uint32_t mode, uint64_t size, uint8_t digest[TREE_DIGEST_BYTES],
		      int (*fn)(void *ctx, struct span block), void *ctx);
/* Returns the widest mode that gives no user more access than the open file's ACL does. With an
 * ACL, the group's bits in `mode` are the ACL's mask, which may allow more than the group has. */
uint32_t local_file_mode_without_acl(int fd, uint32_t mode);

struct local_walk {
	/* Returns true for the names to leave out, with all that is below them. It may be NULL. */
	bool (*skips)(void *ctx, const char *name);
	/* Is called for each file, and for a directory before its entries. `fd` is borrowed. Any
	 * result but 0 stops the walk, which returns it. */
	int (*visit)(void *ctx, const char *path, int fd, const struct stat *st);
	void *ctx;
	bool only_stat; /* If true, only directories are opened, and other files get an fd of -1. */
	/* The caller sets what the top is called. The walk appends the names below it, and after a
	 * failure leaves the path of the file that has failed. */
	char path[PATH_MAX];
};

/* Visits the entry `name` of `dir`, and all below it. It skips files that vanish meanwhile. */
int local_walk(struct local_walk *w, int dir, const char *name);

#endif
