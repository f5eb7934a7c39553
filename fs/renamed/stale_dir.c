/* stale_dir.c: a directory's cached name is stale once another machine has moved or removed it. A
 * call that may have used that name waits until the dentry has expired, and gets ESTALE once (a
 * "refusal"), so that the kernel starts the call over with fresh lookups. In n->dir, left_ns is
 * when the move was noticed, `expiring` is set until the dentry has expired, at expired_ns, and
 * moved_by is set while the kernel has yet to move the dentry to a new parent. */
#include "fs/renamed/stale_dir.h"

#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/fuse/connection.h"
#include "fs/renamed/retry.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* One path walk in the store reads at most this many records. The longest path without symbolic
 * links needs half as many. */
#define STEPS_MAX 4096
#define LINKS_MAX 8
/* A request may arrive this long after its call has passed a cached name. */
#define IN_FLIGHT_NS DENTRY_GRACE_NS

/* --- What a stale name leads to now --- */

/* Resolves a path in the store at one revision, to find where a stale name leads now. */
struct walk {
	const struct request *rq;
	struct credentials caller;
	uint64_t revision;
	/* The path, as a key of the store, that the path walk has resolved so far. */
	char key[INODE_KEY_SIZE];
	size_t size;
	struct record at; /* The record stored under `key`. */
	int steps;
	int links; /* The number of symbolic links that the walk has met. */
};

static int walk_read(struct walk *w)
{
	record_done(&w->at);
	w->at = (struct record){0};
	int error = mvcc_get(w->rq->fs->mvcc, (struct span){w->key, w->size}, w->revision, &w->at);
	return error && error != -ENOENT ? -ESTALE : error;
}

static int walk_may_search(struct walk *w)
{
	if (!S_ISDIR(w->at.mode))
		return -ENOTDIR;
	return w->rq->uid ? permission_decide(w->rq, &w->caller, &w->at, X_OK) : 0;
}

/* Advances the walk by one name, without following a symlink. -ESTALE means that it gave up. */
static int walk_step(struct walk *w, const char *name, size_t size)
{
	size_t from = w->size + (w->size > 0);
	int error = walk_may_search(w);

	if (error)
		return error;
	if (from + size > MVCC_KEY_MAX || ++w->steps > STEPS_MAX)
		return -ESTALE;
	w->key[w->size] = '/';
	memcpy(w->key + from, name, size);
	w->size = from + size;
	return walk_read(w);
}

static int walk_path(struct walk *w, struct span path);

/* Follows the symbolic link that the walk has reached. The key of its directory has `dir_size`
 * bytes. Links that are absolute or contain ".." give -ESTALE, because bind mounts can change their
 * meaning. So do links to old revisions, such as NAME@120. */
static int walk_link(struct walk *w, size_t dir_size)
{
	struct record link = w->at;
	const char *target = link.data.data;
	size_t size = link.data.size;
	bool plain = size > 0 && target[0] != '/' && !memmem(target, size, "..", 2) &&
		     !memchr(target, w->rq->fs->config.rev_mark, size);

	w->at = (struct record){0};
	w->size = dir_size;
	int error = ++w->links <= LINKS_MAX && plain ? walk_read(w) : -ESTALE;
	if (!error)
		error = walk_path(w, link.data);
	record_done(&link);
	return error;
}

static int walk_path(struct walk *w, struct span path)
{
	const char *text = path.data;
	int error = 0;

	for (size_t from = 0, size; from < path.size && !error; from += size + 1) {
		const char *slash = memchr(text + from, '/', path.size - from);
		size_t dir_size = w->size;
		size = slash ? (size_t)(slash - text) - from : path.size - from;
		if (size == 0 || (size == 1 && text[from] == '.'))
			continue;
		error = walk_step(w, text + from, size);
		if (!error && S_ISLNK(w->at.mode))
			error = walk_link(w, dir_size);
	}
	return error;
}

/* Returns the file type of `name` in the directory `dir`, or 0. A new file of this mount counts. */
static mode_t type_in(struct fs *fs, uint64_t dir, const char *name)
{
	struct inode *known = inode_find_dir(&fs->inodes, dir);
	struct inode *new_file = known ? inode_created_at(&fs->inodes, known, name) : NULL;
	struct record r = {0};
	mode_t type = mvcc_get_in(fs->mvcc, dir, name, &r) == 0 ? r.mode & S_IFMT
		      : new_file                                ? S_IFREG
								: 0;

	record_done(&r);
	inode_put(&fs->inodes, new_file);
	inode_put(&fs->inodes, known);
	return type;
}

