/* Syncs directories, so that the file names in them survive a power cut. */
#include "base/dir_sync.h"

#include "base/alloc.h"
#include "base/fd_limit.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <unistd.h>

int dir_sync_entries(const char *folder)
{
	unsigned waits = 0;
	int fd;

	do
		fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	while (fd < 0 && fd_limit_wait(errno, &waits));
	int rc = fd < 0 || fsync(fd) != 0 ? -errno : 0;
	if (fd >= 0)
		close(fd);
	return rc;
}

int dir_sync_parent(const char *path)
{
	/* The path is copied, because dirname(3) modifies its argument. */
	char *copy = xstrdup(path);
	int rc = dir_sync_entries(dirname(copy));
	free(copy);
	return rc;
}
