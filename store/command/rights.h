/* rights.h: what a command carries so that apply can check its caller's rights. Pure.
 *
 * The caller's kernel has checked the call, but by the permissions that it had cached. FUSE tells
 * neither the caller's groups nor its capabilities. So a command names the permissions that the
 * kernel went by. If a record still has them in apply, the kernel's decision stands. If not, apply
 * decides anew by the caller's credentials.
 *
 *	u32 uid; unless it is 0:
 *	u8 flags (1: acl, 2: complete), u8 count, then count times: u32 group
 *	u8 count, then count times: u64 ino, u32 uid, u32 gid, u32 mode, u32 acl_crc
 *
 * Valid are the two flags, and counts within the limits below. */
#ifndef TALLY_STORE_COMMAND_RIGHTS_H
#define TALLY_STORE_COMMAND_RIGHTS_H

#include "store/mvcc/mvcc.h"

#define RIGHTS_GROUPS_MAX 128u
/* A rename involves two directories, and up to two more that it moves. */
#define RIGHTS_CACHED_MAX 4u

/* The fields of a record that decide who may use it. A zeroed struct matches no record. */
struct permissions {
	uint64_t ino;
	uint32_t uid;
	uint32_t gid;
	uint32_t mode; /* with S_IFMT */
	/* The CRC32C of the access ACL, or 0. Only the owner could forge it, and gains nothing. */
	uint32_t acl_crc;
};

struct credentials {
	uint32_t uid;
	bool acl;      /* ACLs count on the caller's mount */
	bool complete; /* false: the caller may be in more groups than these */
	uint8_t groups_count;
	uint32_t groups[RIGHTS_GROUPS_MAX];
};

struct rights {
	struct credentials caller; /* apply checks nothing if its uid is 0 */
	uint8_t cached_count;
	struct permissions cached[RIGHTS_CACHED_MAX];
};

/* The mode after a chown(2), or after a write by a member of the group who is not root. */
uint32_t mode_without_privileges(uint32_t mode);

struct permissions permissions_of(const struct record *r);
void permissions_encode(struct writer *w, const struct permissions *p);
void permissions_decode(struct reader *r, struct permissions *out);
bool permissions_equal(const struct permissions *a, const struct permissions *b);

/* Is the caller known to be in the group? */
bool credentials_in_group(const struct credentials *c, uint32_t gid);
/* May the caller do all of `want` (bits as for access(2)) with the record? Capabilities do not
 * count. Returns 0, -EACCES, or -ESTALE if the answer may depend on groups that are not known. */
int credentials_permit(const struct credentials *c, const struct record *r, unsigned want);

/* Does the kernel's decision stand for this record? It always does for root. */
bool rights_stand(const struct rights *rights, const struct record *r);

/* May the caller make this SETATTR, whatever the kernel has decided? Returns 0, -EPERM, or an error
 * of credentials_permit. */
struct command;
int rights_check_setattr(const struct command *c, const struct record *r);

void rights_encode(struct writer *w, const struct rights *rights);
/* Fails the reader if the bytes are not valid. `out` is zeroed before the call. */
void rights_decode(struct reader *r, struct rights *out);

#endif
