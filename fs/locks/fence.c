/* fence.c: keeps a machine that has lost a lock from overwriting the next holder's data. Each
 * handle with locks has a fence, which covers the locked file, and that user's changes in its
 * directory. That of an exclusive lock also covers its holder's job (job.h) in the whole mount. A
 * covered change names the lease that owns the mount's locks, and the cluster rejects it if the
 * lease has ended. The fence is then "lost", and further changes fail with EIO. An entry_id is a
 * name in a directory. KEEP records a change for a restarted daemon. */
#include "fs/locks/fence.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/entry.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/caller.h"
#include "fs/locks/former_jobs.h"
#include "fs/locks/internal.h"
#include "fs/locks/lock_lease.h"
#include "fs/writeback/writeback_drop.h"
#include "store/tables/lock.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define FENCE_BUCKETS 256u
/* A check looks at no more than this many hard links of a file, besides the name in use. */
#define NAMES_CHECKED_MAX 16u
/* The fences of one user in one directory form a group. Pending changes record the group that
 * covers them, or this value if several do. */
#define SEVERAL_GROUPS UINT64_MAX

struct fence {
	LIST_ENTRY(fence) link, by_ino, by_dir;
	struct handle *handle; /* The handle is NULL after its RELEASE. */
	/* The first file lock that the handle took. lock.owner is 0 if the handle has locks of
	 * several lock owners. */
	struct lock lock;
	uint32_t local_uid;    /* The lock's user on this machine, whose cluster ID can change. */
	struct entry_id entry; /* The file was opened by this name. */
	bool for_all;          /* True if the fence covers the file and its name for all users. */
	struct job job;        /* The job that took the handle's last exclusive lock, or zeros. */
};

LIST_HEAD(fence_list, fence);

struct fences {
	pthread_mutex_t lock; /* Guards this table, and the `fence` field of each handle. */
	atomic_uint count;    /* Write paths read the number of fences without the mutex. */
	/* The lease of the newest fences. It becomes 0 once it is lost, and the changes that name
	 * it are dropped. No lost fence ends before that, so a missing fence was unlocked in
	 * time. */
	_Atomic uint64_t lease;
	struct fence_list all, by_ino[FENCE_BUCKETS], by_dir[FENCE_BUCKETS];
	struct job_cache *callers; /* This has its own mutex. */
};

struct fences *fences_new(void)
{
	struct fences *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	t->callers = job_cache_new();
	return t;
}

