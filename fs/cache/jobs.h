/* jobs.h: counts the work that is queued for the threads that notify the kernel, so that @metrics
 * can tell when the mount has settled. Any thread may call these functions, with any mutex held. */
#ifndef TALLY_FS_CACHE_JOBS_H
#define TALLY_FS_CACHE_JOBS_H

#include "fs/fuse/mount.h"

/* Call the first before a job is queued, and the second after the job has queued its successors. */
void jobs_begin(struct fs *fs);
void jobs_end(struct fs *fs);
/* These return running totals. If jobs_ended equals a later result of jobs_begun, the queues were
 * idle between the two calls. */
uint64_t jobs_begun(const struct fs *fs);
uint64_t jobs_ended(const struct fs *fs);

/* Records that -o inotify has replayed all changes up to `revision`. */
void jobs_set_replayed(struct fs *fs, uint64_t revision);
/* Returns the revision up to which the store's events are handled, and their jobs have begun. */
uint64_t jobs_revision(const struct fs *fs);

#endif
