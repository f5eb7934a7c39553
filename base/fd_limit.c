/* Raises the limit on file descriptors, and waits out a temporary shortage of them. */
#include "base/fd_limit.h"

#include <errno.h>
#include <sys/resource.h>
#include <time.h>

#define PAUSE_NS 20000000
#define PAUSES_MAX 3000u

void fd_limit_raise(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= FD_LIMIT_MAX)
		return;
	limit.rlim_cur = limit.rlim_max < FD_LIMIT_MAX ? limit.rlim_max : FD_LIMIT_MAX;
	(void)setrlimit(RLIMIT_NOFILE, &limit);
}

unsigned fd_limit_get(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > FD_LIMIT_MAX)
		return FD_LIMIT_MAX;
	return (unsigned)limit.rlim_cur;
}

bool fd_limit_wait(int error, unsigned *waits)
{
	const struct timespec pause = {.tv_nsec = PAUSE_NS};

	if ((error != EMFILE && error != ENFILE && error != ENOMEM) || *waits >= PAUSES_MAX)
		return false;
	++*waits;
	nanosleep(&pause, NULL);
	return true;
}