void fences_free(struct fences *t)
{
	if (!t)
		return;
	for (struct fence *f = LIST_FIRST(&t->all), *next; f; f = next) {
		next = LIST_NEXT(f, link);
		free(f);
	}
	job_cache_free(t->callers);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

/* These return the first fence of the hash chain that has the fences of a file or a directory. */
static struct fence *first_by_ino(struct fences *t, uint64_t ino)
{
	return LIST_FIRST(&t->by_ino[ino % FENCE_BUCKETS]);
}

static struct fence *first_by_dir(struct fences *t, uint64_t dir)
{
	return LIST_FIRST(&t->by_dir[dir % FENCE_BUCKETS]);
}

static bool is_lost(struct fs *fs, const struct fence *f)
{
	return !lock_lease_valid(lock_lease_of(fs), f->lock.lease);
}

/* Returns the name that ends the path `key` in the store. */
static struct entry_id entry_of_key(struct fs *fs, struct span key)
{
	const char *slash = memrchr(key.data, '/', key.size);
	size_t skip = slash ? (size_t)(slash + 1 - (const char *)key.data) : 0;

	return entry_id_of(entry_parent_at(fs, key, MVCC_NEWEST),
			   (struct span){(const char *)key.data + skip, key.size - skip});
}

uint64_t fence_group(uint64_t dir, uint32_t uid)
{
	return dir << 32 | uid;
}

static uint64_t group_of(const struct fence *f)
{
	return fence_group(f->entry.dir, f->lock.uid);
}

/* Returns whether a group (one user's fences in one directory) has a fence other than `but`. The
 * caller holds the table's mutex. */
static bool group_has_fence(struct fences *t, uint64_t group, const struct fence *but)
{
	const struct fence *f = first_by_dir(t, group >> 32);

	while (f && (f == but || group_of(f) != group))
		f = LIST_NEXT(f, by_dir);
	return f != NULL;
}

uint64_t fence_group_of_writer(const struct inode *n)
{
	uint64_t group = writeback_fenced_by(n);
	uint32_t uid = (uint32_t)group;
	/* One user's lack of space must not hold back the other locks of another user. */
	bool own = uid == writeback_user(n) || (uid && uid == n->file.writer);

	return own ? group : fence_group(inode_entry(n).dir, writeback_user(n));
}

static uint64_t groups_joined(uint64_t a, uint64_t b)
{
	return !a || !b || a == b ? a | b : SEVERAL_GROUPS;
}

/* --- Checking --- */

/* A change that is checked against the fences. */
struct check {
	/* The change counts for two users: the caller, and the opener of the descriptor. A daemon
	 * may open its files as root, and lock them after it has given up its privileges. */
	uint32_t caller, opener;
	pid_t thread; /* The calling thread, or 0 if it is unknown. */
	bool holds;   /* True if the change comes through a handle that holds a valid lock. */
	/* The other fields are the result. */
	uint64_t lease; /* The change must name this lease, unless it is 0. */
	uint64_t group;
	bool locked; /* True if the change concerns a locked file, not only a neighbour. */
	int error;
};

/* Applies one fence to the change `c`: a valid one supplies its lease, and a lost one fails it.
 * `ino` and `entry` are as for check_place. The caller holds the table's mutex. */
static void check_fence(struct fs *fs, struct check *c, const struct fence *f, uint64_t ino,
			struct entry_id entry)
{
	/* The change concerns the locked file or its name, and not only a neighbour. */
	bool direct = f->lock.ino == ino || f->entry.name_digest == entry.name_digest;
	const uint32_t user = uid_to_cluster(f->local_uid);
	const bool own = f->lock.uid == c->caller || f->lock.uid == c->opener ||
			 user == c->caller || user == c->opener;

	if (!own && !(direct && f->for_all))
		return;
	if (f->lock.lease == c->lease || !is_lost(fs, f)) {
		c->lease = f->lock.lease;
		c->group = groups_joined(c->group, group_of(f));
	} else if (f->handle && !(direct && c->holds)) {
		c->error = -EIO;
	}
	c->locked = c->locked || (direct && f->handle);
}

/* Checks a change against the fences on the file `ino` and in entry.dir. Either may be 0. */
static void check_place(struct fs *fs, struct check *c, uint64_t ino, struct entry_id entry)
{
	struct fences *t = fs->locks->fences;
	const struct fence *f;

	pthread_mutex_lock(&t->lock);
	for (f = first_by_ino(t, ino); f; f = LIST_NEXT(f, by_ino))
		if (f->lock.ino == ino)
			check_fence(fs, c, f, ino, entry);
	for (f = first_by_dir(t, entry.dir); f; f = LIST_NEXT(f, by_dir))
		if (entry.dir && f->entry.dir == entry.dir && f->lock.ino != ino)
			check_fence(fs, c, f, ino, entry);
	pthread_mutex_unlock(&t->lock);
}

/* What check_jobs needs of a fence, once it has released the table's mutex. */
struct job_fence {
	struct job job;
	uint64_t lease, group;
	bool is_lost;
};

/* Appends a struct job_fence for each job whose fence could add something to the result of `c`. A
 * change that a fence covers already needs no second valid one. */
static void collect_jobs(struct fs *fs, const struct check *c, uint64_t ino, struct writer *out)
{
	struct fences *t = fs->locks->fences;
	struct job_fence last = {0};

	pthread_mutex_lock(&t->lock);
	for (const struct fence *f = LIST_FIRST(&t->all); f; f = LIST_NEXT(f, link)) {
		if (!f->job.holder ||
		    (f->job.holder == last.job.holder && f->lock.lease == last.lease))
			continue;
		const bool lost = f->lock.lease != c->lease && is_lost(fs, f);
		if (lost ? c->holds && f->lock.ino == ino : c->group != 0)
			continue;
		last = (struct job_fence){f->job, f->lock.lease, group_of(f), lost};
		writer_raw(out, &last, sizeof(last));
	}
	pthread_mutex_unlock(&t->lock);
}

/* Checks a change against the fences of the caller's jobs, whatever its place and its user. Call it
 * after check_place. `ino` is the changed file, or 0. */
static void check_jobs(struct fs *fs, struct check *c, uint64_t ino)
{
	struct writer found = {0};

	if (c->thread > 0 && !c->error)
		collect_jobs(fs, c, ino, &found);
	const struct job_fence *jobs = (const void *)found.data;
	for (size_t i = 0; i < found.size / sizeof(*jobs); i++) {
		if (!job_includes(fs->locks->fences->callers, jobs[i].job, c->thread))
			continue;
		if (jobs[i].is_lost) {
			c->error = -EIO;
		} else if (!c->group) {
			c->lease = jobs[i].lease;
			c->group = jobs[i].group;
		}
	}
	writer_free(&found);
}

/* Checks a change of `n` under each of its names: those in the store, and the one by which the
 * program knows it. Another machine may have moved or removed that one. `h` may be NULL. */
static void check_inode(struct fs *fs, struct check *c, const struct inode *n,
			const struct handle *h)
{
	struct mvcc_list list = {0};

	if (former_jobs_include(fs, fs->locks->fences->callers, c->thread))
		c->error = -EIO;
	if (!fence_any(fs))
		return;
	check_place(fs, c, n->ino, h ? h->opened_as : inode_entry(n));
	if (n->ino != MVCC_ROOT_INO)
		mvcc_names_of(fs->mvcc, n->ino, &list);
	for (size_t i = 0; i < MIN(list.count, NAMES_CHECKED_MAX); i++) {
		const struct span key = {list.names[i].name, list.names[i].size};
		check_place(fs, c, n->ino, entry_of_key(fs, key));
	}
	mvcc_list_done(&list);
	check_jobs(fs, c, n->ino);
}

/* Checks a change of the content of `n`. The caller holds n->file.lock. */
static struct check check_write(struct fs *fs, const struct inode *n, const struct handle *h,
				uint32_t uid, pid_t thread)
{
	struct check c = {.caller = uid, .opener = h ? h->uid : uid, .thread = thread};

	c.holds = c.locked = h && h->locked;
	c.lease = c.holds ? h->lock_lease : 0;
	if (c.holds && !lock_lease_valid(lock_lease_of(fs), c.lease))
		c.error = -EIO;
	else
		check_inode(fs, &c, n, h);
	return c;
}

int fence_check(struct fs *fs, const struct handle *h, uint32_t uid, bool *locked)
{
	const struct check c = check_write(fs, h->inode, h, uid, /*thread=*/0);

	*locked = c.locked;
	return c.error;
}

/* Tags the pending changes of `n` with the lease that `c` has found. The caller holds file.lock. */
static void tag_with_lease(struct fs *fs, struct inode *n, const struct check *c)
{
	/* Pending writes under a lost lock are dropped first. Those under the same lease stay: the
	 * cluster accepts or rejects them together with the new ones. */
	if (writeback_lease(n) != c->lease || writeback_fenced_by(n) != c->group)
		writeback_drop_unlocked(fs, n);
	if (writeback_state_of(n) == WRITEBACK_CLEAN)
		writeback_set_lease(n, (struct write_fence){.lease = c->lease,
							    .fenced_by = c->group,
							    .under_lock = c->locked});
	else if (c->lease)
		writeback_set_lease(
			n, (struct write_fence){
				   .lease = c->lease,
				   .fenced_by = groups_joined(writeback_fenced_by(n), c->group),
				   .under_lock = c->locked || writeback_is_under_lock(n)});
}

/* A machine can lose its locks during a partition while its programs keep writing. The handlers in
 * fs/ops therefore call this before they buffer a change. It tags the file's pending changes with
 * the lease of any lock that covers them, and the state machine rejects their writeback if that
 * lease has ended. Safety rests on that rejection; the EIO here only reports a known loss early.
 * Older pending changes made under a lost lock are dropped here. */
int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid, pid_t thread)
{
	const struct check c = check_write(fs, n, h, uid, thread);

	if (c.error)
		return c.error;
	tag_with_lease(fs, n, &c);
	return !h ? 0 : h->fenced ? -EIO : h->refused;
}

