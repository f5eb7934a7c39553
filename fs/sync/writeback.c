/* writeback.c: sends a file's pending changes to the cluster as one command, and handles the
 * result.
 *
 * README.md draws the states: clean, dirty, in flight, detached, failed and needs retry. */
#include "fs/sync/writeback.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/sync/held_save.h"
#include "fs/sync/idle_timer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

void writeback_mark_dirty(struct fs *fs, struct inode *n)
{
	n->writeback.written_ns = clock_mono_ns();
	n->writeback.failed = false;
	n->held.changed = true;
	KEEP(fs, file_written, fs, n);
	if (n->writeback.marked || !file_pending(&n->file))
		return;
	n->writeback.marked = true;
	bool first = inode_mark_changed(&fs->inodes, n);
	if ((first && fs->config.publish_idle_ns) || n->creation.reservation)
		idle_timer_arm(fs);
}

bool writeback_has_failed(const struct inode *n)
{
	return n->writeback.failed && !n->writeback.failed_in_child;
}

bool writeback_is_refused(const struct inode *n)
{
	bool refused = false;

	/* Pending attributes, and the changes of a released handle, can be anybody's. */
	if (n->file.attr.mask || n->writeback.unreported || write_buffer_empty(&n->file.written))
		return false;
	for (const struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		if (!handle_has_changes(h))
			continue;
		if (!h->refused)
			return false;
		refused = true;
	}
	return refused;
}

void writeback_note_emptied(struct inode *n, bool appends)
{
	if (!appends && !n->writeback.emptied_ns)
		n->writeback.emptied_ns = clock_mono_ns();
}

bool writeback_is_replacing(const struct inode *n)
{
	return n->writeback.emptied_ns &&
	       (n->file.written.truncate_to == 0 || n->file.sent.truncate_to == 0);
}

bool writeback_note_user(struct inode *n, uint32_t uid)
{
	pthread_mutex_lock(&n->file.lock);
	bool first = !n->creation.shared && uid != 0 && uid != n->file.st.st_uid,
	     late = first && n->writeback.in_flight;
	n->creation.shared = n->creation.shared || (first && !late);
	pthread_mutex_unlock(&n->file.lock);
	return !late;
}

/* Moves a file without pending changes to the clean state. The caller holds n->file.lock. */
static void mark_clean(struct fs *fs, struct inode *n)
{
	KEEP(fs, file_changed, fs, n);
	if (file_pending(&n->file))
		return;
	n->writeback.emptied_ns = 0;
	if (!n->writeback.in_flight)
		held_save_end(fs, n, false);
	/* The next writer may hold no file lock, so the file's next writeback must not depend on
	 * the lease of an earlier lock. */
	n->writeback.lease = 0;
	n->writeback.unreported &= n->writeback.in_flight;
	if (!n->writeback.marked)
		return;
	n->writeback.marked = false;
	inode_clear_changed(&fs->inodes, n);
}

static void send_reserve(struct fs *fs, uint64_t reservation, uint8_t flags)
{
	struct request *rq = request_new(fs, NULL);
	struct command c = request_command(rq, COMMAND_RESERVE);

	ASSERT(reservation != 0);
	c.reserve.id = reservation;
	c.reserve.flags = flags;
	request_submit(rq, &c, request_reply);
}

void writeback_release_name(struct fs *fs, uint64_t reservation)
{
	send_reserve(fs, reservation, 0);
}

void writeback_renew_name(struct fs *fs, uint64_t reservation)
{
	send_reserve(fs, reservation, RESERVE_RENEWS);
}

uint64_t writeback_unlink(struct fs *fs, struct inode *n)
{
	uint64_t reservation = n->creation.reservation;

	n->file.unlinked = true;
	n->file.st.st_nlink = 0;
	n->creation.reservation = 0;
	inode_remove(&fs->inodes, n);
	mark_clean(fs, n);
	return reservation;
}

