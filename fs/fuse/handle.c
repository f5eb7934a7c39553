/* handle.c: creates and frees handles, one per open(2), and finds the process that owns one. Each
 * inode counts its handles by kind (n->open). KEEP records a change for a restarted daemon. */
#include "fs/fuse/handle.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "fs/fuse/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* handle_opened_by compares the caller with at most this many openers. */
#define OPENERS_MAX 256u

void *handle_of(struct fs *fs, const struct fuse_file_info *file)
{
	pthread_mutex_lock(&fs->fuse->handles.lock);
	void *object = node_ids_find(&fs->fuse->handles.ids, file->fh);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	return object;
}

struct handle *handle_new(struct fs *fs, struct inode *n, pid_t opener)
{
	struct handle *h = xcalloc(1, sizeof(*h));

	h->inode = n;
	h->opener = opener;
	inode_hold(&fs->inodes, n);
	pthread_mutex_lock(&fs->fuse->handles.lock);
	LIST_INSERT_HEAD(&fs->fuse->handles.all, h, link);
	h->id = node_ids_add(&fs->fuse->handles.ids, h);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	return h;
}

void handle_add_reader(struct fs *fs, struct handle *h)
{
	pthread_mutex_lock(&fs->fuse->handles.lock);
	LIST_INSERT_HEAD(&h->inode->virt.readers, h, readers);
	h->in_readers = true;
	pthread_mutex_unlock(&fs->fuse->handles.lock);
}

/* Returns the text size of the control file's newest handle by `thread`, else by `uid`, else 0. */
size_t handle_text_size(struct fs *fs, const struct inode *n, pid_t thread, uint32_t uid)
{
	const struct handle *h;
	size_t size = 0;

	pthread_mutex_lock(&fs->fuse->handles.lock);
	LIST_FOREACH(h, &n->virt.readers, readers)
	{
		const bool own = thread && h->opener == thread;
		if (own || (!size && h->uid == uid))
			size = h->text.size;
		if (own)
			break;
	}
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	return size;
}

/* Loads a file of an old revision. This fails if the revision was compacted since the LOOKUP. */
static int load_past(struct fs *fs, struct inode *n)
{
	struct record r = {0};
	int error =
		mvcc_get(fs->mvcc, (struct span){n->virt.key, n->virt.key_size}, n->virt.rev, &r);

	if (!error)
		file_keep_record(&n->file, &r);
	return error;
}

/* Adds a writer. The first one resets the flag that says other machines have changed the file. */
static void add_writing(struct inode *n, struct handle *h)
{
	h->opened_ns = clock_mono_ns();
	h->in_writing = true;
	n->open.merged = n->open.merged && !LIST_EMPTY(&n->open.writing);
	LIST_INSERT_HEAD(&n->open.writing, h, writing);
}

int handle_open(struct fs *fs, struct inode *n, pid_t opener, int flags, struct handle **out)
{
	ASSERT(n->kind == INODE_FILE || n->kind == INODE_PAST);
	pthread_mutex_lock(&n->file.lock);
	int error = n->kind == INODE_PAST ? load_past(fs, n) : file_load_record(&n->file, fs->mvcc);
	if (!error)
		n->open.handles++;
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		return error;
	struct handle *h = handle_new(fs, n, opener);
	pthread_mutex_lock(&n->file.lock);
	h->writes = (flags & O_ACCMODE) != O_RDONLY || flags & (O_CREAT | O_TRUNC);
	h->syncs = flags & O_DSYNC || fs->config.sync;
	h->kept.flags = flags;
	h->opened_as = inode_entry(n);
	h->executes = flags & OPEN_EXEC;
	h->writable = (flags & O_ACCMODE) == O_WRONLY || (flags & O_ACCMODE) == O_RDWR;
	h->mappable = (flags & O_ACCMODE) == O_RDWR;
	h->direct = flags & O_DIRECT && n->kind == INODE_FILE;
	n->open.direct_handles += h->direct;
	h->appends = flags & O_APPEND;
	if (h->writes)
		add_writing(n, h);
	n->open.writers += h->writes;
	n->open.executors += h->executes;
	pthread_mutex_unlock(&n->file.lock);
	*out = h;
	return 0;
}

