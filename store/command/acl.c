/* acl.c: validates, evaluates and inherits POSIX ACLs, stored as xattrs in the kernel's format: a
 * u32 version, then entries of u16 tag, u16 permissions and u32 id. `more_groups` means that the
 * user may be in groups that we don't know, so checks assume the least favourable membership. */
#include "store/command/acl.h"

#include "base/assertion.h"
#include "store/command/command.h"

#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/stat.h>

#define HEADER_BYTES sizeof(struct posix_acl_xattr_header)
#define ENTRY_BYTES sizeof(struct posix_acl_xattr_entry)
#define PERMISSIONS_OFFSET offsetof(struct posix_acl_xattr_entry, e_perm)

#define TAGS_NAMED (ACL_USER | ACL_GROUP)
#define TAGS_NEEDED (ACL_USER_OBJ | ACL_GROUP_OBJ | ACL_OTHER)
#define TAGS_ALL (TAGS_NAMED | TAGS_NEEDED | ACL_MASK)

bool acl_is_name(struct span name)
{
	return span_is(name, ACL_ACCESS) || span_is(name, ACL_DEFAULT);
}

/* Validates the next ACL entry. Tags are single bits that must ascend. Returns `seen` plus the
 * entry's tag, or 0 if the entry is invalid. */
static unsigned acl_check_entry(struct reader *r, unsigned seen)
{
	unsigned tag = reader_u16(r);
	unsigned permissions = reader_u16(r);
	uint32_t id = reader_u32(r);
	bool named = tag & TAGS_NAMED;
	bool single_bit = tag != 0 && (tag & (tag - 1)) == 0 && (tag & TAGS_ALL);
	bool in_order = named ? seen < 2 * tag : seen < tag; /* Only named tags may repeat. */
	return single_bit && in_order && permissions <= 7 &&
			       !(named && id == (uint32_t)ACL_UNDEFINED_ID)
		       ? seen | tag
		       : 0;
}

static int acl_check(struct span acl)
{
	struct reader r = reader_over(acl.data, acl.size);
	unsigned seen = 0;
	if (acl.size > ACL_BYTES_MAX)
		return -ENOSPC;
	if (reader_u32(&r) != POSIX_ACL_XATTR_VERSION || reader_left(&r) == 0 ||
	    reader_left(&r) % ENTRY_BYTES != 0)
		return -EINVAL;
	while (reader_left(&r) > 0)
		if ((seen = acl_check_entry(&r, seen)) == 0)
			return -EINVAL;
	return (seen & TAGS_NEEDED) == TAGS_NEEDED && (!(seen & TAGS_NAMED) || (seen & ACL_MASK))
		       ? 0
		       : -EINVAL;
}

/* Returns the mode bits that match a valid ACL. Sets *extended if mode bits alone cannot express
 * the ACL. */
static uint32_t acl_mode(struct span acl, bool *extended)
{
	struct reader r = reader_over(acl.data, acl.size);
	uint32_t owner = 0, group = 0, other = 0;
	*extended = false;
	reader_u32(&r); /* version */
	while (reader_left(&r) > 0) {
		unsigned tag = reader_u16(&r);
		uint32_t permissions = reader_u16(&r);
		reader_u32(&r); /* id */
		*extended |= !(tag & TAGS_NEEDED);
		if (tag == ACL_USER_OBJ)
			owner = permissions;
		/* The mask entry follows the group entry, and overrides it. */
		else if (tag == ACL_GROUP_OBJ || tag == ACL_MASK)
			group = permissions;
		else if (tag == ACL_OTHER)
			other = permissions;
	}
	return owner << 6 | group << 3 | other;
}

/* Returns `mode` without the bits that would admit a user whom `acl` keeps out. */
uint32_t acl_narrow(struct span acl, uint32_t mode)
{
	struct reader r = reader_over(acl.data, acl.size);
	uint32_t mask = mode >> 3 & 7, group = mask, other = mode & 7;
	if (acl_check(acl) < 0)
		return mode & ~077u;
	reader_u32(&r); /* version */
	while (reader_left(&r) > 0) {
		unsigned tag = reader_u16(&r);
		uint32_t permissions = reader_u16(&r) & mask;
		reader_u32(&r); /* id */
		/* Without the ACL, a user that it names falls under the group bits or the bits for
		 * others. So that user's entry limits both. */
		if (tag == ACL_GROUP_OBJ || tag == ACL_USER)
			group &= permissions;
		if (tag & TAGS_NAMED)
			other &= permissions;
	}
	return (mode & ~077u) | group << 3 | other;
}

/* Applies a chmod to an ACL in place. The group bits go to the mask entry if there is one. */
void acl_fit(uint8_t *acl, size_t size, uint32_t mode)
{
	uint8_t *group = NULL;
	for (size_t at = HEADER_BYTES; at + ENTRY_BYTES <= size; at += ENTRY_BYTES) {
		uint8_t *permissions = acl + at + PERMISSIONS_OFFSET;
		if (acl[at] == ACL_USER_OBJ)
			*permissions = mode >> 6 & 7;
		else if (acl[at] == ACL_GROUP_OBJ || acl[at] == ACL_MASK)
			group = permissions;
		else if (acl[at] == ACL_OTHER)
			*permissions = mode & 7;
	}
	if (group)
		*group = mode >> 3 & 7;
}

