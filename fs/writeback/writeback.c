/* writeback.c: sends a file's pending changes to the cluster as one command, and "settles" the
 * result. The command either commits them, or only "holds" them: stores them hidden until the last
 * close (held_save.h). A file has one command in flight, whose changes are in the buffer `sent`. If
 * the caller stops waiting, a "detached" background request receives the outcome; the command is
 * "abandoned" once its writers have got an error and closed the file. file.version is 0 for a new
 * file. fs/inode/writeback_state.h has the states, and writeback_drop.c the rules for giving up. A
 * lease is that of a file lock. KEEP records a change for a restarted daemon. */
#include "fs/writeback/writeback_internal.h"

#include "base/assertion.h"
#include "fs/cache/mapping.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/writeback/writeback_unsaved.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

/* Renews or releases the reservation of a new file's name, without waiting for the result. */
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

/* Returns whether the cluster gave no answer, so that the command's outcome is unknown. */
static bool is_unanswered(int error)
{
	return error == -ETIMEDOUT || error == -EINTR || error == -ESHUTDOWN;
}

/* Makes the changes in `sent` pending again, after a command that did not commit them. */
static void restore_pending(struct inode *n, void (*thaw)(struct file *f))
{
	ASSERT(!writeback_in_flight(n));
	thaw(&n->file);
	/* Changes made under a file lock still depend on that lock's lease. */
	if (n->writeback.sent_lease)
		n->writeback.save.lease = n->writeback.sent_lease;
}

/* What is known of a command when its outcome arrives. */
struct flight {
	enum writeback_state state; /* The writeback had this state until then. */
	enum { FLIGHT_COMMITS, FLIGHT_HOLDS } purpose;
	/* The detached request if it was not needed, or NULL if it has received the outcome. */
	struct request *standby;
	struct request *next_save; /* The request of a held save that was sent ahead, or NULL. */
	enum verdict verdict;
};

/* Takes the file out of its sending state when `rq` gets the command's outcome, and returns what
 * the settle_ functions need to know about that command. */
static struct flight end_sending(struct request *rq, enum verdict verdict)
{
	struct inode *n = rq->inode;
	const struct flight flight = {
		.state = n->writeback.state,
		.purpose = held_save_is_storing(n) ? FLIGHT_HOLDS : FLIGHT_COMMITS,
		.standby = writeback_uses_request(n, rq) ? NULL : n->writeback.detached,
		.next_save = held_save_next(n),
		.verdict = verdict,
	};

	writeback_move(&rq->fs->inodes, n,
		       flight.state == WRITEBACK_SENDING         ? WRITEBACK_DIRTY
		       : flight.state == WRITEBACK_SENDING_RETRY ? WRITEBACK_RETRY
								 : WRITEBACK_FAILED);
	n->writeback.detached = NULL;
	return flight;
}

/* Makes the changes of a failed command pending again. A held save that is still current keeps its
 * chmod and chown, because close(2) has reported success for them. */
static void restore_failed(struct inode *n)
{
	restore_pending(n, held_save_is_current(n) ? file_thaw_held : file_thaw);
}

/* Moves the pending changes to `sent`. `detached` gets the outcome if no caller waits for it. */
void writeback_begin_sending(struct fs *fs, struct inode *n, struct request *detached)
{
	struct inode_writeback *w = &n->writeback;

	ASSERT(!w->detached);
	ASSERT(write_buffer_empty(&n->file.sent));
	ASSERT(n->file.sent_attr.mask == 0);
	if (w->state == WRITEBACK_CLEAN)
		writeback_move(&fs->inodes, n, WRITEBACK_DIRTY);
	writeback_move(&fs->inodes, n,
		       w->state == WRITEBACK_RETRY ? WRITEBACK_SENDING_RETRY : WRITEBACK_SENDING);
	w->detached = detached;
	detached->writeback_wait.generation = w->generation;
	w->sent_revision = mvcc_revision(fs->mvcc);
	w->sent_lease = w->save.lease;
	w->save.lease = 0;
	if (!held_save_is_storing(n))
		w->unsent_ns = 0;
	file_freeze(&n->file);
}

bool writeback_uses_request(const struct inode *n, const struct request *rq)
{
	return n->writeback.detached == rq;
}

