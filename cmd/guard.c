#include "cmd/guard.h"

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

/* Nobody else sends this one. */
static int bereaved(void)
{
	return SIGRTMAX;
}

/* The file system that has the switches, mounted nowhere. Root's only. */
static int make_switches(void)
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

/* Once open it stays this connection's, whatever is mounted later. */
static int open_switch(int switches, dev_t device)
{
	char name[32];

	if (switches < 0)
		return -1;
	snprintf(name, sizeof(name), "%u/abort", minor(device));
	int fd = openat(switches, name, O_WRONLY | O_CLOEXEC);
	close(switches);
	return fd;
}

/* Seen by who lists processes. The arguments lie one behind the other, in an order that getopt(3) may have changed. */
static void rename_process(int argc, char **argv)
{
	char *end = argv[0];

	for (int i = 0; i < argc; i++) {
		char *behind = argv[i] + strlen(argv[i]);
		end = behind > end ? behind : end;
	}
	prctl(PR_SET_NAME, NAME);
	memset(argv[0], 0, (size_t)(end - argv[0]));
	snprintf(argv[0], (size_t)(end - argv[0]) + 1, "%s", NAME);
}

static _Noreturn void stand_guard(int daemon)
{
	sigset_t signals;
	dev_t device;

	/* What is sent to all processes of a terminal or a service is not meant for this one. */
	sigfillset(&signals);
	sigprocmask(SIG_BLOCK, &signals, NULL);
	prctl(PR_SET_PDEATHSIG, bereaved());
	dup2(daemon, STDIN_FILENO);
	if (close_range(STDIN_FILENO + 1, ~0u, 0) != 0 || chdir("/") != 0)
		_exit(0);
	if (write(STDIN_FILENO, "", 1) != 1 ||
	    read(STDIN_FILENO, &device, sizeof(device)) != sizeof(device))
		_exit(0);
	int fd = open_switch(make_switches(), device);
	if (fd < 0)
		fd = open_switch(open("/sys/fs/fuse/connections", O_PATH | O_CLOEXEC), device);
	sigemptyset(&signals);
	sigaddset(&signals, bereaved());
	while (sigwaitinfo(&signals, NULL) < 0 && errno == EINTR)
		;
	if (fd >= 0 && write(fd, "1", 1) != 1)
		_exit(1);
	_exit(0);
}

void guard_start(struct guard *g, int argc, char **argv)
{
	int ends[2];
	char stands;

	*g = (struct guard){0};
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
		return;
	pid_t child = fork();
	if (child == 0) {
		rename_process(argc, argv);
		stand_guard(ends[1]);
	}
	close(ends[1]);
	if (child < 0) {
		close(ends[0]);
		return;
	}
	*g = (struct guard){.pid = child, .socket = ends[0]};
	/* A daemon that dies before its guard stands would never be missed. */
	if (read(g->socket, &stands, 1) != 1)
		guard_end(g);
}

void guard_watch(struct guard *g, dev_t device)
{
	if (g->pid && write(g->socket, &device, sizeof(device)) != sizeof(device))
		guard_end(g);
}

void guard_end(struct guard *g)
{
	if (!g->pid)
		return;
	close(g->socket);
	kill(g->pid, SIGKILL);
	while (waitpid(g->pid, NULL, 0) < 0 && errno == EINTR)
		;
	g->pid = 0;
}
