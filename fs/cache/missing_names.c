/* missing_names.c: lets the kernel of a mirror (a read-only replica) cache failed lookups. A
 * set-associative table lists these negative dentries. Before the mirror applies a change that
 * could create a name, the name is queued for a thread that expires it in the kernel. A jump (the
 * loading of a snapshot) expires all names. A key is a path in the store. */
#include "fs/cache/missing_names.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/cache/entry.h"
#include "fs/cache/internal.h"
#include "fs/fuse/connection.h"
#include "fs/renamed/stale_dir.h"
#include "store/ext.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* The kernel caches a missing name for this long. It counts from when the caller runs again, so
 * FS_MISSING_NAME_NS allows for a delay. */
#define TIMEOUT_SECONDS 1.0
/* A name can be in one of the WAYS slots of its set. Without a free slot, it is not cached. */
#define SLOTS 16384u
#define WAYS 4u
/* A name can be evicted from the table this long after its last reply. */
#define EVICT_NS (5 * FS_MISSING_NAME_NS)
/* After the mirror has waited for an expiry, it caches no name for this multiple of that wait. So a
 * process that keeps a directory locked can take only a small share of the mirror's time. */
#define PAUSE_FACTOR 10

struct missing_name {
	struct missing_name *next; /* The next name in the queue. */
	uint64_t dir;              /* The directory's inode number in the store. */
	uint64_t node_id;          /* The kernel can know one directory under several node ids. */
	int64_t replied_ns;
	char name[];
};

struct missing_names {
	struct fs *fs;
	struct mirror_observer observer;
	pthread_t thread;
	pthread_mutex_t lock; /* This lock guards the fields below. */
	pthread_cond_t more;
	pthread_cond_t done;
	bool ending;

	bool changing; /* True from the announcement of a change until the store has it. */
	/* The inode numbers of the files and directories that lose their key in that change. */
	struct writer leaving;
	int64_t paused_until_ns;

	struct missing_name *queue;
	size_t expiring; /* This counts the queue, and the name that the thread is working on. */
	/* The names that were cached before this time was set have all timed out at this time. */
	int64_t timed_out_ns;
	bool cached; /* True if a name was cached since timed_out_ns was set. */
	bool failed; /* True if a notification has failed since timed_out_ns was set. */

	size_t count;
	struct missing_name *slots[SLOTS];
};

static struct missing_name **slots_for_name(struct missing_names *t, uint64_t dir, struct span name)
{
	const uint32_t hash = crc32c(crc32c(0, &dir, sizeof(dir)), name.data, name.size);

	return &t->slots[hash % (SLOTS / WAYS) * WAYS];
}

static bool missing_name_equals(const struct missing_name *n, uint64_t dir, struct span name)
{
	return n && n->dir == dir && span_equal(name, span_of_string(n->name));
}

/* --- Replies --- */

/* Adds or refreshes a LOOKUP's name, in a free or long unused slot. Fails if there is none. */
static bool missing_add(struct missing_names *t, const struct request *rq, int64_t now_ns)
{
	const struct span name = {rq->name, strlen(rq->name)};
	const uint64_t dir = rq->inode->ino, node_id = inode_id(&t->fs->inodes, rq->inode);
	struct missing_name **set = slots_for_name(t, dir, name), **slot = NULL;

	for (size_t i = 0; i < WAYS; i++) {
		if (missing_name_equals(set[i], dir, name) && set[i]->node_id == node_id) {
			set[i]->replied_ns = now_ns;
			return true;
		}
		if (!set[i] || (!slot && now_ns - set[i]->replied_ns > EVICT_NS))
			slot = &set[i];
	}
	if (!slot)
		return false;
	t->count += !*slot;
	free(*slot);
	*slot = xmalloc(sizeof(**slot) + name.size + 1);
	**slot = (struct missing_name){.dir = dir, .node_id = node_id, .replied_ns = now_ns};
	memcpy((*slot)->name, name.data, name.size + 1);
	return true;
}

