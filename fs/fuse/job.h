/* job.h: decides whether a calling thread belongs to the job of a lock's holder.
 *
 * A job is the holder's process and its descendants, under any user and in any session. Linux
 * forgets an orphan's descent, so an orphan counts as a descendant if it is in the process group of
 * the holder, or in one that a descendant leads. A holder can exit and leave its descriptor to its
 * children. From then on, all members of its group stand in for it. A caller that the daemon can't
 * see in /proc belongs to no job.
 *
 * Any thread may call these functions. They read /proc, so don't hold the mutex of the fences. */
#ifndef TALLY_FS_FUSE_JOB_H
#define TALLY_FS_FUSE_JOB_H

#include <stdbool.h>
#include <sys/types.h>

/* A zeroed job has no members. */
struct job {
	pid_t holder;
	pid_t group; /* The holder's process group when it took the lock, or 0 if it is unknown. */
};

/* Returns the job of the process `holder`, which may be 0. */
struct job job_of(pid_t holder);

/* Remembers the ancestors of recent callers for a moment, because programs write in bursts. */
struct job_cache *job_cache_new(void);
void job_cache_free(struct job_cache *cache);

bool job_includes(struct job_cache *cache, struct job job, pid_t thread);

#endif
