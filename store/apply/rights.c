/* rights.c: checks the permissions of a command's caller against the records that it changes.
 * rights_still_valid() is true if the kernel's own check is still valid, or the caller is root.
 *
 * The rules are those of Linux (may_create, may_delete, may_linkat, setattr_prepare and
 * xattr_permission). They apply only if the kernel's own check used outdated attributes
 * (store/command/rights.h). A missing key passes here, and the command reports it later. */
#include "store/apply/commands.h"
#include "store/command/acl.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

static int rights_permit(const struct command *c, const struct record *r, unsigned want)
{
	return rights_still_valid(&c->checks.rights, r)
		       ? 0
		       : credentials_permit(&c->checks.rights.caller, r, want);
}

static bool rights_owns(const struct command *c, const struct record *r)
{
	return c->checks.rights.caller.uid == r->uid;
}

static bool rights_has_group(const struct command *c, uint32_t gid)
{
	return credentials_in_group(&c->checks.rights.caller, gid);
}

bool rights_may_setgid(const struct command *c, const struct record *r)
{
	return rights_still_valid(&c->checks.rights, r) || rights_has_group(c, r->gid);
}

bool rights_may_own(const struct command *c, const struct record *r)
{
	return rights_still_valid(&c->checks.rights, r) || rights_owns(c, r);
}

/* Checks that the caller may add or remove a name in the parent directory of `key`. */
static int rights_check_parent(struct plan *p, const struct command *c, struct span key)
{
	struct change *dir;
	int err = plan_at(p, key_parent(key), &dir);
	return err < 0 || !dir->live ? err : rights_permit(c, &dir->record, W_OK | X_OK);
}

/* A directory that moves to another parent needs write permission, as its ".." changes. */
static int rights_check_moved(struct plan *p, const struct command *c, struct span key)
{
	struct change *at;
	int err = plan_at(p, key, &at);
	return err < 0 || !at->live || !change_is_dir(at) ? err
							  : rights_permit(c, &at->record, W_OK);
}

/* A name that another user has reserved with O_EXCL counts as that user's file, so the sticky
 * bit protects it. */
static int rights_check_reserved(struct plan *p, const struct command *c)
{
	struct change *dir;
	int err = plan_at(p, key_parent(c->key2), &dir);
	if (err < 0 || !(dir->record.mode & S_ISVTX) || rights_owns(c, &dir->record))
		return err;
	return plan_reserved_by_other_user(p, c->key2, AT_KEY, c->checks.rights.caller.uid) ? -EPERM
											    : 0;
}

/* A directory is not empty if another user has reserved a name in it with O_EXCL. */
static int rights_check_empty(struct plan *p, const struct command *c, struct span dir)
{
	return plan_reserved_by_other_user(p, dir, BELOW_KEY, c->checks.rights.caller.uid)
		       ? -ENOTEMPTY
		       : 0;
}

/* Checks both parents, a moved directory, and other users' O_EXCL reservations at the target. */
static int rights_check_rename(struct plan *p, const struct command *c)
{
	int err = rights_check_parent(p, c, c->key);
	if (err < 0 || (err = rights_check_reserved(p, c)) < 0)
		return err;
	if (c->rename.flags == 0 && !span_equal(c->key, c->key2) &&
	    (err = rights_check_empty(p, c, c->key2)) < 0)
		return err;
	if (span_equal(key_parent(c->key), key_parent(c->key2)))
		return 0;
	if ((err = rights_check_parent(p, c, c->key2)) < 0 ||
	    (err = rights_check_moved(p, c, c->key)) < 0)
		return err;
	return c->rename.flags & RENAME_EXCHANGE ? rights_check_moved(p, c, c->key2) : 0;
}

/* Applies the rule of fs.protected_hardlinks=1, which all distributions set. */
static int rights_check_link(const struct command *c, const struct record *r)
{
	if (rights_owns(c, r))
		return 0;
	if (!S_ISREG(r->mode) || r->mode != mode_without_privileges(r->mode))
		return -EPERM;
	int err = rights_permit(c, r, R_OK | W_OK);
	return err == -EACCES ? -EPERM : err;
}

static int rights_check_xattr(const struct command *c, const struct record *r)
{
	bool sticky = S_ISDIR(r->mode) && r->mode & S_ISVTX;
	if ((acl_is_name(c->xattr_name) || sticky) && !rights_owns(c, r))
		return -EPERM;
	return acl_is_name(c->xattr_name) ? 0 : rights_permit(c, r, W_OK);
}

/* Checks a link, setattr or xattr command against the file itself. */
static int rights_check_target(struct plan *p, const struct command *c)
{
	struct change *at;
	int err = plan_target(p, c, &at);
	if (err < 0)
		return err;
	/* Only root may set the set-user-ID or set-group-ID bit on a file that root owns. This
	 * holds even if the caller's kernel has allowed the call. */
	uint32_t mode = c->set.mask & SET_MODE ? c->mode : at->record.mode;
	bool sets_mode =
		c->set.mask & SET_MODE || (c->type != COMMAND_LINK && acl_is_name(c->xattr_name));
	if (sets_mode && mode != mode_without_privileges(mode) && at->record.uid == 0)
		return -EPERM;
	if (rights_still_valid(&c->checks.rights, &at->record))
		return 0;
	if (c->type == COMMAND_LINK)
		return rights_check_link(c, &at->record);
	if (c->type == COMMAND_SETATTR)
		return rights_check_setattr(c, &at->record);
	return rights_check_xattr(c, &at->record);
}

/* Checks the permissions of a new file's directory again when the file is first stored. Other
 * machines could not see the file since its open(2), and root may have taken over the directory
 * meanwhile. The directory's owner always passes, because an owner can chmod it. */
static int rights_check_new_file(struct plan *p, const struct command *c)
{
	struct change *dir;
	/* A write may merge into a file that another user has reserved, but not take its name. */
	if (!write_joins(p, c) &&
	    plan_reserved_by_other_user(p, c->key, AT_KEY, c->checks.rights.caller.uid))
		return -EACCES;
	int err = plan_at(p, key_parent(c->key), &dir);
	if (err < 0 || !dir->live || rights_owns(c, &dir->record))
		return err;
	err = rights_permit(c, &dir->record, W_OK | X_OK);
	return err == -ESTALE ? -EAGAIN : err;
}

int rights_check(struct plan *p, const struct command *c)
{
	int err;
	if (c->checks.rights.caller.uid == 0)
		return 0;
	switch (c->type) {
	case COMMAND_MKDIR:
	case COMMAND_MKNOD:
	case COMMAND_SYMLINK:
	case COMMAND_RESERVE:
	case COMMAND_LEASED_FILE:
	case COMMAND_UNLINK:
		return rights_check_parent(p, c, c->key);
	case COMMAND_RMDIR:
		err = rights_check_parent(p, c, c->key);
		return err < 0 ? err : rights_check_empty(p, c, c->key);
	case COMMAND_RENAME:
		return rights_check_rename(p, c);
	case COMMAND_LINK:
		err = rights_check_target(p, c);
		return err < 0 ? err : rights_check_parent(p, c, c->key);
	case COMMAND_SETATTR:
	case COMMAND_SETXATTR:
	case COMMAND_REMOVEXATTR:
		return rights_check_target(p, c);
	case COMMAND_WRITE:
		return write_by_ino(c) ? 0 : rights_check_new_file(p, c);
	default:
		return 0;
	}
}
