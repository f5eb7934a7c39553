/* permission.c: tracks the permissions that the kernel has cached, and rechecks calls. */
#include "fs/cache/permission.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/internal.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/caller.h"
#include "store/machine/command/acl.h"

#include <errno.h>
#include <unistd.h>

/* --- The permissions that the kernel has cached --- */

static bool permission_is_recent(int64_t changed_ns, int64_t at_ns)
{
	return changed_ns != 0 && at_ns - changed_ns < PERMISSION_SETTLE_NS;
}

/* Records that the kernel now caches the permissions of the record `r` for `n`. Returns whether
 * they differ from the permissions that it cached before. */
static bool permission_note(struct fs *fs, struct inode *n, const struct record *r)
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
	 * state machine may still refuse them, so the kernel's cached permissions count as
	 * unknown. */
	if (n->kind == INODE_FILE && n->file.attr.setter)
		cached.permissions = (struct permissions){0};
	inode_set_permissions(&fs->inodes, n, &cached);
	if (n->kind == INODE_DIR && !first)
		page_inval_new_permissions(n);
	return true;
}

void permission_shown(struct fs *fs, struct inode *n, const struct record *r)
{
	permission_note(fs, n, r);
}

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
	if (permission_note(fs, n, r))
		page_inval_attr(fs, n);
}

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

/* Returns the time since which the kernel may have had the permissions by which it checked `rq`.
 * The kernel discards attributes that race with a write or an invalidation, and then uses its old
 * ones. So time alone does not settle a file that only descriptors have reached since a change. */
static int64_t permission_used_since(const struct request *rq, struct inode *n)
{
	if (n->kind != INODE_FILE)
		return rq->arrived_ns;
	int64_t changed_ns = inode_permissions(&rq->fs->inodes, n).changed_ns;
	bool looked_up = !n->version.apart && n->dentry.looked_up_ns >= changed_ns;
	return looked_up ? rq->arrived_ns : PERMISSION_EVER_NS;
}

static bool permission_is_settled(const struct request *rq, struct inode *n)
{
	return permission_cached(rq->fs, n, permission_used_since(rq, n)).ino != 0;
}

/* --- Checks of files --- */

int permission_decide(const struct request *rq, struct credentials *c, const struct record *r,
		      unsigned want)
{
	int error = credentials_permit(c, r, want);

	if (error != -ESTALE)
		return error;
	caller_complete(c, rq->pid);
	return credentials_permit(c, r, want);
}

static bool permission_stands(const struct request *rq, struct inode *n, const struct record *r)
{
	const struct permissions cached =
					 permission_cached(rq->fs, n, permission_used_since(rq, n)),
				 now = permissions_of(r);

	return permissions_equal(&cached, &now);
}

int permission_check(const struct request *rq, struct inode *n, const struct record *r,
		     unsigned want)
{
	struct credentials caller;

	if (rq->uid == 0 || permission_stands(rq, n, r))
		return 0;
	caller_init(&caller, rq->fs, rq->uid, rq->gid);
	return permission_decide(rq, &caller, r, want);
}

/* Reads the newest record of a file, so that the daemon can repeat the kernel's permission check.
 * Returns -ENOENT if the kernel's check suffices. It never suffices if the permissions have changed
 * since `since_ns`. */
static int permission_newest(const struct request *rq, struct inode *n, int64_t since_ns,
			     struct record *r)
{
	struct rev stored;

	if (rq->uid == 0 || !n->file.version)
		return -ENOENT;
	uint64_t version = n->file.version;
	bool settled = permission_cached(rq->fs, n, since_ns).ino != 0;
	uint64_t revision = mvcc_revision(rq->fs->mvcc);
	if (settled && n->checked == revision)
		return -ENOENT;
	if (settled && mvcc_locate_inode(rq->fs->mvcc, n->ino, &stored) == 0 &&
	    stored.main == version) {
		n->checked = revision;
		return -ENOENT;
	}
	int error = file_newest_record(rq->fs->mvcc, n->ino, r);
	if (error != -ENOENT)
		return error;
	/* The file is deleted, so it has no newest record to check against. If it had also changed
	 * after this inode's version, its last permissions are unknown, and the call gets
	 * ESTALE. */
	if (n->version.superseded)
		return -ESTALE;
	return settled ? -ENOENT : file_record(&n->file, rq->fs->mvcc, r);
}

