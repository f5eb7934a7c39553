/* writeback_events.c: the writeback state transitions caused by programs that write, fail and
 * close; writeback.c has those caused by a command. A "held save" is a hidden copy that the cluster
 * stores at close(2). "Orphans" are unsent changes of closed handles, whose failure no program can
 * see. KEEP records state for the next daemon of a keep_mount= mount. */
#include "fs/writeback/writeback_internal.h"

#include "base/clock.h"
#include "fs/cache/page_inval.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/idle_timer.h"
#include "fs/writeback/revalidate.h"
#include "fs/writeback/writeback_drop.h"
#include "fs/writeback/writeback_unsaved.h"

#include <errno.h>
#include <sys/param.h>

/* Moves a clean file with pending changes to the dirty state, and arms the idle timer if needed. */
static void become_dirty(struct fs *fs, struct inode *n)
{
	if (n->writeback.state != WRITEBACK_CLEAN || !file_pending(&n->file))
		return;
	writeback_move(&fs->inodes, n, WRITEBACK_DIRTY);
	if (fs->config.writeback_idle_ns || n->creation.reservation)
		idle_timer_arm(fs);
}

/* Call this after each change of state. It makes the file dirty or clean, as appropriate. */
void writeback_update(struct fs *fs, struct inode *n)
{
	become_dirty(fs, n);
	KEEP(fs, file_changed, fs, n);
	if (file_pending(&n->file) || writeback_in_flight(n))
		return;
	held_save_end(fs, n, SAVE_DISCARD);
	unsaved_remove_early(fs, n);
	/* Nothing is pending. Also forget the lock lease, as the next writer may hold no lock. */
	n->writeback.save = (struct writeback_save){0};
	n->writeback.orphaned = 0;
	n->writeback.unsent_ns = 0;
	n->writeback.fenced_by = 0;
	writeback_move(&fs->inodes, n, WRITEBACK_CLEAN);
}

void writeback_note_error(struct inode *n, int error, enum loss_reason reason)
{
	if (n->writeback.save.error)
		return;
	n->writeback.save.error = error;
	n->writeback.save.reason = reason;
}

void writeback_fail(struct fs *fs, struct inode *n, int error, enum loss_reason reason)
{
	enum writeback_state state = n->writeback.state;

	n->writeback.save.error = error;
	n->writeback.save.reason = reason;
	if (writeback_is_sent_again(fs, n))
		writeback_retry_later(fs, n, error);
	else if (state != WRITEBACK_CLEAN && state != WRITEBACK_ABANDONED)
		writeback_move(&fs->inodes, n,
			       writeback_in_flight(n) ? WRITEBACK_SENDING_FAILED
						      : WRITEBACK_FAILED);
}

void writeback_clear_failure(struct fs *fs, struct inode *n)
{
	if (writeback_has_failed(n))
		writeback_move(&fs->inodes, n,
			       writeback_in_flight(n) ? WRITEBACK_SENDING : WRITEBACK_DIRTY);
}

/* Call this after each change by `uid`, through `h` or NULL. It makes the file dirty. */
void writeback_note_change(struct fs *fs, struct inode *n, struct handle *h, uint32_t uid)
{
	struct writeback_save *save = &n->writeback.save;
	bool was_clean = h && writeback_is_committed(n, h->wrote), timed_out = h && h->timed_out;

	if (n->writeback.state == WRITEBACK_CLEAN || writeback_is_retried(n))
		save->error = 0;
	save->uid = uid;
	n->writeback.is_copied = false;
	/* Filling a file that was empty counts as a rewrite, even without a truncation. */
	if (h && h->replaces && !h->appends && !h->refused && n->writeback.state == WRITEBACK_CLEAN)
		save->kind = SAVE_REWRITES;
	if (h && h->fills)
		save->kind = MAX(save->kind, SAVE_FILLS);
	/* If a crash split this save, the idle timer waits for the rest as for a new save. */
	if (h && h->resumes && !save->emptied_ns)
		save->emptied_ns = clock_mono_ns();
	if (h) {
		h->wrote = writeback_next(n);
		h->timed_out = false;
	}
	if (was_clean || timed_out)
		KEEP(fs, handle_changed, fs, h); /* Record it only if its state has changed. */
	n->writeback.written_ns = clock_mono_ns();
	if (!n->writeback.unsent_ns)
		n->writeback.unsent_ns = n->writeback.written_ns;
	held_save_note_change(n);
	writeback_clear_failure(fs, n);
	become_dirty(fs, n);
	KEEP(fs, file_written, fs, n);
}

void writeback_note_truncation(struct inode *n, bool appends)
{
	if (!appends && !n->writeback.save.emptied_ns)
		n->writeback.save.emptied_ns = clock_mono_ns();
	if (n->file.written.truncate_to == 0 && file_size(&n->file) == 0)
		n->writeback.save.kind = SAVE_REWRITES;
}

bool writeback_is_replacing(const struct inode *n)
{
	return writeback_emptied_ns(n) &&
	       (n->file.written.truncate_to == 0 || n->file.sent.truncate_to == 0);
}

