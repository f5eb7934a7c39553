/* A helper process that aborts the FUSE connection when the daemon is killed. Otherwise a daemon
 * thread that waits in the kernel for a directory lock could keep the mount hanging forever. `data`
 * is the data directory if a keeper may hold the mount, and otherwise NULL. `unmount` is the mount
 * point with auto_unmount, and otherwise NULL. */
#include "cmd/tallyfs/abort_helper.h"

#include "cmd/tallyfs/ext.h"
#include "fs/fs.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#define NAME "tally-guard"

/* Returns the signal that the helper gets when the daemon dies. No other process sends it. */
static int parent_death_signal(void)
{
	return SIGRTMAX;
}

/* Mounts the fusectl file system, whose `abort` files end FUSE connections, without attaching it to
 * a path. Returns a descriptor of that mount. Only root can do this. */
static int mount_fusectl(void)
{
	int fs = fsopen("fusectl", FSOPEN_CLOEXEC);

	if (fs < 0)
		return -1;
	int mounted = fsconfig(fs, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0
			      ? fsmount(fs, FSMOUNT_CLOEXEC, 0)
			      : -1;
	close(fs);
	return mounted;
}

/* Opens the abort file of the FUSE connection, and closes `fusectl`. The open file keeps referring
 * to this connection, even if a later mount gets the same device number. */
static int open_abort_file(int fusectl, dev_t device)
{
	char name[32];

	if (fusectl < 0)
		return -1;
	snprintf(name, sizeof(name), "%u/abort", minor(device));
	int fd = openat(fusectl, name, O_WRONLY | O_CLOEXEC);
	close(fusectl);
	return fd;
}

/* Changes the helper's name in ps(1) by overwriting its arguments. The arguments are contiguous in
 * memory, but getopt(3) may have reordered argv. */
static void rename_process(int argc, char **argv)
{
	char *end = argv[0];

	for (int i = 0; i < argc; i++) {
		char *after = argv[i] + strlen(argv[i]);
		end = after > end ? after : end;
	}
	prctl(PR_SET_NAME, NAME);
	memset(argv[0], 0, (size_t)(end - argv[0]));
	snprintf(argv[0], (size_t)(end - argv[0]) + 1, "%s", NAME);
}

/* Waits until the daemon dies, and aborts its connection. Exits instead if a new daemon takes over
 * the mount (keep_mount=). Returns false if the kernel refuses the abort. */
static bool abort_at_death(dev_t device, const char *data, pid_t daemon)
{
	sigset_t signals;
	int fd = open_abort_file(mount_fusectl(), device);

	if (fd < 0)
		fd = open_abort_file(open("/sys/fs/fuse/connections", O_PATH | O_CLOEXEC), device);
	sigemptyset(&signals);
	sigaddset(&signals, parent_death_signal());
	while (sigwaitinfo(&signals, NULL) < 0 && errno == EINTR)
		;
	if (data && keep_mount_await_successor(data, daemon))
		_exit(0);
	return fd < 0 || write(fd, "1", 1) == 1;
}

/* Tells the daemon over the socket `daemon_fd` that it is ready, reads the mount's device, and
 * waits for its death. Then detaches `unmount`, unless a new daemon has taken over. */
static _Noreturn void abort_helper_main(int daemon_fd, const char *unmount, const char *data)
{
	pid_t parent = getppid();
	sigset_t signals;
	dev_t device;

	/* Block all signals, to survive one that is sent to the whole terminal or service. */
	sigfillset(&signals);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	/* A SIGKILL to the daemon's process group must not reach the helper either. */
	setsid();
	prctl(PR_SET_PDEATHSIG, parent_death_signal());
	dup2(daemon_fd, STDIN_FILENO);
	if (close_range(STDIN_FILENO + 1, ~0u, 0) != 0 || chdir("/") != 0)
		_exit(0);
	/* The socket closes early if the daemon dies before it has sent its mount's device. */
	bool failed = write(STDIN_FILENO, "", 1) == 1 &&
		      read(STDIN_FILENO, &device, sizeof(device)) == sizeof(device) &&
		      !abort_at_death(device, data, parent);
	if (unmount && !(data && keep_mount_await_successor(data, parent)))
		mountpoint_detach_dead(unmount);
	_exit(failed);
}

void abort_helper_start(struct abort_helper *h, const char *unmount, const char *data, int argc,
			char **argv)
{
	int ends[2];
	char ready;

	*h = (struct abort_helper){0};
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
		return;
	pid_t child = fork();
	if (child == 0) {
		rename_process(argc, argv);
		abort_helper_main(ends[1], unmount, data);
	}
	close(ends[1]);
	if (child < 0) {
		close(ends[0]);
		return;
	}
	*h = (struct abort_helper){.pid = child, .socket = ends[0]};
	/* Wait until the helper has set its parent-death signal. If the daemon died earlier, the
	 * helper would not notice. */
	if (read(h->socket, &ready, 1) != 1)
		abort_helper_stop(h);
}

void abort_helper_watch(struct abort_helper *h, dev_t device)
{
	if (h->pid && write(h->socket, &device, sizeof(device)) != sizeof(device))
		abort_helper_stop(h);
}

void abort_helper_stop(struct abort_helper *h)
{
	if (!h->pid)
		return;
	kill(h->pid, SIGKILL);
	close(h->socket);
	while (waitpid(h->pid, NULL, 0) < 0 && errno == EINTR)
		;
	h->pid = 0;
}
