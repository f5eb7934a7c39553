/* A library for LD_PRELOAD that lets the daemon run out of threads and descriptors while it starts.
 * The first GOOD_STEPS calls of pthread_create(3) and dup(2) succeed, and all later ones fail.
 * With DEATH=1, the daemon is killed at the first of these instead. */
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

static bool step_fails(void)
{
	static atomic_long steps;

	if (steps++ < strtol(getenv("GOOD_STEPS"), NULL, 10))
		return false;
	if (getenv("DEATH"))
		kill(getpid(), SIGKILL);
	return true;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *ctx)
{
	__typeof__(pthread_create) *real;

	*(void **)&real = dlsym(RTLD_NEXT, "pthread_create");
	return step_fails() ? EAGAIN : real(thread, attr, run, ctx);
}

int dup(int fd)
{
	__typeof__(dup) *real;

	*(void **)&real = dlsym(RTLD_NEXT, "dup");
	if (!step_fails())
		return real(fd);
	errno = EMFILE;
	return -1;
}