void writeback_discard(struct fs *fs, struct inode *n, const struct handle *told)
{
	struct file *f = &n->file;
	bool shared = handle_others_write(n, told);

	if (!(n->writeback.in_flight || file_pending(f)))
		return;
	if (shared && !(told && told->refused && writeback_is_refused(n)))
		return;
	if (f->attr.mask & SET_PERMISSIONS)
		permission_forget(fs, n);
	/* Although the pending changes are discarded, a copy that the cluster already stores (a
	 * held save) is committed, because close(2) has reported success for it. The copy is
	 * dropped only if a later call has failed. */
	if (!n->writeback.in_flight)
		held_save_end(fs, n, !told && held_save_is_current(n));
	n->held.changed = true;
	file_discard(f);
	/* A writeback in flight cannot be cancelled, so its changes may still be committed. */
	if (n->writeback.in_flight) {
		n->writeback.abandoned = !n->writeback.unreported;
		page_inval(fs, n);
		return;
	}
	n->writeback.needs_retry = false;
	if (!f->version && !f->unlinked && !shared) {
		uint64_t reservation = writeback_unlink(fs, n);
		if (reservation)
			writeback_release_name(fs, reservation);
	}
	mark_clean(fs, n);
	page_inval(fs, n);
}

/* Frees the write buffer of a file that is deleted and no longer open. The caller holds
 * n->file.lock. */
static void writeback_discard_deleted(struct fs *fs, struct inode *n)
{
	if (!n->file.unlinked || n->open.handles || !file_discard_deleted(&n->file))
		return;
	/* The discarded changes may include a chown that the kernel has cached. So the kernel's
	 * cached permissions count as unknown. */
	permission_forget(fs, n);
	page_inval(fs, n);
}

void writeback_file_closed(struct fs *fs, struct inode *n)
{
	if (!n->open.executors && n->file.changed_while_run) {
		n->file.changed_while_run = false;
		page_inval(fs, n);
	}
	/* The kernel may keep the inode of a deleted file for a long time, so its buffer is freed
	 * now. */
	writeback_discard_deleted(fs, n);
}

/* Returns whether the wait ended without an answer from the cluster, so that the outcome is
 * unknown. */
static bool is_unanswered(int error)
{
	return error == -ETIMEDOUT || error == -EINTR || error == -ESHUTDOWN;
}

static void restore_pending(struct inode *n, void (*thaw)(struct file *f))
{
	ASSERT(!n->writeback.in_flight);
	thaw(&n->file);
	/* The changes of the unfinished writeback are pending again. If they were made under a file
	 * lock, their next writeback must also fail once that lock's lease has ended. */
	if (n->writeback.sent_lease)
		n->writeback.lease = n->writeback.sent_lease;
}

/* Handles a failed writeback. `decided` is true if the command may have taken effect. Its changes
 * are then not sent again, because that could undo other machines' later changes. */
static void settle_failed(struct fs *fs, struct inode *n, int error, bool decided)
{
	struct file *f = &n->file;

	/* The kernel may have cached attributes that the file will now never have. */
	if (f->sent_attr.mask & SET_PERMISSIONS) {
		permission_forget(fs, n);
		page_inval_attr(fs, n);
	}
	if (error == -ESTALE) {
		f->unlinked = true;
		f->st.st_nlink = 0;
	} else if (!f->version && (error == -EEXIST || error == -EACCES)) {
		/* Another file has taken the name, or the creator has lost the right to it. The new
		 * file is unlinked, so that no retry can take the name. */
		uint64_t reservation = writeback_unlink(fs, n);
		if (reservation)
			writeback_release_name(fs, reservation);
		log_warn("a new file of user %u is dropped: another machine has %s", f->st.st_uid,
			 error == -EEXIST ? "taken its name" : "closed the name to this user");
		n->writeback.lost = error;
		page_inval_attr(fs, n);
	} else {
		n->writeback.failed = !n->writeback.needs_retry;
		bool expired = error == -ECANCELED && n->writeback.abandoned && f->version;
		if (expired || (decided && (f->version || f->sent.tail.size))) {
			write_buffer_done(&f->sent);
			f->sent_attr = (struct attr_change){0};
			n->writeback.sent_lease = 0;
			n->writeback.lost = expired ? n->writeback.lost : error;
			page_inval(fs, n);
		}
	}
	restore_pending(n, file_thaw);
	/* The file may have been deleted and closed during the writeback. */
	writeback_discard_deleted(fs, n);
}

/* Switches the inode to the committed version, which may include changes of other machines. Returns
 * -ESTALE if that version is already gone. */