/* Charges `uid` for the handle's memory. Over the limit, it closes the handle and fails. */
int handle_charge(struct fs *fs, struct handle *h, uint32_t uid)
{
	ASSERT(h->part.bytes == 0);
	h->uid = uid;
	if (budget_take(&fs->fuse->handles.budget, &h->part, uid, HANDLE_COST + h->text.capacity))
		return 0;
	handle_close(fs, h);
	return -ENFILE;
}

/* An open file keeps its version from being compacted. This chooses the user whose quota is charged
 * for that version. The caller holds n->file.lock. */
static void choose_charged_user(struct inode *n)
{
	const struct handle *user = LIST_FIRST(&n->open.of_users);

	file_hold_for(&n->file, user && !n->open.of_root ? user->uid : 0);
}

/* Counts the handle among the file's openers, one of whom is charged for the open version. */
void handle_hold(struct handle *h)
{
	struct inode *n = h->inode;

	pthread_mutex_lock(&n->file.lock);
	ASSERT(!h->holds);
	h->holds = true;
	if (h->uid)
		LIST_INSERT_HEAD(&n->open.of_users, h, of_users);
	else
		n->open.of_root++;
	choose_charged_user(n);
	pthread_mutex_unlock(&n->file.lock);
}

/* Removes a closing handle from its inode's record of which users have the file open. The caller
 * holds the inode's file.lock. */
static void remove_opener(struct handle *h)
{
	if (!h->holds)
		return;
	ASSERT(h->uid || h->inode->open.of_root > 0);
	if (h->uid)
		LIST_REMOVE(h, of_users);
	else
		h->inode->open.of_root--;
	/* Another user who has the file open is now charged for keeping its version from
	 * compaction. After the last handle, the version is released and needs no charge. */
	if (h->inode->open.handles > 1)
		choose_charged_user(h->inode);
}

void handle_close(struct fs *fs, struct handle *h)
{
	struct inode *n = h->inode;

	KEEP(fs, closed, fs, h->id);
	pthread_mutex_lock(&fs->fuse->handles.lock);
	LIST_REMOVE(h, link);
	if (h->in_readers)
		LIST_REMOVE(h, readers);
	node_ids_remove(&fs->fuse->handles.ids, h->id);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	if (n->kind == INODE_FILE || n->kind == INODE_PAST) {
		pthread_mutex_lock(&n->file.lock);
		ASSERT(h->lock_asks == 0);
		ASSERT(n->open.handles > 0);
		ASSERT(n->open.writers >= h->writes);
		ASSERT(n->open.executors >= h->executes);
		ASSERT(n->open.direct_handles >= h->direct);
		if (h->in_writing)
			LIST_REMOVE(h, writing);
		remove_opener(h);
		n->open.writers -= h->writes;
		n->open.executors -= h->executes;
		n->open.direct_handles -= h->direct;
		n->open.range_lockers -= h->locks_ranges;
		if (LIST_EMPTY(&n->open.writing))
			n->mapping.shared_memory = false;
		if (--n->open.handles == 0) {
			ASSERT(n->open.writers == 0);
			ASSERT(LIST_EMPTY(&n->open.writing));
			ASSERT(LIST_EMPTY(&n->open.of_users));
			ASSERT(n->open.of_root == 0);
			file_unload(&n->file);
		}
		if (fs->fuse->handles.file_closed)
			fs->fuse->handles.file_closed(fs, n);
		pthread_mutex_unlock(&n->file.lock);
	}
	budget_count(&fs->fuse->handles.budget, &h->part, h->part.uid, 0);
	if (h->stream)
		h->close_stream(h->stream);
	writer_free(&h->text);
	inode_put(&fs->inodes, n);
	free(h);
}

void handles_drop(struct fs *fs)
{
	while (!LIST_EMPTY(&fs->fuse->handles.all))
		handle_close(fs, LIST_FIRST(&fs->fuse->handles.all));
}

bool handle_same_process(pid_t thread, pid_t other)
{
	char name[64];

	if (thread == other)
		return true;
	/* A thread's task directory lists all threads of its process. */
	snprintf(name, sizeof(name), "/proc/%d/task/%d", (int)thread, (int)other);
	return access(name, F_OK) == 0;
}

