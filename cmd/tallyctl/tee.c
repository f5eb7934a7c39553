/* Reads a child's output from pipes. If both streams go to one file, they share a pipe, which keeps
 * their order. Index 0 of each array is for stdout, and 1 for stderr. */
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/tee.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define PIPE_BYTES 65536

static bool same_file(int a, int b)
{
	struct stat x, y;

	return fstat(a, &x) == 0 && fstat(b, &y) == 0 && x.st_dev == y.st_dev &&
	       x.st_ino == y.st_ino;
}

void tee_open(struct tee *t, int output)
{
	*t = (struct tee){.to = {output, STDERR_FILENO}};
	for (int i = 0; i < 2; i++) {
		int ends[2] = {-1, t->to[i]};
		if (i == 1 && same_file(output, STDERR_FILENO))
			ends[1] = t->child[0];
		else
			(void)!pipe2(ends, O_CLOEXEC); /* Or else the child writes directly. */
		t->pipes[i] = (struct pollfd){.fd = ends[0], .events = POLLIN};
		t->child[i] = ends[1];
	}
}

/* Forwards one read from a pipe, and appends it to t->text, with line breaks as spaces. */
static void tee_copy(struct tee *t, int stream)
{
	char bytes[PIPE_BYTES];
	const ssize_t size = read(t->pipes[stream].fd, bytes, sizeof(bytes));

	for (ssize_t i = 0; i < size && t->size + 1 < sizeof(t->text); i++) {
		const bool blank = bytes[i] == '\0' || (bytes[i] >= '\t' && bytes[i] <= '\r');
		t->text[t->size++] = blank ? ' ' : bytes[i];
	}
	if (size > 0)
		t->mid_line = bytes[size - 1] != '\n';
	progress_wait_end();
	for (ssize_t done = 0, n; done < size; done += n)
		if ((n = write(t->to[stream], bytes + done, (size_t)(size - done))) <= 0)
			return;
}

void tee_pass(struct tee *t, int wake_fd, int ms)
{
	struct pollfd fds[] = {t->pipes[0], t->pipes[1], {.fd = wake_fd, .events = POLLIN}};

	if (poll(fds, 3, ms) <= 0)
		return;
	for (int i = 0; i < 2; i++)
		if (fds[i].revents & POLLIN)
			tee_copy(t, i);
}

/* Leaves a detached cat(1) to forward the pipe `from` until all writers close it. Without a reader,
 * a daemon that the child has started would die of SIGPIPE. */
static void tee_hand_over(int from, int to)
{
	const pid_t pid = fork();

	if (pid == 0) {
		if (setsid() >= 0 && dup2(from, STDIN_FILENO) >= 0 &&
		    dup2(to, STDOUT_FILENO) >= 0 && dup2(to, STDERR_FILENO) >= 0 &&
		    chdir("/") == 0 && fork() == 0)
			execl("/bin/cat", "cat", (char *)NULL);
		_exit(0);
	}
	while (pid > 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR)
		;
}

void tee_close(struct tee *t)
{
	tee_pass(t, -1, 0);
	for (int i = 0; i < 2; i++) {
		struct pollfd *p = &t->pipes[i];
		if (p->fd < 0)
			continue;
		close(t->child[i]);
		if (poll(p, 1, 0) != 1 || p->revents != POLLHUP) /* A writer or data remains. */
			tee_hand_over(p->fd, t->to[i]);
		close(p->fd);
	}
	while (t->size > 0 && t->text[t->size - 1] == ' ')
		t->text[--t->size] = '\0';
}