/* Like fence_write, for a mapped page. Its writer is unknown, so all who may map it count. */
int fence_page(struct fs *fs, struct inode *n)
{
	const struct handle *h = LIST_FIRST(&n->open.writing), *last = NULL;
	struct check c = {0};

	for (; h; h = LIST_NEXT(h, writing)) {
		if (!h->mappable || (last && last->uid == h->uid && last->opener == h->opener))
			continue;
		c.caller = c.opener = h->uid;
		c.thread = h->opener;
		check_inode(fs, &c, n, last = h);
	}
	if (!c.error)
		tag_with_lease(fs, n, &c);
	return c.error;
}

int fence_attributes(struct fs *fs, const struct inode *n, uint32_t uid, pid_t thread,
		     uint64_t *lease)
{
	struct check c = {.caller = uid, .opener = uid, .thread = thread};

	check_inode(fs, &c, n, NULL);
	*lease = c.lease;
	return c.error;
}

int fence_name_in(struct fs *fs, uint64_t dir, const char *name, uint32_t uid, pid_t thread,
		  uint64_t *lease)
{
	struct check c = {.caller = uid, .opener = uid, .thread = thread};
	uint64_t ino;

	if (former_jobs_include(fs, fs->locks->fences->callers, thread))
		return -EIO;
	if (!fence_any(fs))
		return 0;
	if (mvcc_locate_in(fs->mvcc, dir, name, &ino, &(struct rev){0}) != 0)
		ino = 0;
	check_place(fs, &c, ino, entry_id_of(dir, span_of_string(name)));
	check_jobs(fs, &c, /*ino=*/0);
	*lease = c.lease ? c.lease : *lease;
	return c.error;
}