static int settle_committed(struct fs *fs, struct inode *n, const struct command_result *result)
{
	struct file *f = &n->file;
	struct record r = {0};
	bool made = !f->version, other = result->attr.version > 1 || result->attr.ino != n->ino;
	bool merged = result->merged || (made && other);

	ASSERT(n->writeback.published < n->writeback.generation);
	n->writeback.published = n->writeback.generation;
	n->writeback.needs_retry = false;
	if (made) {
		inode_set_ino(&fs->inodes, n, result->attr.ino);
		inode_remove(&fs->inodes, n);
		n->creation.reservation = 0;
		free(n->creation.creator);
		n->creation.creator = NULL;
	}
	if (n->open.handles && mvcc_get_stored(fs->mvcc, result->attr.stored, &r) != 0) {
		f->unlinked = true;
		return -ESTALE;
	}
	f->loaded = n->open.handles;
	if (!f->loaded)
		r = result->attr;
	if (merged) {
		inode_set_apart(n, &r);
		permission_forget(fs, n);
	}
	if (merged && f->loaded)
		permission_shown(fs, n, &r);
	else if (!merged && (f->sent_attr.mask & SET_PERMISSIONS || r.mode != f->st.st_mode))
		permission_set_here(fs, n, &r);
	else if (!merged && made && f->loaded)
		permission_shown(fs, n, &r);
	if (merged && f->loaded)
		mapping_save_bases(fs, n, &r, fence_exists(fs, n->ino));
	/* An open with O_TRUNC does not wait for the commit of a held save. That commit can report
	 * a later save of another machine, which has another mtime. */
	f->cut_overtaken = merged && r.mtime_ns != f->sent_written_ns;
	n->open.merged = n->open.merged || merged;
	file_writeback_done(f, &r);
	if (merged)
		page_inval(fs, n);
	return 0;
}

/* Completes a request that has waited for a writeback. If the caller gets a timeout, its changes
 * must not commit much later. So the command expires, and the timer does not retry it. The
 * exception is a command with changes of a program that has already closed the file, and so cannot
 * get an error. A signal ends only the caller's wait, and has no effect on the changes. */
static void complete_waiter(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	if (is_unanswered(error) && error != -EINTR && rq->req && !rq->only_waits && !rq->quiet) {
		pthread_mutex_lock(&n->file.lock);
		if (rq->handle)
			rq->handle->timed_out = error == -ETIMEDOUT;
		if (!n->writeback.unreported) {
			n->writeback.needs_retry = false;
			n->writeback.failed = true;
			n->writeback.failed_in_child = rq->in_child;
			if (n->writeback.detached)
				store_expire(rq->fs->store, &n->writeback.detached->op,
					     rq->arrived_ns);
		}
		pthread_mutex_unlock(&n->file.lock);
	}
	request_resume(rq, error);
}

/* Resumes the requests that were queued behind a writeback. After a timeout or shutdown they all
 * fail too, or each would wait for timeout= again. */
static void resume_waiters(struct request *waiting, int error)
{
	bool fail = error == -ESHUTDOWN || error == -ETIMEDOUT;

	while (waiting) {
		struct request *next = waiting->queued;
		waiting->queued = NULL;
		if (fail || (waiting->only_waits && !error))
			complete_waiter(waiting, error);
		else if (waiting->only_waits)
			/* An earlier request in this list may have started a new writeback. */
			writeback_await(waiting, request_pop(waiting));
		else
			writeback_start_if(waiting, waiting->may_write_back, request_pop(waiting));
		waiting = next;
	}
}

/* Writes the current path of a new file, and the inode number of its directory. Returns the length,
 * or -ESTALE if the directory was removed. */
static int new_file_key(struct fs *fs, struct inode *n, char key[INODE_KEY_SIZE], uint64_t *dir)
{
	struct inode_place place;

	inode_place(&fs->inodes, n, &place);
	*dir = place.dir;
	return place.dir ? mvcc_key_in(fs->mvcc, place.dir, place.name, key, NULL) : -ENOENT;
}

/* Creates the background request that takes over a writeback if its caller stops waiting. It keeps
 * a reference to the inode until the outcome is known. */
static struct request *detached_request_new(struct request *rq)
{
	struct request *detached = request_new(rq->fs, NULL);

	detached->inode = detached->held = rq->inode;
	detached->uid = rq->uid;
	detached->gid = rq->gid;
	request_push(detached, request_reply);
	inode_hold(&rq->fs->inodes, rq->inode);
	return detached;
}

