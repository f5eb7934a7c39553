/* committer.c: the backend thread, which commits the write buffer to LMDB. Between commits it runs
 * compaction and sweeps, shrinks the file, and "trims" (returns free memory). A "flush" is a
 * requested commit and sync. m->sparse is set on a mirror, which is a read-only copy of the store.
 * An "erasure" is a cut whose bytes must also leave the file, which takes a copy of the file.
 *
 * After each compaction step, the thread pauses compaction for twice the step's duration. This
 * leaves disk bandwidth for other work. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/cow.h"
#include "base/fd_limit.h"
#include "store/mvcc/internal.h"
#include "base/thread.h"

#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

/* The error of a commit whose entries are not yet durable in the Raft log. */
#define LOG_LAGS (-EINPROGRESS)

/* The pause before an LMDB write is retried while the disk is full. */
#define FULL_PAUSE_NS 100000000
/* A commit waits this long for the log. It is then retried later, so that a stalled, full or failed
 * log does not block flushes and compaction forever. */
#define LOG_WAIT_NS INT64_C(3000000000)
/* Counting LMDB's used pages can be slow. So after each count, the next one waits this many times
 * the duration of that count. */
#define USED_PAUSES 20
/* A compaction pass scans many records, so it should have enough to delete. It starts at once if
 * the compact revision has risen by 1/PASS_SHARE of the number of records that the last pass
 * scanned. Otherwise it first waits PASS_PAUSES times as long as the last pass took. */
#define PASS_SHARE 8u
#define STEP_PAUSES 2
#define PASS_PAUSES 20
/* The file shrinks if it is this many times as large as its used pages. So the copies write at most
 * half as much as compaction has freed. */
#define SHRINK_FACTOR 3u
#define FREE_BYTES_MIN (UINT64_C(64) << 20)
/* A mirror gives space back sooner, because its other files can't use LMDB's free pages. */
#define MIRROR_FREE_BYTES_MIN (UINT64_C(8) << 20)
#define PUNCH_BYTES_MIN (UINT64_C(1) << 20)
/* The copy leaves this much of the disk free. That covers what the node sets aside for its log, its
 * reserve and new writes (store/health/disk_space.c). A mirror has no log. */
#define RESERVE_EIGHTHS 3u
#define RESERVE_BYTES_MAX (UINT64_C(512) << 20)
/* The file shrinks this long after a compaction, unless writers have filled it again by then. A
 * failed attempt also waits PASS_PAUSES times as long as it took. */
#define SHRINK_PAUSE_NS INT64_C(2000000000)
/* Free memory returns to the system once this thread has had no work for this long. By then, the
 * other threads have freed their copies of the writes too. malloc_trim(3) locks each arena in turn,
 * so it should rarely run under load. */
#define TRIM_PAUSE_NS INT64_C(2000000000)
/* A node that is never idle for that long returns its free memory this often. */
#define TRIM_BUSY_NS INT64_C(30000000000)

/* Returns the time at which the next commit to LMDB is due, or INT64_MAX if there is nothing to
 * commit. The caller holds the backend thread's mutex. */
static int64_t commit_due_ns(struct mvcc *m)
{
	static const int64_t delay_ms[] = {[COMMIT_LAZY] = MVCC_COMMIT_LAZY_MS,
					   [COMMIT_SOON] = MVCC_COMMIT_MS,
					   [COMMIT_NOW] = 0};
	const struct committer *c = &m->committer;
	const int urgency = atomic_load(&c->urgency);
	if (urgency == COMMIT_IDLE || atomic_load(&m->error))
		return INT64_MAX;
	const bool retries = atomic_load(&m->full) || atomic_load(&m->log_lags);
	return c->dirty_ns + (retries ? FULL_PAUSE_NS : delay_ms[urgency] * NS_PER_MS);
}

/* Returns true if the next step of deleting belongs to a sweep rather than to compaction. An
 * erasure includes what was compacted before it, so compaction must have got that far. */
static bool sweep_has_turn(const struct committer *c)
{
	return c->sweep.pass.phase != SWEEP_IDLE ||
	       (sweep_pending(&c->sweep) && !compaction_runs(&c->compaction) &&
		c->compaction.done >= c->sweep.committed_compact_rev &&
		!(c->sweep.lacks_space && compaction_pending(&c->compaction)));
}

