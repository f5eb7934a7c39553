/* Hashes the IDs of the system and the hardware, and the inode number of DATA. */
#include "cmd/tallyfs/machine.h"

#include "base/crc32c.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

static uint32_t machine_add_file(uint32_t hash, const char *path)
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
	const uint32_t ids = machine_add_file(machine_add_file(0, "/etc/machine-id"),
					      "/sys/class/dmi/id/product_uuid");
	struct stat st = {0};

	stat(data, &st); /* After a failure, the inode number counts as 0. */
	return ((uint64_t)ids << 32 | crc32c(0, &st.st_ino, sizeof(st.st_ino))) | 1;
}
