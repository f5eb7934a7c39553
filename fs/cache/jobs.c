/* jobs.c: counts background work, so that the metric tallyfs_settled can tell when it is done. */
#include "fs/cache/jobs.h"

#include "fs/cache/internal.h"

void jobs_begin(struct fs *fs)
{
	fs->cache->jobs_begun++;
}

void jobs_end(struct fs *fs)
{
	fs->cache->jobs_ended++;
}

uint64_t jobs_begun(const struct fs *fs)
{
	return fs->cache->jobs_begun;
}

uint64_t jobs_ended(const struct fs *fs)
{
	return fs->cache->jobs_ended;
}

void jobs_set_replayed(struct fs *fs, uint64_t revision)
{
	fs->cache->replayed = revision;
}

/* Returns the revision up to which the kernel, and any inotify watchers, know all changes. */
uint64_t jobs_revision(const struct fs *fs)
{
	const uint64_t followed = fs->cache->followed, replayed = fs->cache->replayed;

	return fs->config.inotify && replayed < followed ? replayed : followed;
}