/* Returns when the next step of a sweep may run, or INT64_MAX. A new cut is swept immediately. */
static int64_t sweep_due_ns(const struct mvcc *m)
{
	const struct committer *c = &m->committer;
	if (c->sweep.pass.phase != SWEEP_IDLE)
		return c->compact_ns;
	if (views_block_compaction(m, c->sweep.committed_until))
		return INT64_MAX;
	return c->sweep.committed_serial != c->sweep.begun_serial ? 0 : c->compact_ns;
}

/* Returns when the next compaction step may run, or INT64_MAX. A new pass waits while a reader
 * (view) needs the old data. It skips the usual pause if space is short (`hurried`), or if the
 * compact revision has risen enough, relative to the size of the last pass. */
static int64_t compaction_due_ns(const struct mvcc *m)
{
	const struct committer *c = &m->committer;
	const struct compaction *work = &c->compaction;
	if (!compaction_pending(work))
		return INT64_MAX;
	if (!compaction_runs(work) && views_block_compaction(m, work->committed))
		return INT64_MAX;
	if (!compaction_runs(work) && (c->hurried || work->done < c->sweep.committed_compact_rev))
		return 0;
	if (!compaction_runs(work) &&
	    (work->committed - work->done) * PASS_SHARE >= work->visited_last)
		return 0;
	return c->compact_ns;
}

static bool is_deleting(const struct committer *c)
{
	return compaction_runs(&c->compaction) || c->sweep.pass.phase != SWEEP_IDLE;
}

enum work { WORK_STOP, WORK_COMMIT, WORK_SWEEP, WORK_COMPACT, WORK_SHRINK, WORK_TRIM };

/* Sleeps until work is due, and returns the most urgent. *flush gets the last flush's number. */
static enum work committer_wait(struct mvcc *m, uint64_t *flush)
{
	struct committer *c = &m->committer;
	enum work work = WORK_STOP;
	pthread_mutex_lock(&c->lock);
	ASSERT(!c->busy);
	while (!c->stop && work == WORK_STOP) {
		/* During a pause, mvcc_replace changes the state of compaction. */
		if (c->paused) {
			pthread_cond_wait(&c->wake, &c->lock);
			continue;
		}
		int64_t due_ns = commit_due_ns(m);
		const bool sweeps = sweep_has_turn(c);
		int64_t compact_ns = atomic_load(&m->error) ? INT64_MAX
				     : sweeps               ? sweep_due_ns(m)
							    : compaction_due_ns(m);
		int64_t shrink_ns = is_deleting(c) ? INT64_MAX : c->shrink_ns;
		int64_t wake_ns = MIN(MIN(compact_ns, shrink_ns), MIN(due_ns, c->trim_ns));
		if (c->flush_wanted != c->flush_done || due_ns <= clock_mono_ns())
			work = WORK_COMMIT;
		else if (compact_ns <= clock_mono_ns())
			work = sweeps ? WORK_SWEEP : WORK_COMPACT;
		else if (shrink_ns <= clock_mono_ns())
			work = WORK_SHRINK;
		else if (c->trim_ns <= clock_mono_ns())
			work = WORK_TRIM;
		else if (wake_ns == INT64_MAX)
			pthread_cond_wait(&c->wake, &c->lock);
		else
			cond_wait_until(&c->wake, &c->lock, wake_ns);
	}
	if (work == WORK_COMMIT)
		atomic_store(&c->urgency, COMMIT_IDLE);
	if (work == WORK_COMPACT)
		c->hurried = false;
	if (work == WORK_TRIM)
		c->trim_ns = INT64_MAX;
	*flush = c->flush_wanted;
	c->busy = work != WORK_STOP;
	pthread_mutex_unlock(&c->lock);
	return work;
}

/* Swaps the two write buffers, so that the one that apply has filled can be committed to LMDB. If a
 * commit met a full disk or a lagging log, its buffer is retried instead. Returns false if there is
 * nothing to commit. */