/* Updates the access ACL among the xattrs in `w` to match `mode`. The ACL must exist. */
static void acl_fit_access(struct writer *w, uint32_t mode)
{
	struct span acl;
	int err = xattrs_find(span_of_writer(w), span_of_string(ACL_ACCESS), &acl);
	ASSERT(err == 0);
	acl_fit(w->data + ((const uint8_t *)acl.data - w->data), acl.size, mode);
}

bool acl_chmod(struct span xattrs, uint32_t mode, struct writer *out)
{
	ASSERT(out->size == 0);
	struct span acl;
	if (xattrs_find(xattrs, span_of_string(ACL_ACCESS), &acl) != 0)
		return false;
	writer_raw(out, xattrs.data, xattrs.size);
	acl_fit_access(out, mode);
	return true;
}

/* Copies `xattrs` to `out` with the ACL `name` set. An access ACL also updates *mode. */
int acl_set(struct span xattrs, struct span name, struct span acl, uint32_t *mode,
	    struct writer *out)
{
	bool extended;
	if (S_ISLNK(*mode))
		return -EOPNOTSUPP;
	if (span_is(name, ACL_DEFAULT) && !S_ISDIR(*mode))
		return -EACCES;
	int err = acl_check(acl);
	if (err < 0)
		return err;
	uint32_t permissions = acl_mode(acl, &extended);
	/* As in ext4, an access ACL that the mode bits alone can express is not stored. */
	if (span_is(name, ACL_DEFAULT) || extended)
		err = xattrs_set(xattrs, name, acl, 0, out);
	else if ((err = xattrs_remove(xattrs, name, out)) == -ENODATA)
		writer_raw(out, xattrs.data, xattrs.size);
	if (err < 0 && err != -ENODATA)
		return err;
	if (span_is(name, ACL_ACCESS))
		*mode = (*mode & ~0777u) | permissions;
	return 0;
}

void acl_inherit(struct span dir, uint32_t umask, uint32_t *mode, struct writer *out)
{
	ASSERT(out->size == 0);
	struct span acl;
	bool extended;
	if (S_ISLNK(*mode))
		return;
	if (xattrs_find(dir, span_of_string(ACL_DEFAULT), &acl) != 0) {
		*mode &= ~(umask & 0777);
		return;
	}
	*mode &= ~0777u | acl_mode(acl, &extended);
	if (extended) {
		xattrs_add(out, span_of_string(ACL_ACCESS), acl);
		acl_fit_access(out, *mode);
	}
	if (S_ISDIR(*mode))
		xattrs_add(out, span_of_string(ACL_DEFAULT), acl);
}

struct span acl_access(struct span xattrs)
{
	struct span acl = {0};
	if (xattrs.size > 0)
		xattrs_find(xattrs, span_of_string(ACL_ACCESS), &acl);
	return acl;
}

bool acl_in_group(const struct acl_user *u, uint32_t gid)
{
	for (size_t i = 0; i < u->groups_count; i++)
		if (u->groups[i] == gid)
			return true;
	return false;
}

/* Evaluates an ACL for a user other than the owner. A named user entry takes precedence.
 * Otherwise a single matching group entry must grant all of `want`. */
static bool acl_grants(const struct acl_user *u, const struct acl_guard *g, unsigned want)
{
	struct reader r = reader_over(g->acl.data, g->acl.size);
	bool mask_allows = (want & ~(g->mode >> 3)) == 0, member = false, granted = false;
	reader_u32(&r); /* version */
	while (reader_left(&r) > 0) {
		unsigned tag = reader_u16(&r);
		bool grants = (want & ~(unsigned)reader_u16(&r)) == 0;
		uint32_t id = reader_u32(&r);
		if (tag == ACL_USER && id == u->uid)
			return grants && mask_allows;
		if (tag == ACL_OTHER && !member)
			return grants;
		if (tag != ACL_GROUP_OBJ && tag != ACL_GROUP)
			continue;
		bool in_group = acl_in_group(u, tag == ACL_GROUP ? id : g->gid);
		member |= in_group || (u->more_groups && !(grants && mask_allows));
		granted |= in_group && grants;
	}
	return granted && mask_allows;
}

bool acl_permits(const struct acl_user *u, const struct acl_guard *g, unsigned want)
{
	if (u->uid == g->uid)
		return (want & ~(g->mode >> 6)) == 0;
	/* Like the kernel, ignore the ACL if the mode has no group permission bits. */
	if (g->acl.size > 0 && g->mode & 070)
		return acl_grants(u, g, want);
	if (acl_in_group(u, g->gid))
		return (want & ~(g->mode >> 3)) == 0;
	return (want & ~(u->more_groups ? g->mode & g->mode >> 3 : g->mode)) == 0;
}
