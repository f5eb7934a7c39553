/* Writes small files durably. The simulator (tests/sim/folders.c) and the recorder of the power cut
 * tests (tests/power/record.c) must know each system call that is used here. */
#include "base/durable_file.h"

#include "base/dir_sync.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* Creates a file and syncs its content, but not its name. Removes the file after a failure. */
static int durable_file_write(int dir, const char *path, mode_t mode, struct span content)
{
	const int fd = openat(dir, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	int error = 0;

	if (fd < 0)
		return -errno;
	for (size_t at = 0; !error && at < content.size;) {
		const ssize_t put = write(fd, (const char *)content.data + at, content.size - at);
		if (put > 0)
			at += (size_t)put;
		else
			error = put < 0 ? -errno : -ENOSPC;
	}
	if (!error && fsync(fd) != 0)
		error = -errno;
	if (close(fd) != 0 && !error)
		error = -errno;
	if (error)
		unlinkat(dir, path, 0);
	return error;
}

int durable_file_create(const char *path, mode_t mode, struct span content)
{
	int error = durable_file_write(AT_FDCWD, path, mode, content);

	if (!error && (error = dir_sync_parent(path)))
		unlink(path);
	return error;
}

int durable_file_replace(int dir, const char *temporary, const char *path, mode_t mode,
			 struct span content)
{
	/* A crash may have left the temporary file, perhaps with another mode or owner. */
	unlinkat(dir, temporary, 0);
	int error = durable_file_write(dir, temporary, mode, content);
	if (error)
		return error;
	if (renameat(dir, temporary, dir, path) != 0) {
		error = -errno;
		unlinkat(dir, temporary, 0);
		return error;
	}
	if (dir == AT_FDCWD)
		return dir_sync_parent(path);
	return fsync(dir) != 0 ? -errno : 0;
}
