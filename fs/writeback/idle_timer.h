/* idle_timer.h: writes back the files that have had no write for writeback_idle=.
 *
 * The timer also retries background writebacks, and renews the reserved names of new files. With
 * keep_mount=, its last run trims the keeper's memory. */
#ifndef TALLY_FS_WRITEBACK_IDLE_TIMER_H
#define TALLY_FS_WRITEBACK_IDLE_TIMER_H

#include "fs/fuse/mount.h"

/* Arms the timer that writes back idle dirty files. It wakes the event thread, which runs that
 * timer and sleeps while no file is dirty. */
void idle_timer_arm(struct fs *fs);
/* Runs the idle timer, which starts the writebacks that are due. Returns the milliseconds until the
 * next call, or -1 if the timer is not armed. */
int idle_timer_run(struct fs *fs);

#endif
