/* fence.c: the table of fences, and the checks of changes against it. */
#include "fs/locks/fence.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "fs/cache/entry.h"
#include "fs/fuse/caller.h"
#include "fs/locks/lock_lease.h"
#include "fs/sync/writeback_drop.h"
#include "store/machine/state/lock.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FENCE_BUCKETS 256u

struct fence {
	LIST_ENTRY(fence) link, by_ino, by_dir;
	struct handle *handle; /* The handle is NULL after its RELEASE. */
	/* The first file lock that the handle took. lock.owner is 0 if the handle has locks of
	 * several lock owners. */
	struct lock lock;
	struct entry_id entry; /* The file was opened by this name. */
	bool for_all;          /* True if the fence covers the file and its name for all users. */
};

LIST_HEAD(fence_list, fence);

struct fences {
	pthread_mutex_t lock; /* Guards this table, and the `fence` field of each handle. */
	atomic_uint count;    /* Write paths read the number of fences without the mutex. */
	struct fence_list all, by_ino[FENCE_BUCKETS], by_dir[FENCE_BUCKETS];
};

struct fences *fences_new(void)
{
	struct fences *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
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
	pthread_mutex_destroy(&t->lock);
	free(t);
}

/* Returns the first fence of the hash chain that has the fences of the file `ino`. */
static struct fence *first_by_ino(struct fences *t, uint64_t ino)
{
	return LIST_FIRST(&t->by_ino[ino % FENCE_BUCKETS]);
}

static bool is_lost(struct fs *fs, const struct fence *f)
{
	return !lock_lease_valid(fs->lock_lease, f->lock.lease);
}

/* Returns the name that ends the path `key` in the store. */
static struct entry_id entry_of_key(struct fs *fs, struct span key)
{
	const char *slash = memrchr(key.data, '/', key.size);
	size_t skip = slash ? (size_t)(slash + 1 - (const char *)key.data) : 0;

	return entry_id_of(entry_parent_at(fs, key, 0),
			   (struct span){(const char *)key.data + skip, key.size - skip});
}

/* --- Checking --- */

/* A change that is checked against the fences. */
struct check {
	uint32_t uid;
	/* The handle through which the change comes, if that handle holds a valid lock. */
	const struct handle *holder;
	/* The other fields are the result. */
	uint64_t lease; /* The change must name this lease, unless it is 0. */
	bool locked;    /* True if the change concerns a locked file, not only a neighbour. */
	int error;
};

/* Notes what the fence `f` means for a change in its directory or of its file. `direct` is true for
 * the locked file and its name. The caller holds the table's mutex. */
static void check_fence(struct fs *fs, struct check *c, const struct fence *f, bool direct)
{
	if (f->lock.uid != c->uid && !(direct && f->for_all))
		return;
	if (f->lock.lease == c->lease || !is_lost(fs, f))
		c->lease = f->lock.lease;
	else if (f->handle && !(direct && c->holder))
		c->error = -EIO;
	c->locked = c->locked || (direct && f->handle);
}

/* Checks a change of the name `entry`, or of the file `ino` that has this name. Either may be 0. */
static void check_place(struct fs *fs, struct check *c, uint64_t ino, struct entry_id entry)
{
	struct fences *t = fs->fences;
	const struct fence *f;

	pthread_mutex_lock(&t->lock);
	for (f = first_by_ino(t, ino); f; f = LIST_NEXT(f, by_ino))
		if (f->lock.ino == ino)
			check_fence(fs, c, f, true);
	for (f = LIST_FIRST(&t->by_dir[entry.dir % FENCE_BUCKETS]); f; f = LIST_NEXT(f, by_dir))
		if (entry.dir && f->entry.dir == entry.dir && f->lock.ino != ino)
			check_fence(fs, c, f, f->entry.name_crc == entry.name_crc);
	pthread_mutex_unlock(&t->lock);
}

/* Checks a change of `n` under each of its names: those in the store, and the one by which the
 * program knows it. Another machine may have moved or removed that one. `h` may be NULL. */
static void check_inode(struct fs *fs, struct check *c, const struct inode *n,
			const struct handle *h)
{
	struct mvcc_list names = {0};

	if (!fence_any(fs))
		return;
	check_place(fs, c, n->ino, h ? h->opened_as : inode_entry(n));
	if (n->ino == MVCC_ROOT_INO || mvcc_names_of(fs->mvcc, n->ino, &names) != 0)
		return;
	for (size_t i = 0; i < names.count; i++)
		check_place(
			fs, c, n->ino,
			entry_of_key(fs, (struct span){names.names[i].name, names.names[i].size}));
	mvcc_list_done(&names);
}

