/* writeback_stream.c: classifies changes as replacing saves or streams, and decides when the idle
 * timer sends them.
 *
 * A replacing save, as by `./generate > app`, is all or nothing. It begins when a handle empties
 * the file or finds it empty, and ends with its first commit. All other writing is a stream, as to
 * a log or a database. An error fails only one call of a stream, and the timer sends the accepted
 * bytes again. h->replaces numbers the writeback that ends a handle's replacing save, or is 0. A
 * "fence" ties changes to a file lock. KEEP records a change for a restarted daemon. */
#include "fs/writeback/writeback_internal.h"

#include "base/clock.h"
#include "fs/locks/fence.h"
#include "fs/writeback/idle_timer.h"
#include "fs/writeback/writeback_drop.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

/* The timer skips a file for this long after it was created or truncated. Other machines then
 * don't see a part of the file while its writer pauses. */
#define EMPTIED_NS INT64_C(60000000000)
/* The timer sends appends at this age, however busy their writer is. It waits until the second age
 * while a write(2) may be half done, so that another machine's append does not split a line. */
#define APPEND_AGE_NS INT64_C(3000000000)
#define APPEND_AGE_MAX_NS INT64_C(4250000000)
/* The timer sends any other change at this age, as Linux writes dirty pages to a local disk. It
 * waits as much longer for a write(2) that may be half done. */
#define CHANGE_AGE_NS INT64_C(30000000000)
#define CHANGE_AGE_MAX_NS (CHANGE_AGE_NS + APPEND_AGE_MAX_NS - APPEND_AGE_NS)
/* Each byte of a failed writeback delays its retry by this long: 1 s per 4 MB. */
#define RETRY_NS_PER_BYTE 250
/* After ENOSPC, a closed file waits another eighth of its age, but at most this long. */
#define BACKOFF_MAX_NS INT64_C(10000000000)
/* A writeback for which an unlock waits is repeated this long after its failure. */
#define HURRIED_RETRY_NS INT64_C(500000000)

/* --- Replacing saves --- */

/* Makes the next writes of `h` a replacing save, when `thread` has emptied the file through `h`, or
 * has opened it empty. `orphaned` numbers the writeback that has changes of closed handles. */
void writeback_begin_replacing(struct fs *fs, struct handle *h, pid_t thread)
{
	struct inode *n = h->inode;

	h->fills = true; /* Its writes are the whole content, even if they are a stream. */
	/* A database's journal, created beside the file that it has locked, is a stream. */
	if ((h->kept.flags & (O_ACCMODE | O_TRUNC)) == O_RDWR &&
	    fence_has_record_lock(fs, h, thread))
		return;
	h->replaces = writeback_next(n);
	/* Emptying the file has removed the bytes that awaited a retry, so forget their error. */
	if (n->writeback.state == WRITEBACK_RETRY && n->writeback.save.error) {
		n->writeback.orphaned = n->writeback.save.error = 0;
		writeback_move(&fs->inodes, n, WRITEBACK_DIRTY);
	}
}

void writeback_end_replacing(struct fs *fs, struct inode *n, uint64_t number)
{
	for (struct handle *h = LIST_FIRST(&n->open.writing); h; h = LIST_NEXT(h, writing)) {
		if (!h->replaces || h->replaces > number)
			continue;
		h->replaces = 0;
		KEEP(fs, handle_changed, fs, h);
	}
}

/* Returns a handle whose uncommitted changes are all or nothing, or NULL. One whose changes were
 * dropped (`fenced`) does not count. */
static const struct handle *replacing_handle(const struct inode *n)
{
	const struct handle *h = LIST_FIRST(&n->open.writing);

	while (h && !((h->replaces || h->refused) && !h->fenced && handle_has_changes(h)))
		h = LIST_NEXT(h, writing);
	return h;
}

bool writeback_is_stream(const struct inode *n)
{
	return handle_others_write(n, NULL) && !replacing_handle(n);
}

/* --- Appends --- */

static bool has_ranges(const struct file *f)
{
	return f->sent.count || f->written.count;
}

static bool has_truncation(const struct file *f)
{
	return f->sent.truncate_to != COMMAND_NO_TRUNCATE ||
	       f->written.truncate_to != COMMAND_NO_TRUNCATE;
}

/* Returns whether the local changes add bytes after the stored ones, and overwrite none. A writer
 * with O_APPEND may have emptied its log first. */
static bool only_grows(const struct file *f)
{
	return (f->sent.bytes || f->written.bytes) && !(has_ranges(f) && file_overwrites(f));
}

bool writeback_only_appends(const struct inode *n)
{
	return only_grows(&n->file) && !replacing_handle(n);
}

/* Returns whether the local changes are appends that would erase nothing if committed now. Writes
 * without O_APPEND (ranges) have fixed offsets, so the stored file must be unchanged. */
static bool erases_nothing(struct fs *fs, const struct inode *n)
{
	const struct file *f = &n->file;
	struct record r = {0};

	if (!writeback_only_appends(n) || has_truncation(f))
		return false;
	bool harmless = !has_ranges(f) ||
			(f->st.st_size > 0 && file_newest_record(fs->mvcc, n->ino, &r) == 0 &&
			 r.rewritten <= f->version && r.size == (uint64_t)f->st.st_size);
	record_done(&r);
	return harmless;
}

/* --- After an error --- */

bool writeback_may_retry_closed(struct fs *fs, const struct inode *n)
{
	const struct writeback_save *save = &n->writeback.save;
	bool is_temporary = save->error == -ENOSPC || save->error == -ETIMEDOUT ||
			    save->error == -ENOTCONN ||
			    (save->error == -EIO && save->reason != LOSS_LOCK);

	return is_temporary && erases_nothing(fs, n);
}

