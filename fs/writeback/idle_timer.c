/* idle_timer.c: periodically writes back files that stay open, and retries failed writebacks. It
 * also renews the reservations that keep other machines from taking the names of new files. */
#include "fs/writeback/idle_timer.h"

#include "base/clock.h"
#include "fs/cache/event_thread.h"
#include "fs/writeback/internal.h"
#include "fs/writeback/writeback.h"

#include <stdlib.h>
#include <sys/param.h>

/* The idle timer checks dirty files this many times in each writeback_idle= period, and at least as
 * often as the age of appends needs. */
#define CHECKS_PER_IDLE 4
#define CHECK_MAX_NS INT64_C(250000000)
/* With writeback_idle=0, the timer only retries failed background writebacks, after this delay. */
#define WRITEBACK_RETRY_NS NS_PER_S
/* The reservation of a new file's name is renewed at this age. It expires after 60 seconds. */
#define RENEW_NS INT64_C(10000000000)

void idle_timer_arm(struct fs *fs)
{
	if (!atomic_exchange(&fs->sync->writeback_timer, true))
		event_thread_wake(fs->sync->changes);
}

/* Keeps a new file's name reserved until the file is committed. The caller holds n->file.lock. */
static void renew_reservation(struct fs *fs, struct inode *n, int64_t now_ns)
{
	if (!n->creation.reservation || now_ns - n->creation.reserved_ns < RENEW_NS)
		return;
	n->creation.reserved_ns = now_ns;
	writeback_renew_name(fs, n->creation.reservation);
}

static int64_t idle_ns_of(const struct fs *fs)
{
	return fs->config.writeback_idle_ns ? fs->config.writeback_idle_ns : WRITEBACK_RETRY_NS;
}

static bool is_due(const struct fs *fs, const struct inode *n, int64_t now_ns)
{
	return writeback_is_due(n, idle_ns_of(fs), now_ns, !fs->config.writeback_idle_ns);
}

static bool is_still_due(const struct request *rq)
{
	return is_due(rq->fs, rq->inode, clock_mono_ns());
}

/* Starts a writeback of each file that is due. Returns whether the timer must run again. */
static bool write_back_due_files(struct fs *fs, int64_t now_ns)
{
	struct inode **changed;
	bool runs_again = false;

	size_t count = inodes_changed(&fs->inodes, &changed);
	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		writeback_tick(fs, n);
		bool due = is_due(fs, n, now_ns);
		/* The idle timer keeps running even for a file whose writeback has failed. A new
		 * write to that file would not arm the timer again. */
		runs_again = runs_again || writeback_is_retried(n) ||
			     fs->config.writeback_idle_ns || n->creation.reservation;
		renew_reservation(fs, n, now_ns);
		pthread_mutex_unlock(&n->file.lock);
		if (due)
			writeback_background_if(fs, n, is_still_due);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	return runs_again;
}

/* Starts the writebacks that are due. Returns the milliseconds until the next run, or -1. */
int idle_timer_run(struct fs *fs)
{
	int64_t now_ns = clock_mono_ns();

	if (fs->sync->writeback_timer_ns && now_ns >= fs->sync->writeback_timer_ns) {
		fs->sync->writeback_timer_ns = 0;
		fs->sync->writeback_timer = false;
		if (write_back_due_files(fs, now_ns))
			fs->sync->writeback_timer = true;
		KEEP(fs, trim, fs); /* With keep_mount=, free unneeded restart state. */
	}
	if (!fs->sync->writeback_timer)
		return -1;
	if (!fs->sync->writeback_timer_ns)
		fs->sync->writeback_timer_ns =
			now_ns + MIN(idle_ns_of(fs) / CHECKS_PER_IDLE, CHECK_MAX_NS);
	return (int)((fs->sync->writeback_timer_ns - now_ns) / NS_PER_MS) + 1; /* Rounded up. */
}
