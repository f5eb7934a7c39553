/* Hashes the system's and hardware's IDs and DATA's inode number, to detect clones. Never 0. */
#include "cmd/tallyfs/machine.h"

#include "base/crc32c.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static uint32_t hash_add_file(uint32_t hash, const char *path)
{
	char text[64];
	const int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return hash;
	const ssize_t size = read(fd, text, sizeof(text));
	close(fd);
	return size > 0 ? crc32c(hash, text, (size_t)size) : hash;
}

uint64_t machine_fingerprint(const char *data)
{
	const uint32_t ids = hash_add_file(hash_add_file(0, "/etc/machine-id"),
					   "/sys/class/dmi/id/product_uuid");
	struct stat st = {0};

	stat(data, &st); /* After a failure, the inode number counts as 0. */
	return ((uint64_t)ids << 32 | crc32c(0, &st.st_ino, sizeof(st.st_ino))) | 1;
}
