#include "cmd/tallyfs/immutable.h"

#include <linux/fs.h>
#include <sys/ioctl.h>

bool immutable_set(int fd, bool immutable)
{
	int flags = 0;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0 ||
	    ((flags & FS_IMMUTABLE_FL) != 0) == immutable)
		return false;
	flags ^= FS_IMMUTABLE_FL;
	return ioctl(fd, FS_IOC_SETFLAGS, &flags) == 0;
}
