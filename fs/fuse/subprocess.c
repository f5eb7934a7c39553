/* subprocess.c: runs a call that may hang in the kernel in a child process, which shares the
 * daemon's memory and suspends the calling thread, as posix_spawn(3) does. */
#include "fs/fuse/subprocess.h"

#include <errno.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define NAME "tally-call"
#define STACK_BYTES (64u << 10)

/* This is glibc's other name for clone(2). The thread sanitizer would take clone() for a fork. */
int __clone(int (*fn)(void *), void *stack, int flags, void *arg, ...);

struct subprocess {
	int (*call)(void *ctx);
	void *ctx;
	int low_fd, high_fd;
	pid_t parent;
	int result;
};

static void close_between(int after, int before)
{
	if (after + 1 < before)
		close_range((unsigned)(after + 1), (unsigned)(before - 1), 0);
}

/* Runs in the child. It keeps two descriptors, and makes the call unless the daemon died. */
static int subprocess_main(void *arg)
{
	struct subprocess *p = arg;

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	prctl(PR_SET_NAME, NAME);
	/* Unshare the descriptor table, copying only its low part, and close all but the two. */
	if (close_range((unsigned)(p->high_fd + 1), ~0u, CLOSE_RANGE_UNSHARE) == 0) {
		close_between(-1, p->low_fd);
		close_between(p->low_fd, p->high_fd);
	}
	if (getppid() == p->parent)
		p->result = p->call(p->ctx);
	return 0;
}

/* Returns the result of `call`, which may use only `fd` and `fd2`, or -EINTR if it was killed. */
int subprocess_call(int (*call)(void *ctx), void *ctx, int fd, int fd2)
{
	_Alignas(16) char stack[STACK_BYTES];
	struct subprocess p = {call,     ctx,   MAX(MIN(fd, fd2), -1), MAX(MAX(fd, fd2), -1),
			       getpid(), -EINTR};
	pid_t child = __clone(subprocess_main, stack + sizeof(stack),
			      CLONE_VM | CLONE_VFORK | CLONE_FILES, &p);

	if (child < 0)
		return call(ctx); /* No process can be made, so this thread takes the risk. */
	while (waitpid(child, NULL, __WALL) < 0 && errno == EINTR)
		;
	return p.result;
}

bool subprocess_exists(pid_t pid)
{
	char path[32], name[32];

	snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
	FILE *f = fopen(path, "re");
	if (!f)
		return errno != ENOENT; /* If in doubt, assume that it exists. */
	bool is = fgets(name, sizeof(name), f) && strcmp(name, NAME "\n") == 0;
	fclose(f);
	return is;
}
