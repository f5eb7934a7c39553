/* acl.h: pure functions for POSIX access control lists, which follow acl(5) and ext4.
 *
 * An ACL is stored as an xattr value, in the kernel's format. The mode's group bits always equal
 * the mask of the access ACL. An access ACL is not stored if the mode alone can express it.
 *
 * u32  version, 2
 *      then entries: u16 tag, u16 permissions (0 to 7), u32 uid, gid or ACL_UNDEFINED_ID
 *
 * The entries must have this order: owner, named users, owning group, named groups, mask, others.
 * The mask is required only if there are named entries. */
#ifndef TALLY_STORE_COMMAND_ACL_H
#define TALLY_STORE_COMMAND_ACL_H

#include "base/codec.h"

#define ACL_ACCESS "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

/* The maximum size of an ACL. A kernel with 4 KiB pages cannot read a larger one. */
#define ACL_BYTES_MAX 4096u

/* The user whose access is being checked. */
struct acl_user {
	uint32_t uid;
	uint32_t *groups;
	size_t groups_count;
	/* True if `groups` may be incomplete. The check then assumes the least favourable
	 * membership. */
	bool more_groups;
};

/* The owner, group, mode and access ACL of a file. `acl` is empty if the file has none. */
struct acl_guard {
	uint32_t uid;
	uint32_t gid;
	uint32_t mode;
	struct span acl;
};

/* Returns the access ACL among a record's xattrs, or an empty span. */
struct span acl_access(struct span xattrs);
bool acl_in_group(const struct acl_user *u, uint32_t gid);
/* Returns true if the user has all permissions in `want` (R_OK, W_OK, X_OK). It decides as the
 * kernel does for a process without capabilities. The ACL must be valid. */
bool acl_permits(const struct acl_user *u, const struct acl_guard *g, unsigned want);

/* Returns true if `name` is the xattr name of the access ACL or of the default ACL. */
bool acl_is_name(struct span name);
/* Sets the access or default ACL, and writes the resulting xattrs to the empty `out`. An access
 * ACL also updates *mode, which includes S_IFMT. Returns -EINVAL for an invalid ACL, -ENOSPC for
 * an oversized one, -EACCES for a default ACL on a non-directory, and -EOPNOTSUPP for a symlink. */
int acl_set(struct span xattrs, struct span name, struct span acl, uint32_t *mode,
	    struct writer *out);
/* Returns the mode to use if a file with `mode` loses its access ACL `acl`. It is the widest mode
 * that gives no user more access than before. An invalid ACL leaves only the owner's
 * permissions. */
uint32_t acl_narrow(struct span acl, uint32_t mode);
/* Updates the valid ACL `acl` in place, as chmod(2) to `mode` does. It sets the entries for the
 * owner, the mask (or else the owning group) and others. */
void acl_fit(uint8_t *acl, size_t size, uint32_t mode);
/* Writes the xattrs that result from a chmod to the empty `out`. Returns false and writes
 * nothing if there is no access ACL. */
bool acl_chmod(struct span xattrs, uint32_t mode, struct writer *out);
/* Computes the mode and ACLs of a new file in a directory whose xattrs are `dir`. With a default
 * ACL, it restricts *mode by that ACL and writes the inherited xattrs to the empty `out`.
 * Otherwise it applies `umask`. *mode includes S_IFMT, and symlinks are left unchanged. */
void acl_inherit(struct span dir, uint32_t umask, uint32_t *mode, struct writer *out);

/* From this format on, the IDs in records and ACLs can be bound to names (store/owners). */
#define FORMAT_OWNER_NAMES MVCC_FORMAT_11

#endif
