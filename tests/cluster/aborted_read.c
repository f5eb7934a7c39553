/* A library for LD_PRELOAD that fails the daemon's reads with ECONNABORTED instead of ENODEV. Linux
 * does so only if an unmount comes in the middle of a read of /dev/fuse, which is a rare race. */
#include <dlfcn.h>
#include <errno.h>
#include <unistd.h>

static ssize_t (*real_read)(int fd, void *buffer, size_t size);

ssize_t read(int fd, void *buffer, size_t size)
{
	/* The real read(2) is looked up on first use, because the constructors of other libraries
	 * may call it before a constructor here would run. */
	if (!real_read)
		*(void **)&real_read = dlsym(RTLD_NEXT, "read");
	ssize_t result = real_read(fd, buffer, size);
	if (result < 0 && errno == ENODEV)
		errno = ECONNABORTED;
	return result;
}
