/* read_whole.c: reads a file into memory. */
#include "base/read_whole.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define SETTINGS_BYTES_MAX (1u << 20)

int read_descriptor(int fd, size_t bytes_max, struct writer *out)
{
	char block[65536];
	ssize_t got;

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

int read_settings(const char *path, struct writer *out)
{
	/* O_NONBLOCK keeps a FIFO from hanging. */
	const int error = read_descriptor(open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC),
					  SETTINGS_BYTES_MAX, out);

	writer_u8(out, '\0');
	return error;
}

int read_at_most(int dir, const char *name, size_t bytes_max, struct writer *out)
{
	return read_descriptor(openat(dir, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), bytes_max,
			       out);
}

int read_whole(int dir, const char *name, struct writer *out)
{
	return read_at_most(dir, name, SIZE_MAX, out);
}
