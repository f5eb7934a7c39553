/* permission.c: repeats the kernel's permission check, which may have used cached permissions that
 * another machine has changed since. Cached permissions are "certain" if that has never happened to
 * the inode, and "settled" if it has not happened for a second. Unknown ones are zeroed (ino 0).
 * `followed` is the revision up to which the kernel has been notified of all changes. `want` has
 * the bits of access(2). PERMISSION_EVER_NS, as a time, asks for permissions that are certain. */
#include "fs/cache/permission.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/internal.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/caller.h"
#include "store/command/acl.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

/* --- The permissions that the kernel has cached --- */

static bool permission_is_recent(int64_t changed_ns, int64_t at_ns)
{
	return changed_ns != 0 && at_ns - changed_ns < PERMISSION_SETTLE_NS;
}

/* Records that the kernel now caches the permissions of the record `r` for `n`. Returns whether
 * they differ from the permissions that it cached before. */
static bool note_cached(struct fs *fs, struct inode *n, const struct record *r)
{
	const struct permissions p = permissions_of(r);
	const struct cached_permissions before = inode_permissions(&fs->inodes, n);

	if (permissions_equal(&before.permissions, &p))
		return false;
	bool first = before.permissions.ino == 0 && before.changed_ns == 0;
	struct cached_permissions cached = {p, first ? 0 : clock_mono_ns()};
	if (n->kind == INODE_DIR && !first)
		fs->cache->directories_changed_ns = cached.changed_ns;
	/* The kernel also sees attributes that a user has set but that are not committed yet. The
	 * state machine may still refuse them, so the cached permissions count as unknown. */
	if (n->kind == INODE_FILE && n->file.attr.setter)
		cached.permissions = (struct permissions){0};
	inode_set_permissions(&fs->inodes, n, &cached);
	if (n->kind == INODE_DIR && !first)
		page_inval_new_permissions(n);
	return true;
}

void permission_note_sent(struct fs *fs, struct inode *n, const struct record *r)
{
	note_cached(fs, n, r);
}

/* Records permissions that this mount has set. `r` lacks the ACL, so the record is read again. */
void permission_set_here(struct fs *fs, struct inode *n, const struct record *r)
{
	struct cached_permissions cached = inode_permissions(&fs->inodes, n);
	struct record whole = {0};

	if (mvcc_get_stored(fs->mvcc, r->stored, &whole) != 0) {
		permission_forget(fs, n);
		return;
	}
	cached.permissions = permissions_of(&whole);
	inode_set_permissions(&fs->inodes, n, &cached);
	record_done(&whole);
}

void permission_forget(struct fs *fs, struct inode *n)
{
	inode_set_permissions(&fs->inodes, n,
			      &(struct cached_permissions){.changed_ns = clock_mono_ns()});
}

void permission_follow(struct fs *fs, struct inode *n, const struct record *r)
{
	if (note_cached(fs, n, r))
		page_inval_attr(fs, n);
}

/* Rereads a directory's permissions if any directory has changed after `revision`. */
void permission_follow_since(struct fs *fs, struct inode *n, uint64_t revision)
{
	struct record r = {0};

	if (n->kind == INODE_DIR && mvcc_directories_revision(fs->mvcc) > revision &&
	    file_newest_record(fs->mvcc, n->ino, &r) == 0)
		permission_follow(fs, n, &r);
	record_done(&r);
}

struct permissions permission_cached(struct fs *fs, struct inode *n, int64_t since_ns)
{
	const struct cached_permissions cached = inode_permissions(&fs->inodes, n);

	return permission_is_recent(cached.changed_ns, since_ns) ? (struct permissions){0}
								 : cached.permissions;
}

/* Returns whether the kernel has certainly checked against the permissions cached in `n`. */
static bool permission_is_certain(struct fs *fs, struct inode *n)
{
	return permission_cached(fs, n, PERMISSION_EVER_NS).ino != 0;
}

/* Returns whether the kernel has probably checked against the cached permissions. Without a LOOKUP
 * since the change, a file never settles: a stalled write can make the kernel drop new ones. */
static bool permission_is_settled(const struct request *rq, struct inode *n)
{
	int64_t changed_ns = inode_permissions(&rq->fs->inodes, n).changed_ns;
	bool looked_up = n->kind != INODE_FILE ||
			 (!n->version.unhashed && n->dentry.looked_up_ns >= changed_ns);

	return permission_cached(rq->fs, n, looked_up ? rq->arrived_ns : PERMISSION_EVER_NS).ino;
}