/* Checks a change of a name. If a lock covers it, *lease gets the lease that the command needs. */
int fence_name(struct fs *fs, const struct inode *parent, const char *name, uint32_t uid,
	       pid_t thread, uint64_t *lease)
{
	return fence_name_in(fs, parent->ino, name, uid, thread, lease);
}

void fence_created(struct fs *fs, struct inode *n, uint32_t uid, pid_t thread, uint64_t lease)
{
	struct check c = check_write(fs, n, NULL, uid, thread);

	/* The lease may have ended since fence_name, and then the cluster must refuse the file. */
	writeback_set_lease(
		n, (struct write_fence){.lease = lease ? lease : c.lease, .fenced_by = c.group});
}

/* --- The changes that are pending when a fence begins or ends --- */

/* Returns whether the fence covers changes through the handle. */
static bool covers_handle(const struct fence *f, const struct handle *h)
{
	bool own = h->uid == f->lock.uid;

	return h->inode->ino == f->lock.ino ? own || f->for_all
					    : own && h->opened_as.dir == f->entry.dir;
}

/* Returns whether the fence covers the file's pending changes. Locking: see find_covering. */
static bool covers_pending(const struct fence *f, const struct inode *n)
{
	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing))
		if (handle_has_changes(h) && covers_handle(f, h))
			return true;
	return writeback_user(n) == f->lock.uid &&
	       (n->ino == f->lock.ino || inode_entry(n).dir == f->entry.dir);
}

/* Returns a fence of `lease` that covers the pending changes, on the file itself or in its
 * directory, or NULL. The caller holds n->file.lock and the table's mutex. */
static const struct fence *find_covering(struct fences *t, const struct inode *n, uint64_t lease)
{
	const struct handle *h = LIST_FIRST(&n->open.writing);
	const uint64_t dirs[] = {inode_entry(n).dir, h ? h->opened_as.dir : 0};
	const struct fence *f;

	for (f = first_by_ino(t, n->ino); f; f = LIST_NEXT(f, by_ino))
		if (f->lock.ino == n->ino && f->lock.lease == lease && covers_pending(f, n))
			return f;
	for (size_t i = 0; i < (dirs[0] == dirs[1] ? 1u : 2u); i++)
		for (f = first_by_dir(t, dirs[i]); f; f = LIST_NEXT(f, by_dir))
			if (f->entry.dir == dirs[i] && f->lock.lease == lease &&
			    covers_pending(f, n))
				return f;
	return NULL;
}