/* Checks a change of the content of `n`. The caller holds n->file.lock. */
static struct check check_write(struct fs *fs, const struct inode *n, const struct handle *h,
				uint32_t uid)
{
	struct check c = {.uid = uid};

	if (h && h->locked && !lock_lease_valid(fs->lock_lease, h->lock_lease))
		return (struct check){.locked = true, .error = -EIO};
	if (h && h->locked)
		c = (struct check){.uid = uid, .holder = h, .lease = h->lock_lease, .locked = true};
	check_inode(fs, &c, n, h);
	return c;
}

int fence_check(struct fs *fs, const struct handle *h, bool *locked)
{
	const struct check c = check_write(fs, h->inode, h, h->uid);

	*locked = c.locked;
	return c.error;
}

int fence_write(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid)
{
	const struct check c = check_write(fs, n, h, uid);

	if (c.error)
		return c.error;
	/* If the file's pending writes were made under an earlier file lock that is lost, they are
	 * dropped before this write. Pending writes under the same lock lease stay: the cluster
	 * accepts or rejects them together with this write. */
	if (writeback_lease(n) != c.lease)
		writeback_drop_unlocked(fs, n);
	if (h && h->fenced)
		return -EIO;
	if (writeback_state_of(n) == WRITEBACK_CLEAN)
		writeback_set_lease(n, c.lease, c.locked);
	else if (c.lease)
		writeback_set_lease(n, c.lease, c.locked || writeback_is_under_lock(n));
	return 0;
}

int fence_attributes(struct fs *fs, const struct inode *n, uint32_t uid, uint64_t *lease)
{
	struct check c = {.uid = uid};

	check_inode(fs, &c, n, NULL);
	*lease = c.lease;
	return c.error;
}

int fence_name(struct fs *fs, const struct inode *parent, const char *name, uint32_t uid,
	       uint64_t *lease)
{
	struct check c = {.uid = uid, .lease = *lease};

	if (!fence_any(fs))
		return 0;
	check_place(fs, &c, entry_ino(fs, parent, name),
		    entry_id_of(parent->ino, (struct span){name, strlen(name)}));
	*lease = c.lease;
	return c.error;
}

/* --- The pending changes of files --- */

/* Makes the pending changes of `n` name the lease if a fence covers one of their writers, and
 * otherwise frees them from it. The caller holds n->file.lock. */
static void review_file(struct fs *fs, struct inode *n)
{
	struct check c = {.uid = writeback_user(n)};

	writeback_drop_unlocked(fs, n);
	if (writeback_state_of(n) == WRITEBACK_CLEAN)
		return;
	check_inode(fs, &c, n, NULL);
	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		c.uid = h->uid;
		if (handle_has_changes(h))
			check_inode(fs, &c, n, h);
	}
	bool changes = c.lease != writeback_lease(n);
	/* The lease may have ended since it was found valid above. Its changes must keep it. */
	if (changes && writeback_lease(n) && !lock_lease_valid(fs->lock_lease, writeback_lease(n)))
		return;
	writeback_set_lease(n, c.lease, c.locked && writeback_is_under_lock(n));
	if (changes)
		KEEP(fs, file_changed, fs, n);
}

/* Reviews the dirty files after a fence has begun or ended for the file `ino` in `dir`. */
static void review_files(struct fs *fs, uint64_t ino, uint64_t dir)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		if (n->ino == ino || inode_entry(n).dir == dir) {
			pthread_mutex_lock(&n->file.lock);
			review_file(fs, n);
			pthread_mutex_unlock(&n->file.lock);
		}
		inode_put(&fs->inodes, n);
	}
	free(changed);
}

/* --- Beginning and ending --- */

/* The caller of the next two functions holds the table's mutex. */

static void fence_insert(struct fences *t, struct handle *h, const struct lock *lock,
			 struct entry_id entry)
{
	struct fence *f = h->fence = xcalloc(1, sizeof(*f));