/* Fails the caller after a timeout or signal. The writeback stays in flight, and a background
 * request waits for its outcome. */
static void detach_writeback(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct request *waiting = NULL;

	pthread_mutex_lock(&n->file.lock);
	ASSERT(rq != n->writeback.detached);
	if (n->writeback.in_flight && n->writeback.generation == rq->generation) {
		if (error != -EINTR && !n->writeback.needs_retry && !rq->only_waits)
			n->writeback.failed = true;
		waiting = n->writeback.waiting;
		n->writeback.waiting = NULL;
	}
	pthread_mutex_unlock(&n->file.lock);
	complete_waiter(rq, error);
	resume_waiters(waiting, error);
}

static void send_writeback(struct request *rq);

/* Reads the supplementary groups of a new file's creator, which the state machine needs for its
 * permission check. Returns whether they have just become known. If the creator has exited, the
 * groups can come from the calling process, if that runs as the same user. */
static bool learn_groups(const struct request *rq, struct inode *n)
{
	if (!n->creation.creator || n->creation.creator->complete)
		return false;
	caller_complete(n->creation.creator, n->creation.creator_thread);
	caller_complete(n->creation.creator, rq->pid);
	return n->creation.creator->complete;
}

/* Returns whether a write command that the state machine has rejected should be rebuilt and sent
 * again at once. */
static bool is_retried(struct request *rq, int error, bool held)
{
	struct inode *n = rq->inode;

	/* The cluster has reached its limit of held saves (changes stored but not visible yet). So
	 * the retry commits the changes directly. */
	if (held && error == -EBUSY)
		rq->holds = false;
	if (error == -ERANGE || (held && error == -EBUSY))
		return true;
	return error == -EAGAIN && learn_groups(rq, n);
}

/* Handles a held save that the cluster has stored, but does not show yet. Returns whether a
 * writeback must commit it now, because its close(2) timed out and RELEASE has arrived since. */
static bool settle_held(struct fs *fs, struct inode *n, uint64_t revision)
{
	bool released = n->held.number && !n->held.by;

	n->held.revision = revision;
	if (!released || !n->writeback.abandoned)
		return released;
	/* The cluster is told to commit the copy of the changes that it stored at close(2). Sending
	 * the changes again could overwrite a later save of the file. */
	held_save_end(fs, n, true);
	writeback_discard(fs, n, NULL);
	return false;
}

/* Returns the error that the callers get for an outcome of the state machine. */
static int error_for_callers(const struct inode *n, int error)
{
	if (error != -ESTALE || n->file.version)
		return error == -EAGAIN ? -EACCES : error;
	log_warn("a new file of user %u is dropped: another machine has removed its directory; "
		 "write the file again",
		 n->file.st.st_uid);
	return -ENOENT;
}

/* Handles the outcome of a writeback or of a held save (held_save.h): retries it, or updates the
 * inode and resumes the waiting requests. */
static void settle_writeback(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	/* A signal has ended the caller's wait before the command was sent. */
	bool interrupted = error == -EINTR && rq->req;

	pthread_mutex_lock(&n->file.lock);
	struct request *spare = n->writeback.detached == rq ? NULL : n->writeback.detached;
	n->writeback.in_flight = false;
	n->writeback.detached = NULL;
	bool held = n->held.flags & WRITE_HOLD;
	struct request *next = n->held.next;
	held_save_settle(fs, n, error);
	if (is_retried(rq, error, held)) {
		restore_pending(n, held || error == -ERANGE ? file_thaw_held : file_thaw);
		send_writeback(rq);
		if (spare)
			request_end(spare);
		return;
	}
	error = error_for_callers(n, error);
	if (held && error)
		n->writeback.generation++;
	else if (held)
		restore_pending(n, file_thaw_held);
	else if (!error)
		error = settle_committed(fs, n, &rq->op.result);
	if (interrupted)
		restore_pending(n, file_thaw);
	else if (error)
		settle_failed(fs, n, error, rq->op.decided);
	struct request *waiting = n->writeback.waiting;
	n->writeback.waiting = NULL;
	/* `left` is true if the programs that wrote the changes have already got a timeout, and may
	 * have closed the file. */
	bool left = !spare || (rq->joined && rq->only_waits);
	if (error && left && !waiting && !n->writeback.needs_retry && error != -ESHUTDOWN)
		writeback_discard(fs, n, NULL);
	mark_clean(fs, n);
	if (next && !error && !n->version.apart && file_pending(&n->file))
		held_save_adopt_next(fs, n, next);
	bool released = held && !error && settle_held(fs, n, rq->op.result.revision);
	pthread_mutex_unlock(&n->file.lock);
	if (released || interrupted)
		writeback_background(fs, n);
	if (rq->joined) {
		rq->queued = waiting;
		waiting = rq;
	} else {
		/* The inode may be freed after this reply, but only if no other request waits for
		 * the writeback. Waiting requests keep the inode alive. */
		complete_waiter(rq, error == -ESTALE ? 0 : error);
	}
	resume_waiters(waiting, error);
	if (spare)
		request_end(spare);
}

