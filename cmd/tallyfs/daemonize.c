/* Forks the daemon into the background. A pipe tells the waiting parent process whether the daemon
 * has started. If so, the parent calls last(ctx) and exits. d->pipe is -1 if no parent waits. */
#include "cmd/tallyfs/daemonize.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define READY "\n"

static void write_to_parent(int fd, const char *text, size_t size)
{
	while (size > 0) {
		ssize_t sent = write(fd, text, size);
		if (sent < 0 && errno == EINTR)
			continue;
		if (sent <= 0)
			return;
		text += sent;
		size -= (size_t)sent;
	}
}

/* Runs in the parent, and exits with the result of the start. The child sends a newline on success,
 * or an error message. It sends nothing if it crashes. */
static void wait_for_child(int fd, void (*last)(const void *ctx), const void *ctx)
{
	char line[3 * PATH_MAX];
	size_t size = 0;

	for (;;) {
		ssize_t got = read(fd, line + size, sizeof(line) - 1 - size);
		if (got < 0 && errno == EINTR)
			continue;
		if (got <= 0)
			break;
		size += (size_t)got;
	}
	line[size] = '\0';
	if (strcmp(line, READY) == 0) {
		last(ctx);
		_exit(0);
	}
	fprintf(stderr, "tallyfs: %s%s", size ? line : "the daemon exited before it was ready",
		size && line[size - 1] == '\n' ? "" : "\n");
	_exit(1);
}

void daemonize_start(struct daemonize *d, bool foreground, void (*last)(const void *ctx),
		     const void *ctx)
{
	int ends[2];

	d->pipe = -1;
	if (foreground)
		return;
	if (pipe2(ends, O_CLOEXEC) != 0) {
		fprintf(stderr, "tallyfs: cannot create a pipe: %s\n", strerror(errno));
		exit(1);
	}
	pid_t child = fork();
	if (child < 0) {
		fprintf(stderr, "tallyfs: cannot fork: %s\n", strerror(errno));
		exit(1);
	}
	if (child > 0) {
		close(ends[1]);
		wait_for_child(ends[0], last, ctx);
	}
	close(ends[0]);
	d->pipe = ends[1];
	if (chdir("/") != 0)
		daemonize_failed(d, "cannot change directory to /");
}

bool daemonize_parent_waits(const struct daemonize *d)
{
	struct pollfd reader = {.fd = d->pipe};

	return d->pipe < 0 || poll(&reader, 1, 0) == 0; /* POLLERR: the parent has gone. */
}

void daemonize_ready(struct daemonize *d)
{
	if (d->pipe < 0)
		return;
	/* While an automounter waits for this mount, any other process group that touches the mount
	 * point waits too. So the daemon leaves the caller's group only now. */
	setsid();
	int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	for (int fd = 0; null >= 0 && fd <= 2; fd++)
		dup2(null, fd);
	if (null > 2)
		close(null);
	write_to_parent(d->pipe, READY, 1);
	close(d->pipe);
	d->pipe = -1;
}

void daemonize_failed(struct daemonize *d, const char *line)
{
	if (d->pipe < 0) {
		dprintf(STDERR_FILENO, "tallyfs: %s\n", line);
		return;
	}
	write_to_parent(d->pipe, line, strlen(line));
	close(d->pipe);
	d->pipe = -1;
}
