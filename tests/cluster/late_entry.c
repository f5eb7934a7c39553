/* A library for LD_PRELOAD that delays a reply with the name of a directory, as a caller does that
 * gets no processor. If the FIFO DATA.gate exists, the next such reply that the kernel may cache
 * removes it, and arrives once its writer has closed it. The daemon goes on meanwhile. */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static ssize_t (*real_writev)(int fd, const struct iovec *iov, int count);
static char gate[PATH_MAX];
static int gate_fd, fuse_fd;
static struct {
	struct fuse_out_header head;
	struct fuse_entry_out entry;
} reply;

__attribute__((constructor)) static void find_gate(int argc, char **argv)
{
	*(void **)&real_writev = dlsym(RTLD_NEXT, "writev");
	if (argc > 1)
		snprintf(gate, sizeof(gate), "%s.gate", argv[1]);
}

static bool caches_a_directory(const struct iovec *iov, int count)
{
	if (count != 2 || iov[0].iov_len != sizeof(reply.head) ||
	    iov[1].iov_len != sizeof(reply.entry))
		return false;
	const struct fuse_entry_out *entry = iov[1].iov_base;
	return S_ISDIR(entry->attr.mode) && entry->entry_valid > 0;
}

static void *deliver(void *unused)
{
	char byte;

	while (read(gate_fd, &byte, 1) > 0)
		;
	close(gate_fd);
	real_writev(fuse_fd, &(struct iovec){&reply, sizeof(reply)}, 1);
	return unused;
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
	int fifo = caches_a_directory(iov, count) ? open(gate, O_RDONLY | O_CLOEXEC) : -1;
	pthread_t thread;

	if (fifo < 0)
		return real_writev(fd, iov, count);
	gate_fd = fifo;
	fuse_fd = fd;
	reply.head = *(const struct fuse_out_header *)iov[0].iov_base;
	reply.entry = *(const struct fuse_entry_out *)iov[1].iov_base;
	unlink(gate);
	pthread_create(&thread, NULL, deliver, NULL);
	pthread_detach(thread);
	return sizeof(reply);
}
