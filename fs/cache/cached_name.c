/* cached_name.c: records which name the kernel may cache for a file's inode, and checks that this
 * name still leads to the inode. */
#include "fs/cache/cached_name.h"

#include "base/clock.h"
#include "base/crc32c.h"
#include "fs/cache/entry.h"
#include "fs/cache/permission.h"
#include "fs/cache/stale_dir.h"
#include "fs/fuse/caller.h"
#include "fs/fuse/handle.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A request that arrives within this time after its thread got ESTALE may be the kernel's retry of
 * the same system call. */
#define REPEAT_NS INT64_C(5000000000)
/* When a call gets ESTALE, one number is recorded so that the kernel's retry can be recognized: the
 * inode's serial number times CALLS, plus the kind of the call. The kinds below CALL_PATH are the
 * access modes of open(2). */
enum { CALL_PATH = O_ACCMODE + 1, CALL_ATTRIBUTES, CALLS };

/* Returns whether the file has had the path `key` ever since the kernel was allowed to cache a name
 * for its inode `n`. Each rename, also of a directory above, gives a key a new `created` revision.
 * *version receives the file's newest version. The caller holds n->file.lock. */
static bool has_kept_key(struct fs *fs, struct inode *n, struct span key, uint64_t *version)
{
	struct record r = {0};
	struct rev stored;
	uint64_t ino;

	if (mvcc_locate(fs->mvcc, key, &ino, &stored) != 0 || ino != n->ino)
		return false;
	*version = stored.main;
	if (stored.main <= n->bound.revision)
		return true;
	bool kept = mvcc_get(fs->mvcc, key, 0, &r) == 0 && r.ino == n->ino &&
		    r.created.main <= n->bound.revision;
	if (kept && r.nlink == 1)
		n->bound.revision = file_version_of(&r);
	record_done(&r);
	return kept;
}

/* --- Binding --- */

static uint32_t dentry_hash(const struct inode *dir, const char *name)
{
	return crc32c((uint32_t)dir->number, name, strlen(name));
}

bool cached_name_is_rewalk(const struct request *rq)
{
	return rewalk_since(&rq->fs->walks, rq->pid, REPEAT_NS, NULL) != 0 ||
	       rewalk_since(&rq->fs->rewalks, rq->pid, PERMISSION_SETTLE_NS, NULL) != 0;
}

void cached_name_lookup_failed(const struct request *rq, int error)
{
	uint64_t call;

	rewalk_since(&rq->fs->walks, rq->pid, REPEAT_NS, &call);
	/* A failed LOOKUP normally ends the kernel's retry of a call after ESTALE. But link(2)
	 * expects ENOENT for its new name, and continues. */
	if (error != -ENOENT || call % CALLS != CALL_PATH)
		rewalk_end(&rq->fs->walks, rq->pid);
}

void cached_name_dir_shown(const struct request *rq, const struct record *dir)
{
	struct credentials caller;

	if (rq->uid == 0 || rq->pid == 0 ||
	    rewalk_since(&rq->fs->walks, rq->pid, INT64_MAX, NULL) == 0)
		return;
	caller_init(&caller, rq->fs, rq->uid, rq->gid);
	if (permission_decide(rq, &caller, dir, X_OK) != 0)
		rewalk_end(&rq->fs->walks, rq->pid);
}

static bool was_refused(const struct request *rq, const struct inode *n)
{
	uint64_t call;

	return rewalk_since(&rq->fs->walks, rq->pid, REPEAT_NS, &call) != 0 &&
	       call / CALLS == n->number;
}

/* Returns whether the kernel may begin to cache a name of `n` for this caller. */
static bool may_bind(const struct request *rq, const struct inode *n)
{
	struct fs *fs = rq->fs;

	/* FUSE reports thread 0 for all callers outside the daemon's PID namespace. The retry of
	 * such a caller can't be told from a new call. */
	if (rq->pid == 0 || n->file.unlinked || n->file.st.st_nlink != 1)
		return false;
	/* A file's name may be cached only once the kernel has been notified of all changes to
	 * directories. Otherwise a user could get an O_PATH descriptor of a file in a directory
	 * that the user may no longer search. */
	return stale_dir_may_cache(n) && mvcc_directories_revision(fs->mvcc) <= fs->followed;
}

/* Records `key` as the one name that the kernel may cache for an inode that has none yet. Returns
 * false if the name must not be cached. The caller holds n->file.lock. */
static bool bind_first(const struct request *rq, struct inode *n, struct span key, uint32_t dentry)
{
	struct rev stored;
	uint64_t ino;

	if (!may_bind(rq, n) || mvcc_locate(rq->fs->mvcc, key, &ino, &stored) != 0 ||
	    ino != n->ino || stored.main != n->file.version)
		return false;
	n->bound.parent = rq->inode->number;
	n->bound.dentry = dentry;
	n->bound.revision = stored.main;
	return true;
}