static bool swap_buffers(struct mvcc *m)
{
	pthread_rwlock_wrlock(&m->lock);
	bool some = m->committing || m->active->commands > 0;
	if (some && !m->committing) {
		m->committing = m->active;
		m->active =
			m->active == &m->generations[0] ? &m->generations[1] : &m->generations[0];
		ASSERT(!buffer_has_changes(m->active));
		m->committer.taken = m->state;
		m->committer.taken_serial = m->cuts.serial;
		m->committer.taken_cuts_until = m->cuts.until;
	}
	pthread_rwlock_unlock(&m->lock);
	return some;
}

static void free_committed_buffer(struct mvcc *m)
{
	pthread_rwlock_wrlock(&m->lock);
	ASSERT(m->committing != m->active);
	struct buffer old = *m->committing;
	/* Add the committed buffer's estimated size to the store's used space. The next count of
	 * LMDB's pages replaces this estimate. */
	atomic_fetch_add(&m->used_bytes, old.cost);
	*m->committing = (struct buffer){0};
	m->committing = NULL;
	pthread_rwlock_unlock(&m->lock);
	buffer_free(&old);
}

void mvcc_allocate_ahead(struct mvcc *m, uint64_t bytes)
{
	atomic_store(&m->committer.ahead_bytes, bytes);
}

void mvcc_note_logged(struct mvcc *m, uint64_t index)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	atomic_store(&c->logged, index);
	pthread_cond_signal(&c->log_advanced);
	pthread_mutex_unlock(&c->lock);
}

uint64_t mvcc_logged(const struct mvcc *m)
{
	const uint64_t applied = mvcc_applied(m), logged = atomic_load(&m->committer.logged);
	return MIN(applied, logged);
}

/* Waits until the log is durable up to `index`, and returns false if it gives up. Apply can be
 * ahead of the log, but a store that is ahead of it after a crash could not be opened. */
static bool await_log(struct mvcc *m, uint64_t index)
{
	struct committer *c = &m->committer;
	const int64_t until_ns = clock_mono_ns() + LOG_WAIT_NS;
	pthread_mutex_lock(&c->lock);
	while (atomic_load(&c->logged) < index && !atomic_load(&m->closing) &&
	       clock_mono_ns() < until_ns)
		cond_wait_until(&c->log_advanced, &c->lock, until_ns);
	pthread_mutex_unlock(&c->lock);
	return atomic_load(&c->logged) >= index;
}

/* Writes one buffer to LMDB on the backend thread, while apply fills the other. It first waits for
 * the local Raft log, because a store that is ahead of its log could not be opened after a crash.
 * If the log lags or the disk is full (-EAGAIN), the buffer stays readable and is
 * retried. With MDB_NOMETASYNC, a power failure may still undo this commit, so m->durable advances
 * only to the previous one. */
static int commit_buffer(struct mvcc *m)
{
	if (!swap_buffers(m))
		return 0;
	const struct state state = m->committer.taken;
	ASSERT(state.applied >= m->committer.committed);
	if (!await_log(m, state.applied))
		return LOG_LAGS;
	int64_t began_ns = clock_mono_ns();
	unsigned waits = 0;
	int error;
	/* Retrying after ENOMEM is safe, because LMDB then aborts the transaction before it
	 * writes. */
	do
		error = backend_commit(m->backend, m->committing, &state);
	while (error && fd_limit_wait(-error, &waits));
	if (error)
		return error;
	histogram_add(&m->commit_durations, clock_mono_ns() - began_ns);
	error = mvcc_packs(m, &state) ? pack_replaced(m->backend, m->committing) : 0;
	if (error)
		return error;
	free_committed_buffer(m);
	backend_allocate_ahead(m->backend, atomic_load(&m->committer.ahead_bytes));
	ASSERT(atomic_load(&m->durable) <= m->committer.committed);
	atomic_store(&m->durable, m->committer.committed);
	m->committer.committed = state.applied;
	compaction_raise(&m->committer.compaction, state.compact_revision);
	sweep_raise(&m->committer.sweep, m->committer.taken_serial, m->committer.taken_cuts_until,
		    state.compact_revision);
	atomic_fetch_add(&m->commits, 1);
	return 0;
}

/* Recomputes the store's used space from LMDB's list of free pages. That list may be long, so each
 * count is followed by a pause of USED_PAUSES times its duration. */
