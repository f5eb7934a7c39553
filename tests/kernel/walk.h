/* walk.h: how the kernel resolves paths and checks permissions.
 *
 * Paths start at the mount's root, and have no symbolic links. Functions return 0 or a negative
 * errno. `out` gets a reference, or NULL after an error. */
#ifndef TALLY_TESTS_KERNEL_WALK_H
#define TALLY_TESTS_KERNEL_WALK_H

#include "tests/kernel/cache.h"

/* A call that fails with ESTALE starts over once, with WALK_REVALIDATE. */
enum walk_mode {
	WALK_CACHED,     /* A cached name is trusted until it expires. */
	WALK_REVALIDATE, /* No cached name is trusted, as with the kernel's LOOKUP_REVAL. */
};

/* Sends a GETATTR unless these attributes are valid. `handle` may be NULL. `out` gets the
 * attributes of the reply, even if the cache refuses them. */
int walk_attributes(const struct caller *c, struct node *n, unsigned attributes,
		    const uint64_t *handle, struct fuse_attr *out);
/* Checks the access `want`, which has the bits of access(2). */
int walk_permission(const struct caller *c, struct node *n, unsigned want);
/* Finds a name in a directory that the caller has locked. */
int walk_locked(const struct caller *c, struct dentry *dir, const char *name, enum walk_mode mode,
		struct dentry **out);
/* Finds the directory of the path's last name. */
int walk_parent(const struct caller *c, const char *path, enum walk_mode mode, struct dentry **out);
int walk_path(const struct caller *c, const char *path, enum walk_mode mode, struct dentry **out);

#endif
