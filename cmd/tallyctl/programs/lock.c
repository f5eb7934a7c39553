/* tallyctl lock: runs a command under flock(2), and kills it if the lock may be lost.
 *
 * The file names its holder, and is empty after a clean end. If the next holder finds a name, the
 * earlier command may still be running, so it waits until that holder's guard has given up. */
#include "base/clock.h"
#include "base/thread.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/programs/in_mount.h"
#include "cmd/tallyctl/programs/supervise.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sysexits.h>
#include <unistd.h>

#define CONFIRM_MS 250
/* The command is killed this long after the last successful confirmation began. */
#define DOUBT_NS (3 * NS_PER_S)
#define TAKEOVER_S 4

static bool no_wait;
static int lock_fd;
/* The command may run until this time, on the clock that also counts during a suspend. The
 * memory is shared with the process that kills the command if tallyctl can't. */
static _Atomic int64_t *confirmed_until_ns;

/* fsync(2) succeeds only while the mount's lease has time left, which may outlast the quorum.
 * Returns false and sets errno on failure. */
static bool confirm(void)
{
	const int64_t begun_ns = clock_boot_ns();

	if (fsync(lock_fd) < 0)
		return false;
	*confirmed_until_ns = begun_ns + DOUBT_NS;
	return true;
}

static bool is_confirmed(void)
{
	return clock_boot_ns() < *confirmed_until_ns;
}

/* This needs its own thread, because fsync(2) hangs while the daemon is frozen. A lapse is final:
 * just after a suspend, the daemon still trusts a lease that may have ended long ago. */
static void *guard_main(void *ctx)
{
	do
		poll(NULL, 0, CONFIRM_MS);
	while (is_confirmed() && (confirm() || errno == ETIMEDOUT || errno == EINTR));
	*confirmed_until_ns = 0;
	return ctx;
}

/* Takes the lock, and writes this holder's name. Returns false and sets errno on failure. */
static bool acquire(const char *path)
{
	char host[HOST_NAME_MAX + 1] = "";

	/* If the command inherited it, each of its processes would wait for the mount at exit. */
	lock_fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0666);
	if (lock_fd < 0 || flock(lock_fd, LOCK_EX | (no_wait ? LOCK_NB : 0)) < 0)
		return false;
	if (pread(lock_fd, &(char){0}, 1, 0) != 0) {
		ctl_message("the last holder of %s did not finish cleanly: waiting %d seconds",
			    path, TAKEOVER_S);
		ctl_pause(TAKEOVER_S * NS_PER_S / NS_PER_MS);
		if (ftruncate(lock_fd, 0) < 0)
			return false;
	}
	gethostname(host, sizeof(host) - 1);
	if (dprintf(lock_fd, "%s %d\n", host, getpid()) < 0 || !confirm())
		return false;
	/* That save may have waited for an election, which leaves the command too little time. */
	return *confirmed_until_ns - clock_boot_ns() > DOUBT_NS - CONFIRM_MS * NS_PER_MS ||
	       confirm();
}

static int ctl_lock(struct ctl *ctl)
{
	char real[PATH_MAX], dir[PATH_MAX];
	const char *path = realpath(ctl->args[0], real) ? real : ctl->args[0];
	pthread_t guard;

	if (!ctl->options->child)
		return ctl_usage(ctl->options);
	int status = in_mount_check(path, dir);
	if (status != CTL_DONE)
		return status;
	confirmed_until_ns = mmap(NULL, sizeof(*confirmed_until_ns), PROT_READ | PROT_WRITE,
				  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (confirmed_until_ns == MAP_FAILED || !acquire(path))
		return errno == EWOULDBLOCK
			       ? EX_TEMPFAIL
			       : ctl_refuse("cannot lock %s: %s", path, strerror(errno));
	const int error = thread_start(&guard, "guard", guard_main, NULL);
	if (error)
		return ctl_refuse("cannot start a thread: %s", strerror(-error));
	pthread_detach(guard);
	status = is_confirmed() ? supervise(ctl->options->child, is_confirmed) : SUPERVISE_KILLED;
	if (status == SUPERVISE_KILLED) {
		ctl_message("could not confirm the lock on %s, so the command was killed", path);
		return EX_TEMPFAIL;
	}
	/* The release at exit would not be complete when tallyctl returns. */
	if (ftruncate(lock_fd, 0) == 0 && fsync(lock_fd) == 0)
		flock(lock_fd, LOCK_UN);
	return status;
}

static const struct ctl_option lock_options[] = {
	{"no-wait", NULL, "exit with 75 if the lock is taken", OWN(no_wait), .letter = 'n'},
	{0},
};
const struct ctl_command lock_command = {
	.name = "lock",
	.arguments = "FILE -- COMMAND...",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = lock_options,
	.run = ctl_lock,
	.child = CHILD_AFTER_DASHES,
	.offline = true,
	.summary = "run a command on one machine at a time",
	.help = "Locks FILE in the mount, replaces its content with this host name and PID, and\n"
		"runs COMMAND. If the lock cannot be confirmed for 3 seconds, lock kills COMMAND\n"
		"and exits with 75. Otherwise it passes on signals and the exit status.\n"
		"It needs only the permission to read and write FILE.\n",
	.example = "  tallyctl lock /etc/shared/primary/lock -- run-primary\n",
};