enum likeness {
	NAMES_MISSING, /* The name is in neither directory. */
	/* The name exists in the moved directory. The directory at the old path has that name with
	 * the same file type, or the old path leads nowhere. */
	NAMES_ALIKE,
	NAMES_DIFFER
};

/* Compares rq->name in its directory with the same name at the path that the directory had before
 * `left` (itself or an ancestor) moved. If they are alike, the LOOKUP needs no ESTALE. */
static enum likeness compare_names(const struct request *rq, const struct inode *left)
{
	struct fs *fs = rq->fs;
	struct walk w = {.rq = rq, .revision = mvcc_revision(fs->mvcc)};
	char path[INODE_KEY_SIZE];
	mode_t own = type_in(fs, rq->inode->ino, rq->name);

	caller_init(&w.caller, fs, rq->uid, rq->gid);
	int size = inode_former_path(&fs->inodes, rq->inode, left, path);
	int error = size < 0 ? size : walk_read(&w);
	if (!error)
		error = walk_path(&w, (struct span){path, (size_t)size});
	if (!error)
		error = walk_may_search(&w);
	bool unreachable = error == -ENOENT || error == -ENOTDIR || error == -EACCES;
	bool alike = unreachable || (!error && type_in(fs, w.at.ino, rq->name) == own);
	record_done(&w.at);
	return !alike ? NAMES_DIFFER : own ? NAMES_ALIKE : NAMES_MISSING;
}

/* --- Which calls may have used a stale name --- */

/* Returns whether a request that arrives at `at_ns` may have passed a stale name of `n`. */
static bool may_be_stale(const struct inode *n, int64_t at_ns, int64_t in_flight_ns)
{
	if (n->dir.expiring || (n->dir.left_ns && at_ns < n->dir.expired_ns + in_flight_ns))
		return true;
	/* A pause of the daemon delays both the requests and the end of the grace period. */
	return in_flight_ns && (n->dir.graces || at_ns < n->dir.grace_ended_ns);
}

/* Returns whether `from` or a directory above it may have a stale name. It takes the reference to
 * `from`, which may be NULL. */
static bool is_below_stale(struct fs *fs, struct inode *from)
{
	while (from && !may_be_stale(from, clock_mono_ns(), IN_FLIGHT_NS)) {
		struct inode *next = inode_parent(&fs->inodes, from);
		inode_put(&fs->inodes, from);
		from = next;
	}
	bool stale = from != NULL;
	inode_put(&fs->inodes, from);
	return stale;
}

/* Returns whether the thread has got ESTALE, and so restarted its call, since the stale name of `n`
 * expired. An ESTALE before the expiry counts only while the retry is under way, because that uses
 * no cached names, whereas the thread's next call might. */
static bool has_restarted_call(const struct request *rq, const struct inode *n)
{
	int64_t refused_ns = retry_refused_ns(rq->fs, rq->pid);

	if (n->dir.expiring)
		return false;
	if (refused_ns > n->dir.expired_ns)
		return true;
	if (refused_ns <= n->dir.left_ns || !retry_is_walking(rq->fs, rq->pid, INT64_MAX))
		return false;
	retry_renew(rq->fs, rq->pid);
	return true;
}

/* Returns whether the thread's calls can't be using the stale name of `n`. Either the thread has
 * started over since that name was expired, or it has looked the directory up itself. */
static bool avoids_stale_name(const struct request *rq, const struct inode *n)
{
	const int64_t named_ns = n->dentry.named_ns, renewed_ns = n->dir.renewed_ns;
	const int64_t began_ns = retry_call_began_ns(rq->fs, rq->pid);
	/* A LOOKUP vouches for its own call. It vouches for the thread's next calls if it has
	 * expired the dentry, which a renewal that was still on its way could undo. */
	const int64_t expires_from_ns =
		MAX(rq->arrived_ns - IN_FLIGHT_NS, renewed_ns ? renewed_ns + DENTRY_RENEWAL_NS : 0);
	const int64_t since_ns = MAX(named_ns, MIN(began_ns, expires_from_ns));

	return has_restarted_call(rq, n) ||
	       retry_has_dir(rq->fs, rq->pid, n->number, RETRY_DIRS, since_ns);
}

/* Returns a nonzero counter that increases whenever a directory moves, but not on removal. */
static uint64_t placement_state(struct fs *fs)
{
	return mvcc_directories_revision(fs->mvcc) + fs->inodes.moves + 1;
}