/* Returns why the cluster rejected a command, for the log and the metrics. */
static enum loss_reason reason_of(const struct inode *n, int error)
{
	if (error == -EIO && n->writeback.sent_lease)
		return LOSS_LOCK;
	return error == -ENOENT && !n->file.version ? LOSS_NAME : LOSS_REFUSED;
}

/* Handles a failed command. Its changes become pending again, unless writeback_drop_sent drops
 * them. If the cluster did not answer, the requests that have waited decide on the next state. */
static void requeue_sent(struct request *rq, const struct flight *flight, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	struct file *f = &n->file;

	/* The kernel may have cached attributes that the file will now never have. */
	if (f->sent_attr.mask & SET_PERMISSIONS) {
		permission_forget(fs, n);
		page_inval_attr(fs, n);
	}
	if (error == -ESTALE) { /* The file was deleted meanwhile. */
		writeback_drop_removed(fs, n, f->sent.bytes);
		f->unlinked = true;
		f->st.st_nlink = 0;
	} else if (flight->verdict == VERDICT_UNKNOWN) {
		writeback_drop_unknown(fs, n);
	} else if (flight->verdict == VERDICT_REMOVED) {
		writeback_drop_new_file(fs, n, error, LOSS_DELETED);
	} else {
		if (!is_unanswered(error) && error != -ECANCELED)
			writeback_fail(fs, n, error, reason_of(n, error));
		writeback_drop_sent(fs, n, error, flight->state == WRITEBACK_ABANDONED);
	}
	restore_failed(n);
	writeback_drop_unlocked(fs, n);
	/* The file may have been deleted and closed during the writeback. */
	writeback_drop_deleted(fs, n);
}

/* Returns whether `sent` is the whole content of a file of `size` bytes, because its writer emptied
 * or overwrote the file. A rewrite with a failed write (SAVE_FILLS) is incomplete. */
static bool sent_is_complete(const struct inode *n, uint64_t size)
{
	const struct write_buffer *sent = &n->file.sent;
	enum save_kind kind = n->writeback.save.kind;

	if (sent->truncate_to == 0)
		return kind == SAVE_REWRITES;
	return kind != SAVE_FILLS && sent->count == 1 && sent->ranges[0].size == size;
}

/* A late part of a lost save, or a script's next step, can become a marked file's content. */
static void note_partial(struct fs *fs, const struct inode *n)
{
	const struct file *f = &n->file;
	struct loss_mark mark = losses_get(fs, n->ino);

	mark.is_partial = f->st.st_size ? f->sent.truncate_to == 0 : f->sent.bytes > 0;
	if (mark.ino && mark.bars == BARS_ALL && mark.is_partial)
		losses_mark(fs, mark);
}

/* Records that the changes in `sent` are committed. Unless a writer is still refilling the file,
 * later changes count as plain edits. Otherwise losing them would flag a log file as incomplete
 * (losses.h) merely because it was once truncated. */
static void note_committed(struct fs *fs, struct inode *n, uint64_t size)
{
	struct inode_writeback *w = &n->writeback;
	const struct handle *h = LIST_FIRST(&n->open.writing);

	w->committed = w->generation;
	w->held_since = 0;
	w->save.error = 0;
	if (w->committed >= w->early_copy_number)
		unsaved_remove_early(fs, n);
	writeback_end_replacing(fs, n, w->committed);
	if (w->state == WRITEBACK_RETRY)
		writeback_move(&fs->inodes, n, WRITEBACK_DIRTY);
	if (sent_is_complete(n, size))
		losses_unmark(fs, n->ino);
	else
		note_partial(fs, n);
	while (h && !h->fills)
		h = LIST_NEXT(h, writing);
	if (!h && !writeback_has_orphans(n) && n->file.written.truncate_to != 0)
		w->save.kind = SAVE_EDITS;
}

/* Switches the inode to the committed version. If that is `merged` with other machines' changes,
 * the kernel's caches are invalidated. Returns -ESTALE if that version is already gone. */