/* Keeps pending changes tied to `lease` after their fence has ended, if a job that has written them
 * still has a lock. The caller holds n->file.lock. */
static void tie_to_job(struct fs *fs, struct inode *n, uint64_t lease)
{
	struct check c = {.lease = lease};

	for (const struct handle *h = LIST_FIRST(&n->open.writing); h && !c.group;
	     h = LIST_NEXT(h, writing)) {
		c.thread = handle_has_changes(h) ? h->opener : 0;
		check_jobs(fs, &c, n->ino);
	}
	if (c.group)
		writeback_set_lease(n,
				    (struct write_fence){.lease = c.lease, .fenced_by = c.group});
}

/* Ties pending changes to the lease if a fence covers them now, and unties them if none does. */
void fence_refresh(struct fs *fs, struct inode *n)
{
	struct fences *t = fs->locks->fences;
	uint64_t named = writeback_lease(n), group = writeback_fenced_by(n);

	if (writeback_state_of(n) == WRITEBACK_CLEAN || (!named && !fence_any(fs)))
		return;
	/* A closed file's retried appends must not be tied to a new lock, which could be lost. */
	bool may_tie = n->open.writers || !writeback_is_retried(n);
	pthread_mutex_lock(&t->lock);
	uint64_t lease = t->lease;
	bool ended = named && named == lease && group && group != SEVERAL_GROUPS &&
		     !group_has_fence(t, group, NULL);
	const struct fence *f = may_tie && (ended || !named) ? find_covering(t, n, lease) : NULL;
	if (f || ended)
		writeback_set_lease(n, (struct write_fence){
					       .lease = f ? lease : 0,
					       .fenced_by = f ? group_of(f) : 0,
					       .under_lock = !ended && writeback_is_under_lock(n)});
	pthread_mutex_unlock(&t->lock);
	if (ended && !f && fence_any(fs))
		tie_to_job(fs, n, lease);
	if (f || ended)
		KEEP(fs, file_changed, fs, n);
}

/* Drops the pending changes that name a lost lease. Changes already in flight are tagged with
 * SEVERAL_GROUPS, so that fence_refresh never unties them from that lease. */
static void drop_lost_changes(struct fs *fs)
{
	struct inode **changed;
	uint64_t lease = fs->locks->fences->lease;
	bool lost = !lock_lease_valid(lock_lease_of(fs), lease);
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		writeback_drop_unlocked(fs, n);
		if (lost && lease && writeback_sent_lease(n) == lease) {
			writeback_set_lease(
				n, (struct write_fence){.lease = writeback_lease(n),
							.fenced_by = SEVERAL_GROUPS,
							.under_lock = writeback_is_under_lock(n)});
			KEEP(fs, file_changed, fs, n);
		}
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	if (lost)
		atomic_compare_exchange_strong(&fs->locks->fences->lease, &lease, 0);
}

/* Does what fence_lease_ended is about to do, if this thread has noticed the loss first. */
static void drop_changes_if_lease_lost(struct fs *fs)
{
	uint64_t lease = fs->locks->fences->lease;

	if (lease && !lock_lease_valid(lock_lease_of(fs), lease))
		drop_lost_changes(fs);
}

/* Refuses the mapped pages that a lost fence covers, and that the kernel has not sent yet. They
 * would otherwise arrive after the fence has ended. `ctx` is a copy of that fence. */
static void refuse_mapped_pages(struct fs *fs, struct handle *h, const void *ctx)
{
	const struct fence *f = ctx;
	struct inode *n = h->inode;

	if (n->kind != INODE_FILE)
		return;
	pthread_mutex_lock(&n->file.lock);
	if (h->mappable && !(h->locked && h->lock_lease != f->lock.lease) &&
	    (covers_handle(f, h) || job_includes(fs->locks->fences->callers, f->job, h->opener))) {
		n->mapping.error = -EIO;
		page_inval(fs, n);
	}
	pthread_mutex_unlock(&n->file.lock);
}

/* --- Beginning and ending --- */

/* The caller of the next two functions holds the table's mutex. */

static void fence_insert(struct fences *t, struct handle *h, const struct lock *lock,
			 struct entry_id entry)
{
	struct fence *f = xcalloc(1, sizeof(*f));