/* Returns whether the kernel may cache this failed LOOKUP, and if so records the name. It may not
 * during or just after a change, or if the directory may have moved. The store is read again under
 * the lock, because it may have changed. A later expiry can't overtake the reply, because the
 * calling program holds the kernel's lock of the directory. */
static bool may_cache_missing(struct missing_names *t, const struct request *rq)
{
	struct rev stored;
	uint64_t ino;

	pthread_mutex_lock(&t->lock);
	const int64_t now_ns = clock_mono_ns();
	const bool admitted =
		!t->changing && t->expiring == 0 && now_ns >= t->paused_until_ns &&
		stale_dir_is_settled(t->fs, rq->inode) &&
		mvcc_locate_in(t->fs->mvcc, rq->inode->ino, rq->name, &ino, &stored) == -ENOENT &&
		missing_add(t, rq, now_ns);
	t->cached |= admitted;
	pthread_mutex_unlock(&t->lock);
	return admitted;
}

void missing_names_reply(struct request *rq)
{
	if (!rq->fs->cache->missing_names || !may_cache_missing(rq->fs->cache->missing_names, rq)) {
		request_reply(rq, -ENOENT);
		return;
	}
	request_record_reply(rq, -ENOENT);
	fuse_reply_entry(rq->req, &(struct fuse_entry_param){.entry_timeout = TIMEOUT_SECONDS});
	request_end(rq);
}

/* --- Changes --- */

/* Moves a name from the table to the expiry queue, and updates the time by which all cached names
 * time out by themselves, which bounds missing_await. The caller holds t->lock. */
static void missing_expire(struct missing_names *t, struct missing_name **slot)
{
	if (t->cached) {
		t->timed_out_ns = clock_mono_ns() + FS_MISSING_NAME_NS;
		t->cached = t->failed = false;
	}
	t->expiring++;
	(*slot)->next = t->queue;
	t->queue = *slot;
	*slot = NULL;
	t->count--;
}

/* Queues the negative dentries of the path `key` for expiry. */
static void missing_expire_key(struct missing_names *t, struct span key)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	const size_t from = slash ? (size_t)(slash - text) + 1 : 0;
	const struct span name = {text + from, key.size - from};
	const uint64_t dir = entry_parent_at(t->fs, key, MVCC_NEWEST);
	struct missing_name **set = slots_for_name(t, dir, name);

	for (size_t i = 0; i < WAYS; i++)
		if (missing_name_equals(set[i], dir, name))
			missing_expire(t, &set[i]);
}

/* Runs for each record that the mirror is about to apply. A new name is queued for expiry. An inode
 * that loses its path is noted in t->leaving, so that all missing names in it are expired: the
 * kernel may still reach it by that path, where another directory can now have those names. */
static void missing_on_record(void *ctx, const struct record *r)
{
	struct missing_names *t = ctx;
	const bool deletes = r->flags & RECORD_TOMBSTONE;
	struct rev stored;
	uint64_t ino;

	pthread_mutex_lock(&t->lock);
	t->changing = true;
	if (t->count > 0 && r->key.size > 0) {
		if (mvcc_locate(t->fs->mvcc, r->key, &ino, &stored) != 0)
			missing_expire_key(t, r->key);
		else if (deletes || ino != r->ino)
			writer_raw(&t->leaving, &ino, sizeof(ino));
	}
	pthread_mutex_unlock(&t->lock);
}

/* Expires the names in the directories of t->leaving, or all names. */
static void missing_expire_dirs(struct missing_names *t, bool all)
{
	const size_t size = sizeof(uint64_t), count = t->leaving.size / size;

	if (count > 0)
		qsort(t->leaving.data, count, size, compare_u64);
	for (size_t i = 0; (all || count > 0) && i < SLOTS; i++)
		if (t->slots[i] &&
		    (all || bsearch(&t->slots[i]->dir, t->leaving.data, count, size, compare_u64)))
			missing_expire(t, &t->slots[i]);
	writer_free(&t->leaving);
}