/* Returns whether the process of `thread` has the file open for writing. Hold n->file.lock. */
bool handle_writes(const struct inode *n, pid_t thread, uint32_t uid)
{
	/* Comparing processes is slow, so remember the last opener that did not match. */
	pid_t other_opener = -1;

	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		/* All processes of another PID namespace have pid 0, so the uid must match too. */
		if (!h->writes || h->opener == other_opener || (thread == 0 && h->uid != uid))
			continue;
		if (handle_same_process(thread, h->opener))
			return true;
		other_opener = h->opener;
	}
	return false;
}

bool handle_opened_by(struct fs *fs, const struct inode *n, pid_t thread)
{
	pid_t openers[OPENERS_MAX];
	size_t count = 0;

	pthread_mutex_lock(&fs->fuse->handles.lock);
	for (const struct handle *h = LIST_FIRST(&fs->fuse->handles.all); h && count < OPENERS_MAX;
	     h = LIST_NEXT(h, link))
		if (h->inode == n && (count == 0 || openers[count - 1] != h->opener))
			openers[count++] = h->opener;
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	for (size_t i = 0; i < count; i++)
		if (handle_same_process(thread, openers[i]))
			return true;
	return count == OPENERS_MAX; /* With too many openers to compare, assume so. */
}

/* Returns whether changes through this handle, or through a mapping, are uncommitted. */
bool handle_has_changes(const struct handle *h)
{
	const struct inode *n = h->inode;

	return !writeback_is_committed(n, h->wrote) ||
	       (h->mappable && !writeback_is_committed(n, n->mapping.wrote));
}

/* Returns whether the handle seems closed (the first close sets may_end_empty) with all changes
 * committed, and only awaits RELEASE. */
static bool handle_is_finished(const struct handle *h)
{
	return h->may_end_empty && h->inode->file.version &&
	       writeback_is_committed(h->inode, h->wrote);
}

bool handle_others_write(const struct inode *n, const struct handle *but)
{
	const struct handle *h = n->open.writers ? LIST_FIRST(&n->open.writing) : NULL;

	while (h && !(h != but && h->writes && !handle_is_finished(h)))
		h = LIST_NEXT(h, writing);
	return h != NULL;
}

/* A read-only handle must not commit what another process is still writing. */
bool handle_may_write_back(const struct handle *h, pid_t thread)
{
	const struct inode *n = h->inode;

	return h->writes || !handle_others_write(n, NULL) ||
	       (thread > 0 && handle_writes(n, thread, h->uid));
}

bool handle_closed_by_opener(const struct handle *h, pid_t thread)
{
	return thread <= 0 || h->opener <= 0 || handle_same_process(thread, h->opener);
}

struct budget *handles_budget(struct fs *fs)
{
	return &fs->fuse->handles.budget;
}

void handles_each(struct fs *fs, void (*visit)(struct fs *fs, struct handle *h, const void *ctx),
		  const void *ctx)
{
	pthread_mutex_lock(&fs->fuse->handles.lock);
	for (struct handle *h = LIST_FIRST(&fs->fuse->handles.all); h; h = LIST_NEXT(h, link))
		visit(fs, h, ctx);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
}

uint64_t handle_id_add(struct fs *fs, void *open)
{
	pthread_mutex_lock(&fs->fuse->handles.lock);
	uint64_t id = node_ids_add(&fs->fuse->handles.ids, open);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
	return id;
}

void handle_id_remove(struct fs *fs, uint64_t id)
{
	pthread_mutex_lock(&fs->fuse->handles.lock);
	node_ids_remove(&fs->fuse->handles.ids, id);
	pthread_mutex_unlock(&fs->fuse->handles.lock);
}

struct handle *handles_first(struct fs *fs)
{
	return LIST_FIRST(&fs->fuse->handles.all);
}

void *handle_id_search(struct fs *fs, uint64_t id)
{
	return node_ids_search(&fs->fuse->handles.ids, id);
}

void handle_id_reserve(struct fs *fs, uint64_t id)
{
	node_ids_reserve(&fs->fuse->handles.ids, id);
}

int handle_admit(struct fs *fs, const struct handle *h, struct file *f, uint32_t uid, uint64_t size,
		 uint64_t bytes)
{
	if (h && h->resumes && size > STORE_SAVE_BYTES_MAX)
		return -EFBIG;
	return file_admit(f, fs->store, uid, size, bytes);
}
