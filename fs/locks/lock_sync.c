/* lock_sync.c: writes back and refreshes files around a lock or unlock, so that each holder sees
 * what the previous one wrote. A mount has one inode per version of a file in use, so each step is
 * an asynchronous loop over inodes. Neighbours are other files that a lock covers. */
#include "fs/locks/lock_sync.h"

#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/fuse/caller.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_request.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback.h"

#include <stdlib.h>

/* Continues the loop, with rq->inode set to each inode in turn. A visit that returns true has taken
 * the request, and calls this function again later. */
static void sync_continue(struct request *rq, int error)
{
	struct lock_sync *s = &rq->ask->sync;

	while (!error && s->visited < s->count) {
		rq->inode = s->inodes[s->visited++];
		if (s->visit(rq))
			return;
	}
	for (size_t i = 0; i < s->count; i++)
		inode_put(&rq->fs->inodes, s->inodes[i]);
	free(s->inodes);
	rq->inode = s->locked;
	s->next(rq, error);
}

static void sync_begin(struct request *rq, bool (*visit)(struct request *rq), request_step *next)
{
	struct lock_sync *s = &rq->ask->sync;

	*s = (struct lock_sync){.locked = rq->inode, .visit = visit, .next = next};
	s->count = inodes_of(&rq->fs->inodes, rq->inode->ino, &s->inodes);
	sync_continue(rq, 0);
}

/* Call this if rq->inode was changed while the file was locked. It starts a writeback if the lock
 * covers those changes, and returns whether it did. The locked inode is left to locks.c. */
static bool sync_commit(struct request *rq)
{
	if (!rq->ask->commits || rq->inode == rq->ask->sync.locked)
		return false;
	writeback_start(rq, sync_continue);
	return true;
}

/* Notes whether the kernel sent dirty pages while dropping them, and commits if needed. */
static void pages_flushed(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool dirty = n->mapping.writebacks != rq->ask->sync.writebacks;
	bool under_lock = dirty || writeback_is_under_lock(n);
	pthread_mutex_unlock(&n->file.lock);
	rq->ask->found_dirty = rq->ask->found_dirty || dirty;
	if (!under_lock || !sync_commit(rq))
		sync_continue(rq, error);
}

/* Makes the kernel drop the inode's pages. The kernel first sends a WRITE for each dirty page, and
 * waits for the reply. */
static bool visit_flush_pages(struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool possible = mapping_possible(n), under_lock = writeback_is_under_lock(n);
	rq->ask->sync.writebacks = n->mapping.writebacks;
	if (possible)
		page_inval(rq->fs, n);
	pthread_mutex_unlock(&n->file.lock);
	if (!possible)
		return under_lock && sync_commit(rq);
	page_inval_await(rq, n, pages_flushed);
	return true;
}

void lock_sync_write_back(struct request *rq, request_step *next)
{
	sync_begin(rq, visit_flush_pages, next);
}

/* After a failed writeback, leaves `own` and the other inodes under the lock to the idle timer. */
void lock_sync_leave(struct request *rq, const struct inode *own, int error)
{
	struct inode **found;
	size_t count = inodes_of(&rq->fs->inodes, rq->inode->ino, &found);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = found[i];
		pthread_mutex_lock(&n->file.lock);
		if (n == own || (rq->ask->commits && writeback_is_under_lock(n)))
			writeback_after_unlock(rq->fs, n, error);
		pthread_mutex_unlock(&n->file.lock);
		inode_put(&rq->fs->inodes, n);
	}
	free(found);
}

/* Returns whether the calling process has pending changes of rq->inode under a lock. An explicit
 * unlock counts only in-place writes in the lock's directory. An opener that has exited may be a
 * thread of the dying caller, so it counts. `stranger` caches an opener in another process. */
static bool has_own_fenced_changes(const struct request *rq)
{
	struct inode *n = rq->inode;
	const struct handle *h = LIST_FIRST(&n->open.writing);

	while (h && !(h->uid == rq->uid && handle_has_changes(h) && !h->refused))
		h = LIST_NEXT(h, writing);
	if (!h || (n->open.writers == 1 && h->opener == rq->ask->sync.stranger))
		return false;
	if (!rq->ask->closes &&
	    (h->appends || h->opened_as.dir != rq->ask->sync.dir || !writeback_is_stream(n)))
		return false;
	/* A job's fence covers the whole mount, but no save elsewhere may appear half done. */
	if (h->opened_as.dir != rq->ask->sync.dir && !writeback_is_stream(n))
		return false;
	if (!handle_writes(n, rq->pid, rq->uid) && caller_process(h->opener)) {
		rq->ask->sync.stranger = h->opener;
		return false;
	}
	fence_refresh(rq->fs, n);
	return writeback_lease(n) || writeback_sent_lease(n);
}

/* The neighbour's own close reports its error. */
static void sync_neighbour_done(struct request *rq, int error)
{
	(void)error;
	sync_continue(rq, 0);
}

static bool visit_neighbour(struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool commits = n != rq->ask->sync.locked && has_own_fenced_changes(rq);
	pthread_mutex_unlock(&n->file.lock);
	if (commits)
		writeback_quietly(rq, NULL, sync_neighbour_done);
	return commits;
}

static bool was_fenced(const struct inode *n)
{
	return writeback_fenced_by(n) != 0;
}

void lock_sync_neighbours(struct request *rq, uint64_t dir, request_step *next)
{
	struct lock_sync *s = &rq->ask->sync;

	*s = (struct lock_sync){.locked = rq->inode,
				.dir = dir,
				.stranger = -1,
				.visit = visit_neighbour,
				.next = next};
	s->count = inodes_changed_if(&rq->fs->inodes, was_fenced, &s->inodes);
	sync_continue(rq, 0);
}

/* Switches rq->inode to the file's newest version, after any writeback in flight. */
static void sync_advance(struct request *rq, int error)
{
	if (error)
		sync_continue(rq, error);
	else if (revalidate_refresh(rq->fs, rq->inode))
		page_inval_await(rq, rq->inode, sync_continue);
	else
		writeback_await(rq, sync_advance);
}

/* Refreshes another version of the locked file, but only if the caller may have mapped it. */
static bool visit_refresh(struct request *rq)
{
	struct inode *n = rq->inode;

	if (n == rq->ask->sync.locked)
		return false;
	pthread_mutex_lock(&n->file.lock);
	bool own = mapping_possible(n) && handle_writes(n, rq->pid, rq->uid);
	pthread_mutex_unlock(&n->file.lock);
	if (own)
		sync_advance(rq, 0);
	return own;
}

void lock_sync_refresh(struct request *rq, request_step *next)
{
	sync_begin(rq, visit_refresh, next);
}