	/* A fence without a lease would count as lost immediately. */
	ASSERT(lock->lease != 0);
	*f = (struct fence){
		.handle = h, .lock = *lock, .local_uid = uid_to_local(lock->uid), .entry = entry};
	LIST_INSERT_HEAD(&t->all, f, link);
	LIST_INSERT_HEAD(&t->by_ino[lock->ino % FENCE_BUCKETS], f, by_ino);
	LIST_INSERT_HEAD(&t->by_dir[entry.dir % FENCE_BUCKETS], f, by_dir);
	t->count++;
	if (h) {
		h->fence = f;
		h->locked = true;
	}
}

static void fence_delete(struct fences *t, struct fence *f)
{
	ASSERT(!f->handle || f->handle->fence == f);
	LIST_REMOVE(f, link);
	LIST_REMOVE(f, by_ino);
	LIST_REMOVE(f, by_dir);
	t->count--;
	ASSERT((t->count == 0) == LIST_EMPTY(&t->all));
	if (f->handle)
		f->handle->fence = NULL;
	free(f);
}

/* Returns the name by which the handle was opened. After a restart that name can be unknown, and
 * the file's first name in the store stands in for it. */
static struct entry_id opened_name(struct fs *fs, const struct handle *h)
{
	char key[MVCC_KEY_MAX];
	int size = h->opened_as.dir ? 0 : mvcc_key_of(fs->mvcc, h->inode->ino, key);

	return size > 0 ? entry_of_key(fs, (struct span){key, (size_t)size}) : h->opened_as;
}

/* Creates the handle's fence at its first lock. An exclusive lock of someone who may write the file
 * covers that file for all users. */
void fence_add(struct fs *fs, struct handle *h, const struct lock *lock, uint32_t uid)
{
	struct fences *t = fs->locks->fences;
	struct file *file = &h->inode->file;
	struct lock first = *lock;

	drop_changes_if_lease_lost(fs);
	first.uid = uid;
	/* flock(2) names no process. The thread that opened the file may end before its process. */
	first.pid = lock->pid || h->locked ? lock->pid : (uint32_t)caller_process(h->opener);
	first.pid = first.pid ? first.pid : (uint32_t)h->opener;
	pthread_mutex_lock(&file->lock);
	const struct entry_id entry = h->opened_as = opened_name(fs, h);
	bool for_all = lock->exclusive && (h->writable || uid == 0 || uid == file->st.st_uid);
	pthread_mutex_lock(&t->lock);
	if (lock_lease_valid(lock_lease_of(fs), lock->lease))
		t->lease = lock->lease;
	if (!h->fence)
		fence_insert(t, h, &first, entry);
	if (h->fence->lock.owner != lock->owner)
		h->fence->lock.owner = 0;
	h->fence->for_all |= for_all;
	pthread_mutex_unlock(&t->lock);
	pthread_mutex_unlock(&file->lock);
}

void fence_set_job(struct fs *fs, struct handle *h, struct job job)
{
	pthread_mutex_lock(&h->inode->file.lock);
	pthread_mutex_lock(&fs->locks->fences->lock);
	const bool changes = h->fence && memcmp(&h->fence->job, &job, sizeof(job)) != 0;
	if (changes)
		h->fence->job = job;
	pthread_mutex_unlock(&fs->locks->fences->lock);
	if (changes)
		former_jobs_record(fs, h, job);
	pthread_mutex_unlock(&h->inode->file.lock);
}

void fence_set_local_uid(struct fs *fs, struct handle *h, uint32_t uid)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	if (h->fence)
		h->fence->local_uid = uid;
	pthread_mutex_unlock(&fs->locks->fences->lock);
}

void fence_add_closed(struct fs *fs, const struct lock *lock, uint64_t dir)
{
	struct fences *t = fs->locks->fences;

	pthread_mutex_lock(&t->lock);
	const struct fence *f = first_by_ino(t, lock->ino);
	while (f && f->lock.handle != lock->handle)
		f = LIST_NEXT(f, by_ino);
	if (!f)
		fence_insert(t, NULL, lock, (struct entry_id){.dir = dir});
	pthread_mutex_unlock(&t->lock);
}

void fence_adopt(struct fs *fs, uint64_t lease)
{
	fs->locks->fences->lease = lease;
}