static int switch_to_committed(struct fs *fs, struct inode *n, const struct command_result *result)
{
	struct file *f = &n->file;
	struct record r = {0};
	bool was_new = !f->version,
	     joined_other_file = result->attr.version > 1 || result->attr.ino != n->ino;
	bool merged = result->merged || (was_new && joined_other_file);

	ASSERT(n->writeback.committed < n->writeback.generation);
	note_committed(fs, n, result->attr.size);
	if (was_new) { /* The file was new; from now on it is found by inode number, not by name. */
		losses_renumber(fs, n->ino, result->attr.ino);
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
		inode_unhash(n, &r);
		permission_forget(fs, n);
	}
	if (merged && f->loaded)
		permission_note_sent(fs, n, &r);
	else if (!merged && (f->sent_attr.mask & SET_PERMISSIONS || r.mode != f->st.st_mode))
		permission_set_here(fs, n, &r);
	else if (!merged && was_new && f->loaded)
		permission_note_sent(fs, n, &r);
	if (merged && f->loaded)
		mapping_save_bases(fs, n, &r,
				   fence_exists(fs, n->ino) ? LOCKED_HERE : UNLOCKED_HERE);
	/* An open with O_TRUNC does not wait for the commit of a held save. That commit can report
	 * a later save of another machine, which has another mtime. */
	f->cut_overtaken = merged && r.mtime_ns != f->sent_written_ns;
	n->open.merged = n->open.merged || merged;
	file_writeback_done(f, &r);
	if (merged)
		page_inval(fs, n);
	return 0;
}

/* Records that a program gets a timeout for its changes, and expires the command so that it can't
 * commit much later. The idle timer may resend them (writeback_is_sent_again). The command stays
 * valid if it has "orphans": changes whose writer has closed the file and can't get an error. */
static void note_timeout(struct request *rq, int error)
{
	struct inode *n = rq->inode;

	if (rq->handle) {
		rq->handle->timed_out = error == -ETIMEDOUT;
		KEEP(rq->fs, handle_changed, rq->fs, rq->handle);
	}
	if (writeback_has_orphans(n))
		return;
	/* No writer sees the error when a child closes an inherited descriptor at execve(2). */
	if (!rq->writeback_wait.in_child)
		writeback_fail(rq->fs, n, error == -ETIMEDOUT ? error : -ENOTCONN,
			       error == -ETIMEDOUT ? LOSS_TIMEOUT : LOSS_UNMOUNT);
	if (n->writeback.detached)
		store_expire(rq->fs->store, &n->writeback.detached->op, rq->arrived_ns);
	KEEP(rq->fs, file_changed, rq->fs, n);
}

/* Completes a request that has waited for a writeback. A signal ends only the caller's wait, and
 * has no effect on the changes. */
static void complete_waiter(struct request *rq, int error)
{
	if (is_unanswered(error) && error != -EINTR && rq->req && !rq->writeback_wait.only_waits &&
	    !rq->writeback_wait.quiet) {
		pthread_mutex_lock(&rq->inode->file.lock);
		note_timeout(rq, error);
		pthread_mutex_unlock(&rq->inode->file.lock);
	}
	request_resume(rq, error);
}

/* Returns whether the changes that a queued request was to commit were dropped because their lock
 * was lost. Without this check, it would find nothing pending and report success. */
static bool has_lost_its_changes(const struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool lost = !rq->writeback_wait.only_waits &&
		    rq->writeback_wait.lock_losses != n->writeback.lock_losses;
	pthread_mutex_unlock(&n->file.lock);
	return lost;
}

/* Resumes the requests that were queued behind a writeback. After a timeout or shutdown they all
 * fail too, or each would wait for timeout= again. */
static void resume_waiters(struct request *waiting, int error)
{
	bool fail = error == -ESHUTDOWN || error == -ETIMEDOUT;

	while (waiting) {
		struct request *next = waiting->queue.next;
		waiting->queue.next = NULL;
		if (fail || (waiting->writeback_wait.only_waits && !error))
			complete_waiter(waiting, error);
		else if (has_lost_its_changes(waiting))
			complete_waiter(waiting, -EIO);
		else if (waiting->writeback_wait.only_waits)
			/* An earlier request in this list may have started a new writeback. */
			writeback_await(waiting, request_pop(waiting));
		else
			writeback_start_if(waiting, waiting->writeback_wait.condition,
					   request_pop(waiting));
		waiting = next;
	}
}