/* Waits until the queued names are expired, or have timed out. Caching then pauses for a multiple
 * of the wait, so that slow expiries can't stall the mirror. The caller holds t->lock. */
static void missing_await(struct missing_names *t)
{
	const struct timespec until = attr_time(t->timed_out_ns);
	const int64_t began_ns = clock_mono_ns();
	int64_t now_ns = began_ns;

	if (t->queue)
		pthread_cond_signal(&t->more);
	for (; (t->expiring > 0 || t->failed) && now_ns < t->timed_out_ns; now_ns = clock_mono_ns())
		pthread_cond_clockwait(&t->done, &t->lock, CLOCK_MONOTONIC, &until);
	t->paused_until_ns = MAX(t->paused_until_ns, now_ns) + PAUSE_FACTOR * (now_ns - began_ns);
}

/* Delays a change on the mirror until the negative dentries that it affects are gone. */
static void missing_before_change(void *ctx, enum mirror_change change)
{
	struct missing_names *t = ctx;

	pthread_mutex_lock(&t->lock);
	t->changing = true;
	missing_expire_dirs(t, change == MIRROR_JUMP);
	missing_await(t);
	pthread_mutex_unlock(&t->lock);
}

static void missing_after_change(void *ctx)
{
	struct missing_names *t = ctx;

	pthread_mutex_lock(&t->lock);
	t->changing = false;
	pthread_mutex_unlock(&t->lock);
}

/* --- The thread --- */

static void *missing_names_main(void *arg)
{
	struct missing_names *t = arg;

	pthread_mutex_lock(&t->lock);
	while (t->queue || !t->ending) {
		struct missing_name *n = t->queue;
		if (!n) {
			pthread_cond_wait(&t->more, &t->lock);
			continue;
		}
		t->queue = n->next;
		pthread_mutex_unlock(&t->lock);
		const int error =
			connection_expire_entry(t->fs, n->node_id, n->name, DENTRY_EXPIRE);
		free(n);
		pthread_mutex_lock(&t->lock);
		t->failed |= error && error != -ENOENT; /* ENOENT: the kernel had no such dentry. */
		if (--t->expiring == 0)
			pthread_cond_signal(&t->done);
	}
	pthread_mutex_unlock(&t->lock);
	return NULL;
}

bool fs_caches_missing_names(bool linearizable, bool inotify)
{
	/* A negative dentry would keep fs/inotify from raising the event of a deletion. */
	return !linearizable && !inotify;
}

static void missing_names_free(struct missing_names *t)
{
	for (size_t i = 0; i < SLOTS; i++)
		free(t->slots[i]);
	pthread_cond_destroy(&t->done);
	pthread_cond_destroy(&t->more);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

void missing_names_start(struct fs *fs)
{
	if (!store_mirror(fs->store) ||
	    !fs_caches_missing_names(fs->config.linearizable, fs->config.inotify))
		return;
	struct missing_names *t = xcalloc(1, sizeof(*t));
	t->fs = fs;
	t->observer = (struct mirror_observer){t, missing_on_record, missing_before_change,
					       missing_after_change};
	pthread_mutex_init(&t->lock, NULL);
	pthread_cond_init(&t->more, NULL);
	pthread_cond_init(&t->done, NULL);
	const int error = thread_start(&t->thread, "missing-names", missing_names_main, t);
	if (error) {
		log_warn("missing names are not cached: cannot start a thread: %s",
			 strerror(-error));
		missing_names_free(t);
		return;
	}
	mirror_observe(store_mirror(fs->store), &t->observer);
	fs->cache->missing_names = t;
}

void missing_names_end(struct fs *fs)
{
	struct missing_names *t = fs->cache->missing_names;

	if (!t)
		return;
	mirror_stop(store_mirror(fs->store));
	pthread_mutex_lock(&t->lock);
	t->ending = true;
	pthread_cond_signal(&t->more);
	pthread_mutex_unlock(&t->lock);
	pthread_join(t->thread, NULL);
	missing_names_free(t);
	fs->cache->missing_names = NULL;
}