static int count_used(struct mvcc *m)
{
	struct committer *c = &m->committer;
	uint64_t used = 0, staged = 0;
	int64_t now_ns = clock_mono_ns();
	if (now_ns < c->used_ns)
		return 0;
	int error = backend_used_bytes(m->backend, &used, &staged);
	if (!error) {
		atomic_store(&m->staged_bytes, staged);
		atomic_store(&m->used_bytes, used);
	}
	atomic_store(&m->copy_on_write, cow_reason_of(m->backend->fd) != COW_NONE);
	int64_t after_ns = clock_mono_ns();
	c->used_ns = after_ns + USED_PAUSES * (after_ns - now_ns);
	return error;
}

static int sync_all(struct mvcc *m)
{
	ASSERT(atomic_load(&m->durable) <= m->committer.committed);
	int error = backend_sync(m->backend);
	if (!error)
		atomic_store(&m->durable, m->committer.committed);
	return error;
}

/* Schedules a retry of the commit after the disk was full or the log lagged. The caller holds the
 * backend thread's mutex. */
static void schedule_commit_retry(struct committer *c)
{
	c->dirty_ns = clock_mono_ns();
	if (atomic_load(&c->urgency) == COMMIT_IDLE)
		atomic_store(&c->urgency, COMMIT_SOON);
}

/* Commits the write buffer to LMDB, syncs if a flush was requested, and wakes the waiting threads.
 * A full disk (-EAGAIN) or a lagging Raft log is retried later. Other errors are
 * final, because the content of the LMDB file is then unknown. */
static void commit_cycle(struct mvcc *m, uint64_t flush)
{
	struct committer *c = &m->committer;
	int error = atomic_load(&m->error);
	/* Retry the buffer of a failed attempt first. Then commit the newer one too, because there
	 * may be no later command to request that. */
	if (!error && m->committing)
		error = commit_buffer(m);
	if (!error)
		error = commit_buffer(m);
	if (!error && flush != c->flush_done)
		error = sync_all(m);
	if (!error)
		error = count_used(m);
	/* Once the previous commit is durable, the Raft log can be trimmed, which frees space. */
	if ((error == -EAGAIN || error == LOG_LAGS) && atomic_load(&m->durable) < c->committed) {
		int failure = sync_all(m);
		error = failure ? failure : error;
	}
	if (error == -EAGAIN && atomic_load(&m->closing)) /* No retries during shutdown. */
		error = -ENOSPC;
	if (error == LOG_LAGS && atomic_load(&m->closing))
		error = -ETIMEDOUT;
	bool full = error == -EAGAIN, log_lags = error == LOG_LAGS;
	atomic_store(&m->full, full);
	atomic_store(&m->log_lags, log_lags);
	if (error && !full && !log_lags)
		atomic_store(&m->error, error);
	pthread_mutex_lock(&c->lock);
	if (full || log_lags)
		schedule_commit_retry(c);
	c->cycles++;
	ASSERT(flush >= c->flush_done);
	ASSERT(flush <= c->flush_wanted);
	c->flush_done = flush;
	pthread_cond_broadcast(&c->done);
	pthread_mutex_unlock(&c->lock);
}

/* Returns true if another thread waits for the backend thread, or is about to. */
static bool committer_is_awaited(void *ctx)
{
	struct mvcc *m = ctx;
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	bool awaited = c->stop || c->paused || c->flush_wanted != c->flush_done ||
		       atomic_load(&c->urgency) == COMMIT_NOW;
	pthread_mutex_unlock(&c->lock);
	return awaited;
}

static bool shrink_is_worthwhile(struct mvcc *m)
{
	uint64_t file = backend_file_bytes(m->backend), used = atomic_load(&m->used_bytes);
	return sweep_wants_copy(m) || m->committer.needs_conversion ||
	       (file / SHRINK_FACTOR >= used &&
		file - used >= (m->sparse ? MIRROR_FREE_BYTES_MIN : FREE_BYTES_MIN));
}

/* Returns true if the disk has space for both files, without counting as nearly full. The old file
 * keeps its space after the switch, until its last reader has finished. */
