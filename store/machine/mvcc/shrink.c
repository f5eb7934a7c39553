/* Gives the disk back the space of an LMDB file that is mostly free. LMDB never shortens its file,
 * so the backend thread replaces the file by a copy. That thread is the only one that writes to
 * LMDB, so the copy is exact, and neither the index nor any reader notices. */
#include "base/alloc.h"
#include "store/machine/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/statvfs.h>

/* The file shrinks if it is this many times as large as its used pages. So the copies write at most
 * half as much as compaction has freed. */
#define SHRINK_FACTOR 3u
#define FREE_BYTES_MIN (UINT64_C(64) << 20)

bool shrink_pays(struct mvcc *m)
{
	uint64_t file = backend_file_bytes(m->backend), used = atomic_load(&m->used_bytes);
	return file / SHRINK_FACTOR >= used && file - used >= FREE_BYTES_MIN;
}

/* The copy must leave room for the log, which goes on growing. */
static bool shrink_has_room(struct mvcc *m)
{
	struct statvfs disk;
	return fstatvfs(m->backend->fd, &disk) == 0 &&
	       (uint64_t)disk.f_bavail * disk.f_frsize >=
		       atomic_load(&m->used_bytes) + FREE_BYTES_MIN;
}

int shrink_run(struct mvcc *m)
{
	struct backend *old = m->backend;
	int sync_error;
	if (!shrink_has_room(m))
		return -ENOSPC;
	struct backend *copy = xcalloc(1, sizeof *copy);
	int error = backend_rewrite(old, copy, committer_is_awaited, m, &sync_error);
	if (error) {
		free(copy);
		return error;
	}
	/* A power cut could bring the old file back, so nothing more may count as durable. */
	if (sync_error)
		atomic_store(&m->error, sync_error);
	pthread_rwlock_wrlock(&m->lock);
	m->backend = copy;
	pthread_rwlock_unlock(&m->lock);
	backend_retire(old);
	mvcc_release_pages(m);
	return 0;
}
