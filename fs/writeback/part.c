/* part.c: creates and frees the state of fs/writeback. */
#include "fs/writeback/part.h"

#include "base/alloc.h"
#include "fs/writeback/internal.h"

#include <stdlib.h>

void fs_sync_init(struct fs *fs)
{
	fs->sync = xcalloc(1, sizeof(*fs->sync));
}

void fs_sync_free(struct fs *fs)
{
	free(fs->sync);
}