/* Checks access against the permissions of the file version that `n` stands for, which may not be
 * the newest. The kernel may combine newer permissions with this old content, but the old
 * permissions still protect the content. */
static int permission_check_version(const struct request *rq, struct inode *n, unsigned want)
{
	struct record r = {0};
	int error = file_record(&n->file, rq->fs->mvcc, &r);

	if (!error)
		error = permission_check(rq, n, &r, want & ~(unsigned)W_OK);
	record_done(&r);
	return error;
}

int permission_check_file(const struct request *rq, struct inode *n, unsigned want)
{
	struct record r = {0};
	int error = permission_newest(rq, n, permission_used_since(rq, n), &r);

	if (!error)
		error = permission_check(rq, n, &r, want);
	if (!error && file_version_of(&r) > n->file.version && !permission_is_settled(rq, n))
		error = permission_check_version(rq, n, want);
	/* The kernel would execute the file with its cached set-ID bits and owner. A set-ID program
	 * must not run if those are stale, or if its content was replaced. */
	bool old = r.rewritten > n->file.version;
	if (!error && want & X_OK && (old || !permission_stands(rq, n, &r))) {
		const struct permissions cached = inode_permissions(&rq->fs->inodes, n).permissions;
		bool same =
			!old && cached.mode == r.mode && cached.uid == r.uid && cached.gid == r.gid;
		if (!same && cached.ino && cached.mode != mode_without_privileges(cached.mode))
			error = -ESTALE;
	}
	record_done(&r);
	return error == -ENOENT ? 0 : error;
}

int permission_check_setattr(const struct request *rq, struct inode *n, const struct attr_change *a)
{
	struct record r = {0};
	int error = permission_newest(rq, n, PERMISSION_EVER_NS, &r);
	const struct permissions now = permissions_of(&r);

	if (!error && !permissions_equal(&a->cached, &now)) {
		struct command c = request_command(rq, COMMAND_SETATTR);
		caller_init(&c.checks.rights.caller, rq->fs, rq->uid, rq->gid);
		caller_complete(&c.checks.rights.caller, rq->pid);
		attr_change_command(a, &c);
		error = rights_check_setattr(&c, &r);
	}
	record_done(&r);
	return error == -ENOENT ? 0 : error;
}

bool permission_is_public(const struct record *r)
{
	return (r->mode & (S_ISUID | S_ISGID | 044)) == 044 && acl_access(r->xattrs).size == 0;
}

/* --- Checks of directories --- */

/* Checks that the caller has the access `want` to one directory. The directory's record is read
 * only if it may have changed. */
static int permission_check_one(const struct request *rq, struct inode *n, unsigned want)
{
	struct fs *fs = rq->fs;
	struct record r = {0};
	struct rev stored;
	uint64_t ino, followed = fs->cache->followed;

	if (mvcc_locate_in(fs->mvcc, n->ino, NULL, &ino, &stored) != 0)
		return -ENOENT;
	bool known = stored.main <= followed || mvcc_directories_revision(fs->mvcc) <= followed;
	if (known && permission_is_settled(rq, n))
		return 0;
	int error = file_newest_record(fs->mvcc, n->ino, &r);
	if (!error) {
		permission_follow(fs, n, &r);
		error = permission_check(rq, n, &r, want);
	}
	record_done(&r);
	return error;
}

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
		/* A directory that is removed has no permissions to check. */
		if (error == -ENOENT)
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

int permission_check_found(const struct request *rq, struct inode *n)
{
	struct fs *fs = rq->fs;
	uint64_t followed = fs->cache->followed, directories = mvcc_directories_revision(fs->mvcc);

	/* A successful permission check of this directory stays valid until any directory changes
	 * in the store. */
	if (rq->uid == 0 || n->checked == directories + 1)
		return 0;
	bool quiet = directories <= followed &&
		     !permission_is_recent(fs->cache->directories_changed_ns, rq->arrived_ns);
	int error = permission_check_dir(rq, n, X_OK);
	if (!error && quiet && permission_is_settled(rq, n))
		n->checked = directories + 1;
	return error;
}

/* --- Data for the state machine's permission check, which commands carry --- */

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
	permission_attach_since(rq, n, rq->arrived_ns, c);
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