/* Returns whether `n` has had the permissions of `r` cached since `since_ns`. */
static bool permission_matches(struct fs *fs, struct inode *n, const struct record *r,
			       int64_t since_ns)
{
	const struct permissions cached = permission_cached(fs, n, since_ns);
	const struct permissions now = permissions_of(r);

	return permissions_equal(&cached, &now);
}

/* Returns whether each caller whom the kernel admits has the access `want` by the cached
 * permissions. That is so if they are certain, or if they give that access to all users. */
static bool permission_needs_no_check(const struct request *rq, struct inode *n, unsigned want)
{
	const struct permissions p = permission_cached(rq->fs, n, rq->arrived_ns);
	unsigned for_all = p.acl_crc ? 0 : p.mode & p.mode >> 3 & p.mode >> 6;

	return !(want & ~for_all) || permission_is_certain(rq->fs, n);
}

/* --- Checks of files --- */

/* Decides for a caller who has more groups than `struct credentials` holds. */
static int permission_decide_by_all_groups(const struct request *rq, const struct record *r,
					   unsigned want)
{
	struct acl_user user = caller_user(rq->uid, rq->gid, rq->pid);
	struct acl_guard guard = {.uid = r->uid, .gid = r->gid, .mode = r->mode};

	if (rq->fs->config.acl)
		guard.acl = acl_access(r->xattrs);
	bool permitted = acl_permits(&user, &guard, want);
	free(user.groups);
	return permitted ? 0 : -EACCES;
}

/* Returns 0 if the caller has the access `want` to `r`. -ESTALE means that the answer depends on
 * groups that are not in `c`, so they are then read from /proc. */
int permission_decide(const struct request *rq, struct credentials *c, const struct record *r,
		      unsigned want)
{
	int error = credentials_permit(c, r, want);

	if (error == -ESTALE) {
		caller_complete(c, rq->pid);
		error = credentials_permit(c, r, want);
	}
	if (error == -ESTALE && c->groups_count == RIGHTS_GROUPS_MAX)
		error = permission_decide_by_all_groups(rq, r, want);
	return error && caller_is_capable(rq->uid, rq->pid, r, want) ? 0 : error;
}

int permission_check(const struct request *rq, struct inode *n, const struct record *r,
		     unsigned want)
{
	struct credentials caller;

	if (rq->uid == 0 || permission_matches(rq->fs, n, r, PERMISSION_EVER_NS))
		return 0;
	caller_init(&caller, rq->fs, rq->uid, rq->gid);
	int error = permission_decide(rq, &caller, r, want);
	/* If the daemon can't read the caller's groups and capabilities, the kernel decides. */
	if (error && permission_is_settled(rq, n) &&
	    permission_matches(rq->fs, n, r, rq->arrived_ns) && caller_is_hidden(rq->uid, rq->pid))
		return 0;
	return error;
}

/* Reads the newest record of a file, so that the daemon can repeat the kernel's permission check.
 * Returns -ENOENT if the kernel's check suffices. */
static int read_record_to_check(const struct request *rq, struct inode *n, struct record *r)
{
	struct rev stored;

	if (rq->uid == 0 || !n->file.version)
		return -ENOENT;
	uint64_t version = n->file.version;
	bool certain = permission_is_certain(rq->fs, n);
	uint64_t revision = mvcc_revision(rq->fs->mvcc);
	if (certain && n->checked == revision) /* The store is unchanged since the last check. */
		return -ENOENT;
	if (certain && mvcc_locate_inode(rq->fs->mvcc, n->ino, &stored) == 0 &&
	    stored.main == version) {
		n->checked = revision;
		return -ENOENT;
	}
	int error = file_newest_record(rq->fs->mvcc, n->ino, r);
	if (error != -ENOENT)
		return error;
	/* The file is deleted, so it has no newest record to check against. If it had also changed
	 * after this inode's version, its last permissions are unknown, so it gets ESTALE. */
	if (n->version.superseded)
		return -ESTALE;
	return certain ? -ENOENT : file_record(&n->file, rq->fs->mvcc, r);
}

/* Checks access against the permissions of the file version that `n` stands for, which may not be
 * the newest. The kernel may combine newer permissions with this old content, but the old
 * permissions still decide who may read or execute it. They do not restrict writing. */
static int permission_check_version(const struct request *rq, struct inode *n, unsigned want)
{
	struct record r = {0};
	int error = file_record(&n->file, rq->fs->mvcc, &r);

	if (!error)
		error = permission_check(rq, n, &r, want & ~(unsigned)W_OK);
	record_done(&r);
	return error;
}

