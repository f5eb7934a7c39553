/* Starts and queries the keeper: a separate process that holds the FUSE connection open, so that
 * the mount survives a restart of the daemon (keep_mount=). */
#include "cmd/tallyfs/ext.h"

#include "base/log.h"
#include "base/path_trust.h"
#include "fs/fs.h"
#include "fs/fuse/mountpoint.h"
#include "ext/keep_mount/keeper.h"
#include "store/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ASK_MS 100

/* The arguments are "--keeper DATA", with an optional -f in any position. */
bool keep_mount_is_keeper(int argc, char **argv)
{
	if (argc == 4 && (strcmp(argv[1], "-f") == 0 || strcmp(argv[2], "-f") == 0 ||
			  strcmp(argv[3], "-f") == 0))
		return strcmp(argv[1 + (strcmp(argv[1], "-f") == 0)], KEEPER_FLAG) == 0;
	return argc == 3 && strcmp(argv[1], KEEPER_FLAG) == 0;
}

int keep_mount_run_keeper(char **argv)
{
	const bool foreground = argv[3] != NULL; /* A third argument means that -f was given. */
	const char *path = foreground && strcmp(argv[3], "-f") != 0 ? argv[3] : argv[2];
	char data[PATH_MAX];
	struct error why;
	int error = 0;

	if ((mkdir(path, 0700) != 0 && errno != EEXIST) || !realpath(path, data))
		error = error_fail(&why, -errno, "cannot create DATA %s: %s", path,
				   strerror(errno));
	if (!error)
		error = path_trust_name(path, &why);
	if (!error)
		error = datadir_protect(data, &why);
	if (!error)
		error = keeper_start(data, foreground, &why);
	if (error)
		fprintf(stderr, "tallyfs: %s\n", why.text);
	return error == -ENOSPC ? KEEPER_EXIT_FULL : error != 0;
}

/* Works like realpath(3), but sends no request to a FUSE mount on `path`. */
static bool realpath_without_fuse(const char *path, char real[PATH_MAX])
{
	char link[32];
	int fd = open(path, O_PATH | O_CLOEXEC);

	if (fd < 0)
		return false;
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	ssize_t size = readlink(link, real, PATH_MAX - 1);
	close(fd);
	real[size > 0 ? size : 0] = '\0';
	return size > 0;
}

/* Returns true if DATA's keeper holds the mount on `mountpoint`. `keeps`: keep_mount= is set. */
bool keep_mount_is_held(const char *data, const char *mountpoint, bool keeps, char real[PATH_MAX])
{
	struct keeper_message held;
	dev_t device;
	bool has_keeper = keeper_ask(data, &held);

	keeper_message_close(&held);
	if ((!has_keeper && !keeps) || !realpath_without_fuse(mountpoint, real) ||
	    !mountpoint_device(real, &device))
		return false;
	if (!has_keeper && mountpoint_shows(device, data))
		log_warn("the mount on %s is not kept, because DATA has no keeper for it: mounting "
			 "again; restart the programs that use it",
			 real);
	return has_keeper && held.device == device;
}

/* Waits for another daemon to take over from `dead`. Returns false if the keeper is gone first. */
bool keep_mount_await_successor(const char *data, pid_t dead)
{
	for (struct keeper_message held; keeper_ask(data, &held); poll(NULL, 0, ASK_MS)) {
		keeper_message_close(&held);
		if (held.owner != 0 && held.owner != dead)
			return true;
	}
	return false;
}
