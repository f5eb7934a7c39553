/* Writes and reads the line "PID MAJOR:MINOR SOURCE" in DATA/lock, which names the daemon and its
 * mount. The daemon also locks the file, so that the kernel can tell its PID in any namespace. */
#include "cmd/lib/pidfile.h"

#include "base/clock.h"
#include "fs/fs.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#define EXIT_WAIT_TRIES 250
#define EXIT_WAIT_PAUSE_NS (20 * NS_PER_MS)

static FILE *open_pidfile(const char *data, const char *mode)
{
	char path[PATH_MAX + 8];

	snprintf(path, sizeof(path), "%s/lock", data);
	return fopen(path, mode);
}

void pidfile_write(const char *data, dev_t device, const char *source)
{
	/* The file stays open, because any close would release the record lock. */
	static FILE *f;

	if (!f)
		f = open_pidfile(data, "ae");
	if (!f || ftruncate(fileno(f), 0) != 0)
		return;
	fprintf(f, "%d %u:%u %s\n", (int)getpid(), major(device), minor(device), source);
	fflush(f);
	fcntl(fileno(f), F_SETLK, &(struct flock){.l_type = F_WRLCK});
}

/* Sets the PID to that of the file's lock holder. F_GETLK gives 0 for one outside our namespace. */
static void identify_daemon(int fd, struct pidfile *record)
{
	struct flock lock = {.l_type = F_WRLCK};

	if (fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && lock.l_pid >= 0) {
		record->pid = lock.l_pid;
		record->hidden = lock.l_pid == 0;
	} else {
		record->pid = 0;
	}
}

struct pidfile pidfile_read(const char *data)
{
	FILE *f = open_pidfile(data, "re");
	struct pidfile record = {0};
	unsigned device_major, device_minor;

	if (!f)
		return record;
	if (fscanf(f, "%d %u:%u%*c", &record.pid, &device_major, &device_minor) == 3) {
		/* The source may contain any character, so it ends only at the last newline. */
		size_t size = fread(record.source, 1, sizeof(record.source), f);
		if (size > 0)
			record.source[size - 1] = '\0';
		record.device = makedev(device_major, device_minor);
	}
	identify_daemon(fileno(f), &record);
	fclose(f);
	return record;
}

int pidfile_read_pid(const char *data)
{
	return pidfile_read(data).pid;
}

/* Sleeps before the caller retries locking DATA. Returns false once *tries is at its limit. */
bool pidfile_wait_for_exit(int *tries)
{
	const struct timespec pause = {.tv_nsec = EXIT_WAIT_PAUSE_NS};

	if (*tries == EXIT_WAIT_TRIES)
		return false;
	++*tries;
	nanosleep(&pause, NULL);
	return true;
}

void pidfile_describe_owner(const char *data, struct error *why)
{
	const struct pidfile record = pidfile_read(data);
	const int pid = record.pid;

	if (pid == 0)
		return;
	if (record.device && !mountpoint_shows(record.device, record.source))
		error_set(why,
			  "%s is in use by the tallyfs daemon with process ID %d. It was unmounted "
			  "here, but another mount namespace (a container?) or an open file still "
			  "holds its mount: release the mount, or kill %d",
			  data, pid, pid);
	else
		error_set(
			why,
			"%s is in use by the tallyfs daemon with process ID %d; stop that one, or "
			"give another DATA",
			data, pid);
}
