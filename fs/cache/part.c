/* part.c: creates and frees the state of fs/cache. */
#include "fs/cache/part.h"

#include "base/alloc.h"
#include "fs/cache/internal.h"

#include <stdlib.h>

void fs_cache_init(struct fs *fs)
{
	fs->cache = xcalloc(1, sizeof(*fs->cache));
	pthread_mutex_init(&fs->cache->moved_dirs.lock, NULL);
	STAILQ_INIT(&fs->cache->moved_dirs.dirs);
}

void fs_cache_free(struct fs *fs)
{
	pthread_mutex_destroy(&fs->cache->moved_dirs.lock);
	free(fs->cache);
}