/* Returns -ESTALE if executing `n` is unsafe: it has had set-ID bits, and they may be stale or the
 * content was replaced (`r` is the newest record). The kernel would use its cached bits and owner.
 * The inode is then hidden from lookups, so that the retry gets a new one. */
static int permission_check_set_id(struct fs *fs, struct inode *n, const struct record *r)
{
	bool replaced = r->rewritten > n->file.version;

	if (!n->version.had_set_id ||
	    (!replaced && permission_matches(fs, n, r, PERMISSION_EVER_NS)))
		return 0;
	n->version.unhashed = true;
	return -ESTALE;
}

int permission_check_file(const struct request *rq, struct inode *n, unsigned want)
{
	struct record r = {0};
	int error = read_record_to_check(rq, n, &r);

	if (!error)
		error = permission_check(rq, n, &r, want);
	if (!error && file_version_of(&r) > n->file.version && !permission_is_certain(rq->fs, n))
		error = permission_check_version(rq, n, want);
	if (!error && want & X_OK)
		error = permission_check_set_id(rq->fs, n, &r);
	record_done(&r);
	return error == -ENOENT ? 0 : error; /* ENOENT: the kernel's own check suffices. */
}

int permission_check_deleted(const struct request *rq, struct inode *n)
{
	struct rev stored;

	if (mvcc_locate_inode(rq->fs->mvcc, n->ino, &stored) != -ENOENT)
		return -ESTALE;
	return permission_check_version(rq, n, R_OK);
}

int permission_check_setattr(const struct request *rq, struct inode *n, const struct attr_change *a)
{
	struct record r = {0};
	int error = read_record_to_check(rq, n, &r);
	const struct permissions now = permissions_of(&r);

	if (!error && !permissions_equal(&a->cached, &now)) {
		struct command c = request_command(rq, COMMAND_SETATTR);
		caller_init(&c.checks.rights.caller, rq->fs, rq->uid, rq->gid);
		caller_complete(&c.checks.rights.caller, rq->pid);
		attr_change_command(a, &c);
		error = rights_check_setattr(&c, &r);
	}
	record_done(&r);
	return error == -ENOENT ? 0 : error; /* ENOENT: the kernel's own check suffices. */
}

/* Returns whether group and others may read the file, which has no ACL and no set-ID bits. */
bool permission_is_public(const struct record *r)
{
	return (r->mode & (S_ISUID | S_ISGID | 044)) == 044 && acl_access(r->xattrs).size == 0;
}

/* --- Checks of directories --- */

/* Checks that the caller has the access `want` to one directory. The directory's record is read
 * only if the kernel's own check may have used outdated permissions. */
static int permission_check_one(const struct request *rq, struct inode *n, unsigned want)
{
	struct fs *fs = rq->fs;
	struct record r = {0};
	struct rev stored;
	uint64_t ino, followed = fs->cache->followed;

	if (mvcc_locate_in(fs->mvcc, n->ino, NULL, &ino, &stored) != 0)
		return -ENOENT;
	bool notified = stored.main <= followed || mvcc_directories_revision(fs->mvcc) <= followed;
	if (notified && permission_needs_no_check(rq, n, want))
		return 0;
	int error = file_newest_record(fs->mvcc, n->ino, &r);
	if (!error) {
		permission_follow(fs, n, &r);
		error = permission_check(rq, n, &r, want);
	}
	record_done(&r);
	return error;
}

/* Each ancestor is checked only if its permissions may just have changed on another machine. */
int permission_check_above(const struct request *rq, struct inode *n)
{
	struct fs *fs = rq->fs;
	uint64_t followed = fs->cache->followed;
	bool behind = mvcc_directories_revision(fs->mvcc) > followed;
	int error = 0;

	if (rq->uid == 0 ||
	    (!behind && !permission_is_recent(fs->cache->directories_changed_ns, rq->arrived_ns)))
		return 0;
	for (n = inode_parent(&fs->inodes, n); n;) {
		if (behind || !permission_is_settled(rq, n))
			error = permission_check_one(rq, n, X_OK);
		bool refused = error == -EACCES || error == -ESTALE;
		/* A removed directory has no permissions to check. One whose access was revoked
		 * long ago does not stop a caller who has a directory below it open. */
		if (error == -ENOENT || (refused && permission_is_settled(rq, n)))
			error = 0;
		struct inode *above = error ? NULL : inode_parent(&fs->inodes, n);
		inode_put(&fs->inodes, n);
		n = above;
	}
	return error;
}

