/* A library for LD_PRELOAD that delays the daemon's background work, as a busy machine does. A test
 * that waits for the wrong thing then fails on an idle machine too. tests/lib/lag.c preloads it if
 * TEST_LAG_MS is set. That is the longest delay, and 50 is a good value.
 *
 * The threads in `delayed` sleep for a random time after each wait for a condition variable. Some
 * RELEASE requests of writable files are delayed too. Raft, the log and apply run at full speed, so
 * the delays cause no election.
 *
 * All programs that a test starts inherit the library, so all users must be able to read it. It
 * affects only programs whose name begins with "tallyfs". */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* After a delayed RELEASE, others pass for this many times the delay. Otherwise a test that writes
 * a thousand files would take half a minute longer. */
#define RELEASE_PAUSES 4

/* Returns the next definition of `function`. Other libraries call these functions before this
 * library's constructor has run, so the lookup happens at the first call. */
#define REAL(function)                                                                             \
	__extension__({                                                                            \
		static void *_Atomic found;                                                        \
		if (!found)                                                                        \
			found = dlsym(RTLD_NEXT, #function);                                       \
		(__typeof__(function) *)found;                                                     \
	})

static const char *const delayed[] = {"changes",       "names",       "page_inval", "inotify",
				      "missing-names", "tally-watch", "commit"};
static unsigned most_ms; /* This is 0 in other programs than the daemon. */

__attribute__((constructor)) static void read_setting(void)
{
	const char *ms = getenv("TEST_LAG_MS");

	if (ms && strncmp(program_invocation_short_name, "tallyfs", strlen("tallyfs")) == 0)
		most_ms = (unsigned)strtoul(ms, NULL, 10);
}

static bool thread_is(const char *wanted)
{
	char name[16] = "";

	prctl(PR_GET_NAME, name);
	return strcmp(name, wanted) == 0;
}

/* The sequence is the same in each run, but the scheduler decides which thread gets which delay. */
static int next_delay_ms(void)
{
	static _Atomic uint32_t count;

	return (int)((++count * 2654435761u >> 16) % (most_ms + 1));
}

/* The mutex is free during the delay, as it is for a thread that was woken but has no processor. */
static int after_wait(pthread_mutex_t *mutex, int result)
{
	for (size_t i = 0; most_ms && i < sizeof(delayed) / sizeof(*delayed); i++) {
		if (!thread_is(delayed[i]))
			continue;
		pthread_mutex_unlock(mutex);
		poll(NULL, 0, next_delay_ms());
		pthread_mutex_lock(mutex);
	}
	return result;
}

int pthread_cond_wait(pthread_cond_t *cond, pthread_mutex_t *mutex)
{
	return after_wait(mutex, REAL(pthread_cond_wait)(cond, mutex));
}

int pthread_cond_timedwait(pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *end)
{
	return after_wait(mutex, REAL(pthread_cond_timedwait)(cond, mutex, end));
}

int pthread_cond_clockwait(pthread_cond_t *cond, pthread_mutex_t *mutex, clockid_t clock,
			   const struct timespec *end)
{
	return after_wait(mutex, REAL(pthread_cond_clockwait)(cond, mutex, clock, end));
}

/* `size` is the result of a read whose first buffer is `data`, with room for `room` bytes. */
static ssize_t after_read(const void *data, size_t room, ssize_t size)
{
	static _Atomic int64_t next_ms;
	struct {
		struct fuse_in_header head;
		struct fuse_release_in release;
	} in;
	struct timespec now;

	if (!most_ms || size != sizeof(in) || room < sizeof(in))
		return size;
	memcpy(&in, data, sizeof(in));
	clock_gettime(CLOCK_MONOTONIC, &now);
	const int64_t now_ms = now.tv_sec * INT64_C(1000) + now.tv_nsec / 1000000;
	if (in.head.opcode == FUSE_RELEASE && (in.release.flags & O_ACCMODE) != O_RDONLY &&
	    now_ms >= next_ms && thread_is("worker")) {
		const int ms = next_delay_ms();
		next_ms = now_ms + (1 + RELEASE_PAUSES) * ms;
		poll(NULL, 0, ms);
	}
	return size;
}

ssize_t read(int fd, void *data, size_t room)
{
	return after_read(data, room, REAL(read)(fd, data, room));
}

ssize_t readv(int fd, const struct iovec *iov, int count)
{
	const ssize_t size = REAL(readv)(fd, iov, count);

	return size > 0 ? after_read(iov[0].iov_base, iov[0].iov_len, size) : size;
}