static bool disk_has_space_for_copy(struct mvcc *m)
{
	struct statvfs disk;
	if (fstatvfs(m->backend->fd, &disk) != 0)
		return false;
	uint64_t size = (uint64_t)disk.f_blocks * disk.f_frsize;
	uint64_t reserve = m->sparse ? 0 : MIN(size / 8 * RESERVE_EIGHTHS, RESERVE_BYTES_MAX);
	return (uint64_t)disk.f_bavail * disk.f_frsize >= atomic_load(&m->used_bytes) + reserve;
}

/* Returns the free pages to the file system. The sync comes first, because a power cut could
 * otherwise bring back a commit that uses them. */
static int punch_free_pages(struct mvcc *m)
{
	int error = sync_all(m);
	if (error) {
		atomic_store(&m->error, error);
		return error;
	}
	backend_punch_free_pages(m->backend);
	cow_show_freed_space(m->backend->fd);
	return 0;
}

/* Free pages of a copy-on-write file take space, but can't be reused without more space. So on a
 * disk that is too full to shrink the file, deleting helps only if they are punched out. */
static bool hole_punching_is_needed(struct mvcc *m)
{
	struct stat st;
	uint64_t kept = atomic_load(&m->used_bytes) + 2 * atomic_load(&m->committer.ahead_bytes);
	return atomic_load(&m->copy_on_write) && fstat(m->backend->fd, &st) == 0 &&
	       (uint64_t)st.st_blocks * 512 > kept + PUNCH_BYTES_MIN && !disk_has_space_for_copy(m);
}

/* Replaces the LMDB file by a copy without free pages. This thread is the only one that writes to
 * LMDB, so the copy is exact, and no reader notices. A failure changes nothing. */
static int rewrite_lmdb_file(struct mvcc *m)
{
	struct backend *old = m->backend;
	int sync_error;
	/* A mirror has no log to trim, so only its free pages can make room on a full disk. */
	if (m->sparse && !disk_has_space_for_copy(m) && (sync_error = punch_free_pages(m)))
		return sync_error;
	if (!disk_has_space_for_copy(m))
		return -ENOSPC;
	struct backend *copy = xcalloc(1, sizeof *copy);
	int error = backend_rewrite(old, copy, committer_is_awaited, m, &sync_error);
	if (error) {
		free(copy);
		return error;
	}
	/* A power cut could bring the old file back, so nothing more may count as durable. */
	if (sync_error)
		atomic_store(&m->error, sync_error);
	pthread_rwlock_wrlock(&m->lock);
	m->backend = copy;
	pthread_rwlock_unlock(&m->lock);
	m->committer.needs_conversion = false;
	backend_retire(old);
	mvcc_release_pages(m);
	if (!sync_error && (error = sweep_note_copy(m)) && error != -EAGAIN)
		atomic_store(&m->error, error);
	return 0;
}

/* Schedules shrinking the file, if that is worthwhile and not scheduled yet. */
static void schedule_shrink(struct mvcc *m, int64_t pause_ns)
{
	struct committer *c = &m->committer;
	if (c->shrink_ns == INT64_MAX && !atomic_load(&m->error) &&
	    (shrink_is_worthwhile(m) || hole_punching_is_needed(m)))
		c->shrink_ns = clock_mono_ns() + SHRINK_PAUSE_NS + pause_ns;
}

/* Returns unused space by punching holes or rewriting the file, and retries later if needed. */
static void run_shrink(struct mvcc *m)
{
	struct committer *c = &m->committer;
	int64_t began_ns = clock_mono_ns();
	c->shrink_ns = INT64_MAX;
	if (atomic_load(&m->error) || (hole_punching_is_needed(m) && punch_free_pages(m) != 0))
		return;
	if (shrink_is_worthwhile(m) && rewrite_lmdb_file(m) == 0) {
		c->used_ns = 0;
		count_used(m);
	} else {
		schedule_shrink(m, PASS_PAUSES * (clock_mono_ns() - began_ns));
	}
}

/* Does one step of a sweep. The file is copied before the sweep counts as finished, because the
 * leader would otherwise take the half-empty pages for a reason to cut again. */
static int sweep_and_copy(struct mvcc *m)
{
	if (m->committer.sweep.pass.phase != SWEEP_DONE)
		return sweep_step(m);
	m->committer.used_ns = 0;
	count_used(m);
	if (sweep_wants_copy(m))
		run_shrink(m);
	return atomic_load(&m->error) ? 0 : sweep_finish(m);
}

