/* rights.h: the data that a command carries so that apply can check its caller's permissions.
 *
 * The caller's kernel has checked the call, but against cached permissions. FUSE passes neither
 * the caller's groups nor its capabilities. So a command lists the permissions that the kernel
 * used. If a record still has them at apply, the kernel's decision stands. Otherwise apply
 * checks the caller's credentials itself.
 *
 * u32 uid; unless it is 0:
 * u8  flags (1: acl, 2: complete), u8 count, then count times: u32 group
 * u8  count, then count times: u64 ino, u32 uid, u32 gid, u32 mode, u32 acl_crc
 *
 * Other flags, and counts above the limits below, are invalid. */
#ifndef TALLY_STORE_COMMAND_RIGHTS_H
#define TALLY_STORE_COMMAND_RIGHTS_H

#include "store/mvcc/mvcc.h"

#define RIGHTS_GROUPS_MAX 128u
/* The maximum number of files whose permissions, as the kernel had cached them, a command carries.
 * A rename needs four: two parents, and two moved directories. */
#define RIGHTS_CACHED_MAX 4u

/* The fields of a record that decide who may use it. A zeroed struct matches no record. */
struct permissions {
	uint64_t ino;
	uint32_t uid;
	uint32_t gid;
	uint32_t mode; /* The file type and the permission bits. */
	/* The CRC32C of the file's access ACL, or 0 if it has none. A weak checksum suffices: only
	 * the owner can set a colliding ACL, and the owner may grant any access anyway. */
	uint32_t acl_crc;
};

struct credentials {
	uint32_t uid;
	bool acl;      /* True if the caller's mount enforces ACLs. */
	bool complete; /* True if `groups` lists all of the caller's groups. */
	uint8_t groups_count;
	uint32_t groups[RIGHTS_GROUPS_MAX];
};

struct rights {
	/* The calling user. Apply skips all permission checks for uid 0. */
	struct credentials caller;
	uint8_t cached_count;
	struct permissions cached[RIGHTS_CACHED_MAX];
};

/* Returns the mode with set-user-ID and set-group-ID cleared, as after chown(2) or an
 * unprivileged write by a group member. */
uint32_t mode_without_privileges(uint32_t mode);

struct permissions permissions_of(const struct record *r);
void permissions_encode(struct writer *w, const struct permissions *p);
void permissions_decode(struct reader *r, struct permissions *out);
bool permissions_equal(const struct permissions *a, const struct permissions *b);

/* Returns true if the caller is known to be in the group `gid`. */
bool credentials_in_group(const struct credentials *c, uint32_t gid);
/* Checks that the caller has all permissions in `want` (R_OK, W_OK, X_OK) on a record, ignoring
 * capabilities. Returns 0, -EACCES, or -ESTALE if the answer depends on unknown groups. */
int credentials_permit(const struct credentials *c, const struct record *r, unsigned want);

/* Returns true if the record still has the permissions that the kernel checked, or if the caller
 * is root. */
bool rights_still_valid(const struct rights *rights, const struct record *r);

/* Checks a SETATTR regardless of the kernel's check. The caller must own the file, except that
 * write access suffices to set both times to now. Returns 0, -EPERM, -EACCES or -ESTALE. */
struct command;
int rights_check_setattr(const struct command *c, const struct record *r);

/* Encodes the caller and the permissions its kernel saw. For root, the uid alone suffices. */
void rights_encode(struct writer *w, const struct rights *rights);
/* Decodes a caller's credentials and cached permissions into `out`, which the caller must have
 * zeroed. Invalid input marks the reader as failed. */
void rights_decode(struct reader *r, struct rights *out);

#endif
