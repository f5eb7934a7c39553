/* merge.c: two machines have created a file of one name. May the later file merge into the
 * first?
 *
 * On a local disk, one creator would have opened the other's file. So the merge needs the rights
 * for such an open. It must also keep what the later creator relied on, having seen no file there:
 * that its content is as secret as its mode says, and in a sticky directory, that the file is its
 * own. */
#include "store/apply/commands.h"
#include "store/command/acl.h"

#include <errno.h>
#include <unistd.h>

/* Can the owner of `there` be taken to belong to the group class of `made`? Both files have come by
 * their group or ACL in the same way, and the directory does not let every user create files. */
static bool merge_owner_is_member(const struct record *dir, const struct record *there,
				  const struct record *made)
{
	return !(dir->mode & S_IWOTH) &&
	       (there->gid == made->gid || acl_access(made->xattrs).size > 0);
}

/* Does `there`, with the permission bits `mode`, show the content to a user whom `made` keeps
 * out? */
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

/* This is the rule of fs.protected_regular. In other directories, whoever could create the first
 * file can also replace the later one. */
static bool merge_is_foreign(const struct record *dir, const struct record *there,
			     const struct record *made)
{
	bool trusted = there->uid == made->uid || there->uid == 0 || there->uid == dir->uid;
	return dir->mode & S_ISVTX && !trusted && !(made->mode & S_IWOTH);
}

/* Users who hold the later file open get to the first one, and were checked by the later one's
 * rights. If these were changed after its creation, `made` does not tell what they were. */
static bool merge_suits_holders(const struct command *c, const struct record *there,
				const struct record *made)
{
	if (c->set_mask & (SET_MODE | SET_UID | SET_GID))
		return false;
	bool acl = span_equal(acl_access(there->xattrs), acl_access(made->xattrs));
	return acl && there->gid == made->gid && there->mode == made->mode;
}

static bool merge_changes_owner(const struct command *c, const struct record *there)
{
	return (c->set_mask & SET_UID && c->set_uid != there->uid) ||
	       (c->set_mask & SET_GID && c->set_gid != there->gid);
}

int merge_plan(struct plan *p, const struct command *c, struct change *at,
	       const struct record *made)
{
	struct record *there = &at->record;
	const struct credentials *caller = &c->rights.caller;
	struct change *parent;
	int err = plan_parent(p, c->key, &parent);
	if (err < 0 || S_ISDIR(there->mode))
		return err < 0 ? err : -EISDIR;
	if (c->reservation || !S_ISREG(there->mode) || merge_changes_owner(c, there))
		return -EEXIST;
	/* The files of one owner get the narrower mode, as if that one had been created first. */
	bool narrows = there->uid == made->uid && acl_access(there->xattrs).size == 0;
	uint32_t mode = narrows ? there->mode & (made->mode | ~077u) : there->mode;
	if (merge_discloses(&parent->record, there, mode, made) ||
	    merge_is_foreign(&parent->record, there, made))
		return -EEXIST;
	if (c->shared && !merge_suits_holders(c, there, made))
		return -EEXIST;
	if (caller->uid != 0 && caller->uid != there->uid &&
	    (err = credentials_permit(caller, there, R_OK | W_OK)) < 0)
		return err == -ESTALE ? -EAGAIN : -EEXIST;
	if (mode != there->mode) {
		there->mode = mode;
		plan_update(p, at);
	}
	return 0;
}