/* Writes a new file's path, and its directory's inode number to *dir. Returns the length. */
int writeback_new_key(struct fs *fs, struct inode *n, char key[INODE_KEY_SIZE], uint64_t *dir)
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
	struct request *detached = request_for_inode(rq->fs, rq->inode);

	detached->uid = rq->uid;
	detached->gid = rq->gid;
	request_push(detached, request_reply);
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
	if (writeback_in_flight(n) && n->writeback.generation == rq->writeback_wait.generation) {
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

/* Returns whether a rejected command is rebuilt and resent immediately. That happens if the cluster
 * can't build on the held parts (-ERANGE), has no space for a held save (-EBUSY), or needs the
 * groups of the file's creator (-EAGAIN). */
static bool must_resend_now(struct request *rq, const struct flight *flight, int error)
{
	if (flight->state == WRITEBACK_ABANDONED)
		return false;
	return error == -ERANGE || (error == -EBUSY && flight->purpose == FLIGHT_HOLDS) ||
	       (error == -EAGAIN && learn_groups(rq, rq->inode));
}

/* Translates the final error of a command into the errno that programs get. */
static int error_for_programs(const struct inode *n, int error)
{
	if (error == -ESTALE && !n->file.version)
		return -ENOENT;                    /* A new file's directory was removed. */
	return error == -EAGAIN ? -EACCES : error; /* The creator's groups are unknown. */
}

/* Returns whether a request is left that can report a failure, or send the changes again. Otherwise
 * the writers have already got a timeout, and may have closed the file. */
static bool has_waiting_request(const struct request *rq, const struct flight *flight)
{
	for (const struct request *w = rq->inode->writeback.waiting; w; w = w->queue.next)
		if (!w->writeback_wait.only_waits)
			return true;
	return flight->standby && !(rq->writeback_wait.joined && rq->writeback_wait.only_waits);
}

/* Releases n->file.lock, and returns the requests that were queued behind the command. */
static struct request *unlock_and_take_waiters(struct inode *n)
{
	struct request *waiting = n->writeback.waiting;

	n->writeback.waiting = NULL;
	pthread_mutex_unlock(&n->file.lock);
	return waiting;
}

/* Resumes `rq` and then the queued requests. The inode may be freed with the last of them. */
static void resume_all(struct request *rq, struct request *waiting, int error)
{
	if (rq->writeback_wait.joined) {
		/* The command was another request's, so `rq` may have changes left to send. */
		rq->queue.next = waiting;
		waiting = rq;
	} else {
		complete_waiter(rq, error == -ESTALE ? 0 : error); /* Deleted: no error. */
	}
	resume_waiters(waiting, error);
}

/* Each settle_ function below is called with n->file.lock held, and releases it. */

/* Makes the changes pending again, and resends them for one of the reasons in must_resend_now. */
static void settle_retried(struct request *rq, const struct flight *flight, int error)
{
	/* The cluster has reached its limit of held saves, so the retry commits the changes. */
	if (error == -EBUSY)
		rq->writeback_wait.holds = false;
	restore_pending(rq->inode, flight->purpose == FLIGHT_HOLDS || error == -ERANGE
					   ? file_thaw_held
					   : file_thaw);
	send_writeback(rq);
}

/* Handles a failure: the changes become pending again, or are dropped if nobody will retry them. */
static void settle_failed(struct request *rq, const struct flight *flight, int error)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	/* A signal has ended the caller's wait before the command was sent. */
	bool interrupted = error == -EINTR && rq->req;

	/* A hold uses up a writeback number (`generation`) only if it fails. */
	if (flight->purpose == FLIGHT_HOLDS)
		n->writeback.generation++;
	if (interrupted)
		restore_failed(n);
	else
		requeue_sent(rq, flight, error);
	KEEP(fs, file_settled, fs, n, KEPT_FAILED);
	if (!has_waiting_request(rq, flight) && n->writeback.state != WRITEBACK_RETRY &&
	    error != -ESHUTDOWN)
		writeback_drop_unwanted(fs, n);
	/* Any current writer opened the file later and has got no error, so clear the failure. */
	if (flight->state == WRITEBACK_ABANDONED && n->open.writers)
		writeback_clear_failure(fs, n);
	writeback_update(fs, n);
	struct request *waiting = unlock_and_take_waiters(n);
	if (interrupted)
		writeback_background(fs, n);
	resume_all(rq, waiting, error);
}

