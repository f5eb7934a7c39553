/* writeback_drop.c: decides when bytes that a program has written are dropped.
 *
 * No other file discards written data. A signal never loses any, nor does a crash with keep_mount=.
 * Data is dropped only in these cases, which have one writeback_drop_ function each:
 *
 *   at_close, at_release  The handle's replacing save or mapped page was refused, its lock is lost,
 *                         or its last close has failed.
 *   unwanted              The cluster has refused a writeback, or its command has expired after a
 *                         timeout, and the writers have closed the file.
 *   truncation            A truncation has failed, and its caller has got the error.
 *   sent, unknown         A command has expired, or may have taken effect. Resending it could
 *                         undo later saves.
 *   new_file              A new file has lost its name, or was committed and then deleted.
 *   unlocked              The bytes were written under a lock that is lost (fs/locks/fence.h).
 *   for_unlock            The bytes are still refused after their last close, and keep a lock held.
 *   removed               Another machine has deleted or replaced the file.
 *   by_keeper             The keeper, which holds the mount between daemons (ext/keep_mount), gave
 * up
 *                         waiting for one, and refused a replacing save or a page.
 *   at_restart            The previous daemon left the save in a state that can't be restored.
 *   at_unmount            The mount ends while the file is open.
 *   copied, deleted       No loss: the cluster has a copy, or the file is deleted and closed.
 *
 * The programs of a mount share one buffer for a file. So the first three rows drop nothing while
 * another handle is writing the file, unless all pending bytes come from refused handles. Nor
 * do they drop appends that can safely be retried (writeback_may_retry_closed).
 *
 * A replacing save fills an empty file, as `generate > f` does, and is all or nothing. A held save
 * is a hidden copy that the cluster stores at close(2), and commits unless this mount withdraws it.
 *
 * report_loss() logs a loss, copies the file to DATA/unsaved, and "marks" it, so that it can't be
 * put into place (losses.h). drop_buffer() makes the kernel's inode unreadable, because its readers
 * would otherwise find less than was written. New opens get another inode, with the content that
 * the cluster has. A "fenced" handle can't write any more. KEEP records state for the next
 * daemon. */
#include "fs/writeback/writeback_drop.h"

#include "base/log.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/own_revisions.h"
#include "fs/locks/fence.h"
#include "fs/locks/lock_lease.h"
#include "fs/writeback/held_save.h"
#include "fs/writeback/writeback_unsaved.h"
#include "fs/writeback/writeback_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* --- The effects of a loss --- */

/* Returns whether the file is deleted for good. Nothing would ever clear a mark of such a file. */
static bool is_gone(struct fs *fs, const struct inode *n)
{
	return n->file.unlinked && !writeback_may_be_stored(fs, n);
}

/* Returns whether the cluster still has all the content that the changes were to replace. */
static bool has_old_content(const struct file *f)
{
	return f->st.st_size > 0 && (f->sent.truncate_to == 0 || f->written.truncate_to == 0);
}

/* Marks the file as incomplete after losing `bytes` bytes that were to be its new content. */
static void mark_incomplete(struct fs *fs, struct inode *n, uint64_t bytes)
{
	struct writeback_save *save = &n->writeback.save;
	bool edits = save->kind == SAVE_EDITS;

	if (is_gone(fs, n))
		return;
	/* Losing an edit leaves the old content intact, so mark only a file that is left empty. */
	if (edits && (n->file.st.st_size || !(bytes || n->file.lost_size)))
		return;
	save->kind = edits ? SAVE_EDITS : SAVE_FILLS;
	/* An outcome is unknown if later versions hide it. Those are not the save's remains. */
	const bool is_partial = bytes && save->reason != LOSS_UNKNOWN && !has_old_content(&n->file);
	losses_mark(fs, (struct loss_mark){.ino = n->ino,
					   .uid = save->uid,
					   .error = save->error,
					   .is_partial = is_partial,
					   .bars = edits ? BARS_WHILE_EMPTY : BARS_ALL});
}

