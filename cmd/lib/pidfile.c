/* Writes and reads the process ID of the daemon in DATA/lock. */
#include "cmd/lib/pidfile.h"

#include "fs/fs.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#define END_TRIES 250
#define END_PAUSE_NS 20000000

static FILE *open_pidfile(const char *data, const char *mode)
{
	char path[PATH_MAX + 8];

	snprintf(path, sizeof(path), "%s/lock", data);
	return fopen(path, mode);
}

void pidfile_write(const char *data, dev_t device)
{
	FILE *f = open_pidfile(data, "we");

	if (!f)
		return;
	fprintf(f, "%d %u:%u\n", (int)getpid(), major(device), minor(device));
	fclose(f);
}

int pidfile_read_pid(const char *data)
{
	FILE *f = open_pidfile(data, "re");
	int pid = 0;

	if (f && fscanf(f, "%d", &pid) != 1)
		pid = 0;
	if (f)
		fclose(f);
	return pid;
}

dev_t pidfile_read_device(const char *data)
{
	FILE *f = open_pidfile(data, "re");
	unsigned high, low;
	bool found = f && fscanf(f, "%*d %u:%u", &high, &low) == 2;

	if (f)
		fclose(f);
	return found ? makedev(high, low) : 0;
}

bool pidfile_wait_for_exit(int *tries)
{
	const struct timespec pause = {.tv_nsec = END_PAUSE_NS};

	if (*tries == END_TRIES)
		return false;
	++*tries;
	nanosleep(&pause, NULL);
	return true;
}

void pidfile_describe_owner(const char *data, char *why, size_t why_size)
{
	FILE *f = open_pidfile(data, "re");
	unsigned high, low;
	int pid;

	if (!f)
		return;
	int found = fscanf(f, "%d %u:%u", &pid, &high, &low);
	fclose(f);
	if (found != 3)
		return;
	if ((high || low) && !mountpoint_shows(makedev(high, low)))
		snprintf(why, why_size,
			 "%s is in use by the tallyfs daemon with process ID %d. It was unmounted "
			 "here, but another mount namespace (a container?) or an open file still "
			 "holds its mount: let go of that, or kill %d",
			 data, pid, pid);
	else
		snprintf(why, why_size,
			 "%s is in use by the tallyfs daemon with process ID %d; stop that one, or "
			 "give another DATA",
			 data, pid);
}
