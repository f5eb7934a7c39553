/* Raises the limit on file descriptors, and waits out a temporary shortage of them. */
#include "base/fd_limit.h"

#include <errno.h>
#include <sys/resource.h>
#include <time.h>

#define PAUSE_NS 20000000
#define PAUSES_MAX 3000u

void descriptors_raise(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= DESCRIPTORS_MAX)
		return;
	limit.rlim_cur = limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max : DESCRIPTORS_MAX;
	(void)setrlimit(RLIMIT_NOFILE, &limit);
}

unsigned descriptors_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > DESCRIPTORS_MAX)
		return DESCRIPTORS_MAX;
	return (unsigned)limit.rlim_cur;
}

bool descriptors_wait(int error, unsigned *waits)
{
	const struct timespec pause = {.tv_nsec = PAUSE_NS};

	if ((error != EMFILE && error != ENFILE && error != ENOMEM) || *waits >= PAUSES_MAX)
		return false;
	++*waits;
	nanosleep(&pause, NULL);
	return true;
}
