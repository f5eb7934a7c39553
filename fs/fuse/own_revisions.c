/* own_revisions.c: a ring buffer of the revisions that this mount created. The inotify thread skips
 * them, because the kernel has already raised events for local changes. */
#include "fs/fuse/own_revisions.h"

#include "base/alloc.h"
#include "fs/fuse/internal.h"
#include "store/command/author.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* The maximum number of revisions that the inotify thread has not processed yet. */
#define OWN_MAX 65536u

struct own_revisions {
	pthread_mutex_t lock;
	/* The ring overflowed at this revision. All revisions up to it count as this mount's. */
	uint64_t missed;
	size_t first;
	size_t count;
	uint64_t ring[OWN_MAX];
};

void own_revisions_start(struct fs *fs)
{
	struct own_revisions *o = xcalloc(1, sizeof(*o));

	pthread_mutex_init(&o->lock, NULL);
	fs->fuse->own_revisions = o;
}

void own_revisions_free(struct fs *fs)
{
	struct own_revisions *o = fs->fuse->own_revisions;

	if (!o)
		return;
	pthread_mutex_destroy(&o->lock);
	free(o);
}

void own_revisions_add(struct fs *fs, uint64_t revision)
{
	struct own_revisions *o = fs->fuse->own_revisions;

	if (!o)
		return;
	pthread_mutex_lock(&o->lock);
	if (o->count == OWN_MAX) {
		o->missed = revision;
		o->count = 0;
	} else {
		o->ring[(o->first + o->count++) % OWN_MAX] = revision;
	}
	pthread_mutex_unlock(&o->lock);
}

/* Also forgets all earlier revisions, so callers must ask in ascending order. */
bool own_revisions_has(struct fs *fs, uint64_t revision)
{
	struct own_revisions *o = fs->fuse->own_revisions;

	pthread_mutex_lock(&o->lock);
	while (o->count && o->ring[o->first] < revision) {
		o->first = (o->first + 1) % OWN_MAX;
		o->count--;
	}
	bool own = revision <= o->missed || (o->count && o->ring[o->first] == revision);
	pthread_mutex_unlock(&o->lock);
	return own;
}

/* Returns whether the history names this node, and *uid unless that is NULL, as the author. */
bool own_revisions_is_of_node(struct fs *fs, uint64_t revision, const uint32_t *uid)
{
	struct store_status node;
	struct mvcc_commit commit;
	struct author author;

	if (mvcc_commit_of(fs->mvcc, revision, &commit) != 0)
		return false;
	struct reader in = reader_over(commit.author, commit.author_size);
	author_decode(&in, &author);
	store_status(fs->store, &node);
	return (!uid || author.uid == *uid) && strcmp(author.node, node.name) == 0;
}
