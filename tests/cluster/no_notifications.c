/* A library for LD_PRELOAD that drops the daemon's notifications to the kernel. The kernel then
 * keeps all names, attributes and pages until they expire. */
#include <dlfcn.h>
#include <linux/fuse.h>
#include <stdbool.h>
#include <sys/uio.h>

#define NOTIFY_PRUNE 9

/* A notification is the only FUSE message without the number of a request. */
static bool is_invalidation(const struct iovec *iov, int count)
{
	const struct fuse_out_header *head = count > 0 ? iov[0].iov_base : 0;

	if (!head || iov[0].iov_len < sizeof(*head) || head->unique != 0)
		return false;
	return head->error == FUSE_NOTIFY_INVAL_INODE || head->error == FUSE_NOTIFY_INVAL_ENTRY ||
	       head->error == NOTIFY_PRUNE;
}

static ssize_t (*real_writev)(int fd, const struct iovec *iov, int count);

__attribute__((constructor)) static void find_writev(void)
{
	*(void **)&real_writev = dlsym(RTLD_NEXT, "writev");
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
	if (is_invalidation(iov, count))
		return ((const struct fuse_out_header *)iov[0].iov_base)->len;
	return real_writev(fd, iov, count);
}