static void writeback_command_done(struct request *rq, int error)
{
	ASSERT(rq->op.inherited || rq->inode->writeback.in_flight);
	if (rq->op.inherited)
		detach_writeback(rq, error);
	else
		settle_writeback(rq, error);
}

/* Adds the creator of a new file to the command. The state machine checks that user's right to the
 * directory again if another machine has changed the directory. The caller holds n->file.lock. */
static void fill_creator(struct request *rq, struct command *c)
{
	struct inode *n = rq->inode, *dir = inode_parent(&rq->fs->inodes, n);
	struct rights *rights = &c->checks.rights;

	c->write.shared = n->creation.shared;
	if (n->creation.creator && dir) {
		const struct permissions now = permission_cached(rq->fs, dir, n->creation.made_ns);
		rights->caller = *n->creation.creator;
		rights->cached[rights->cached_count++] = n->creation.made_in;
		if (now.ino && !permissions_equal(&now, &n->creation.made_in))
			rights->cached[rights->cached_count++] = now;
	}
	inode_put(&rq->fs->inodes, dir);
}

/* Adds the user who made an uncommitted chmod, chown or utimes to the write command, for the state
 * machine's permission check. That user's groups were checked at the time of the call. */
static void fill_setter(const struct attr_change *a, struct rights *rights)
{
	rights->caller.uid = a->setter;
	rights->cached[0] = a->cached;
	rights->cached_count = a->cached.ino != 0;
}

/* Builds the write command from the file's write buffer `sent`, which holds the changes of this
 * writeback. They belong to this request until the command completes. The caller holds
 * n->file.lock. */
static int fill_write_command(struct request *rq, struct command *c, char key[INODE_KEY_SIZE])
{
	struct inode *n = rq->inode;

	if (n->file.version) {
		c->ino = n->ino;
		fill_setter(&n->file.sent_attr, &c->checks.rights);
	} else {
		int size = new_file_key(rq->fs, n, key, &c->dir_ino);
		if (size < 0)
			return size;
		c->key = (struct span){key, (size_t)size};
		c->write.flags = WRITE_CREATE | WRITE_NUMBERED;
		c->ino = n->ino;
		c->reserve.id = n->creation.reservation;
		if (c->reserve.id && !(n->creation.flags & O_EXCL))
			c->write.flags |= WRITE_MERGES;
		fill_creator(rq, c);
	}
	if (n->writeback.sent_lease) {
		c->write.flags |= WRITE_FENCED;
		c->lease.id = n->writeback.sent_lease;
	}
	c->author.login_uid = n->file.login_uid;
	file_command(&n->file, c);
	held_save_fill(n, c);
	return 0;
}

/* Takes a file's uncommitted changes out of its write buffer, and submits them as one write
 * command. The caller holds n->file.lock, and this function releases it. */
