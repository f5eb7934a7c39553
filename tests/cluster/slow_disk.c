/* An LD_PRELOAD library that makes a daemon's disk slow. Each sync below a directory DIR takes as
 * many milliseconds longer as the file DIR.sync-ms says. A sync that is waiting notices a change of
 * that file, so a test can let a disk hang and recover. */
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define STEP_MS 20
#define SUFFIX ".sync-ms"

static long delay_ms(int fd)
{
	char link[32], name[PATH_MAX + sizeof(SUFFIX)] = "", text[32] = "";
	int setting = -1;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (readlink(link, name, PATH_MAX - 1) < 0)
		return 0;
	for (char *end = strchr(name, '\0'); end && setting < 0; end = strrchr(name, '/')) {
		memcpy(end, SUFFIX, sizeof(SUFFIX));
		setting = open(name, O_RDONLY | O_CLOEXEC);
	}
	if (setting < 0)
		return 0;
	long ms = read(setting, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : 0;
	close(setting);
	return ms;
}

static int sync_slowly(long call, int fd)
{
	for (long waited_ms = 0; waited_ms < delay_ms(fd); waited_ms += STEP_MS)
		poll(NULL, 0, STEP_MS);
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
