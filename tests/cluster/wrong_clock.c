/* An LD_PRELOAD library that gives a daemon a wrong clock. The date is ahead by the number of
 * seconds that the file WRONG_CLOCK holds at the time of the call. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *ts)
{
	const char *file = getenv("WRONG_CLOCK");
	char text[32] = "";
	int rc = (int)syscall(SYS_clock_gettime, clock, ts);
	if (rc != 0 || clock != CLOCK_REALTIME || !file)
		return rc;
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && read(fd, text, sizeof(text) - 1) > 0)
		ts->tv_sec += strtol(text, NULL, 10);
	if (fd >= 0)
		close(fd);
	return rc;
}