/* Handles a successful hold, whose changes stay pending. If close(2) timed out and RELEASE has
 * arrived since, no later request would commit the save, so that is started here. */
static void settle_held(struct request *rq, const struct flight *flight)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;

	if (!n->writeback.held_since)
		n->writeback.held_since = rq->op.result.revision;
	restore_pending(n, file_thaw_held);
	KEEP(fs, file_settled, fs, n, KEPT_HELD);
	writeback_update(fs, n);
	/* The cluster is told to commit its own copy, which ends the save. Sending abandoned
	 * changes again could overwrite a later save of the file. */
	if (held_save_is_closed(n) && flight->state == WRITEBACK_ABANDONED)
		writeback_drop_copied(fs, n);
	bool needs_commit = held_save_is_closed(n);
	struct request *waiting = unlock_and_take_waiters(n);
	if (needs_commit)
		writeback_background(fs, n);
	resume_all(rq, waiting, 0);
}

/* Handles a commit. If the next save was already sent, it becomes the command in flight. */
static void settle_committed(struct request *rq, const struct flight *flight)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	int error = switch_to_committed(fs, n, &rq->op.result);

	if (error) {
		settle_failed(rq, flight, error);
		return;
	}
	KEEP(fs, file_settled, fs, n, KEPT_COMMITTED);
	/* What is pending now comes from a later writer, which has got no error. */
	if (flight->state == WRITEBACK_ABANDONED)
		writeback_clear_failure(fs, n);
	writeback_update(fs, n);
	if (flight->next_save && !n->version.unhashed && file_pending(&n->file))
		held_save_adopt_next(fs, n, flight->next_save);
	struct request *waiting = unlock_and_take_waiters(n);
	revalidate_committed(fs, n);
	resume_all(rq, waiting, 0);
}

/* Returns the attributes that the command in flight sets, and that `version` does not have. A
 * command that commits a held save unchanged has none that are new. A chmod or chown counts only
 * while its call `rq` still waits, because the file may have other content by now. An earlier one
 * was a part of the held save, or has failed. */
static struct attr_change attributes_left(const struct request *rq, const struct record *version)
{
	const struct inode *n = rq->inode;
	const struct attr_change stored = {.mask = UINT32_MAX,
					   .mode = version->mode & 07777,
					   .uid = version->uid,
					   .gid = version->gid,
					   .atime_ns = version->atime_ns,
					   .mtime_ns = version->mtime_ns};
	struct attr_change left = {0};

	if (!held_save_is_committing(n))
		left = n->file.sent_attr;
	left.mask &= ~(uint32_t)SET_PERMISSIONS | rq->writeback_wait.sets;
	attr_change_subtract(&left, &stored);
	return left;
}

/* Handles a command whose data is committed already, as `version`. Sending that data again would
 * undo what other machines have done since. So only the attributes `left` are sent. */
static void settle_found(struct request *rq, const struct flight *flight,
			 const struct record *version, struct attr_change left)
{
	struct fs *fs = rq->fs;
	struct inode *n = rq->inode;
	const bool sends_rest = left.mask && flight->state != WRITEBACK_ABANDONED;

	rq->op.result = writeback_result_of(version);
	rq->op.result.merged = true;
	held_save_settle_found(fs, n);
	if (flight->purpose == FLIGHT_HOLDS)
		n->writeback.generation++;
	int error = switch_to_committed(fs, n, &rq->op.result);
	if (error) {
		settle_failed(rq, flight, error);
		return;
	}
	if (sends_rest) {
		attr_change_merge(&left, &n->file.attr);
		n->file.attr = left;
		n->writeback.save.lease = n->writeback.sent_lease;
	}
	if (sends_rest && rq->writeback_wait.holds)
		rq->handle->wrote = writeback_next(n); /* The attributes are held for it. */
	KEEP(fs, file_settled, fs, n, KEPT_COMMITTED);
	writeback_clear_failure(fs, n);
	writeback_update(fs, n);
	if (sends_rest) {
		send_writeback(rq);
		return;
	}
	struct request *waiting = unlock_and_take_waiters(n);
	revalidate_inode(fs, n);
	resume_all(rq, waiting, 0);
}