/* Returns whether all pending changes come from handles that have had a write refused. */
bool writeback_is_refused(const struct inode *n)
{
	bool refused = false;

	/* Pending attributes, and the changes of a released handle, can be anybody's. */
	if (n->file.attr.mask || writeback_has_orphans(n) || write_buffer_empty(&n->file.written))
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

/* Notes that a second user touches a new file. Returns false if a writeback must end first. */
bool writeback_note_user(struct inode *n, uint32_t uid)
{
	pthread_mutex_lock(&n->file.lock);
	bool first_other_user = !n->creation.shared && uid != 0 && uid != n->file.st.st_uid;
	bool too_late = first_other_user && writeback_in_flight(n);
	if (first_other_user && !too_late)
		n->creation.shared = true;
	pthread_mutex_unlock(&n->file.lock);
	return !too_late;
}

bool writeback_may_be_stored(struct fs *fs, const struct inode *n)
{
	return held_save_has_parts(n) || !revalidate_is_deleted(fs, n);
}

/* Marks the file as deleted. Returns its name's reservation, which the caller releases, or 0. */
uint64_t writeback_unlink(struct fs *fs, struct inode *n)
{
	uint64_t reservation = n->creation.reservation;

	if (losses_has_marks(fs) && !writeback_may_be_stored(fs, n))
		losses_unmark(fs, n->ino); /* A deleted file needs no "incomplete" mark. */
	n->file.unlinked = true;
	n->file.st.st_nlink = 0;
	n->creation.reservation = 0;
	inode_remove(&fs->inodes, n);
	writeback_update(fs, n);
	return reservation;
}

/* Finishes a handle's save once its last descriptor is closed. op_release calls this on a FUSE
 * worker. RELEASE is the only proof that a save is complete, so this is where a held save is
 * committed. But close(2) does not wait for RELEASE, so the writeback runs in the background and
 * cannot report an error. Changes that the cluster does not have yet are therefore recorded as
 * `orphaned`, which keeps their command from expiring after a timeout. */
void writeback_release(struct fs *fs, struct handle *h)
{
	struct inode *n = h->inode;
	bool writes_back = false;

	pthread_mutex_lock(&n->file.lock);
	bool held = held_save_release(n, h) && held_save_is_current(n) && !writeback_in_flight(n);
	if (h->writes && !writeback_drop_at_release(fs, h, held)) {
		bool wrote = held || !writeback_was_sent(n, h->wrote);
		writes_back = (wrote || n->open.writers <= 1) && file_pending(&n->file);
		/* After a timed-out close, the timer decides whether a retry is safe. */
		writes_back = writes_back && (held || !h->timed_out || !writeback_is_retried(n));
		/* Changes that the cluster stores as a held save can't get lost any more. */
		if (!(held && held_save_has_parts(n)) &&
		    (writeback_in_flight(n) || file_pending(&n->file)))
			n->writeback.orphaned = MAX(n->writeback.orphaned, h->wrote);
	}
	if (h->writes && h->timed_out && !held)
		unsaved_copy_early(fs, n, h);
	/* Another handle's close, or the idle timer, writes back any later changes. */
	n->open.writers -= h->writes;
	h->writes = false;
	pthread_mutex_unlock(&n->file.lock);
	if (writes_back && held && held_save_detect_loop(fs, h))
		writeback_deferred(fs, n);
	else if (writes_back)
		writeback_background(fs, n);
}

void writeback_file_closed(struct fs *fs, struct inode *n)
{
	bool stale = (!n->open.executors && n->file.changed_while_run) ||
		     (!n->open.handles && n->file.lost_size);

	if (!n->open.writers)
		n->writeback.lost = 0;
	if (!n->open.executors)
		n->file.changed_while_run = false;
	if (!n->open.handles)
		n->file.lost_size = 0;
	if (stale)
		page_inval(fs, n); /* The kernel has cached content that is out of date. */
	/* The kernel may keep the inode of a deleted file for a long time. */
	writeback_drop_deleted(fs, n);
}

/* --- What outlives a daemon --- */

struct writeback_kept writeback_keep(const struct inode *n)
{
	struct writeback_kept kept = {.save = n->writeback.save,
				      .fenced_by = n->writeback.fenced_by,
				      .under_lock = n->writeback.under_lock,
				      .failed = writeback_has_failed(n),
				      .retried = writeback_is_retried(n),
				      .abandoned = n->writeback.state == WRITEBACK_ABANDONED,
				      .has_orphans = writeback_has_orphans(n),
				      .is_copied = n->writeback.is_copied,
				      .lost = n->writeback.lost};

	if (writeback_sent_lease(n))
		kept.save.lease = writeback_sent_lease(n);
	return kept;
}

void writeback_restore(struct inode *n, const struct writeback_kept *kept)
{
	/* The next daemon counts writebacks from 0, so all pending changes are in writeback 1. */
	n->writeback = (struct inode_writeback){.save = kept->save,
						.fenced_by = kept->fenced_by,
						.under_lock = kept->under_lock,
						.orphaned = kept->has_orphans,
						.is_copied = kept->is_copied,
						.lost = kept->lost,
						.written_ns = clock_mono_ns(),
						.unsent_ns = clock_mono_ns()};
}

void writeback_note_unknown(struct inode *n)
{
	n->writeback.save.error = -EIO;
	n->writeback.save.reason = LOSS_UNKNOWN;
}

/* Resumes restored changes, for which a writer had got an error (`failed`) or a retry was due. */
void writeback_resume(struct fs *fs, struct inode *n, bool failed, bool retried)
{
	const struct writeback_save *save = &n->writeback.save;

	held_save_note_change(n);
	become_dirty(fs, n);
	if (retried)
		writeback_retry_later(fs, n, save->error ? save->error : -ETIMEDOUT);
	if (failed && (n->open.writers || !writeback_has_orphans(n))) {
		writeback_fail(fs, n, save->error ? save->error : -EIO, save->reason);
		writeback_drop_unwanted(fs, n);
	}
	if (!n->open.writers)
		n->writeback.orphaned = writeback_next(n); /* No program can get an error. */
	writeback_update(fs, n);
}
