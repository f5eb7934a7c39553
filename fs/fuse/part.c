/* part.c: creates and frees the state of fs/fuse. */
#include "fs/fuse/part.h"

#include "base/alloc.h"
#include "fs/fuse/internal.h"
#include "fs/fuse/metrics.h"
#include "fs/fuse/own_revisions.h"

#include <stdlib.h>

void fs_fuse_init(struct fs *fs, uint64_t open_bytes_max,
		  void (*file_closed)(struct fs *fs, struct inode *n))
{
	fs->fuse = xcalloc(1, sizeof(*fs->fuse));
	fs->fuse->metrics = metrics_new();
	fs->fuse->broken_pipe = -1;
	fs->fuse->handles.file_closed = file_closed;
	budget_init(&fs->fuse->handles.budget, open_bytes_max);
	pthread_mutex_init(&fs->fuse->handles.lock, NULL);
	pthread_mutex_init(&fs->fuse->ino_batch.lock, NULL);
	pthread_mutex_init(&fs->fuse->losses.lock, NULL);
}

void fs_fuse_free(struct fs *fs)
{
	pthread_mutex_destroy(&fs->fuse->losses.lock);
	pthread_mutex_destroy(&fs->fuse->ino_batch.lock);
	pthread_mutex_destroy(&fs->fuse->handles.lock);
	budget_done(&fs->fuse->handles.budget);
	node_ids_done(&fs->fuse->handles.ids);
	own_revisions_free(fs);
	metrics_free(fs->fuse->metrics);
	free(fs->fuse);
}
