/* acl.h: POSIX access control lists, by the rules of acl(5) and of ext4. Pure.
 *
 * The kernel passes an ACL as the value of an xattr, and a record keeps it as such. The access ACL
 * and the mode always agree: the mode's group bits are the permissions of the ACL's mask. An access
 * ACL that says no more than a mode can is not kept.
 *
 *   offset  size  field
 *        0     4  version, 2
 *        4     .  entries: u16 tag, u16 permissions (0 to 7), u32 user or group (ACL_UNDEFINED_ID unless the entry names one)
 *
 * Valid is an ACL with its entries in this order: one for the owner, any number for named users,
 * one for the owning group, any number for named groups, a mask (only needed if there are named
 * ones), one for all others. */
#ifndef TALLY_STORE_COMMAND_ACL_H
#define TALLY_STORE_COMMAND_ACL_H

#include "base/codec.h"

#define ACL_ACCESS "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

/* The kernel reads no longer ones where its pages have 4 KiB. */
#define ACL_BYTES_MAX 4096u

/* On whose behalf something is asked. */
struct acl_user {
	uint32_t uid;
	uint32_t *groups;
	size_t groups_count;
	bool more_groups; /* the user may be in any further group, which can take rights away */
};

/* What belongs to a user and a group, with its mode, and its access ACL (empty: none). */
struct acl_guard {
	uint32_t uid;
	uint32_t gid;
	uint32_t mode;
	struct span acl;
};

/* The access ACL among a record's xattrs; empty if there is none. */
struct span acl_access(struct span xattrs);
bool acl_in_group(const struct acl_user *u, uint32_t gid);
/* May the user do all of `want` (bits as of access(2))? Decides as the kernel does for somebody
 * without capabilities. The ACL is valid. */
bool acl_permits(const struct acl_user *u, const struct acl_guard *g, unsigned want);

/* Is this the name of one of the two xattrs above? */
bool acl_is_name(struct span name);
/* Sets one of the two: writes to `out` (empty before) what `xattrs` becomes. An access ACL also
 * changes *mode (with S_IFMT). -EINVAL: not valid; -ENOSPC: too long; -EACCES: a default ACL is for
 * directories alone; -EOPNOTSUPP: a symbolic link has none. */
int acl_set(struct span xattrs, struct span name, struct span acl, uint32_t *mode,
	    struct writer *out);
/* The widest mode that, without the access ACL `acl`, gives no user more than `mode` does with it.
 * An ACL that is not valid leaves only the owner's permissions. */
uint32_t acl_narrow(struct span acl, uint32_t mode);
/* Gives the owner, the mask (without one, the owning group) and all others the permissions of
 * `mode`. `acl` is valid. */
void acl_fit(uint8_t *acl, size_t size, uint32_t mode);
/* Writes to `out` (empty before) what `xattrs` becomes when the mode is set. False, and nothing
 * written, if there is no access ACL. */
bool acl_chmod(struct span xattrs, uint32_t mode, struct writer *out);
/* Something is made with *mode (with S_IFMT) in a directory with the xattrs `dir`. If that has a
 * default ACL, writes the new one's xattrs to `out` (empty before) and takes from *mode what the
 * ACL does not allow; else takes away `umask`. A symbolic link stays as it is. */
void acl_inherit(struct span dir, uint32_t umask, uint32_t *mode, struct writer *out);

#endif