	/* A fence without a lease would count as lost at once. */
	ASSERT(lock->lease != 0);
	*f = (struct fence){.handle = h, .lock = *lock, .entry = entry};
	LIST_INSERT_HEAD(&t->all, f, link);
	LIST_INSERT_HEAD(&t->by_ino[lock->ino % FENCE_BUCKETS], f, by_ino);
	LIST_INSERT_HEAD(&t->by_dir[entry.dir % FENCE_BUCKETS], f, by_dir);
	h->locked = true;
	t->count++;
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

void fence_add(struct fs *fs, struct handle *h, const struct lock *lock, uint32_t uid)
{
	struct fences *t = fs->fences;
	struct file *file = &h->inode->file;
	struct lock first = *lock;

	first.uid = uid;
	/* flock(2) names no process. The thread that opened the file may end before its process. */
	first.pid = lock->pid ? lock->pid : (uint32_t)caller_process(h->opener);
	first.pid = first.pid ? first.pid : (uint32_t)h->opener;
	pthread_mutex_lock(&file->lock);
	const struct entry_id entry = h->opened_as = opened_name(fs, h);
	bool for_all = lock->exclusive && (h->writable || uid == 0 || uid == file->st.st_uid);
	pthread_mutex_lock(&t->lock);
	bool grows = !h->fence || (for_all && !h->fence->for_all);
	if (!h->fence)
		fence_insert(t, h, &first, entry);
	if (h->fence->lock.owner != lock->owner)
		h->fence->lock.owner = 0;
	h->fence->for_all |= for_all;
	pthread_mutex_unlock(&t->lock);
	pthread_mutex_unlock(&file->lock);
	if (grows)
		review_files(fs, lock->ino, entry.dir);
}

void fence_close(struct fs *fs, struct handle *h)
{
	pthread_mutex_lock(&fs->fences->lock);
	if (h->fence)
		h->fence->handle = NULL;
	h->fence = NULL;
	pthread_mutex_unlock(&fs->fences->lock);
}

/* Ends one fence of the file whose locks are released, and writes its directory to *dir. Returns
 * false if there is none. */
static bool end_one_released(struct fs *fs, uint64_t ino, uint64_t *dir)
{
	struct fences *t = fs->fences;

	pthread_mutex_lock(&t->lock);
	struct fence *f = first_by_ino(t, ino);
	/* The fence of an open handle must stay if its locks were lost. The state machine ends a
	 * lease before it removes the lease's locks, so the locks are checked first. */
	while (f && (f->lock.ino != ino || locks_of_handle(store_locks(fs->store), &f->lock) > 0 ||
		     (f->handle && is_lost(fs, f))))
		f = LIST_NEXT(f, by_ino);
	bool found = f != NULL;
	if (found && f->handle)
		f->handle->locked = false;
	if (found) {
		*dir = f->entry.dir;
		fence_delete(t, f);
	}
	pthread_mutex_unlock(&t->lock);
	return found;
}

void fence_unlocked(struct fs *fs, uint64_t ino)
{
	for (uint64_t dir; end_one_released(fs, ino, &dir);)
		review_files(fs, ino, dir);
}

void fence_let_go(struct fs *fs, const struct lock *of)
{
	struct fences *t = fs->fences;

	if (!fence_any(fs))
		return;
	pthread_mutex_lock(&t->lock);
	struct fence *f = first_by_ino(t, of->ino);
	while (f && f->lock.handle != of->handle)
		f = LIST_NEXT(f, by_ino);
	if (f && f->lock.owner == of->owner && is_lost(fs, f))
		fence_delete(t, f);
	pthread_mutex_unlock(&t->lock);
}

void fence_lease_ended(struct fs *fs)
{
	struct fences *t = fs->fences;
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		pthread_mutex_lock(&changed[i]->file.lock);
		writeback_drop_unlocked(fs, changed[i]);
		pthread_mutex_unlock(&changed[i]->file.lock);
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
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
	return fs->fences->count > 0;
}

bool fence_exists(struct fs *fs, uint64_t ino)
{
	pthread_mutex_lock(&fs->fences->lock);
	const struct fence *f = first_by_ino(fs->fences, ino);
	while (f && (f->lock.ino != ino || !f->handle))
		f = LIST_NEXT(f, by_ino);
	pthread_mutex_unlock(&fs->fences->lock);
	return f != NULL;
}

struct lock fence_lock(struct fs *fs, const struct handle *h)
{
	pthread_mutex_lock(&fs->fences->lock);
	struct lock lock = h->fence ? h->fence->lock : (struct lock){0};
	lock.exclusive = h->fence && h->fence->for_all;
	pthread_mutex_unlock(&fs->fences->lock);
	return lock;
}

bool fence_is_for_all(struct fs *fs, const struct handle *h)
{
	return fence_lock(fs, h).exclusive;
}

size_t fence_list_lost(struct fs *fs, struct lost_fence *out, size_t max)
{
	size_t count = 0;

	pthread_mutex_lock(&fs->fences->lock);
	for (const struct fence *f = LIST_FIRST(&fs->fences->all); f; f = LIST_NEXT(f, link))
		if (f->handle && is_lost(fs, f) && count++ < max)
			out[count - 1] = (struct lost_fence){f->lock, f->entry.dir};
	pthread_mutex_unlock(&fs->fences->lock);
	return count;
}
