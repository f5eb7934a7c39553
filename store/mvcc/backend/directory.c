/* Tests, renames and removes the directory that holds LMDB's files. */
#include "store/mvcc/backend/directory.h"

#include "base/dir_sync.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

bool backend_folder_is_new(const char *dir)
{
	char path[PATH_MAX];
	snprintf(path, sizeof path, "%s/data.mdb", dir);
	return access(path, F_OK) && errno == ENOENT;
}

void backend_folder_clear(const char *dir)
{
	static const char *const files[] = {"data.mdb", "lock.mdb"};
	char path[PATH_MAX];
	for (unsigned i = 0; i < 2; i++) {
		snprintf(path, sizeof path, "%s/%s", dir, files[i]);
		unlink(path);
	}
	rmdir(dir);
}

/* Replaces the store `dir` by the new store in `made`. With `durable`, syncs the names too. */
int backend_folder_rename(const char *made, const char *dir, bool durable)
{
	int rc = durable ? dir_sync_entries(made) : 0;
	if (rc)
		return rc;
	backend_folder_clear(dir);
	if (rename(made, dir))
		return -errno;
	return durable ? dir_sync_parent(dir) : 0;
}
