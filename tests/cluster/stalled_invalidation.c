/* A library for LD_PRELOAD that stalls an invalidation of a file's pages, as many dirty pages do.
 * If the FIFO DATA.gate exists, the next invalidation removes it, and waits until its writer has
 * closed it. */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fuse.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/uio.h>
#include <unistd.h>

static ssize_t (*real_writev)(int fd, const struct iovec *iov, int count);
static char gate[PATH_MAX];

__attribute__((constructor)) static void find_gate(int argc, char **argv)
{
	*(void **)&real_writev = dlsym(RTLD_NEXT, "writev");
	if (argc > 1)
		snprintf(gate, sizeof(gate), "%s.gate", argv[1]);
}

static bool drops_all_pages(const struct iovec *iov, int count)
{
	const struct fuse_out_header *head = count == 2 ? iov[0].iov_base : 0;

	if (!head || iov[0].iov_len != sizeof(*head) || head->unique != 0 ||
	    head->error != FUSE_NOTIFY_INVAL_INODE)
		return false;
	const struct fuse_notify_inval_inode_out *range = iov[1].iov_base;
	return range->off == 0 && range->len == 0;
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
	int fifo = drops_all_pages(iov, count) ? open(gate, O_RDONLY | O_CLOEXEC) : -1;
	char byte;

	if (fifo >= 0) {
		unlink(gate);
		while (read(fifo, &byte, 1) > 0)
			;
		close(fifo);
	}
	return real_writev(fd, iov, count);
}
