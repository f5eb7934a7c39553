/* attr.c: plans changes of mode, owner, times, size and extended attributes. An "outsider" is a
 * caller who is not in the file's group, and so must not keep its set-group-ID bit. */
#include "store/apply/commands.h"
#include "store/apply/content.h"
#include "store/command/acl.h"

#include <errno.h>

#define XATTR_NAME_BYTES_MAX 255u

void attr_drop_privileges(const struct command *c, struct record *r)
{
	/* The flag of a SETATTR refers to the permissions that the caller's kernel had cached. If
	 * those are outdated, the caller's groups decide. */
	bool outdated = c->type == COMMAND_SETATTR && !rights_still_valid(&c->checks.rights, r);
	bool outsider = outdated ? !rights_may_setgid(c, r) : c->checks.outsider;
	r->mode = mode_without_privileges(r->mode) & ~(uint32_t)(outsider ? S_ISGID : 0);
}

static void set_owner(const struct command *c, uint32_t mask, struct record *r)
{
	if (!(mask & (SET_UID | SET_GID)))
		return;
	/* A chown clears the set-ID bits even for root, as on Linux's local file systems. */
	if (!S_ISDIR(r->mode))
		attr_drop_privileges(c, r);
	if (mask & SET_UID)
		r->uid = c->set.uid;
	if (mask & SET_GID)
		r->gid = c->set.gid;
}

/* Returns the mode that a chmod gives `r`. Unless `setgid`, the set-group-ID bit is dropped. */
static uint32_t mode_after_chmod(const struct command *c, const struct record *r, bool setgid)
{
	return (r->mode & S_IFMT) | (c->mode & (setgid ? 07777 : 07777 & ~S_ISGID));
}

/* Applies a chmod to the mode and, if the file has one, to the ACL. */
static void set_mode(const struct command *c, struct change *at, bool may_setgid)
{
	struct record *r = &at->record;
	struct writer xattrs = {0};
	r->mode = mode_after_chmod(c, r, may_setgid);
	if (acl_chmod(r->xattrs, r->mode, &xattrs))
		plan_set_xattrs(at, &xattrs);
}

/* Copies the attributes in `mask` (SET_*), except the size, from the command to the record. */
void attr_set(struct plan *p, const struct command *c, uint32_t mask, struct change *at)
{
	struct record *r = &at->record;
	bool setgid = at->created || rights_may_setgid(c, r);
	set_owner(c, mask, r);
	if (mask & SET_MODE)
		set_mode(c, at, setgid);
	if (mask & SET_ATIME)
		r->atime_ns = c->set.atime_ns;
	if (mask & SET_ATIME_NOW)
		r->atime_ns = p->clock_ns;
	if (mask & SET_MTIME)
		r->mtime_ns = c->set.mtime_ns;
	if (mask & SET_MTIME_NOW)
		r->mtime_ns = p->clock_ns;
}

static int set_size(struct plan *p, const struct command *c, struct change *at, bool *resized)
{
	struct edit e = {.truncate_to = c->set.size, .extend_to = c->set.size};
	int err = regular_only(&at->record);
	return err < 0 ? err : content_edit(p, at, &e, resized);
}

static bool chmod_keeps_acl(const struct record *r)
{
	struct writer xattrs = {0};
	bool same = !acl_chmod(r->xattrs, r->mode, &xattrs) ||
		    span_equal(span_of_writer(&xattrs), r->xattrs);
	writer_free(&xattrs);
	return same;
}

/* Returns true for a chmod or chown that would leave the owner, the mode and the ACL as they are.
 * Many containers run these on their whole volume at each start. If that made revisions, on-change
 * would restart such a container forever. A chown that clears a set-ID bit is a change. */
static bool changes_nothing(const struct command *c, const struct record *now)
{
	const uint32_t mask = c->set.mask;
	struct record after = *now;
	if (mask & ~(uint32_t)SET_PERMISSIONS)
		return false;
	if (mask == 0)
		attr_drop_privileges(c, &after);
	set_owner(c, mask, &after);
	if (mask & SET_MODE)
		after.mode = mode_after_chmod(c, now, rights_may_setgid(c, now));
	return after.uid == now->uid && after.gid == now->gid && after.mode == now->mode &&
	       (!(mask & SET_MODE) || chmod_keeps_acl(now));
}