static void send_writeback(struct request *rq)
{
	struct inode *n = rq->inode;
	struct request *detached = detached_request_new(rq);
	struct command c = request_command(rq, COMMAND_WRITE);
	char key[INODE_KEY_SIZE];
	bool holds = rq->holds && held_save_is_possible(n, rq->handle);

	ASSERT(!n->writeback.in_flight);
	ASSERT(!n->writeback.detached);
	ASSERT(write_buffer_empty(&n->file.sent));
	ASSERT(n->file.sent_attr.mask == 0);
	held_save_prepare(rq->fs, n, holds ? rq->handle : NULL);
	n->writeback.emptied_ns = holds ? n->writeback.emptied_ns : 0;
	n->writeback.in_flight = true;
	n->writeback.detached = detached;
	n->writeback.abandoned = n->writeback.failed_in_child = false;
	rq->generation = n->writeback.generation += !holds;
	n->writeback.sent_lease = n->writeback.lease;
	n->writeback.lease = 0;
	file_freeze(&n->file);
	int error = n->held.flags & WRITE_AS_HELD ? 0 : file_admit_sent(&n->file, rq->fs->store);
	if (!error)
		error = fill_write_command(rq, &c, key);
	pthread_mutex_unlock(&n->file.lock);
	if (error)
		settle_writeback(rq, error);
	else
		request_submit_detachable(rq, detached, &c, writeback_command_done);
	free((struct command_range *)c.write.ranges);
}

/* Queues `rq` behind the writeback in flight. If that writeback's own caller has stopped waiting,
 * `rq` waits for the command directly, so that the timeout of `rq` applies. The caller holds
 * n->file.lock. */
static void queue_behind_writeback(struct request *rq, bool only_waits)
{
	struct inode *n = rq->inode;

	ASSERT(n->writeback.detached);
	ASSERT(!rq->queued);
	store_hurry(rq->fs->store);
	rq->only_waits = only_waits;
	rq->generation = n->writeback.generation;
	rq->joined = true;
	if (request_join(rq, n->writeback.detached, writeback_command_done))
		return;
	rq->joined = false;
	rq->queued = n->writeback.waiting;
	n->writeback.waiting = rq;
}

void writeback_await(struct request *rq, request_step *next)
{
	struct inode *n = rq->inode;

	request_push(rq, next);
	pthread_mutex_lock(&n->file.lock);
	bool waits = n->writeback.in_flight;
	if (waits)
		queue_behind_writeback(rq, true);
	pthread_mutex_unlock(&n->file.lock);
	if (!waits)
		request_resume(rq, 0);
}

void writeback_start_if(struct request *rq, writeback_condition *condition, request_step *after)
{
	struct inode *n = rq->inode;

	ASSERT(n->kind == INODE_FILE);
	request_push(rq, after);
	rq->may_write_back = condition;
	pthread_mutex_lock(&n->file.lock);
	rq->only_waits = condition && !condition(rq);
	if (n->writeback.in_flight) {
		if (rq->holds)
			held_save_send_next(rq, writeback_command_done);
		queue_behind_writeback(rq, rq->only_waits);
		pthread_mutex_unlock(&n->file.lock);
		return;
	}
	ASSERT(!n->writeback.waiting);
	bool pending = !rq->only_waits && file_pending(&n->file);
	bool fenced = pending && n->writeback.lease &&
		      !lock_lease_is_current(rq->fs->lock_lease, n->writeback.lease);
	int error = fenced ? -EIO : 0;
	if (pending && !fenced &&
	    !(rq->holds && held_save_is_current(n) && n->held.by == rq->handle)) {
		rq->joined = false;
		send_writeback(rq);
		return;
	}
	n->writeback.failed = n->writeback.failed || fenced;
	mark_clean(rq->fs, n);
	pthread_mutex_unlock(&n->file.lock);
	request_resume(rq, error);
}

void writeback_start(struct request *rq, request_step *after)
{
	writeback_start_if(rq, NULL, after);
}

static bool handle_allows(const struct request *rq)
{
	return handle_may_write_back(rq->handle, rq->pid);
}

void writeback_by_handle(struct request *rq, request_step *after)
{
	writeback_start_if(rq, handle_allows, after);
}

/* Has the cluster judge the held save of a new file again if its directory has changed. Without a
 * majority the close still succeeds, because the save is stored. */
static void recheck_held(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	char key[INODE_KEY_SIZE];
	struct record dir = {0};
	uint64_t ino;

	pthread_mutex_lock(&n->file.lock);
	if (!error && !n->file.version && held_save_is_current(n) && !n->writeback.in_flight)
		n->held.changed = new_file_key(rq->fs, n, key, &ino) < 0 ||
				  file_newest_record(rq->fs->mvcc, ino, &dir) != 0 ||
				  dir.modified.main > n->held.revision;
	pthread_mutex_unlock(&n->file.lock);
	record_done(&dir);
	writeback_start_if(rq, rq->may_write_back, request_pop(rq));
}

