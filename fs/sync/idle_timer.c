/* idle_timer.c: decides when a file that stays open is written back. */
#include "fs/sync/idle_timer.h"

#include "base/clock.h"
#include "fs/cache/event_thread.h"
#include "fs/sync/writeback.h"

#include <stdlib.h>
#include <sys/param.h>

/* The idle timer checks dirty files this many times in each publish_idle= period. */
#define CHECKS_PER_IDLE 4
/* With publish_idle=0, the timer only retries failed background writebacks, after this delay. */
#define WRITEBACK_RETRY_NS INT64_C(1000000000)
/* The idle timer renews the reservation of a new file's name at this age. It ends at 60 seconds. */
#define RENEW_NS INT64_C(10000000000)

void idle_timer_arm(struct fs *fs)
{
	if (!atomic_exchange(&fs->writeback_timer, true))
		event_thread_wake(fs->changes);
}

/* Keeps the name of a new file reserved for as long as the file is not committed. The caller
 * holds n->file.lock. */
static void renew_reservation(struct fs *fs, struct inode *n, int64_t now_ns)
{
	if (!n->creation.reservation || now_ns - n->creation.reserved_ns < RENEW_NS)
		return;
	n->creation.reserved_ns = now_ns;
	writeback_renew_name(fs, n->creation.reservation);
}

/* Starts a writeback of each file that has been idle for idle_ns. Returns whether the timer must
 * run again. */
static bool write_back_idle_files(struct fs *fs, int64_t idle_ns, int64_t now_ns)
{
	int64_t set_ns = fs->config.publish_idle_ns;
	struct inode **changed;
	bool waits = false;

	size_t count = inodes_changed(&fs->inodes, &changed);
	for (size_t i = 0; i < count; i++) {
		struct inode *n = changed[i];
		pthread_mutex_lock(&n->file.lock);
		enum writeback_state state = writeback_state_of(n);
		bool meant = state == WRITEBACK_RETRY || state == WRITEBACK_SENDING_RETRY;
		bool due = writeback_is_due(n, idle_ns, now_ns, set_ns == 0);
		/* The idle timer keeps running even for a file whose writeback has failed. A new
		 * write to that file would not arm the timer again. */
		waits = waits || meant || set_ns || n->creation.reservation;
		renew_reservation(fs, n, now_ns);
		pthread_mutex_unlock(&n->file.lock);
		if (due)
			writeback_background(fs, n);
		inode_put(&fs->inodes, n);
	}
	free(changed);
	return waits;
}

int idle_timer_run(struct fs *fs)
{
	int64_t idle_ns = fs->config.publish_idle_ns ? fs->config.publish_idle_ns
						     : WRITEBACK_RETRY_NS,
		now_ns = clock_mono_ns();

	if (fs->writeback_timer_ns && now_ns >= fs->writeback_timer_ns) {
		fs->writeback_timer_ns = 0;
		fs->writeback_timer = false;
		if (write_back_idle_files(fs, idle_ns, now_ns))
			fs->writeback_timer = true;
		KEEP(fs, trim, fs);
	}
	if (!fs->writeback_timer)
		return -1;
	if (!fs->writeback_timer_ns)
		fs->writeback_timer_ns = now_ns + MIN(idle_ns / CHECKS_PER_IDLE, RENEW_NS);
	return (int)((fs->writeback_timer_ns - now_ns) / 1000000) + 1;
}