int permission_check_dir(const struct request *rq, struct inode *n, unsigned want)
{
	if (rq->uid == 0)
		return 0;
	int error = permission_check_one(rq, n, want);
	return error ? error : permission_check_above(rq, n);
}

/* Checks search permission on the directory `n` and its ancestors, for a LOOKUP in it. */
int permission_check_found(const struct request *rq, struct inode *n)
{
	struct fs *fs = rq->fs;
	uint64_t followed = fs->cache->followed, directories = mvcc_directories_revision(fs->mvcc);

	/* n->checked caches a success until any directory changes. The + 1 keeps 0 as "never". */
	if (rq->uid == 0 || n->checked == directories + 1)
		return 0;
	bool quiet = directories <= followed &&
		     !permission_is_recent(fs->cache->directories_changed_ns, rq->arrived_ns);
	int error = permission_check_dir(rq, n, X_OK);
	if (!error && quiet && permission_needs_no_check(rq, n, X_OK))
		n->checked = directories + 1;
	return error;
}

/* --- Data for the state machine's permission check, which commands carry --- */

/* Adds the caller and the kernel's cached permissions of `n` to the command. Reading supplementary
 * groups is slow, so it is done only if the state machine is likely to need them. */
static void permission_attach_since(const struct request *rq, struct inode *n, int64_t since_ns,
				    struct command *c)
{
	struct rights *rights = &c->checks.rights;

	if (rq->uid == 0)
		return;
	if (rights->caller.uid == 0)
		caller_init(&rights->caller, rq->fs, rq->uid, rq->gid);
	const struct permissions cached = permission_cached(rq->fs, n, since_ns);
	ASSERT(rights->cached_count < RIGHTS_CACHED_MAX);
	if (cached.ino != 0)
		rights->cached[rights->cached_count++] = cached;
	bool chowns = c->set.mask & (SET_UID | SET_GID);
	if (cached.ino == 0 || n->version.superseded || chowns || c->mode & S_ISGID)
		caller_complete(&rights->caller, rq->pid);
}

void permission_attach(const struct request *rq, struct inode *n, struct command *c)
{
	/* The state machine ignores capabilities. So if the daemon's own check passes, attach even
	 * uncertain permissions, which it then trusts. That check does not cover set-group-ID. */
	bool makes_setgid = c->type != COMMAND_RESERVE && c->mode & S_ISGID;
	bool checked = rq->uid && !permission_is_certain(rq->fs, n) && !makes_setgid &&
		       permission_check_one(rq, n, W_OK | X_OK) == 0;

	permission_attach_since(rq, n, checked ? rq->arrived_ns : PERMISSION_EVER_NS, c);
}

void permission_attach_target(const struct request *rq, struct inode *n, struct command *c)
{
	permission_attach_since(rq, n, PERMISSION_EVER_NS, c);
	/* If the caller does not own the file, the command carries the caller's supplementary
	 * groups from the start. Adding them on demand would take an ESTALE and a retry, but the
	 * kernel does not retry calls such as fchmod(2). */
	if (rq->uid && inode_permissions(&rq->fs->inodes, n).permissions.uid != rq->uid)
		caller_complete(&c->checks.rights.caller, rq->pid);
}

/* Call this before a content change, which can clear set-ID bits. Hold n->file.lock. */
void permission_before_write(struct fs *fs, struct inode *n, const struct fuse_ctx *caller)
{
	struct record r = {0};
	struct stat st;

	if (caller->uid == 0)
		return;
	file_stat(&n->file, &st);
	/* A write by a user outside the file's group clears set-group-ID. Another machine may have
	 * changed the group, so the file's newest version in the store decides. */
	bool stored = (n->version.superseded || st.st_mode & S_ISGID) &&
		      file_newest_record(fs->mvcc, n->ino, &r) == 0;
	bool outsider = (st.st_mode | r.mode) & S_ISGID &&
			!caller_in_group(caller, stored ? r.gid : st.st_gid);
	record_done(&r);
	if (outsider)
		file_drop_setgid(&n->file);
	/* After a write the kernel refreshes only size and times. So if the write clears set-ID
	 * bits, the kernel's cached attributes must be invalidated. */
	if (outsider || st.st_mode != mode_without_privileges(st.st_mode))
		page_inval_attr(fs, n);
}

uint64_t permission_followed(const struct fs *fs)
{
	return fs->cache->followed;
}

void permission_set_followed(struct fs *fs, uint64_t revision)
{
	fs->cache->followed = revision;
}
