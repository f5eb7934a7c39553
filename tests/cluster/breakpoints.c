/* A library for LD_PRELOAD that holds a thread of the daemon at a chosen point. While the file
 * DATA.POINT exists, a thread that comes to the point appends a byte to it, and waits.
 * tests/lib/victim.h lists the points. */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define RECENT 1024u

static __typeof__(readv) *real_readv;
static __typeof__(writev) *real_writev;
static __typeof__(pwritev) *real_pwritev;
static __typeof__(fdatasync) *real_fdatasync;
static __typeof__(poll) *real_poll;
static __typeof__(pthread_rwlock_wrlock) *real_wrlock;
static char data[PATH_MAX / 2];
/* The opcodes of the recent requests, by their ids. The kernel counts ids in steps of 2. */
static _Atomic uint32_t opcodes[RECENT];

__attribute__((constructor)) static void find_functions(int argc, char **argv)
{
	*(void **)&real_readv = dlsym(RTLD_NEXT, "readv");
	*(void **)&real_writev = dlsym(RTLD_NEXT, "writev");
	*(void **)&real_pwritev = dlsym(RTLD_NEXT, "pwritev");
	*(void **)&real_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
	*(void **)&real_poll = dlsym(RTLD_NEXT, "poll");
	if (argc > 1)
		snprintf(data, sizeof(data), "%s", argv[1]);
}

static void pass(const char *point, uint32_t opcode)
{
	char name[PATH_MAX];
	struct stat st;

	snprintf(name, sizeof(name), "%s.%s%.0u", data, point, opcode);
	int fd = access(name, F_OK) == 0 ? open(name, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
	if (fd < 0)
		return;
	if (write(fd, "x", 1) == 1)
		while (fstat(fd, &st) == 0 && st.st_nlink > 0)
			real_poll(NULL, 0, 2);
	close(fd);
}

ssize_t readv(int fd, const struct iovec *iov, int count)
{
	ssize_t size = real_readv(fd, iov, count);
	const struct fuse_in_header *in = iov[0].iov_base;

	if (size >= (ssize_t)sizeof(*in) && iov[0].iov_len >= sizeof(*in) && in->len == size) {
		opcodes[in->unique / 2 % RECENT] = in->opcode;
		pass("received", in->opcode);
	}
	return size;
}

/* If an earlier daemon has read the request, only a WRITE is recognized, by its reply's size. */
static uint32_t opcode_of(const struct fuse_out_header *out)
{
	uint32_t known = opcodes[out->unique / 2 % RECENT];

	return !known && out->len == sizeof(*out) + sizeof(struct fuse_write_out) ? FUSE_WRITE
										  : known;
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
	const struct fuse_out_header *out = iov[0].iov_base;

	if (iov[0].iov_len == sizeof(*out) && out->unique)
		pass("replying", opcode_of(out));
	else if (iov[0].iov_len == sizeof(*out) && out->error == FUSE_NOTIFY_INVAL_ENTRY)
		pass("expiring", 0);
	return real_writev(fd, iov, count);
}

ssize_t pwritev(int fd, const struct iovec *iov, int count, off_t offset)
{
	pass("logging", 0);
	return real_pwritev(fd, iov, count, offset);
}

int fdatasync(int fd)
{
	pass("syncing", 0);
	return real_fdatasync(fd);
}

static bool thread_is(const char *name)
{
	char thread[16];

	return prctl(PR_GET_NAME, thread) == 0 && strcmp(thread, name) == 0;
}

int poll(struct pollfd *fds, nfds_t count, int limit_ms)
{
	if (thread_is("replica"))
		pass("looping", 0);
	return real_poll(fds, count, limit_ms);
}

int pthread_rwlock_wrlock(pthread_rwlock_t *lock)
{
	/* The constructor of another library makes the first call, before any thread exists. */
	if (!real_wrlock)
		*(void **)&real_wrlock = dlsym(RTLD_NEXT, "pthread_rwlock_wrlock");
	if (thread_is("apply"))
		pass("applying", 0);
	return real_wrlock(lock);
}
