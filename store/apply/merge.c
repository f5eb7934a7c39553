/* merge.c: decides whether two files may merge that different machines have created under one
 * name.
 *
 * On a local disk, the later creator would have opened the first file. So a merge needs the
 * permissions for such an open. The later creator also relies on having made a new file. Its
 * content must stay as secret as its mode says, and in a sticky directory the creator must own
 * the file.
 *
 * Throughout, `there` is the existing file, and `made` is the later file. */
#include "store/apply/commands.h"
#include "store/command/acl.h"

#include <errno.h>
#include <unistd.h>

/* Returns true if the owner of `there` can be assumed to be in the group class (acl(5)) of `made`:
 * the directory is not world-writable, and the files share a group or `made` has an ACL. */
static bool merge_owner_is_member(const struct record *dir, const struct record *there,
				  const struct record *made)
{
	return !(dir->mode & S_IWOTH) &&
	       (there->gid == made->gid || acl_access(made->xattrs).size > 0);
}

/* Returns true if merging would disclose the content of `made`. That is so if `there`, with the
 * permissions `mode`, is readable by a user who could not read `made`. */
static bool merge_discloses(const struct record *dir, const struct record *there, uint32_t mode,
			    const struct record *made)
{
	const struct span acl = acl_access(made->xattrs);
	bool member = merge_owner_is_member(dir, there, made);
	if ((made->mode & 044) == 044 && acl.size == 0)
		return false;
	if (!span_equal(acl, acl_access(there->xattrs)) || mode & ~made->mode & 044)
		return true;
	if (there->gid != made->gid && (mode | made->mode) & S_IRGRP && !member)
		return true;
	return there->uid != made->uid && there->uid != 0 && !(member && made->mode & S_IRGRP);
}

/* Returns true if a new file must not merge into another user's file of the same name in a sticky
 * directory, as with fs.protected_regular. Other directories need no such rule, because that user
 * could replace the new file there anyway. */
static bool merge_is_foreign(const struct record *dir, const struct record *there,
			     const struct record *made)
{
	bool trusted = there->uid == made->uid || there->uid == 0 || there->uid == dir->uid;
	return dir->mode & S_ISVTX && !trusted && !(made->mode & S_IWOTH);
}

/* Returns true if both files have equal group, mode and ACL. Users who have `made` open gain access
 * to `there`, which open(2) never checked. Returns false if the command also changes mode or owner,
 * because the permissions that open(2) checked are then unknown. */
static bool merge_has_same_access(const struct command *c, const struct record *there,
				  const struct record *made)
{
	if (c->set.mask & (SET_MODE | SET_UID | SET_GID))
		return false;
	bool acl = span_equal(acl_access(there->xattrs), acl_access(made->xattrs));
	return acl && there->gid == made->gid && there->mode == made->mode;
}

static bool merge_changes_owner(const struct command *c, const struct record *there)
{
	return (c->set.mask & SET_UID && c->set.uid != there->uid) ||
	       (c->set.mask & SET_GID && c->set.gid != there->gid);
}

/* If the existing file and the new file have the same owner, the merged file gets the narrower of
 * their modes. */
static uint32_t merge_mode(const struct record *there, const struct record *made)
{
	bool narrows = there->uid == made->uid && acl_access(there->xattrs).size == 0;
	return narrows ? there->mode & (made->mode | ~077u) : there->mode;
}

/* Returns 0 if `made` may merge into `there`, and otherwise -EEXIST or -EISDIR. Returns -EAGAIN if
 * the answer depends on groups of the caller that the command does not list. */
int merge_check(const struct command *c, const struct record *dir, const struct record *there,
		const struct record *made)
{
	const struct credentials *caller = &c->checks.rights.caller;
	/* A file opened with O_EXCL never merges. A RESERVE gets here only without O_EXCL: its id
	 * only means that the reservation outlasts its daemon. */
	bool exclusive =
		c->type != COMMAND_RESERVE && c->reserve.id && !(c->write.flags & WRITE_MERGES);
	if (S_ISDIR(there->mode))
		return -EISDIR;
	if (exclusive || !S_ISREG(there->mode) || merge_changes_owner(c, there))
		return -EEXIST;
	if (merge_discloses(dir, there, merge_mode(there, made), made) ||
	    merge_is_foreign(dir, there, made))
		return -EEXIST;
	/* write.shared means that other users have already used `made`. */
	if (c->write.shared && !merge_has_same_access(c, there, made))
		return -EEXIST;
	int err = caller->uid != 0 && caller->uid != there->uid
			  ? credentials_permit(caller, there, R_OK | W_OK)
			  : 0;
	return err == 0 ? 0 : err == -ESTALE ? -EAGAIN : -EEXIST;
}

int merge_plan(struct plan *p, const struct command *c, struct change *at,
	       const struct record *made)
{
	struct change *parent;
	int err = plan_parent(p, c->key, &parent);
	if (err < 0 || (err = merge_check(c, &parent->record, &at->record, made)) < 0)
		return err;
	uint32_t mode = merge_mode(&at->record, made);
	if (mode != at->record.mode) {
		at->record.mode = mode;
		plan_update(p, at);
	}
	return 0;
}