/* Returns whether the kernel may cache a name for `n` that the file has lost, other than `dentry`.
 * A lookup must not return `n` then. The kernel would take a rename from the lost name to the new
 * name for a no-op, and report success. The caller holds n->file.lock. */
static bool has_lost_name(const struct request *rq, struct inode *n, uint32_t dentry)
{
	char key[MVCC_KEY_MAX];
	uint64_t version;

	if (n->bound.removed || n->bound.dentry == dentry || !entry_may_be_cached(rq, n))
		return false;
	int size = mvcc_key_of(rq->fs->mvcc, n->ino, key);
	return size < 0 || !has_kept_key(rq->fs, n, (struct span){key, (size_t)size}, &version);
}

enum outcome { NAME_CACHED, NAME_UNCACHED, INODE_RETIRED };

/* Decides whether a lookup of `key` may return an inode for which the kernel may already cache a
 * name. An open inode is reused if possible, because programs share uncommitted writes through it.
 * The caller holds n->file.lock. */
static enum outcome bind_again(const struct request *rq, struct inode *n, struct span key,
			       uint32_t dentry, bool rewalk)
{
	uint64_t version;
	bool written = n->open.writers || n->writeback.in_flight || n->writeback.marked;
	bool same = n->bound.parent == rq->inode->number && has_kept_key(rq->fs, n, key, &version);

	if (same && (!rewalk || written))
		return NAME_CACHED;
	/* The file is open, so the lookup returns the same inode, but the kernel must not cache
	 * this name. A call through the name gets ESTALE once, and the kernel's retry is then
	 * accepted. */
	if (n->open.handles && rq->pid != 0 &&
	    (rewalk ? was_refused(rq, n) : !has_lost_name(rq, n, dentry)))
		return NAME_UNCACHED;
	n->bound.retired = true;
	if (written)
		n->version.apart = true;
	return INODE_RETIRED;
}

static enum outcome bind_inode(const struct request *rq, struct inode *n, struct span key,
			       uint32_t dentry, bool rewalk)
{
	enum outcome outcome;

	pthread_mutex_lock(&n->file.lock);
	if (n->bound.revision) {
		outcome = bind_again(rq, n, key, dentry, rewalk);
	} else {
		/* The kernel is retrying a call after ESTALE. It must not cache the file's name
		 * yet, or the retry could get a second ESTALE. */
		if (rewalk)
			n->dentry.rewalked_ns = clock_mono_ns();
		outcome = bind_first(rq, n, key, dentry) ? NAME_CACHED : NAME_UNCACHED;
	}
	pthread_mutex_unlock(&n->file.lock);
	return outcome;
}

/* Replaces the inode *n, which lookups must no longer return, by another inode for the same version
 * of the file. */
static int replace_inode(struct fs *fs, struct inode **n)
{
	struct record r = {0};
	int error = file_record(&(*n)->file, fs->mvcc, &r);

	if (!error) {
		struct inode *retired = *n;
		*n = inode_file(&fs->inodes, &r, false);
		inode_forget(&fs->inodes, retired, 1);
	}
	record_done(&r);
	return error;
}

bool cached_name_bind(const struct request *rq, const char *name, struct inode **n)
{
	char text[INODE_KEY_SIZE];
	enum outcome outcome;

	if (!rq->fs->config.stat_cached || (*n)->type != S_IFREG || !(*n)->file.version)
		return false;
	int size = entry_key(rq->fs, rq->inode, name, text);
	const struct span key = {text, size < 0 ? 0 : (size_t)size};
	/* The kernel may be repeating a path walk after ESTALE only if this is a LOOKUP. A
	 * READDIRPLUS is recognized by having no rq->name. */
	bool rewalk = rq->name && cached_name_is_rewalk(rq);
	do
		outcome = bind_inode(rq, *n, key, dentry_hash(rq->inode, name), rewalk);
	while (outcome == INODE_RETIRED && replace_inode(rq->fs, n) == 0);
	return outcome == NAME_CACHED;
}

void cached_name_moved(const struct request *rq, uint64_t ino, struct inode *parent,
		       const char *name, const struct inode *to, const char *to_name)
{
	struct fs *fs = rq->fs;
	char key[INODE_KEY_SIZE];
	struct record r = {0};
	struct inode **found = NULL;
	uint64_t revision = rq->op.result.revision;
	int size = fs->config.stat_cached ? entry_key(fs, parent, name, key) : -1;
	bool had = size >= 0 && rq->op.result.changed &&
		   mvcc_get(fs->mvcc, (struct span){key, (size_t)size}, revision - 1, &r) == 0 &&
		   r.ino == ino;
	size_t count = had ? inodes_of(&fs->inodes, ino, &found) : 0;

	for (size_t i = 0; i < count; i++) {
		struct inode *n = found[i];
		pthread_mutex_lock(&n->file.lock);
		bool same =
			n->bound.parent == parent->number && r.created.main <= n->bound.revision;
		if (to && n->bound.dentry == dentry_hash(parent, name))
			n->bound.dentry = dentry_hash(to, to_name);
		if (same && to && r.nlink == 1) {
			n->bound.parent = to->number;
			n->bound.revision = revision;
		} else if (same && !to) {
			n->bound.removed = true;
		}
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&fs->inodes, n);
	}
	free(found);
	record_done(&r);
}

