/* A library for LD_PRELOAD that sends an invalidation before each reply with attributes, as a busy
 * file can. The kernel discards such replies, so each inode keeps its first permissions. */
#include <dlfcn.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <sys/uio.h>

#define INODES_MAX 1024

static ssize_t (*real_writev)(int fd, const struct iovec *iov, int count);
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t node_ids[INODES_MAX];
static int known;

__attribute__((constructor)) static void find_writev(void)
{
	*(void **)&real_writev = dlsym(RTLD_NEXT, "writev");
}

static void invalidate(int fd, uint64_t node_id)
{
	struct {
		struct fuse_out_header head;
		struct fuse_notify_inval_inode_out inode;
	} message = {{sizeof(message), FUSE_NOTIFY_INVAL_INODE, 0}, {node_id, -1, 0}};

	real_writev(fd, &(struct iovec){&message, sizeof(message)}, 1);
}

/* Invalidates all known inodes, and then remembers `node_id` unless it is 0. */
static void invalidate_all(int fd, uint64_t node_id)
{
	pthread_mutex_lock(&lock);
	for (int i = 0; i < known; i++) {
		invalidate(fd, node_ids[i]);
		if (node_ids[i] == node_id)
			node_id = 0;
	}
	if (node_id && known < INODES_MAX)
		node_ids[known++] = node_id;
	pthread_mutex_unlock(&lock);
}

ssize_t writev(int fd, const struct iovec *iov, int count)
{
	if (count == 2 && iov[0].iov_len == sizeof(struct fuse_out_header)) {
		const struct fuse_entry_out *entry = iov[1].iov_base;
		if (iov[1].iov_len == sizeof(*entry))
			invalidate_all(fd, entry->nodeid);
		else if (iov[1].iov_len == sizeof(struct fuse_attr_out))
			invalidate_all(fd, 0);
	}
	return real_writev(fd, iov, count);
}
