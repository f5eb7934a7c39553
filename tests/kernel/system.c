/* system.c: gives the daemon the threads, waits, clocks and random numbers of tasks.h.
 * A test can use clocks, sleeps and descriptors outside a task, but no threads. */
#include "tests/kernel/tasks.h"
#include "tests/kernel/wrap.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

/* The wall clock is this far ahead of all other clocks. */
#define WALL_NS (1800000000 * SECOND)

/* The channel of all tasks that wait in poll(2). */
static const char descriptors;

static int64_t nanoseconds(const struct timespec *t)
{
	return t->tv_sec * SECOND + t->tv_nsec;
}

WRAP(int, clock_gettime, clockid_t clock, struct timespec *t)
{
	if (!tasks_active())
		return __real_clock_gettime(clock, t);
	int64_t ns = ++now_ns + (clock == CLOCK_REALTIME ? WALL_NS : 0);
	*t = (struct timespec){ns / SECOND, ns % SECOND};
	return 0;
}

WRAP(int, pthread_create, pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *),
     void *ctx)
{
	*thread = (pthread_t)task_start(run, ctx);
	return 0;
}

WRAP(int, pthread_join, pthread_t thread, void **result)
{
	task_join((struct task *)thread);
	return 0;
}

WRAP(int, pthread_detach, pthread_t thread)
{
	return 0;
}

WRAP(int, pthread_setname_np, pthread_t thread, const char *name)
{
	return 0;
}

WRAP(int, pthread_mutex_lock, pthread_mutex_t *mutex)
{
	while (pthread_mutex_trylock(mutex) != 0)
		task_sleep(MS);
	return 0;
}

static int await_condition(pthread_cond_t *cond, pthread_mutex_t *mutex, int64_t until_ns)
{
	pthread_mutex_unlock(mutex);
	bool woken = task_wait(cond, until_ns);
	__wrap_pthread_mutex_lock(mutex);
	return woken ? 0 : ETIMEDOUT;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *cond, pthread_mutex_t *mutex)
{
	return await_condition(cond, mutex, NEVER);
}

WRAP(int, pthread_cond_timedwait, pthread_cond_t *cond, pthread_mutex_t *mutex,
     const struct timespec *until)
{
	return await_condition(cond, mutex, nanoseconds(until) % WALL_NS);
}

WRAP(int, pthread_cond_clockwait, pthread_cond_t *cond, pthread_mutex_t *mutex, clockid_t clock,
     const struct timespec *until)
{
	return __wrap_pthread_cond_timedwait(cond, mutex, until);
}

WRAP(int, pthread_cond_signal, pthread_cond_t *cond)
{
	tasks_wake(cond);
	return 0;
}

WRAP(int, pthread_cond_broadcast, pthread_cond_t *cond)
{
	tasks_wake(cond);
	return 0;
}

WRAP(int, poll, struct pollfd *fds, nfds_t count, int wait_ms)
{
	int64_t until_ns = wait_ms < 0 ? NEVER : now_ns + wait_ms * MS;
	int ready;

	if (!tasks_active() || wait_ms == 0)
		return __real_poll(fds, count, wait_ms);
	while ((ready = __real_poll(fds, count, 0)) == 0 && task_wait(&descriptors, until_ns))
		continue;
	return ready;
}

WRAP(ssize_t, write, int fd, const void *data, size_t size)
{
	tasks_wake(&descriptors);
	return __real_write(fd, data, size);
}

WRAP(int, eventfd_write, int fd, eventfd_t value)
{
	tasks_wake(&descriptors);
	return __real_eventfd_write(fd, value);
}

WRAP(ssize_t, getrandom, void *data, size_t size, unsigned flags)
{
	if (!tasks_active())
		return __real_getrandom(data, size, flags);
	for (size_t i = 0; i < size; i++)
		((uint8_t *)data)[i] = (uint8_t)draw(256);
	return (ssize_t)size;
}

WRAP(int, fsync, int fd)
{
	return tasks_active() ? 0 : __real_fsync(fd);
}

WRAP(int, fdatasync, int fd)
{
	return tasks_active() ? 0 : __real_fdatasync(fd);
}
