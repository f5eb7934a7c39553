/* read_whole.c: reads a file into memory. */
#include "base/read_whole.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

int read_at_most(int dir, const char *name, size_t bytes_max, struct writer *out)
{
	char block[65536];
	ssize_t got;
	int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	while ((got = read(fd, block, sizeof(block))) > 0 && (size_t)got <= bytes_max) {
		writer_raw(out, block, (size_t)got);
		bytes_max -= (size_t)got;
	}
	int error = got < 0 ? -errno : got > 0 ? -EFBIG : 0;
	close(fd);
	return error;
}

int read_whole(int dir, const char *name, struct writer *out)
{
	return read_at_most(dir, name, SIZE_MAX, out);
}
