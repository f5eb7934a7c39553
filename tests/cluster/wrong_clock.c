/* An LD_PRELOAD library that gives a daemon a wrong clock. The date is ahead by the number of
 * seconds that the file WRONG_CLOCK holds at the time of the call. While the file holds "paused",
 * the boot clock stands still. */
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void stand_still(struct timespec *ts)
{
	static _Atomic int64_t paused_ns;
	int64_t unset = 0;

	atomic_compare_exchange_strong(&paused_ns, &unset,
				       ts->tv_sec * INT64_C(1000000000) + ts->tv_nsec);
	ts->tv_sec = paused_ns / 1000000000;
	ts->tv_nsec = paused_ns % 1000000000;
}

int clock_gettime(clockid_t clock, struct timespec *ts)
{
	const char *file = getenv("WRONG_CLOCK");
	char text[32] = "";
	int rc = (int)syscall(SYS_clock_gettime, clock, ts);
	if (rc != 0 || (clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME) || !file)
		return rc;
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && read(fd, text, sizeof(text) - 1) > 0 && clock == CLOCK_REALTIME)
		ts->tv_sec += strtol(text, NULL, 10);
	if (clock == CLOCK_BOOTTIME && strcmp(text, "paused") == 0)
		stand_still(ts);
	if (fd >= 0)
		close(fd);
	return rc;
}