/* Detaches the fence from its handle at RELEASE. The fence stays until fence_unlocked. */
void fence_close(struct fs *fs, struct handle *h)
{
	struct fences *t = fs->locks->fences;

	pthread_mutex_lock(&t->lock);
	const struct fence copy = h->fence ? *h->fence : (struct fence){0};
	pthread_mutex_unlock(&t->lock);
	if (copy.handle && is_lost(fs, &copy))
		handles_each(fs, refuse_mapped_pages, &copy);
	if (copy.job.holder)
		fence_set_job(fs, h, (struct job){0});
	pthread_mutex_lock(&h->inode->file.lock);
	pthread_mutex_lock(&t->lock);
	if (h->fence)
		h->fence->handle = NULL;
	h->fence = NULL;
	h->lock_number = h->lock_lease = 0;
	h->locked = false;
	pthread_mutex_unlock(&t->lock);
	pthread_mutex_unlock(&h->inode->file.lock);
}

/* Says whether the fence `f` of the file of->ino ends. The caller holds the table's mutex. */
typedef bool fence_test(struct fs *fs, const struct fence *f, const struct lock *of);

/* Returns whether the handle has no locks left, and has lost none. The state machine ends a lease
 * before it removes the lease's locks, so the locks are checked first. */
static bool is_released(struct fs *fs, const struct fence *f, const struct lock *of)
{
	(void)of;
	return locks_of_handle(store_locks(fs->store), &f->lock) == 0 &&
	       !(f->handle && is_lost(fs, f));
}

/* Returns whether `f` is a lost fence whose handle and owner are those of the unlock `of`. */
static bool is_lost_fence_of(struct fs *fs, const struct fence *f, const struct lock *of)
{
	return f->handle && f->lock.handle == of->handle && f->lock.owner == of->owner &&
	       is_lost(fs, f);
}

/* Finds a fence on of->ino that passes the test `ends`, and copies it. Returns false if there is
 * none. *n receives a reference to the inode of its handle, or NULL. */
static bool find_ending(struct fs *fs, fence_test *ends, const struct lock *of, struct fence *copy,
			struct inode **n)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	const struct fence *f = first_by_ino(fs->locks->fences, of->ino);
	while (f && (f->lock.ino != of->ino || !ends(fs, f, of)))
		f = LIST_NEXT(f, by_ino);
	*copy = f ? *f : (struct fence){0};
	*n = copy->handle ? copy->handle->inode : NULL;
	if (*n)
		inode_hold(&fs->inodes, *n);
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return f != NULL;
}

/* What happens to writes through a handle after its fence has ended. */
enum later_writes { WRITES_ALLOWED, WRITES_KEEP_FAILING };

/* Deletes the fence of which `copy` was made, if it still passes the test `ends`. Locking `n`,
 * which may be NULL, keeps the handle open meanwhile. Drops the caller's reference to `n`. */
static void end_fence(struct fs *fs, fence_test *ends, const struct fence *copy, struct inode *n,
		      enum later_writes writes)
{
	struct fences *t = fs->locks->fences;

	drop_changes_if_lease_lost(fs);
	if (n)
		pthread_mutex_lock(&n->file.lock);
	pthread_mutex_lock(&t->lock);
	struct fence *f = first_by_ino(t, copy->lock.ino);
	while (f && f->lock.handle != copy->lock.handle)
		f = LIST_NEXT(f, by_ino);
	bool ended = f && ends(fs, f, &copy->lock);
	struct handle *h = ended ? f->handle : NULL;
	const bool had_job = h && f->job.holder;
	if (h)
		h->locked = writes == WRITES_KEEP_FAILING;
	if (ended)
		fence_delete(t, f);
	pthread_mutex_unlock(&t->lock);
	if (had_job)
		former_jobs_record(fs, h, (struct job){0});
	if (h)
		KEEP(fs, handle_changed, fs, h);
	if (n)
		pthread_mutex_unlock(&n->file.lock);
	inode_put(&fs->inodes, n);
}

void fence_unlocked(struct fs *fs, uint64_t ino)
{
	struct fence copy;
	struct inode *n;

	while (fence_any(fs) && find_ending(fs, is_released, &(struct lock){.ino = ino}, &copy, &n))
		end_fence(fs, is_released, &copy, n, WRITES_ALLOWED);
}