void writeback_path(struct fs *fs, struct inode *n, char path[INODE_KEY_SIZE])
{
	struct inode_place place;
	struct record last = {0};
	uint64_t dir;
	int size = mvcc_key_of(fs->mvcc, n->ino, path);

	if (size < 0)
		size = writeback_new_key(fs, n, path, &dir);
	inode_place(&fs->inodes, n, &place);
	if (size >= 0)
		path[size] = '\0';
	else if (n->file.version && mvcc_get_stored(fs->mvcc, n->file.stored, &last) == 0)
		snprintf(path, INODE_KEY_SIZE, "%.*s", (int)last.key.size,
			 (const char *)last.key.data);
	else
		snprintf(path, INODE_KEY_SIZE, "(deleted)/%s", place.dir ? place.name : "");
	record_done(&last);
}

void writeback_warn(struct fs *fs, struct inode *n, const char *what, int error,
		    const char *outcome)
{
	char path[INODE_KEY_SIZE];

	writeback_path(fs, n, path);
	log_warn("%s/%s %s: %s; %s", fs->config.mountpoint, path, what, strerror(-error), outcome);
}

/* Logs and counts a lost save with its recorded error, and marks the file if it still exists. */
static void report_loss(struct fs *fs, struct inode *n, uint64_t bytes)
{
	const struct writeback_save *save = &n->writeback.save;
	char path[INODE_KEY_SIZE];

	writeback_path(fs, n, path);
	losses_report(fs, path, save->uid, bytes, save->reason, save->error);
	unsaved_copy(fs, n, save->reason, NULL);
	if (save->reason != LOSS_NAME && save->reason != LOSS_DELETED)
		mark_incomplete(fs, n, bytes);
}

/* Discards the file's unsent (`written`) or in-flight (`sent`) changes, with their attributes. Call
 * report_loss first, unless the cluster has a copy, the file is deleted, or nothing changes. */
static void drop_buffer(struct fs *fs, struct inode *n, struct write_buffer *buffer)
{
	struct file *f = &n->file;
	bool sent = buffer == &f->sent;

	if ((buffer->bytes || buffer->extend_to) && n->open.handles)
		f->lost_size = MAX(f->lost_size, file_size(f)); /* Reads now fail with EIO. */
	if (f->lost_size)
		n->version.unhashed = true; /* New opens get another inode. */
	/* The kernel may have cached an owner or a mode that the file will now never have. */
	if (f->unlinked || (sent ? f->sent_attr.mask : f->attr.mask) & SET_PERMISSIONS)
		permission_forget(fs, n);
	if (sent)
		file_discard_sent(f);
	else
		file_discard(f);
	held_save_note_change(n);
	KEEP(fs, file_dropped, fs, n);
	page_inval(fs, n);
}

/* Unlinks a file that was never committed, so that no retry can commit it. Its mark moves to the
 * name, so that a later `>> f` inherits it. That is skipped for a file created without the flags
 * below, because a program that repeats its whole save would then seem to continue the lost one. */
static void unlink_new_file(struct fs *fs, struct inode *n)
{
	struct loss_mark mark = losses_get(fs, n->ino);
	struct inode_place place;

	inode_place(&fs->inodes, n, &place);
	uint64_t reservation = writeback_unlink(fs, n);
	if (reservation)
		writeback_release_name(fs, reservation);
	if (mark.ino && mark.bars == BARS_ALL &&
	    n->creation.flags & (O_TRUNC | O_EXCL | O_APPEND)) {
		mark.name = losses_name(place.dir, place.name);
		losses_mark(fs, mark);
	}
}

/* Makes all later writes through the handle fail, because they would follow a gap in the data. */
static void fence_handle(struct fs *fs, struct handle *h, int error)
{
	h->fenced = true;
	h->refused = h->refused ? h->refused : error;
	KEEP(fs, handle_changed, fs, h);
}

enum failed_writers {
	FAIL_ALL_WRITERS,
	/* An appending handle stays writable, and gets the error at fsync or close. */
	SPARE_APPENDERS
};

/* Arranges for `error` to reach each handle whose changes are being dropped, by fencing it. */
static void fail_writers(struct fs *fs, struct inode *n, int error, enum failed_writers which)
{
	for (struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		if (!handle_has_changes(h))
			continue;
		if (which == SPARE_APPENDERS && h->appends && !h->replaces && !n->file.unlinked) {
			n->writeback.lost = error;
			h->told_by_sync = h->told_child = false;
			KEEP(fs, handle_changed, fs, h);
		} else {
			fence_handle(fs, h, error);
		}
	}
}

