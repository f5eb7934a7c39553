/* rights.c: encodes a caller's credentials, and checks them against records. A caller's group list
 * may be incomplete; a denial that a missing group could reverse is -ESTALE. */
#include "store/command/rights.h"

#include "base/crc32c.h"
#include "store/command/acl.h"
#include "store/command/command.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FLAG_ACL = 1, FLAG_COMPLETE = 2 };

uint32_t mode_without_privileges(uint32_t mode)
{
	return mode & ~(uint32_t)(S_ISUID | (mode & S_IXGRP ? S_ISGID : 0));
}

struct permissions permissions_of(const struct record *r)
{
	const struct span acl = acl_access(r->xattrs);
	uint32_t crc = acl.size ? crc32c(0, acl.data, acl.size) : 0;
	return (struct permissions){r->ino, r->uid, r->gid, r->mode, crc};
}

void permissions_encode(struct writer *w, const struct permissions *p)
{
	writer_u64(w, p->ino);
	writer_u32(w, p->uid);
	writer_u32(w, p->gid);
	writer_u32(w, p->mode);
	writer_u32(w, p->acl_crc);
}

void permissions_decode(struct reader *r, struct permissions *out)
{
	out->ino = reader_u64(r);
	out->uid = reader_u32(r);
	out->gid = reader_u32(r);
	out->mode = reader_u32(r);
	out->acl_crc = reader_u32(r);
}

bool permissions_equal(const struct permissions *a, const struct permissions *b)
{
	bool owners = a->uid == b->uid && a->gid == b->gid;
	return a->ino == b->ino && owners && a->mode == b->mode && a->acl_crc == b->acl_crc;
}

static struct acl_user credentials_user(const struct credentials *c)
{
	return (struct acl_user){c->uid, (uint32_t *)c->groups, c->groups_count, !c->complete};
}

bool credentials_in_group(const struct credentials *c, uint32_t gid)
{
	const struct acl_user user = credentials_user(c);
	return acl_in_group(&user, gid);
}

int credentials_permit(const struct credentials *c, const struct record *r, unsigned want)
{
	const struct acl_user user = credentials_user(c);
	struct acl_guard guard = {.uid = r->uid, .gid = r->gid, .mode = r->mode};
	if (c->acl) /* The caller's mount enforces ACLs. */
		guard.acl = acl_access(r->xattrs);
	if (acl_permits(&user, &guard, want))
		return 0;
	/* An unknown group can matter only if the group's or others' bits grant `want`. */
	bool some_may = (want & ~(r->mode >> 3)) == 0 || (want & ~r->mode) == 0;
	return some_may && !c->complete && c->uid != r->uid ? -ESTALE : -EACCES;
}

/* Returns true if the kernel's own check stands, because `r` has the permissions that it had
 * cached. Root needs no check. */
bool rights_still_valid(const struct rights *rights, const struct record *r)
{
	if (rights->caller.uid == 0)
		return true;
	const struct permissions now = permissions_of(r);
	for (uint8_t i = 0; i < rights->cached_count; i++)
		if (permissions_equal(&rights->cached[i], &now))
			return true;
	return false;
}

int rights_check_setattr(const struct command *c, const struct record *r)
{
	const struct credentials *caller = &c->checks.rights.caller;
	bool owns = caller->uid == r->uid;
	if (!owns && c->set.mask == (SET_ATIME_NOW | SET_MTIME_NOW))
		return credentials_permit(caller, r, W_OK);
	if (!owns || (c->set.mask & SET_UID && c->set.uid != r->uid))
		return -EPERM;
	if (c->set.mask & SET_GID && c->set.gid != r->gid &&
	    !credentials_in_group(caller, c->set.gid))
		return caller->complete ? -EPERM : -ESTALE;
	return 0;
}

void rights_encode(struct writer *w, const struct rights *rights)
{
	const struct credentials *c = &rights->caller;
	writer_u32(w, c->uid);
	if (c->uid == 0)
		return;
	writer_u8(w, (c->acl ? FLAG_ACL : 0) | (c->complete ? FLAG_COMPLETE : 0));
	writer_u8(w, c->groups_count);
	for (uint8_t i = 0; i < c->groups_count; i++)
		writer_u32(w, c->groups[i]);
	writer_u8(w, rights->cached_count);
	for (uint8_t i = 0; i < rights->cached_count; i++)
		permissions_encode(w, &rights->cached[i]);
}

/* Reads a u8, and fails the reader if it is above `max`. */
static uint8_t rights_read_small(struct reader *r, unsigned max)
{
	uint8_t value = reader_u8(r);
	if (value > max)
		reader_fail(r);
	return value > max ? 0 : value;
}

void rights_decode(struct reader *r, struct rights *out)
{
	struct credentials *c = &out->caller;
	c->uid = reader_u32(r);
	if (c->uid == 0)
		return;
	uint8_t flags = rights_read_small(r, FLAG_ACL | FLAG_COMPLETE);
	c->acl = flags & FLAG_ACL;
	c->complete = flags & FLAG_COMPLETE;
	c->groups_count = rights_read_small(r, RIGHTS_GROUPS_MAX);
	for (uint8_t i = 0; i < c->groups_count; i++)
		c->groups[i] = reader_u32(r);
	out->cached_count = rights_read_small(r, RIGHTS_CACHED_MAX);
	for (uint8_t i = 0; i < out->cached_count; i++)
		permissions_decode(r, &out->cached[i]);
}