/* Runs one step of compaction or of a sweep, and schedules the next. After the last step, it
 * recounts and frees unused space. */
static void run_deleting_step(struct mvcc *m, int (*step)(struct mvcc *m))
{
	struct committer *c = &m->committer;
	int64_t began_ns = clock_mono_ns();
	int error = step(m);
	pack_cache_clear(&m->unpacked); /* It may hold what the step has deleted. */
	int64_t now_ns = clock_mono_ns();
	c->compact_ns = now_ns + STEP_PAUSES * (now_ns - began_ns);
	c->compacted_ns += now_ns - began_ns;
	if (error == -EAGAIN) { /* The disk is full. */
		c->compact_ns = now_ns + FULL_PAUSE_NS;
	} else if (error) {
		atomic_store(&m->error, error);
	} else if (!is_deleting(c)) {
		c->compact_ns = now_ns + PASS_PAUSES * c->compacted_ns;
		c->compacted_ns = 0;
		c->used_ns = 0;
		count_used(m);
		/* Free the space now, or the node would keep deleting history to make some. */
		if (hole_punching_is_needed(m))
			punch_free_pages(m);
		schedule_shrink(m, 0);
	}
}

static void release_memory(struct mvcc *m)
{
	pack_cache_clear(&m->unpacked);
	malloc_trim(0);
}

/* Runs after TRIM_PAUSE_NS without work. Returns free memory to the system, and syncs the last
 * commit, because the Raft log can be truncated only up to a durable commit. */
static void run_trim(struct mvcc *m)
{
	release_memory(m);
	if (atomic_load(&m->error) || atomic_load(&m->durable) == m->committer.committed)
		return;
	const int error = sync_all(m);
	if (error)
		atomic_store(&m->error, error);
}

static void committer_set_idle(struct committer *c, enum work finished)
{
	pthread_mutex_lock(&c->lock);
	ASSERT(c->busy);
	if (finished != WORK_TRIM)
		c->trim_ns = clock_mono_ns() + TRIM_PAUSE_NS;
	c->busy = false;
	pthread_cond_broadcast(&c->done);
	pthread_mutex_unlock(&c->lock);
}

static void *committer_main(void *arg)
{
	struct mvcc *m = arg;
	int64_t busy_trim_ns = clock_mono_ns() + TRIM_BUSY_NS;
	uint64_t flush;
	for (enum work work; (work = committer_wait(m, &flush)) != WORK_STOP;) {
		if (work == WORK_COMMIT)
			commit_cycle(m, flush);
		else if (work == WORK_SWEEP)
			run_deleting_step(m, sweep_and_copy);
		else if (work == WORK_COMPACT)
			run_deleting_step(m, compaction_step);
		else if (work == WORK_SHRINK)
			run_shrink(m);
		else
			run_trim(m);
		if (clock_mono_ns() >= busy_trim_ns) {
			release_memory(m);
			busy_trim_ns = clock_mono_ns() + TRIM_BUSY_NS;
		}
		committer_set_idle(&m->committer, work);
	}
	return NULL;
}

void committer_pause(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	ASSERT(!c->paused);
	c->paused = true;
	while (c->busy)
		pthread_cond_wait(&c->done, &c->lock);
	pthread_mutex_unlock(&c->lock);
}

void committer_resume(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	ASSERT(c->paused);
	ASSERT(!c->busy);
	c->paused = false;
	c->trim_ns = clock_mono_ns() + TRIM_PAUSE_NS;
	c->committed = m->state.applied;
	c->compact_ns = c->used_ns = 0;
	schedule_shrink(m, 0);
	atomic_store(&m->full, false);
	atomic_store(&c->urgency, COMMIT_IDLE);
	pthread_cond_signal(&c->wake);
	pthread_mutex_unlock(&c->lock);
}

/* Wakes the thread when an open file has released old blocks, which may now be deleted. */
void committer_unpinned(void *ctx)
{
	struct mvcc *m = ctx;
	atomic_store(&m->committer.compaction.released, true);
	atomic_store(&m->committer.sweep.released, true);
	pthread_mutex_lock(&m->committer.lock);
	pthread_cond_signal(&m->committer.wake);
	pthread_mutex_unlock(&m->committer.lock);
}