bool writeback_is_sent_again(struct fs *fs, const struct inode *n)
{
	int error = n->writeback.save.error;
	bool locked = writeback_lease(n) || writeback_sent_lease(n);

	/* After a timeout, only a lock rules out that other machines have written meanwhile. */
	return writeback_may_retry_closed(fs, n) ||
	       (writeback_is_stream(n) && (error == -ENOSPC || (error == -ETIMEDOUT && locked)));
}

/* Backs off by size and age: each retry can cost a log entry, and many files may wait for space. */
static int64_t retry_delay_ns(const struct inode *n, int error)
{
	const struct file *f = &n->file;
	int64_t age_ns = error == -ENOSPC && !n->open.writers ? clock_wall_ns() - f->written_ns : 0;

	return (int64_t)(f->sent.bytes + f->written.bytes) * RETRY_NS_PER_BYTE +
	       MIN(MAX(age_ns / 8, 0), BACKOFF_MAX_NS);
}

void writeback_retry_later(struct fs *fs, struct inode *n, int error)
{
	struct inode_writeback *w = &n->writeback;

	if (w->state == WRITEBACK_CLEAN || w->state == WRITEBACK_ABANDONED)
		return;
	if (!writeback_is_retried(n)) {
		w->failed_unfenced = !writeback_fenced_by(n);
		writeback_warn(fs, n, "could not be published", error, "retrying");
	}
	w->written_ns = w->unsent_ns = clock_mono_ns() + retry_delay_ns(n, error);
	writeback_move(&fs->inodes, n,
		       writeback_in_flight(n) ? WRITEBACK_SENDING_RETRY : WRITEBACK_RETRY);
	KEEP(fs, file_changed, fs, n);
	idle_timer_arm(fs);
}

void writeback_after_unlock(struct fs *fs, struct inode *n, int error)
{
	const struct handle *h = replacing_handle(n);

	if (h && h->refused)
		return;
	writeback_end_replacing(fs, n, writeback_next(n));
	writeback_retry_later(fs, n, error);
}

/* Only appends that had failed before any lock covered them hold no unlock back. */
bool writeback_delays_unlocks(const struct inode *n)
{
	return !writeback_is_retried(n) || !n->writeback.failed_unfenced ||
	       writeback_is_under_lock(n) || has_ranges(&n->file) || has_truncation(&n->file);
}

static bool awaits_retry(const struct request *rq)
{
	return rq->inode->writeback.state == WRITEBACK_RETRY;
}

/* An unlock is waiting for this file, so a failed writeback is retried sooner than usual. */
void writeback_expedite(struct fs *fs, struct inode *n)
{
	const struct inode_writeback *w = &n->writeback;

	pthread_mutex_lock(&n->file.lock);
	if (w->state == WRITEBACK_RETRY && w->save.error == -ENOSPC && !n->open.writers)
		writeback_drop_for_unlock(fs, n); /* A full store must not hold the lock forever. */
	writeback_tick(fs, n);
	bool due =
		w->state == WRITEBACK_RETRY && clock_mono_ns() - w->unsent_ns >= HURRIED_RETRY_NS;
	pthread_mutex_unlock(&n->file.lock);
	if (due)
		writeback_background_if(fs, n, awaits_retry);
}

/* --- The timer --- */

/* Returns whether a replacing save of an empty file has lasted long enough to be a stream. */
static bool becomes_stream(const struct inode *n, int64_t now_ns)
{
	const struct handle *h = replacing_handle(n);
	int64_t emptied_ns = writeback_emptied_ns(n);

	return h && !h->refused && n->file.st.st_size == 0 &&
	       now_ns - (emptied_ns ? emptied_ns : h->opened_ns) >= EMPTIED_NS;
}

void writeback_tick(struct fs *fs, struct inode *n)
{
	struct inode_writeback *w = &n->writeback;

	if (w->state == WRITEBACK_DIRTY && fs->config.writeback_idle_ns &&
	    becomes_stream(n, clock_mono_ns()))
		writeback_end_replacing(fs, n, writeback_next(n));
	/* A retry may have become unsafe: its lock expired, or another machine wrote the file. */
	if (w->state == WRITEBACK_RETRY && writeback_lease(n))
		fence_refresh(fs, n);
	if (w->state == WRITEBACK_RETRY && w->save.error && !replacing_handle(n) &&
	    !writeback_is_sent_again(fs, n))
		writeback_move(&fs->inodes, n, WRITEBACK_FAILED);
	if (w->state == WRITEBACK_FAILED && !n->open.writers && writeback_has_orphans(n))
		writeback_drop_unwanted(fs, n); /* No writer is left to retry. */
}

/* Returns whether the timer sends the file now: it was idle for `idle_ns`, or has old changes. */
bool writeback_is_due(const struct inode *n, int64_t idle_ns, int64_t now_ns, bool retries_only)
{
	const struct inode_writeback *w = &n->writeback;
	bool retries = w->state == WRITEBACK_RETRY;
	bool filling = w->save.emptied_ns && now_ns - w->save.emptied_ns < EMPTIED_NS;

	if (!retries && (w->state != WRITEBACK_DIRTY || retries_only))
		return false;
	bool is_old =
		w->unsent_ns &&
		now_ns - w->unsent_ns >= (n->file.mid_write ? CHANGE_AGE_MAX_NS : CHANGE_AGE_NS);
	if ((is_old || now_ns - w->written_ns >= idle_ns) && (retries || !filling))
		return true;
	return now_ns - w->unsent_ns >= (n->file.mid_write ? APPEND_AGE_MAX_NS : APPEND_AGE_NS) &&
	       writeback_only_appends(n);
}
