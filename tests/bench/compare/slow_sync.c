/* A library for LD_PRELOAD that simulates a slow disk. Each sync takes SLOW_SYNC_MS longer. */
#include <poll.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_slowly(long call, int fd)
{
	const char *ms = getenv("SLOW_SYNC_MS");

	if (ms)
		poll(NULL, 0, (int)strtol(ms, NULL, 10));
	return (int)syscall(call, fd);
}

int fsync(int fd)
{
	return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fd)
{
	return sync_slowly(SYS_fdatasync, fd);
}

int syncfs(int fd)
{
	return sync_slowly(SYS_syncfs, fd);
}