/* Drops the changes behind a command in flight, which can't be cancelled and may still commit. The
 * command is never resent, unless it has data from a program that closed the file without error.
 * `told` is as in give_up. */
static void give_up_in_flight(struct fs *fs, struct inode *n, const struct handle *told)
{
	struct file *f = &n->file;
	const bool has_rest = !write_buffer_empty(&f->written);

	if (has_rest)
		unsaved_copy(fs, n, n->writeback.save.reason, told);
	if (f->attr.mask || has_rest)
		report_loss(fs, n, f->written.bytes);
	drop_buffer(fs, n, &f->written);
	/* A probe stands in for a commit, which has yet to be sent. Only after a timeout would that
	 * be too late. */
	const bool has_yet_to_commit = held_save_is_probing(n) && !held_save_is_storing(n) &&
				       n->writeback.save.error != -ETIMEDOUT;
	if (writeback_has_orphans(n) || has_yet_to_commit)
		return;
	writeback_move(&fs->inodes, n, WRITEBACK_ABANDONED);
	if (has_rest || (told && told->refused))
		held_save_cut_short(fs, n);
}

/* Drops the changes of a file with no command in flight. Its held save is committed if `commits`,
 * or else withdrawn. A new file is unlinked, unless a handle other than `told` is writing it. */
static void give_up_idle(struct fs *fs, struct inode *n, bool commits, const struct handle *told)
{
	bool shared = handle_others_write(n, told);
	bool is_copied = commits && held_save_has_parts(n);

	if (!is_copied) {
		unsaved_copy(fs, n, n->writeback.save.reason, told);
		report_loss(fs, n, n->file.written.bytes);
	}
	drop_buffer(fs, n, &n->file.written);
	if (commits)
		held_save_end(fs, n, SAVE_COMMIT);
	if (!n->file.version && !n->file.unlinked && !shared)
		unlink_new_file(fs, n);
	held_save_end(fs, n, SAVE_DISCARD); /* Does nothing if the save was committed above. */
}

/* Drops the pending changes after an error, unless other handles are still writing the file. `told`
 * is the handle that received the error, or NULL. */
static void give_up(struct fs *fs, struct inode *n, struct handle *told)
{
	struct file *f = &n->file;
	bool shared = handle_others_write(n, told), refused = told && told->refused;
	/* A refused write leaves a file that was being filled incomplete, pending data or not. */
	bool is_cut_short = refused && told->fills && !told->fenced && !f->unlinked;

	if (shared && !(refused && writeback_is_refused(n)))
		return;
	if (writeback_in_flight(n))
		give_up_in_flight(fs, n, told);
	else if (file_pending(f) || is_cut_short)
		/* close(2) has reported success for a held save, unless a later call has failed. */
		give_up_idle(fs, n, !told && held_save_is_current(n), told);
	else
		return;
	if (refused)
		fence_handle(fs, told, told->refused);
	writeback_update(fs, n);
}

/* Leaves appends to the idle timer if they can safely be retried, and returns whether it did. */
static bool keep_appends(struct fs *fs, struct inode *n)
{
	if (writeback_state_of(n) == WRITEBACK_ABANDONED || !writeback_may_retry_closed(fs, n))
		return false;
	writeback_retry_later(fs, n, n->writeback.save.error);
	return true;
}

/* Returns the error of dropped writes for fsync(2) or close(2). *told limits it to one report. */
int writeback_take_error(struct fs *fs, struct handle *h, bool *told)
{
	int lost = told && *told ? 0 : h->inode->writeback.lost;

	if (lost && told) {
		*told = true;
		KEEP(fs, handle_changed, fs, h);
	}
	return h->fenced && (h->refused == -EIO || handle_has_changes(h)) ? h->refused : lost;
}

/* Returns whether the stored content is another machine's. It may have arrived before the drop. */
static bool is_written_elsewhere(struct fs *fs, const struct inode *n)
{
	struct record r = {0};
	const bool is_elsewhere = file_newest_record(fs->mvcc, n->ino, &r) == 0 && r.size > 0 &&
				  !own_revisions_is_of_node(fs, r.rewritten, NULL);

	record_done(&r);
	return is_elsewhere;
}

