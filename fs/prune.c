#include "fs/prune.h"

#include "fs/connection.h"

#include <stdlib.h>
#include <string.h>

static bool kernel_knows(struct inodes *t, uint64_t ino)
{
	struct inode **found;
	size_t count = inodes_of(t, ino, &found);

	for (size_t i = 0; i < count; i++)
		inode_put(t, found[i]);
	free(found);
	return count > 0;
}

/* The kernel drops a directory with its last child (findings/fuse-prune-takes-ancestors.sh). So one file of each directory is spared.
 * That file may have moved away. Events would then be lost with the directory, so nothing is pruned with -o inotify. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key)
{
	if (fs->config.inotify)
		return;
	const char *path = (const char *)key.data, *slash = memrchr(path, '/', key.size);
	struct inode *dir = inode_walk(&fs->inodes, path, slash ? (size_t)(slash - path) : 0);
	if (!dir)
		return;
	if (!dir->spared_ino || !kernel_knows(&fs->inodes, dir->spared_ino))
		dir->spared_ino = n->ino;
	if (n->ino != dir->spared_ino)
		connection_prune(fs, inode_id(&fs->inodes, n));
	inode_put(&fs->inodes, dir);
}