bool cached_name_may_remain(struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	bool remains = n->bound.revision && !n->bound.removed && !n->open.handles;
	pthread_mutex_unlock(&n->file.lock);
	return remains;
}

/* --- Checking --- */

/* Returns whether the parent directory of the path `key` is still the inode with the serial number
 * `number`, the caller has passed no stale name on the way, and may search that directory. */
static bool may_reach(const struct request *rq, struct span key, uint64_t number)
{
	struct inode *dir = inode_find_dir(&rq->fs->inodes, entry_parent_at(rq->fs, key, 0));
	bool reaches = dir && dir->number == number && !stale_dir_is_possible(rq, dir) &&
		       permission_check_found(rq, dir) == 0;

	inode_put(&rq->fs->inodes, dir);
	return reaches;
}

/* Returns whether a LOOKUP of this version of the file would give the inode `n`. */
static bool stands_for(struct fs *fs, const struct inode *n, uint64_t version)
{
	struct inode *found = inode_known(&fs->inodes, n->ino, version);
	bool same = found == n;

	if (found)
		inode_forget(&fs->inodes, found, 1);
	return same;
}

/* Returns whether a LOOKUP of the name that the kernel has cached for rq->inode would still give
 * the caller that inode. With `any_version`, an inode for another version of the same file is
 * enough. */
static bool is_current(const struct request *rq, bool any_version)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	char text[MVCC_KEY_MAX];
	uint64_t version;
	int size = mvcc_key_of(fs->mvcc, n->ino, text);

	if (size < 0)
		return false;
	const struct span key = {text, (size_t)size};
	pthread_mutex_lock(&n->file.lock);
	bool kept = has_kept_key(fs, n, key, &version);
	uint64_t parent = n->bound.parent;
	pthread_mutex_unlock(&n->file.lock);
	return kept && (any_version || stands_for(fs, n, version)) && may_reach(rq, key, parent);
}

static void end_rewalk(const struct request *rq)
{
	rewalk_end(&rq->fs->walks, rq->pid);
	stale_dir_end_walk(rq);
}

/* Returns -ESTALE for a stale name, unless the request repeats a call that was refused for the same
 * inode. Such a retry has either looked the name up, or comes through a path such as
 * /proc/self/fd/3, which always leads to this inode. */
static int refuse_once(const struct request *rq, unsigned kind, bool stale)
{
	struct fs *fs = rq->fs;
	uint64_t call = rq->inode->number * CALLS + kind, refused;
	bool repeated =
		stale && rq->pid != 0 &&
		rewalk_since(&fs->walks, rq->pid, REPEAT_NS + request_age_ns(rq), &refused) &&
		refused == call;

	if (!stale || repeated) {
		end_rewalk(rq);
		return 0;
	}
	rewalk_begin(&fs->walks, rq->pid, call);
	stale_dir_note_refusal(rq);
	return -ESTALE;
}

static void open_checked(struct request *rq, int error)
{
	unsigned kind = (unsigned)rq->file.flags & O_ACCMODE;

	rq->after(rq, error ? error : refuse_once(rq, kind, !is_current(rq, false)));
}

static void path_checked(struct request *rq, int error)
{
	rq->after(rq, error ? error : refuse_once(rq, CALL_PATH, !is_current(rq, false)));
}

static void attributes_checked(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool is_open = n->open.handles > 0, removed = n->bound.removed;
	pthread_mutex_unlock(&n->file.lock);
	bool stale = !error && !removed && !is_current(rq, is_open) &&
		     !(is_open && handle_opened_by(rq->fs, n, rq->pid));
	rq->after(rq, error ? error : refuse_once(rq, CALL_ATTRIBUTES, stale));
}

bool cached_name_check(struct request *rq, enum cached_name_use use, request_step *next)
{
	static request_step *const checks[] = {[CACHED_NAME_OPEN] = open_checked,
					       [CACHED_NAME_PATH] = path_checked,
					       [CACHED_NAME_ATTRIBUTES] = attributes_checked};

	if (!rq->fs->config.stat_cached)
		return false;
	scan_end(&rq->fs->scans, rq->pid);
	if (!rq->inode->bound.revision) {
		end_rewalk(rq);
		return false;
	}
	rq->after = next;
	rq->by_cached_name = true;
	request_read(rq, checks[use]);
	return true;
}