/* Returns a reference to the nearest directory at or above `from` whose stale name the call may
 * have used, or NULL. It queues the expiry of all stale names on the way. */
static struct inode *find_stale(const struct request *rq, struct inode *from, int64_t in_flight_ns)
{
	struct fs *fs = rq->fs;
	struct inode *stale = NULL;
	struct rev stored;

	if (!from || from->kind != INODE_DIR || from == &fs->inodes.root ||
	    rq->pid == fs->replay_tid)
		return NULL;
	uint64_t state = placement_state(fs);
	if (from->dir.placed == state && mvcc_locate_inode(fs->mvcc, from->ino, &stored) == 0)
		return NULL;
	bool quiet = true; /* Nothing above is stale; dir.placed caches that until a move. */
	inode_hold(&fs->inodes, from);
	for (struct inode *n = from, *above; n; n = above) {
		inode_note_reached(n, rq->pid);
		dentry_inval_dir(fs, n);
		/* An older request of another thread may still be waiting for its barrier. */
		quiet = quiet && !n->dir.moved_by &&
			!may_be_stale(n, rq->arrived_ns - fs->settings->timeout_ns, IN_FLIGHT_NS);
		above = inode_parent(&fs->inodes, n);
		if (!stale && may_be_stale(n, rq->arrived_ns, in_flight_ns) &&
		    !avoids_stale_name(rq, n))
			stale = n;
		else
			inode_put(&fs->inodes, n);
	}
	if (quiet)
		from->dir.placed = state;
	return stale;
}

bool stale_dir_is_possible(const struct request *rq, struct inode *n)
{
	struct inode *stale = find_stale(rq, n, IN_FLIGHT_NS);

	inode_put(&rq->fs->inodes, stale);
	return stale != NULL;
}

/* Returns how long before the request its call may have passed a cached name. A call whose refusal
 * was deferred is older, because its earlier LOOKUPs have waited here for an expiry. */
static int64_t in_flight_ns_of(const struct request *rq)
{
	if (rq->stale_dir.use == STALE_DIR_DESCRIPTOR)
		return 0;
	return retry_has_deferred(rq->fs, rq->pid, IN_FLIGHT_NS) ? 2 * IN_FLIGHT_NS : IN_FLIGHT_NS;
}

/* Runs find_stale on each directory of the request, and returns the first result. */
static struct inode *find_any_stale(const struct request *rq)
{
	struct inode *const dirs[] = {rq->inode, rq->stale_dir.new_parent, rq->stale_dir.child};
	struct inode *first = NULL;
	const int64_t in_flight_ns = in_flight_ns_of(rq);

	for (size_t i = 0; i < sizeof(dirs) / sizeof(*dirs); i++) {
		struct inode *stale = find_stale(rq, dirs[i], in_flight_ns);
		if (first)
			inode_put(&rq->fs->inodes, stale);
		else
			first = stale;
	}
	return first;
}

static bool is_lookup(const struct request *rq)
{
	return rq->stale_dir.use == STALE_DIR_LOOKUP || rq->stale_dir.use == STALE_DIR_SPECIAL;
}