void writeback_at_close(struct request *rq, writeback_condition *condition, request_step *after)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool held = !n->file.version && n->held.parts > 0 && held_save_is_current(n);
	pthread_mutex_unlock(&n->file.lock);
	rq->may_write_back = condition;
	request_push(rq, after);
	if (held)
		request_barrier(rq, recheck_held);
	else
		writeback_start_if(rq, condition, request_pop(rq));
}

static bool has_lost_its_name(const struct request *rq)
{
	char key[INODE_KEY_SIZE];
	struct rev stored;
	uint64_t ino;
	int size = rq->inode->file.version ? 0 : new_file_key(rq->fs, rq->inode, key, &ino);

	return size > 0 &&
	       mvcc_locate(rq->fs->mvcc, (struct span){key, (size_t)size}, &ino, &stored) == 0;
}

static void merge_before_truncation(struct request *rq, int error)
{
	if (error)
		request_resume(rq, error);
	else
		writeback_start_if(rq, has_lost_its_name, request_pop(rq));
}

void writeback_before_truncation(struct request *rq, request_step *after)
{
	request_push(rq, after);
	request_barrier(rq, merge_before_truncation);
}

/* Handles the failure of a background writeback. The timer retries it if the cluster did not
 * answer. Any other error would recur, so it is left for the close of a remaining writer to
 * report. */
static void background_writeback_failed(struct fs *fs, struct inode *n, int error)
{
	pthread_mutex_lock(&n->file.lock);
	bool again = is_unanswered(error) && (n->writeback.in_flight || file_pending(&n->file)),
	     known = n->writeback.needs_retry;
	if (again)
		n->writeback.written_ns = clock_mono_ns();
	else
		writeback_discard(fs, n, NULL);
	n->writeback.needs_retry = again;
	n->writeback.failed = n->writeback.failed && !again;
	if (!n->open.writers)
		n->writeback.lost = 0;
	pthread_mutex_unlock(&n->file.lock);
	if (again)
		idle_timer_arm(fs);
	if (!again || !known)
		log_error("what was written to inode %llu could not be published, and nobody waits "
			  "to hear it: error %d%s",
			  (unsigned long long)n->ino, -error, again ? "; it is tried again" : "");
}

static void background_writeback_done(struct request *rq, int error)
{
	if (error && !rq->only_waits)
		background_writeback_failed(rq->fs, rq->inode, error);
	rq->quiet = false;
	request_resume(rq, error);
}

void writeback_quietly(struct request *rq, writeback_condition *condition, request_step *then)
{
	rq->quiet = true;
	request_push(rq, then);
	writeback_start_if(rq, condition, background_writeback_done);
}

static void start_in_background(struct fs *fs, struct inode *n, bool deferred)
{
	struct request *rq = request_new(fs, NULL);

	rq->deferred = deferred;
	rq->inode = rq->held = n;
	inode_hold(&fs->inodes, n);
	writeback_quietly(rq, NULL, request_reply);
}

void writeback_background(struct fs *fs, struct inode *n)
{
	start_in_background(fs, n, false);
}

void writeback_deferred(struct fs *fs, struct inode *n)
{
	start_in_background(fs, n, true);
}

/* Gives up the changes of a file that is not written back before the daemon ends. The caller holds
 * n->file.lock. */
static void abandon_file(struct fs *fs, struct inode *n, bool connected)
{
	bool publishes = n->held.parts > 0 && (!connected || !n->held.by);

	if (file_pending(&n->file) && !(publishes && held_save_is_current(n)))
		log_warn(
			"the unpublished changes of inode %llu are dropped: it is still open; stop "
			"the programs that write before you stop tallyfs",
			(unsigned long long)n->ino);
	held_save_end(fs, n, publishes);
	if (n->creation.reservation && !publishes)
		writeback_release_name(fs, n->creation.reservation);
}

void writeback_stop(struct fs *fs, bool connected)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		bool closed = !n->open.writers && !n->writeback.failed;
		if (!closed && !n->writeback.in_flight)
			abandon_file(fs, n, connected);
		pthread_mutex_unlock(&n->file.lock);
		if (closed)
			writeback_background(fs, n);
		inode_put(&fs->inodes, n);
	}
	free(changed);
}
