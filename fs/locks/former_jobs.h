/* former_jobs.h: fences the jobs (job.h) that held an exclusive lock when their mount was replaced.
 *
 * Their locks have ended with the earlier daemon, but their paths now lead into the new mount. So
 * each daemon records its jobs in DATA/lock_jobs, and the next one looks for descriptors of the
 * locked files. A job stays fenced until it has closed its own, or its holder locks again.
 *
 * Any thread may call these functions. They take no mutex but their own. */
#ifndef TALLY_FS_LOCKS_FORMER_JOBS_H
#define TALLY_FS_LOCKS_FORMER_JOBS_H

#include "fs/fuse/handle.h"
#include "fs/fuse/job.h"
#include "fs/locks/fence.h"

struct former_jobs *former_jobs_new(void);
void former_jobs_free(struct former_jobs *t);

/* Finds the jobs of earlier mounts. Call it just before mounting. If the daemon takes a kept mount
 * over instead, the jobs of that mount keep their locks. */
void former_jobs_load(struct fs *fs, bool is_same_mount);
/* Records the job that has an exclusive lock through `h`, or with zeros that there is none. */
void former_jobs_record(struct fs *fs, const struct handle *h, struct job job);
/* Works like fence_list_lost, for the jobs of earlier mounts. */
size_t former_jobs_list(struct fs *fs, struct lost_fence *out, size_t max);
/* Returns whether `thread` belongs to a job that is still fenced. */
bool former_jobs_include(struct fs *fs, struct job_cache *callers, pid_t thread);

#endif