/* Returns whether the kernel still has an inode that it looked up under this name. */
static bool kernel_has_name(struct fs *fs, uint64_t name_hash)
{
	struct inode **found;
	size_t count = inodes_named(&fs->inodes, name_hash, &found);
	bool has = false;

	for (size_t i = 0; i < count; i++) {
		has = has || connection_has_inode(fs, inode_id(&fs->inodes, found[i]));
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
	return has;
}

/* If the kernel has a dentry for the name, it repeats the LOOKUP after ESTALE before it starts the
 * call over. That LOOKUP must get ESTALE too. Returns the hash of its name, or 0. */
static uint64_t repeated_lookup(const struct request *rq)
{
	if (!is_lookup(rq))
		return 0;
	uint64_t hash = inode_name_hash(rq->inode, rq->name);
	return kernel_has_name(rq->fs, hash) ? hash : 0;
}

/* Runs after the wait for a stale dentry's expiry. The call gets ESTALE, except that a LOOKUP with
 * the same outcome at the old path gets ENOENT, or defers ESTALE to the call's next request. */
static void refuse_after_expiry(struct request *rq, int error)
{
	struct inode *stale = find_any_stale(rq);

	if (!stale) {
		request_resume(rq, error);
		return;
	}
	enum likeness names =
		rq->stale_dir.use == STALE_DIR_LOOKUP ? compare_names(rq, stale) : NAMES_DIFFER;
	stale->dentry.rewalked_ns = clock_mono_ns();
	if (stale->dir.expiring)
		retry_note_gave_up(rq->fs, rq->pid);
	inode_put(&rq->fs->inodes, stale);
	if (names == NAMES_DIFFER)
		error = retry_refuse(rq->fs, rq->pid,
				     (struct refusal){.name_hash = repeated_lookup(rq)});
	rq->stale_dir.defers_refusal = names == NAMES_ALIKE;
	request_resume(rq, names == NAMES_MISSING ? -ENOENT : error);
}

/* Returns whether the request may begin a system call. One that changes a name follows its LOOKUP.
 * The kernel can also repeat the last LOOKUP of a retry, before the request for the refused file.
 * That is only a guess, so a linearizable mount rather risks a second ESTALE. */
static bool may_begin_call(const struct request *rq)
{
	struct fs *fs = rq->fs;
	const int64_t limit_ns = IN_FLIGHT_NS + request_age_ns(rq);

	if (!is_lookup(rq))
		return !rq->name;
	return fs->config.linearizable || !retry_refused_file(fs, rq->pid, limit_ns, NULL) ||
	       !retry_may_repeat_lookup(fs, rq->pid, inode_name_hash(rq->inode, rq->name),
					limit_ns);
}

/* Resumes the request unless it may have used a stale name; then it first waits for the expiry. */
static void check_or_await_expiry(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	const bool is_retry = retry_is_walking(fs, rq->pid, IN_FLIGHT_NS + request_age_ns(rq));
	struct refusal refused = retry_advance(fs, rq->pid);

	if (may_begin_call(rq))
		retry_note_call(fs, rq->pid);
	struct inode *stale = error ? NULL : find_any_stale(rq);
	/* The kernel repeats a refused LOOKUP before it restarts the call, so refuse that too. */
	if (refused.name_hash && is_lookup(rq) &&
	    refused.name_hash == inode_name_hash(rq->inode, rq->name))
		error = -ESTALE;
	/* This call is already a retry, and must not get a second ESTALE for these names. */
	if (stale && is_retry && refused.file)
		retry_renew(fs, rq->pid);
	/* A call whose wait has timed out probably holds the lock that the expiry needs. It keeps
	 * that lock until it gets ESTALE, so another wait would only stall other callers. */
	bool blocks =
		stale && stale->dir.expiring && retry_gave_up(fs, rq->pid, stale->dir.left_ns);
	inode_put(&fs->inodes, stale);
	if (!stale || error)
		request_resume(rq, error);
	else if (blocks)
		refuse_after_expiry(rq, 0);
	else
		dentry_inval_await(rq, refuse_after_expiry);
}

/* A read barrier updates the store, but not the dentries that the kernel used to reach this
 * directory. So the handlers in fs/ops call this after their barrier, on whichever thread the
 * request is running. Usually nothing has moved, and `next` runs immediately. Otherwise the request
 * waits up to half a second for the stale dentry to expire, and `next` runs on another thread. A
 * process whose working directory has moved looks the same as a stale path, so it gets ESTALE too,
 * which the kernel's retry hides. */
void stale_dir_check(struct request *rq, enum stale_dir_use use, request_step *next)
{
	rq->stale_dir.use = use;
	request_push(rq, next);
	check_or_await_expiry(rq, 0);
}

void stale_dir_revalidate(struct request *rq, enum stale_dir_use use, request_step *next)
{
	rq->stale_dir.use = use;
	request_push(rq, next);
	if (rq->fs->config.linearizable)
		request_read(rq, check_or_await_expiry);
	else
		request_barrier(rq, check_or_await_expiry);
}

void stale_dir_defer(const struct request *rq, const struct inode *n)
{
	retry_defer(rq->fs, rq->pid, n->id);
}

/* Answers ESTALE if the LOOKUP of the inode `id` has deferred that, and returns whether it did. */
bool stale_dir_refuses(fuse_req_t req, fuse_ino_t id)
{
	struct fs *fs = fs_of(req);
	pid_t thread = fuse_req_ctx(req)->pid;

	if (!retry_is_deferred(fs, thread, id))
		return false;
	/* A late request may be an fstat(2) after O_PATH, unless a pause has delayed it. */
	if (!retry_has_deferred(fs, thread, IN_FLIGHT_NS) &&
	    !is_below_stale(fs, inode_find_dir(&fs->inodes, inode_of(fs, id)->dentry.dir)))
		return false;
	int error = retry_refuse(fs, thread, (struct refusal){.node_id = id});
	request_reply(request_new(fs, req), error);
	return true;
}

bool stale_dir_refuses_link(fuse_req_t req, fuse_ino_t id)
{
	struct fs *fs = fs_of(req);
	pid_t thread = fuse_req_ctx(req)->pid;

	/* If the GETATTR just got ESTALE and no LOOKUP followed, the kernel ignored that error. */
	if (retry_peek(fs, thread).node_id == id)
		retry_defer(fs, thread, id);
	return stale_dir_refuses(req, id);
}

/* --- What the kernel may cache --- */

/* Returns whether find_stale has found no stale name at or above `n` since the last move. */
bool stale_dir_is_settled(struct fs *fs, const struct inode *n)
{
	return n == &fs->inodes.root || n->dir.placed == placement_state(fs);
}

/* Returns whether `n` may be the source of a rename(2) that `thread` is making. */
bool stale_dir_may_be_source(struct fs *fs, const struct inode *n, pid_t thread)
{
	/* A grace period lasts through a pause of the daemon between the two LOOKUPs. */
	int64_t since_ns = n->dir.graces ? n->dentry.named_ns : clock_mono_ns() - IN_FLIGHT_NS;

	/* A rename locks its directories, so a cached source can't expire meanwhile. A source that
	 * is not cached was looked up just before the target, which may be looked up twice. That
	 * lookup has also moved it back from its temporary name. */
	return n->dir.expiring ||
	       (retry_has_dir(fs, thread, n->number, 2, since_ns) && !dentry_is_evicted(fs, n));
}

/* Returns whether `parent` is a second inode of the parent of `n`, whose first may be stale. */
bool stale_dir_must_stay(struct fs *fs, struct inode *n, const struct inode *parent)
{
	struct inode *above = inode_parent(&fs->inodes, n);

	if (above && above != parent && above->ino == parent->ino)
		return is_below_stale(fs, above);
	inode_put(&fs->inodes, above);
	return false;
}

/* Returns whether a directory in `parent` gets a separate ("unhashed") inode, as `parent` has. */
bool stale_dir_stays_unhashed(struct fs *fs, struct inode *parent, pid_t thread)
{
	if (!parent->dir.unhashed)
		return false;
	bool keeps = retry_is_walking(fs, thread, IN_FLIGHT_NS);
	struct inode *n = parent;

	inode_hold(&fs->inodes, n);
	for (struct inode *above; !keeps && n && n->dir.unhashed; n = above) {
		keeps = is_below_stale(fs, inode_find_dir(&fs->inodes, n->ino));
		above = inode_parent(&fs->inodes, n);
		inode_put(&fs->inodes, n);
	}
	inode_put(&fs->inodes, n);
	return keeps;
}

/* Records that a reply names the directory `n`. Returns whether the kernel may cache that name. */
bool stale_dir_found(const struct request *rq, struct inode *n)
{
	if (retry_is_walking(rq->fs, rq->pid, IN_FLIGHT_NS + request_age_ns(rq)))
		n->dentry.rewalked_ns = clock_mono_ns();
	/* The directory may have moved since it was read, and that event may have been ignored
	 * because the name was not cached then. So mark it as cached, and check its place again. */
	if (stale_dir_may_cache(n)) {
		if (rq->name && n->dentry.looked_up_ns)
			n->dir.renewed_ns = clock_mono_ns();
		n->dentry.named_ns = clock_mono_ns();
		dentry_inval_dir(rq->fs, n);
	}
	bool cached = stale_dir_may_cache(n);
	if (!cached)
		retry_note_dir(rq->fs, rq->pid, n->number);
	/* An answer without a read barrier may be as stale as a cached name. */
	if (rq->stale_dir.timed_out) {
		n->dentry.named_ns = clock_mono_ns();
		dentry_inval_dir(rq->fs, n);
	}
	return cached && stale_dir_may_cache(n);
}

bool stale_dir_may_cache(const struct inode *n)
{
	int64_t rewalked_ns = n->dentry.rewalked_ns;

	if (n->dir.moved_by || n->dir.unhashed) /* In transit, or hidden from lookups. */
		return false;
	if (!rewalked_ns && !n->dir.left_ns)
		return true;
	int64_t now_ns = clock_mono_ns();
	/* Wait twice as long here: a late request gets its ESTALE only after its read barrier. */
	return now_ns - rewalked_ns >= IN_FLIGHT_NS && !may_be_stale(n, now_ns, 2 * IN_FLIGHT_NS);
}