/* Returns the error that the verdict implies, for a command whose result is `error`. */
static int error_of_verdict(enum verdict verdict, int error)
{
	switch (verdict) {
	case VERDICT_NOT_COMMITTED:
		return -ERANGE; /* The held parts are gone, so all data must be sent. */
	case VERDICT_REMOVED:
		return -ENOENT;
	case VERDICT_UNKNOWN:
		return -ETIMEDOUT;
	default:
		return error;
	}
}

/* Handles a command whose data was not found to be committed. */
static void settle_reported(struct request *rq, const struct flight *flight, int error)
{
	struct inode *n = rq->inode;

	if (flight->verdict == VERDICT_STILL_HELD)
		held_save_settle_kept(n);
	else
		held_save_settle(rq->fs, n, error, rq->op.result.revision);
	if (must_resend_now(rq, flight, error))
		settle_retried(rq, flight, error);
	else if (error)
		settle_failed(rq, flight, error_for_programs(n, error));
	else if (flight->purpose == FLIGHT_HOLDS)
		settle_held(rq, flight);
	else
		settle_committed(rq, flight);
}

/* Handles the outcome of a writeback or a hold (held_save.h), and resumes the requests that were
 * queued behind it. It normally runs on a store thread, but send_writeback calls it directly for a
 * command that could not be sent. `rq` need not be the request that started the writeback: after a
 * timeout or signal, it is the detached background request or a later one that joined it.  */
static void settle_writeback(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	struct record version = {0};

	pthread_mutex_lock(&n->file.lock);
	if (error == -ETIMEDOUT && rq->op.decided &&
	    writeback_find_result(rq->fs, n, &rq->op.result))
		error = 0;
	const enum verdict verdict = writeback_judge(rq, error, &version);
	const struct attr_change left = attributes_left(rq, &version);
	const struct flight flight = end_sending(rq, verdict);
	if (verdict == VERDICT_COMMITTED)
		settle_found(rq, &flight, &version, left);
	else
		settle_reported(rq, &flight, error_of_verdict(verdict, error));
	record_done(&version);
	if (flight.standby)
		request_end(flight.standby);
}

