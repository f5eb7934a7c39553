/* connection.c: reads from and writes to /dev/fuse on behalf of libfuse. */
#include "fs/fuse/connection.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/workers.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

/* This bit is set in fs->writers at shutdown. Replies and notifications are then no longer written
 * to /dev/fuse. */
#define CLOSED (1u << 31)
#define CLOSE_NS INT64_C(5000000000)
/* For auto_unmount to work, the /dev/fuse descriptor needs a higher number than the socket to
 * fusermount3 (see connection_open). So it is duplicated to a number at least this much higher. The
 * margin covers descriptors that other threads open and close during the mount. */
#define RAISE_DESCRIPTORS 32

/* FUSE_NOTIFY_PRUNE belongs to protocol 7.45, which the headers of Debian 12 lack. */
#define NOTIFY_PRUNE 9
struct prune {
	struct fuse_out_header head;
	uint32_t count;
	uint32_t unused[3];
	uint64_t node_id;
};

/* The thread sanitizer can't see into the kernel, so it needs two hints.
 *
 * 1. An answer happens before the requests that follow it, such as READ after OPEN. The sanitizer
 *    infers this only for some descriptors (findings/tsan-forgets-fcntl-duplicates.sh).
 * 2. It looks at the buffers of writev(2) after the call, when the next request may rightly have
 *    freed them. A suppression would stop the daemon for up to seconds at each match. */
#ifdef __SANITIZE_THREAD__
void AnnotateHappensBefore(const char *file, int line, void *object);
void AnnotateHappensAfter(const char *file, int line, void *object);
void AnnotateIgnoreReadsBegin(const char *file, int line);
void AnnotateIgnoreReadsEnd(const char *file, int line);
#else
#define AnnotateHappensBefore(file, line, object) (void)(object)
#define AnnotateHappensAfter(file, line, object) (void)(object)
#define AnnotateIgnoreReadsBegin(file, line)
#define AnnotateIgnoreReadsEnd(file, line)
#endif

static ssize_t connection_read(int fd, void *buffer, size_t size, void *userdata)
{
	struct fs *fs = userdata;
	ssize_t got = read(fd, buffer, size);

	if (got > 0)
		AnnotateHappensAfter(__FILE__, __LINE__, &fs->session);
	return got;
}

/* Adds flags to the reply to INIT. libfuse before 3.17 never asks the kernel for parallel lookups
 * in a directory (FUSE_PARALLEL_DIROPS). */
static void connection_amend_init(struct fs *fs, struct iovec *iov, int count)
{
	const struct fuse_out_header *head = iov[0].iov_base;

	fs->init_error = head->error;
	if (count > 1 && iov[1].iov_len >= offsetof(struct fuse_init_out, max_background)) {
		struct fuse_init_out *init = iov[1].iov_base;
		init->flags |= FUSE_PARALLEL_DIROPS | FUSE_HANDLE_KILLPRIV_V2;
	}
}

static ssize_t connection_write(int fd, struct iovec *iov, int count, void *userdata)
{
	struct fs *fs = userdata;
	const struct fuse_out_header *head = iov[0].iov_base;
	ssize_t size = -1;

	/* The first reply is the reply to INIT. A notification, whose `unique` is 0, can precede
	 * it. */
	if (head->unique != 0 && !fs->answered && !atomic_exchange(&fs->answered, true))
		connection_amend_init(fs, iov, count);
	workers_expect();
	AnnotateHappensBefore(__FILE__, __LINE__, &fs->session);
	AnnotateIgnoreReadsBegin(__FILE__, __LINE__);
	if (fs->writers++ & CLOSED)
		errno = ENOENT;
	else
		size = writev(fd, iov, count);
	fs->writers--;
	AnnotateIgnoreReadsEnd(__FILE__, __LINE__);
	return size;
}

/* With auto_unmount, fusermount3 waits until the daemon's socket to it closes. It then unmounts
 * only if the FUSE connection is already closed (findings/fusermount-auto-unmount-order.sh). Linux
 * closes the descriptors of a dead process from the highest number down. So the /dev/fuse
 * descriptor gets a higher number than that socket, if one is free. */
int connection_open(struct fs *fs)
{
	const struct fuse_custom_io io = {.read = connection_read, .writev = connection_write};
	int fd = fuse_session_fd(fs->session);

	if (fcntl(fd, F_SETFL, O_NONBLOCK) != 0)
		return -errno;
	int high = fcntl(fd, F_DUPFD_CLOEXEC, fd + RAISE_DESCRIPTORS);
	int error = fuse_session_custom_io(fs->session, &io, high >= 0 ? high : fd);
	if (high >= 0)
		/* Of the two descriptors of /dev/fuse, libfuse now owns one. The other is
		 * closed. */
		close(error ? high : fd);
	return error;
}

void connection_prune(struct fs *fs, uint64_t node_id)
{
	struct prune prune = {.head = {.len = sizeof(prune), .error = NOTIFY_PRUNE},
			      .count = 1,
			      .node_id = node_id};

	if (fs->prunes)
		connection_write(fuse_session_fd(fs->session),
				 &(struct iovec){&prune, sizeof(prune)}, 1, fs);
}

/* Reads one request and fails it with ENOTCONN. Returns false if no request awaited a reply. */
static bool connection_refuse(struct fuse_session *session, struct fuse_buf *request)
{
	if (fuse_session_receive_buf(session, request) <= 0)
		return false;
	const struct fuse_in_header *in = request->mem;
	const struct fuse_out_header out = {
		.len = sizeof(out), .error = -ENOTCONN, .unique = in->unique};
	return write(fuse_session_fd(session), &out, sizeof(out)) > 0;
}

void connection_close(struct fs *fs)
{
	int64_t end_ns = clock_mono_ns() + CLOSE_NS;
	struct fuse_buf request = {0};

	for (unsigned none = 0; !atomic_compare_exchange_strong(&fs->writers, &none, CLOSED);
	     none = 0) {
		if (clock_mono_ns() >= end_ns) {
			log_warn("a notification still waits in the kernel");
			fs->writers |= CLOSED;
			break;
		}
		if (!connection_refuse(fs->session, &request))
			poll(&(struct pollfd){.fd = fuse_session_fd(fs->session), .events = POLLIN},
			     1, 1);
	}
	free(request.mem);
}
