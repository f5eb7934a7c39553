#include "cmd/lib/immutable.h"

#include <linux/fs.h>
#include <sys/ioctl.h>

/* Gives the `chattr +i` flag the value `wanted` (FS_IMMUTABLE_FL or 0). True if that changed it. */
static bool immutable_change(int fd, int wanted)
{
	int flags = 0;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 || (flags & FS_IMMUTABLE_FL) == wanted)
		return false;
	flags ^= FS_IMMUTABLE_FL;
	return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0;
}

bool immutable_set(int fd)
{
	return immutable_change(fd, FS_IMMUTABLE_FL);
}

bool immutable_clear(int fd)
{
	return immutable_change(fd, 0);
}