/* Called when the wait for a command ends. With `inherited`, the command is still in flight. */
static void writeback_command_done(struct request *rq, int error)
{
	ASSERT(rq->op.inherited || writeback_in_flight(rq->inode));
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

/* If the file is marked as incomplete after lost writes (losses.h), renews the mark. Otherwise this
 * command could pass for another program's rewrite, which clears the mark. An earlier rewrite still
 * does. */
static void renew_loss_mark(struct fs *fs, uint64_t ino)
{
	losses_review(fs, ino);
	const struct loss_mark mark = losses_get(fs, ino);
	if (mark.ino)
		losses_mark(fs, mark);
}

/* Builds the write command from the buffer `sent`, which belongs to this request until the command
 * completes. A new file is identified by its path. The caller holds n->file.lock. */
static int fill_write_command(struct request *rq, struct command *c, char key[INODE_KEY_SIZE])
{
	struct inode *n = rq->inode;

	if (n->file.version) {
		c->ino = n->ino;
		fill_setter(&n->file.sent_attr, &c->checks.rights);
	} else {
		int size = writeback_new_key(rq->fs, n, key, &c->dir_ino);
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
	renew_loss_mark(rq->fs, n->ino);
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
	bool holds = rq->writeback_wait.holds && held_save_is_possible(n, rq->handle);

	int error = held_save_prepare(rq->fs, n, holds ? rq->handle : NULL);
	n->writeback.save.emptied_ns = holds ? n->writeback.save.emptied_ns : 0;
	rq->writeback_wait.generation = n->writeback.generation +=
		!holds; /* Only commits are numbered. */
	writeback_begin_sending(rq->fs, n, detached);
	/* A new file whose directory is gone must not wait for space, so check that first. */
	if (!error)
		error = fill_write_command(rq, &c, key);
	if (!error && !held_save_is_committing(n))
		error = file_admit_sent(&n->file, rq->fs->store);
	if (!error && !held_save_omits_content(n))
		KEEP(rq->fs, file_sent, rq->fs, n, &c);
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
static void queue_behind_writeback(struct request *rq)
{
	struct inode *n = rq->inode;

	ASSERT(n->writeback.detached);
	ASSERT(!rq->queue.next);
	store_hurry(rq->fs->store);
	rq->writeback_wait.generation = n->writeback.generation;
	rq->writeback_wait.lock_losses = n->writeback.lock_losses;
	rq->writeback_wait.joined = true;
	if (request_join(rq, n->writeback.detached, writeback_command_done))
		return;
	rq->writeback_wait.joined = false;
	rq->queue.next = n->writeback.waiting;
	n->writeback.waiting = rq;
}

bool writeback_is_abandoned(struct inode *n)
{
	enum writeback_state state = writeback_state_of(n);

	/* settle_writeback holds the lock while an abandoned save is failed but not yet dropped. */
	if (state == WRITEBACK_FAILED) {
		pthread_mutex_lock(&n->file.lock);
		state = writeback_state_of(n);
		pthread_mutex_unlock(&n->file.lock);
	}
	return state == WRITEBACK_ABANDONED;
}

void writeback_await(struct request *rq, request_step *next)
{
	struct inode *n = rq->inode;

	request_push(rq, next);
	pthread_mutex_lock(&n->file.lock);
	bool waits = writeback_in_flight(n);
	if (waits) {
		rq->writeback_wait.only_waits = true;
		queue_behind_writeback(rq);
	}
	pthread_mutex_unlock(&n->file.lock);
	if (!waits)
		request_resume(rq, 0);
}

/* Every writeback starts here, whether for close(2), fsync(2), rename(2), an unlock or the idle
 * timer. Any thread may call it, without file.lock, and it never waits for the cluster. A file has
 * only one command in flight, so a request that finds one queues behind it, and resume_waiters may
 * call this function again later. Changes made under a lock whose lease is no longer valid fail
 * with -EIO without being sent. If there is nothing to send, `after` runs before this returns.
 *
 * 1. send_writeback moves the pending changes to the buffer `sent`, and submits them.
 * 2. writeback_command_done runs on a store thread when the wait ends. After a timeout or a
 *    signal, detach_writeback leaves the command to a background request.
 * 3. settle_writeback handles the outcome, in one of the other settle_ functions.
 * 4. resume_all runs `after`, and then resumes the queued requests. */
void writeback_start_if(struct request *rq, writeback_condition *condition, request_step *after)
{
	struct inode *n = rq->inode;

	ASSERT(n->kind == INODE_FILE);
	request_push(rq, after);
	rq->writeback_wait.condition = condition;
	pthread_mutex_lock(&n->file.lock);
	fence_refresh(rq->fs, n);
	rq->writeback_wait.only_waits = condition && !condition(rq);
	if (writeback_in_flight(n)) {
		if (rq->writeback_wait.holds)
			held_save_send_next(rq, writeback_command_done);
		queue_behind_writeback(rq);
		pthread_mutex_unlock(&n->file.lock);
		return;
	}
	ASSERT(!n->writeback.waiting);
	bool pending = !rq->writeback_wait.only_waits && file_pending(&n->file);
	bool lock_lost = pending && n->writeback.save.lease &&
			 !lock_lease_valid(lock_lease_of(rq->fs), n->writeback.save.lease);
	int error = lock_lost ? -EIO : 0;
	if (pending && !lock_lost &&
	    !(rq->writeback_wait.holds && held_save_is_current(n) &&
	      held_save_handle(n) == rq->handle)) {
		rq->writeback_wait.joined = false;
		send_writeback(rq);
		return;
	}
	if (lock_lost)
		writeback_fail(rq->fs, n, error, LOSS_LOCK);
	if (rq->req && !rq->writeback_wait.only_waits && !rq->writeback_wait.holds && !pending)
		held_save_end_resumed(rq->fs, n);
	writeback_update(rq->fs, n);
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

/* Returns whether the file is new, and another file has taken its name in the store. */
static bool has_lost_its_name(const struct request *rq)
{
	char key[INODE_KEY_SIZE];
	struct rev stored;
	uint64_t ino;
	int size = rq->inode->file.version ? 0 : writeback_new_key(rq->fs, rq->inode, key, &ino);

	return size > 0 &&
	       mvcc_locate(rq->fs->mvcc, (struct span){key, (size_t)size}, &ino, &stored) == 0;
}

/* Has the cluster check a new file's name again, if its directory has changed since its save was
 * held, or its name is taken. The same goes for a save that has ended without this mount, because
 * only close(2) can report that it has failed, or that its outcome is unknown. A barrier error is
 * ignored, because the save is already stored. */
static void recheck_held_name(struct request *rq, int error)
{
	struct inode *n = rq->inode;
	char key[INODE_KEY_SIZE];
	struct record dir = {0};
	uint64_t ino;

	pthread_mutex_lock(&n->file.lock);
	if (!error && !n->file.version && held_save_is_current(n) && !writeback_in_flight(n) &&
	    (!store_holds_save(rq->fs->store, held_save_number(n)) ||
	     writeback_new_key(rq->fs, n, key, &ino) < 0 ||
	     file_newest_record(rq->fs->mvcc, ino, &dir) != 0 ||
	     dir.modified.main > held_save_revision(n) || has_lost_its_name(rq)))
		held_save_note_change(n);
	pthread_mutex_unlock(&n->file.lock);
	record_done(&dir);
	writeback_start_if(rq, rq->writeback_wait.condition, request_pop(rq));
}

/* Like writeback_start_if, but close(2) is the last chance to report a new file's lost name. */
void writeback_at_close(struct request *rq, writeback_condition *condition, request_step *after)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool held = !n->file.version && held_save_has_parts(n) && held_save_is_current(n);
	pthread_mutex_unlock(&n->file.lock);
	rq->writeback_wait.condition = condition;
	request_push(rq, after);
	if (held)
		request_barrier(rq, recheck_held_name);
	else
		writeback_start_if(rq, condition, request_pop(rq));
}

static void merge_before_truncation(struct request *rq, int error)
{
	if (error)
		request_resume(rq, error);
	else
		writeback_start_if(rq, has_lost_its_name, request_pop(rq));
}

/* Passes a read barrier, and merges a new file into one that has taken its name meanwhile. */
void writeback_before_truncation(struct request *rq, request_step *after)
{
	request_push(rq, after);
	request_barrier(rq, merge_before_truncation);
}

/* Handles a failure that no program sees. The timer retries if the cluster did not answer, or if
 * writeback_fail has chosen to. Otherwise the changes are dropped, unless a writer remains. */
static void background_writeback_failed(struct fs *fs, struct inode *n, int error)
{
	pthread_mutex_lock(&n->file.lock);
	bool again = is_unanswered(error) || writeback_is_retried(n);
	if (again)
		writeback_retry_later(fs, n, error);
	else
		writeback_drop_unwanted(fs, n);
	if (!n->open.writers)
		n->writeback.lost = 0; /* No writer is left to report the error to. */
	if (!again && writeback_has_failed(n))
		writeback_warn(fs, n, "could not be published", error,
			       "retrying when the writer closes it");
	pthread_mutex_unlock(&n->file.lock);
}

static void background_writeback_done(struct request *rq, int error)
{
	if (error && !rq->writeback_wait.only_waits)
		background_writeback_failed(rq->fs, rq->inode, error);
	rq->writeback_wait.quiet = false;
	request_resume(rq, error);
}

/* Starts a writeback whose failure no program sees, so that it is retried or logged. */
void writeback_quietly(struct request *rq, writeback_condition *condition, request_step *then)
{
	rq->writeback_wait.quiet = true;
	request_push(rq, then);
	writeback_start_if(rq, condition, background_writeback_done);
}

void writeback_background(struct fs *fs, struct inode *n)
{
	writeback_background_if(fs, n, NULL);
}

void writeback_background_if(struct fs *fs, struct inode *n, writeback_condition *condition)
{
	writeback_quietly(request_for_inode(fs, n), condition, request_reply);
}

void writeback_deferred(struct fs *fs, struct inode *n)
{
	struct request *rq = request_for_inode(fs, n);

	rq->writeback_wait.deferred = true;
	writeback_quietly(rq, NULL, request_reply);
}