/* Plans a chmod, chown, truncate or utimes. From format 10 on, a chmod or chown without effect
 * makes no revision. p->target is the file whose attributes the caller gets back. */
int apply_setattr(struct plan *p, const struct command *c)
{
	struct change *at;
	bool resized = false;
	int err = plan_target(p, c, &at);
	if (err < 0)
		return err;
	if ((c->set.mask & SET_SIZE) && (err = set_size(p, c, at, &resized)) < 0)
		return err;
	p->target = at;
	/* An empty mask is chown(-1, -1), which clears the set-ID bits except on a directory. */
	if (c->set.mask == 0 && (change_is_dir(at) || c->bare))
		return 0;
	if (c->format >= MVCC_FORMAT_10 && changes_nothing(c, &at->record))
		return 0;
	plan_update(p, at);
	if (c->set.mask == 0)
		attr_drop_privileges(c, &at->record);
	at->attributes = !resized; /* True if only attributes change. */
	/* truncate(2) updates the times even if the size stays the same. */
	if (c->set.mask & SET_SIZE)
		content_changed(c, &at->record);
	attr_set(p, c, c->set.mask, at);
	return 0;
}

static void plan_new_xattrs(struct plan *p, struct change *at, struct writer *xattrs)
{
	plan_update(p, at);
	at->attributes = true;
	plan_set_xattrs(at, xattrs);
	p->target = at;
}

/* Builds the xattrs with the new ACL and updates the mode. The command's outsider flag is trusted
 * only if the caller's kernel saw the current permissions. */
static int set_acl(const struct command *c, struct change *at, struct writer *xattrs)
{
	uint32_t mode = at->record.mode;
	int err = acl_set(at->record.xattrs, c->xattr_name, c->value, &mode, xattrs);
	if (err < 0)
		return err;
	bool access = span_equal(c->xattr_name, (struct span){ACL_ACCESS, sizeof(ACL_ACCESS) - 1});
	bool outsider = rights_still_valid(&c->checks.rights, &at->record)
				? c->xattr.flags & COMMAND_XATTR_OUTSIDER
				: access && !rights_may_setgid(c, &at->record);
	at->record.mode = outsider ? mode & ~(uint32_t)S_ISGID : mode;
	return 0;
}

int apply_setxattr(struct plan *p, const struct command *c)
{
	struct change *at;
	struct writer xattrs = {0};
	if (c->xattr_name.size > XATTR_NAME_BYTES_MAX)
		return -ERANGE;
	int err = plan_target(p, c, &at);
	if (err < 0)
		return err;
	uint32_t mode = at->record.mode;
	bool acl = acl_is_name(c->xattr_name);
	err = acl ? set_acl(c, at, &xattrs)
		  : xattrs_set(at->record.xattrs, c->xattr_name, c->value, c->xattr.flags, &xattrs);
	p->target = at;
	/* Editors set the ACL on every save, so an unchanged ACL must not create a revision. */
	bool same = acl && mode == at->record.mode &&
		    span_equal(span_of_writer(&xattrs), at->record.xattrs);
	if (err == 0 && !same)
		plan_new_xattrs(p, at, &xattrs);
	writer_free(&xattrs);
	return err;
}

int apply_removexattr(struct plan *p, const struct command *c)
{
	struct change *at;
	struct writer xattrs = {0};
	int err = plan_target(p, c, &at);
	if (err < 0)
		return err;
	err = xattrs_remove(at->record.xattrs, c->xattr_name, &xattrs);
	if (err == 0)
		plan_new_xattrs(p, at, &xattrs);
	writer_free(&xattrs);
	p->target = at;
	/* Removing an ACL that does not exist succeeds, as on other file systems. */
	return err == -ENODATA && acl_is_name(c->xattr_name) ? 0 : err;
}