/* Ends a lost fence whose owner has unlocked. */
static void end_lost_fence(struct fs *fs, const struct lock *of, enum later_writes writes)
{
	struct fence copy;
	struct inode *n;

	if (!fence_any(fs) || !find_ending(fs, is_lost_fence_of, of, &copy, &n))
		return;
	handles_each(fs, refuse_mapped_pages, &copy);
	end_fence(fs, is_lost_fence_of, &copy, n, writes);
}

void fence_remove_lost(struct fs *fs, const struct lock *of)
{
	end_lost_fence(fs, of, WRITES_KEEP_FAILING);
}

/* Call this when the background unlock `of` has ended. Writes may then succeed again. */
void fence_forget(struct fs *fs, const struct lock *of)
{
	if (of->start == 0 && of->end == UINT64_MAX)
		end_lost_fence(fs, of, WRITES_ALLOWED);
}

void fence_lease_ended(struct fs *fs)
{
	struct fences *t = fs->locks->fences;

	drop_lost_changes(fs);
	pthread_mutex_lock(&t->lock);
	for (struct fence *f = LIST_FIRST(&t->all), *next; f; f = next) {
		next = LIST_NEXT(f, link);
		if (!f->handle && is_lost(fs, f))
			fence_delete(t, f);
	}
	pthread_mutex_unlock(&t->lock);
}

/* --- Looking --- */

bool fence_any(const struct fs *fs)
{
	return fs->locks->fences->count > 0;
}

bool fence_exists(struct fs *fs, uint64_t ino)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	const struct fence *f = first_by_ino(fs->locks->fences, ino);
	while (f && (f->lock.ino != ino || !f->handle))
		f = LIST_NEXT(f, by_ino);
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return f != NULL;
}

/* Returns whether the process of `thread` has an fcntl(2) lock in the directory of `h`. */
bool fence_has_record_lock(struct fs *fs, const struct handle *h, pid_t thread)
{
	if (!fence_any(fs))
		return false;
	/* All processes of another PID namespace have the id 0, and only their users differ. */
	uint32_t pid = thread > 0 ? (uint32_t)caller_process(thread) : 0;
	pthread_mutex_lock(&fs->locks->fences->lock);
	const struct fence *f = first_by_dir(fs->locks->fences, h->opened_as.dir);
	while (f && !(f->entry.dir == h->opened_as.dir && f->lock.kind == LOCK_KIND_POSIX &&
		      f->lock.pid == pid && (pid || f->lock.uid == h->uid)))
		f = LIST_NEXT(f, by_dir);
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return f != NULL;
}

/* Returns the handle's first lock, or zeros. `exclusive` says whether it covers all users. */
struct lock fence_lock(struct fs *fs, const struct handle *h)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	struct lock lock = h->fence ? h->fence->lock : (struct lock){0};
	lock.exclusive = h->fence && h->fence->for_all;
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return lock;
}

struct job fence_job(struct fs *fs, const struct handle *h, uint32_t *local_uid)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	const struct job job = h->fence ? h->fence->job : (struct job){0};
	*local_uid = h->fence ? h->fence->local_uid : 0;
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return job;
}

bool fence_is_last(struct fs *fs, const struct handle *h)
{
	pthread_mutex_lock(&fs->locks->fences->lock);
	bool last = h->fence && !group_has_fence(fs->locks->fences, group_of(h->fence), h->fence);
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return last;
}

bool fence_is_for_all(struct fs *fs, const struct handle *h)
{
	return fence_lock(fs, h).exclusive;
}

size_t fence_list_lost(struct fs *fs, struct lost_fence *out, size_t max)
{
	size_t count = 0;

	pthread_mutex_lock(&fs->locks->fences->lock);
	for (const struct fence *f = LIST_FIRST(&fs->locks->fences->all); f; f = LIST_NEXT(f, link))
		if (f->handle && is_lost(fs, f) && count++ < max)
			out[count - 1] = (struct lost_fence){f->lock, f->entry.dir};
	pthread_mutex_unlock(&fs->locks->fences->lock);
	return count;
}
