/* prune.c: bounds the memory of the inode table. Only the kernel can release an inode, so the
 * daemon asks it to forget ("prune") old ones, and those of replaced file versions. */
#include "fs/cache/prune.h"

#include "base/assertion.h"
#include "fs/cache/entry.h"
#include "fs/cache/internal.h"
#include "fs/fuse/connection.h"

#include <errno.h>
#include <malloc.h>
#include <stdlib.h>

/* For each new inode, the kernel is asked to forget this many old inodes. One would not suffice,
 * because inodes differ in size, and the kernel keeps those that are in use. */
#define PRUNE_PER_INODE 8u
#define PRUNE_BATCH 256u
/* malloc_trim(3) runs each time this many inodes were pruned. It is needed because threads can't
 * reuse memory that was freed in another thread's arena. */
#define PRUNE_TRIM 2048u

static bool kernel_has_inode(struct inodes *t, uint64_t ino)
{
	struct inode **found;
	size_t count = inodes_of(t, ino, &found);

	for (size_t i = 0; i < count; i++)
		inode_put(t, found[i]);
	free(found);
	return count > 0;
}

/* When the kernel prunes the last cached child of a directory, it forgets the directory too
 * (tests/assumptions/fuse-prune-takes-ancestors.sh). So one file of each directory is never pruned.
 * That protection fails if the file has moved to another directory. A forgotten directory would get
 * no inotify events, so nothing is pruned with -o inotify. */
void prune_superseded(struct fs *fs, struct inode *n, struct span key)
{
	if (fs->config.inotify)
		return;
	struct inode *dir = inode_find_dir(&fs->inodes, entry_parent_at(fs, key, MVCC_NEWEST));
	if (!dir)
		return;
	if (!dir->dir.exempt_ino || !kernel_has_inode(&fs->inodes, dir->dir.exempt_ino))
		dir->dir.exempt_ino = n->ino;
	if (n->ino != dir->dir.exempt_ino)
		connection_prune(fs, inode_id(&fs->inodes, n));
	inode_put(&fs->inodes, dir);
}

/* Counts the memory of `n` against the caller, if it can be pruned (see prune_superseded). */
void prune_charge(struct request *rq, struct inode *n)
{
	bool live = n->kind == INODE_DIR || n->kind == INODE_FILE;

	if (rq->fs->kernel.prunes && !(live && rq->fs->config.inotify))
		inode_charge(&rq->fs->inodes, n, rq->uid);
}

/* Asks the kernel to forget up to `count` inodes of `uid` (0: of anyone). Returns how many. */
static size_t prune_some(struct fs *fs, uint32_t uid, size_t count)
{
	uint64_t ids[PRUNE_BATCH];
	size_t found =
		inodes_sweep(&fs->inodes, uid, ids, count < PRUNE_BATCH ? count : PRUNE_BATCH);

	for (size_t i = 0; i < found; i++)
		connection_prune(fs, ids[i]);
	if (atomic_fetch_add(&fs->cache->pruned, found) % PRUNE_TRIM + found >= PRUNE_TRIM)
		malloc_trim(0);
	return found;
}

/* Makes room for `count` new inodes. Returns -ENOMEM if the user's inodes take too much memory. */
int prune_admit(struct request *rq, size_t count)
{
	struct inodes *t = &rq->fs->inodes;

	if (rq->uid && !budget_allows(&t->budget, rq->uid, 1)) {
		prune_some(rq->fs, rq->uid, PRUNE_BATCH);
		return -ENOMEM;
	}
	for (size_t left = count * PRUNE_PER_INODE; left && t->bytes > PRUNE_BYTES;) {
		size_t pruned = prune_some(rq->fs, 0, left);
		ASSERT(pruned <= left);
		left = pruned ? left - pruned : 0;
	}
	return 0;
}