int writeback_check_readable(struct fs *fs, struct inode *n, int flags)
{
	if ((flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY || !losses_get(fs, n->ino).is_partial ||
	    !losses_check(fs, n->ino) || is_written_elsewhere(fs, n))
		return 0;
	pthread_mutex_lock(&n->file.lock);
	/* The mark stays until a rewrite is committed, which close(2) does not always wait for. */
	const bool is_rewritten = n->writeback.save.kind == SAVE_REWRITES;
	pthread_mutex_unlock(&n->file.lock);
	return is_rewritten ? 0 : -EIO;
}

/* --- The cases in which data is dropped --- */

/* Handles a refused write(2), or mapped page (`is_page`). It marks a file that was being filled. If
 * the save is all or nothing, the handle fails for good. */
void writeback_refuse(struct fs *fs, struct handle *h, int error, enum loss_reason reason,
		      bool is_page)
{
	struct inode *n = h->inode;
	bool aborts = h->replaces || is_page;
	bool fills = h->fills || n->writeback.save.kind != SAVE_EDITS;

	if (h->refused)
		return;
	bool was_marked = losses_get(fs, n->ino).ino;
	/* The file can no longer be complete, even if an earlier part of it is committed. */
	if ((fills || n->file.st.st_size == 0) && !is_gone(fs, n))
		losses_mark(fs,
			    (struct loss_mark){.ino = n->ino,
					       .uid = h->uid,
					       .error = error,
					       .is_partial = aborts && !has_old_content(&n->file),
					       .bars = aborts ? BARS_ALL : BARS_REPLACING});
	if (!aborts && !was_marked && losses_get(fs, n->ino).ino)
		writeback_warn(fs, n, "has missed a write", error,
			       "it can't be renamed over another file until it is rewritten");
	if (n->writeback.save.kind == SAVE_REWRITES)
		n->writeback.save.kind = SAVE_FILLS; /* A rewrite would clear the mark. */
	if (aborts) {
		h->refused = error;
		KEEP(fs, handle_changed, fs, h);
		writeback_fail(fs, n, error, reason);
	}
	KEEP(fs, file_changed, fs, n);
}

void writeback_drop_by_keeper(struct fs *fs, struct handle *h, bool is_page)
{
	struct inode *n = h->inode;

	is_page = is_page && h->mappable;
	writeback_refuse(fs, h, -EIO, LOSS_KEEPER, is_page);
	if (!h->refused) {
		/* The refused call may have been the stream's last close. */
		h->timed_out = handle_has_changes(h);
		if (h->timed_out)
			writeback_note_error(n, -EIO, LOSS_KEEPER);
		return;
	}
	h->kept.lost = h->fenced = true;
	/* The kernel has dropped any mapped page that the keeper has refused. */
	if (is_page && file_size(&n->file) > 0) {
		n->file.lost_size = MAX(n->file.lost_size, file_size(&n->file));
		n->version.unhashed = true;
	}
	/* The handle's close will drop and report what is pending. */
	if (file_pending(&n->file) || n->file.unlinked)
		return;
	n->writeback.save.uid = h->uid;
	report_loss(fs, n, 0);
}

void writeback_drop_at_close(struct fs *fs, struct handle *h, int error, enum loss_reason reason)
{
	if (writeback_state_of(h->inode) == WRITEBACK_CLEAN)
		h->inode->writeback.save.uid = h->uid; /* A clean file has no user to report. */
	writeback_note_error(h->inode, error, reason);
	give_up(fs, h->inode, h);
}

/* `held` is true if the changes are a held save. Returns false if they still need a writeback. */
bool writeback_drop_at_release(struct fs *fs, struct handle *h, bool held)
{
	struct inode *n = h->inode;
	/* An earlier failure drops the changes only if this handle has none that are unsent. */
	bool failed = writeback_has_failed(n) && !held && writeback_was_sent(n, h->wrote);
	bool timed_out = h->timed_out && !held && !writeback_has_orphans(n);

	if (!h->refused && !failed && !timed_out)
		return false;
	if (!h->refused) {
		writeback_note_error(n, -ETIMEDOUT, LOSS_TIMEOUT);
		if (keep_appends(fs, n))
			return false;
	}
	writeback_drop_at_close(fs, h, h->refused ? h->refused : -ETIMEDOUT,
				h->refused ? LOSS_REFUSED : LOSS_TIMEOUT);
	return true;
}

void writeback_drop_unwanted(struct fs *fs, struct inode *n)
{
	writeback_note_error(n, -ETIMEDOUT, LOSS_TIMEOUT);
	if (!keep_appends(fs, n))
		give_up(fs, n, NULL);
}

void writeback_drop_for_unlock(struct fs *fs, struct inode *n)
{
	/* A script that builds a file by appending must not install it without these bytes. */
	losses_mark(fs, (struct loss_mark){.ino = n->ino,
					   .uid = n->writeback.save.uid,
					   .error = n->writeback.save.error,
					   .bars = BARS_REPLACING});
	give_up(fs, n, NULL);
}

/* Returns whether the command in flight only empties a file that is empty, such as a lock file. */
static bool sent_changes_nothing(struct fs *fs, const struct inode *n)
{
	const struct file *f = &n->file;
	struct record r = {0};

	if (f->sent.truncate_to != 0 || f->sent.bytes || f->sent.extend_to ||
	    f->sent_attr.mask & SET_PERMISSIONS || losses_get(fs, n->ino).ino)
		return false;
	bool is_empty = file_newest_record(fs->mvcc, n->ino, &r) == 0 && r.size == 0;
	record_done(&r);
	return is_empty;
}

void writeback_drop_new_file(struct fs *fs, struct inode *n, int error, enum loss_reason reason)
{
	/* The descriptors keep the content, as those of any deleted file do. */
	n->writeback.save.error = error;
	n->writeback.save.reason = reason;
	report_loss(fs, n, n->file.sent.bytes + n->file.written.bytes);
	fail_writers(fs, n, error, FAIL_ALL_WRITERS);
	unlink_new_file(fs, n);
	page_inval_attr(fs, n);
}

void writeback_drop_unknown(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;

	/* A new log stays open for appends, which reach whichever file has its name. */
	if (!f->version && !f->sent.tail.size) {
		writeback_drop_new_file(fs, n, -ETIMEDOUT, LOSS_UNKNOWN);
		return;
	}
	n->writeback.save.error = -ETIMEDOUT;
	n->writeback.save.reason = LOSS_UNKNOWN;
	n->writeback.sent_lease = 0;
	fail_writers(fs, n, -ETIMEDOUT, SPARE_APPENDERS);
	report_loss(fs, n, f->sent.bytes);
	drop_buffer(fs, n, &f->sent);
}

/* -ECANCELED means that the command has expired. Version 0 is a file that was never committed. */
void writeback_drop_sent(struct fs *fs, struct inode *n, int error, bool abandoned)
{
	struct file *f = &n->file;

	if (!f->version && (error == -EEXIST || error == -EACCES)) {
		writeback_drop_new_file(fs, n, error, LOSS_NAME);
	} else if (error == -ECANCELED && abandoned && f->version) {
		/* Resending the command could undo later saves, or append the data twice. */
		writeback_note_error(n, -ETIMEDOUT, LOSS_TIMEOUT);
		n->writeback.sent_lease = 0;
		if (!sent_changes_nothing(fs, n))
			report_loss(fs, n, f->sent.bytes);
		drop_buffer(fs, n, &f->sent);
	}
}

void writeback_drop_truncation(struct fs *fs, struct inode *n, int error)
{
	/* Keep the buffer if it also has other writers' changes, which must still be sent. */
	if (writeback_is_retried(n) || writeback_has_orphans(n) || handle_others_write(n, NULL))
		return;
	writeback_note_error(n, error, error == -ETIMEDOUT ? LOSS_TIMEOUT : LOSS_REFUSED);
	/* The file keeps its content, and the caller knows that. So nothing is lost or marked. */
	bool only_truncates = n->file.version && !n->file.written.bytes && !n->file.sent.bytes;
	if (only_truncates)
		n->writeback.save.kind = SAVE_EDITS;
	if (only_truncates && !writeback_in_flight(n) && file_pending(&n->file)) {
		drop_buffer(fs, n, &n->file.written);
		writeback_update(fs, n);
	} else {
		give_up(fs, n, NULL);
	}
}

void writeback_drop_unlocked(struct fs *fs, struct inode *n)
{
	fence_refresh(fs, n);
	if (!writeback_lease(n) || lock_lease_valid(lock_lease_of(fs), writeback_lease(n)))
		return;
	bool under_lock = writeback_is_under_lock(n);
	writeback_set_lease(n, (struct write_fence){0});
	if (!file_pending(&n->file))
		return;
	/* A lock also covers neighbouring files. A log among them stays open for appends, because
	 * its writer may be another user. */
	fail_writers(fs, n, -EIO,
		     !under_lock && n->file.version ? SPARE_APPENDERS : FAIL_ALL_WRITERS);
	n->writeback.lock_losses++;
	writeback_fail(fs, n, -EIO, LOSS_LOCK);
	report_loss(fs, n, n->file.written.bytes);
	drop_buffer(fs, n, &n->file.written);
	if (!writeback_in_flight(n) && !n->file.version && !n->file.unlinked)
		unlink_new_file(fs, n);
	if (!writeback_in_flight(n))
		held_save_end(fs, n, SAVE_DISCARD);
	writeback_update(fs, n);
}

void writeback_drop_removed(struct fs *fs, struct inode *n, uint64_t sent_bytes)
{
	uint64_t bytes = sent_bytes + (n->file.unlinked ? 0 : n->file.written.bytes);

	if (!bytes || n->file.removed_here)
		return;
	n->writeback.save.error = -ESTALE;
	n->writeback.save.reason = LOSS_DELETED;
	report_loss(fs, n, bytes);
}

void writeback_drop_at_restart(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;
	struct writeback_save *save = &n->writeback.save;

	writeback_note_error(n, -EIO, LOSS_CRASH);
	for (struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		save->uid = h->uid;
		save->kind = h->fills ? SAVE_FILLS : save->kind;
		if (!h->appends || h->replaces || !f->version || f->unlinked)
			fence_handle(fs, h, -EIO);
		h->told_by_sync = h->told_child = false;
		h->kept.lost |= h->fenced;
	}
	n->writeback.lost = n->open.writers ? -EIO : 0;
	if (f->lost_size || file_pending(f) || !write_buffer_empty(&f->written))
		report_loss(fs, n, f->written.bytes);
	drop_buffer(fs, n, &f->written);
	if (!f->version && !f->unlinked)
		unlink_new_file(fs, n);
	writeback_update(fs, n);
	if (!n->open.handles)
		f->lost_size = 0;
}

/* Commits a held save if its file is closed, or if that is unknown (not `connected`). */
void writeback_drop_at_unmount(struct fs *fs, struct inode *n, bool connected)
{
	bool commits = held_save_has_parts(n) && (!connected || held_save_is_closed(n));

	writeback_note_error(n, -ENOTCONN, LOSS_UNMOUNT);
	if (file_pending(&n->file) && !(commits && held_save_is_current(n)))
		report_loss(fs, n, n->file.written.bytes);
	held_save_end(fs, n, commits ? SAVE_COMMIT : SAVE_DISCARD);
	if (n->creation.reservation && !commits)
		writeback_release_name(fs, n->creation.reservation);
}

void writeback_drop_copied(struct fs *fs, struct inode *n)
{
	const bool commits = !held_save_is_cut_short(n);

	if (handle_others_write(n, NULL) || !file_pending(&n->file)) {
		held_save_end(fs, n, commits ? SAVE_COMMIT : SAVE_DISCARD);
		return;
	}
	writeback_note_error(n, -ETIMEDOUT, LOSS_TIMEOUT);
	give_up_idle(fs, n, commits, NULL);
	writeback_update(fs, n);
}

void writeback_drop_deleted(struct fs *fs, struct inode *n)
{
	struct file *f = &n->file;
	struct stat st;

	if (!f->unlinked || n->open.handles || write_buffer_empty(&f->written))
		return;
	/* Cleared permission bits stay cleared, because O_PATH can reopen the file. */
	file_stat(f, &st);
	f->st.st_mode &= st.st_mode;
	drop_buffer(fs, n, &f->written);
}