void committer_trim_later(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	if (c->trim_ns == INT64_MAX) {
		c->trim_ns = clock_mono_ns() + TRIM_PAUSE_NS;
		pthread_cond_signal(&c->wake);
	}
	pthread_mutex_unlock(&c->lock);
}

void committer_request(struct mvcc *m, enum commit_urgency urgency)
{
	struct committer *c = &m->committer;
	if (atomic_load(&c->urgency) == (int)urgency)
		return;
	pthread_mutex_lock(&c->lock);
	if (atomic_exchange(&c->urgency, urgency) == COMMIT_IDLE)
		c->dirty_ns = clock_mono_ns();
	pthread_cond_signal(&c->wake);
	pthread_mutex_unlock(&c->lock);
}

/* Releases the store's write lock until the next attempt to commit has ended. */
void committer_wait_locked(struct mvcc *m)
{
	ASSERT(!mvcc_is_writer(m));
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	uint64_t cycles = c->cycles;
	pthread_rwlock_unlock(&m->lock);
	while (c->cycles == cycles)
		pthread_cond_wait(&c->done, &c->lock);
	pthread_mutex_unlock(&c->lock);
	pthread_rwlock_wrlock(&m->lock);
}

int mvcc_flush(struct mvcc *m)
{
	ASSERT(!mvcc_is_writer(m));
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	uint64_t wanted = ++c->flush_wanted;
	pthread_cond_signal(&c->wake);
	while (c->flush_done < wanted)
		pthread_cond_wait(&c->done, &c->lock);
	pthread_mutex_unlock(&c->lock);
	int error = atomic_load(&m->error);
	if (error == 0 && atomic_load(&m->log_lags))
		return -ETIMEDOUT;
	return error == 0 && atomic_load(&m->full) ? -ENOSPC : error;
}

void mvcc_flush_soon(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	c->flush_wanted++;
	pthread_cond_signal(&c->wake);
	pthread_mutex_unlock(&c->lock);
}

void mvcc_compact_soon(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	c->hurried = true;
	/* Backdate the changes so that they commit now, which shows how much space they take. */
	if (!atomic_load(&m->full))
		c->dirty_ns = MIN(c->dirty_ns, clock_mono_ns() - MVCC_COMMIT_LAZY_MS * NS_PER_MS);
	pthread_cond_signal(&c->wake);
	pthread_mutex_unlock(&c->lock);
}

void mvcc_stop_waiting(struct mvcc *m)
{
	pthread_mutex_lock(&m->committer.lock);
	atomic_store(&m->closing, true);
	pthread_cond_signal(&m->committer.log_advanced);
	pthread_mutex_unlock(&m->committer.lock);
	if (atomic_load(&m->full))
		mvcc_flush(m); /* This flush wakes the threads that wait for a commit. */
}

int committer_start(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_init(&c->lock, NULL);
	cond_init_monotonic(&c->wake);
	cond_init_monotonic(&c->log_advanced);
	pthread_cond_init(&c->done, NULL);
	c->committed = m->state.applied;
	c->shrink_ns = c->trim_ns = INT64_MAX; /* Not scheduled. */
	atomic_store(&c->logged, UINT64_MAX); /* Commits don't wait until a log reports progress. */
	c->needs_conversion = cow_reason_of(m->backend->fd) == COW_FLAG;
	count_used(m);
	schedule_shrink(m, 0);
	int rc = pthread_create(&c->thread, NULL, committer_main, m);
	if (rc) {
		pthread_cond_destroy(&c->done);
		pthread_cond_destroy(&c->log_advanced);
		pthread_cond_destroy(&c->wake);
		pthread_mutex_destroy(&c->lock);
		return -rc;
	}
	pthread_setname_np(c->thread, "commit");
	return 0;
}

void committer_stop(struct mvcc *m)
{
	struct committer *c = &m->committer;
	pthread_mutex_lock(&c->lock);
	c->stop = true;
	pthread_cond_signal(&c->wake);
	pthread_mutex_unlock(&c->lock);
	pthread_join(c->thread, NULL);
	pthread_cond_destroy(&c->done);
	pthread_cond_destroy(&c->log_advanced);
	pthread_cond_destroy(&c->wake);
	pthread_mutex_destroy(&c->lock);
}
