/* connection.c: opens and closes the connection on /dev/fuse, and sends notifications to the
 * kernel. Not all versions of libfuse have a hook for their writes, so this file redirects
 * libfuse's descriptor with dup3(2). During INIT it is a pipe, so that the reply can be amended.
 * After shutdown it is that pipe without a reader, so that late replies are dropped. */
#include "fs/fuse/connection.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/internal.h"
#include "fs/fuse/subprocess.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* fs->fuse->notifying counts running notifications. This bit, set at shutdown, bars new ones. */
#define CLOSED (1u << 31)
#define CLOSE_NS INT64_C(5000000000)
/* The kernel queues INIT during mount(2), so this limit is reached only if something is broken. */
#define INIT_WAIT_MS 10000

/* The kernel headers of Debian 12 lack these parts of protocols 7.38, 7.40 and 7.45. */
#define NO_EXPORT_SUPPORT (1u << (38 - 32)) /* In flags2. */
#define EXPIRE_ONLY 1
struct notify_entry {
	uint64_t parent;
	uint32_t name_size;
	uint32_t flags;
};

#define NOTIFY_PRUNE 9
struct notify_prune {
	uint32_t count;
	uint32_t unused[3];
	uint64_t node_id;
};

/* Makes /dev/fuse non-blocking, and reads the kernel's first request, which must be INIT. */
static int connection_receive_init(struct fuse_session *session, struct fuse_buf *request)
{
	struct pollfd device = {.fd = fuse_session_fd(session), .events = POLLIN};

	if (fcntl(device.fd, F_SETFL, O_NONBLOCK) != 0 || poll(&device, 1, INIT_WAIT_MS) < 0)
		return -errno;
	if (!device.revents)
		return -ETIMEDOUT;
	int size = fuse_session_receive_buf(session, request);
	if (size <= 0)
		return size < 0 ? size : -ENODEV;
	return ((const struct fuse_in_header *)request->mem)->opcode == FUSE_INIT ? 0 : -EPROTO;
}

/* Lets libfuse handle `request`, with `pipe_fd` in place of /dev/fuse. */
static int connection_divert_reply(struct fuse_session *session, const struct fuse_buf *request,
				   int pipe_fd)
{
	int fd = fuse_session_fd(session);
	/* F_DUPFD_CLOEXEC would mislead the thread sanitizer. See
	 * tests/assumptions/tsan-forgets-fcntl-duplicates.sh. */
	int device = dup(fd);

	if (device < 0)
		return -errno;
	int error = dup3(pipe_fd, fd, O_CLOEXEC) < 0 ? -errno : 0;
	if (!error) {
		fuse_session_process_buf(session, request);
		error = dup3(device, fd, O_CLOEXEC) < 0 ? -errno : 0;
	}
	close(device);
	return error;
}

/* Forwards libfuse's INIT reply to the kernel, with flags that libfuse before 3.17 can't
 * request. This is done with every version, so that the kernel always gets the same flags. */
static int connection_amend_init(struct fuse_session *session, int pipe_fd)
{
	/* The reply is larger than the struct if libfuse is newer than the kernel's headers. */
	struct {
		struct fuse_out_header head;
		struct fuse_init_out init;
		char newer[256];
	} reply = {0};
	ssize_t size = read(pipe_fd, &reply, sizeof(reply));

	if (size < (ssize_t)sizeof(reply.head) || size != reply.head.len)
		return -EPROTO;
	if (reply.head.error)
		return reply.head.error;
	reply.init.flags |= FUSE_PARALLEL_DIROPS | FUSE_HANDLE_KILLPRIV_V2;
	/* An NFS server opens files by handle and keeps them open, so it would send old content. */
	if (reply.init.flags & FUSE_INIT_EXT)
		reply.init.flags2 |= NO_EXPORT_SUPPORT;
	return write(fuse_session_fd(session), &reply, (size_t)size) < 0 ? -errno : 0;
}

/* Answers INIT, and saves it in `init`. An earlier daemon's `init` is only replayed to libfuse. */
int connection_open(struct fs *fs, struct writer *init)
{
	struct fuse_buf request = {0};
	bool is_inherited = init->size > 0;
	int ends[2];

	if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
		return -errno;
	int error = is_inherited ? 0 : connection_receive_init(fs->session, &request);
	if (!error && !is_inherited)
		writer_raw(init, request.mem, ((const struct fuse_in_header *)request.mem)->len);
	if (!error)
		error = connection_divert_reply(
			fs->session, &(struct fuse_buf){.mem = init->data, .size = init->size},
			ends[1]);
	if (!error && !is_inherited)
		error = connection_amend_init(fs->session, ends[0]);
	free(request.mem);
	close(ends[0]);
	fs->fuse->broken_pipe = ends[1];
	return error;
}

/* Runs `call`, which may block on this mount. With keep_mount=, a subprocess with `fd` runs it. */
int connection_call(struct fs *fs, int (*call)(void *ctx), void *ctx, int fd)
{
	int result = fs->fuse->notifying++ & CLOSED ? -ENOTCONN
		     : fs->keep ? subprocess_call(call, ctx, fuse_session_fd(fs->session), fd)
				: call(ctx);

	fs->fuse->notifying--;
	return result;
}

int connection_call_in_subprocess(struct fs *fs, int (*call)(void *ctx), void *ctx)
{
	int result =
		fs->fuse->notifying++ & CLOSED ? -ENOTCONN : subprocess_call(call, ctx, -1, -1);

	fs->fuse->notifying--;
	return result;
}

bool connection_has_calls(struct fs *fs)
{
	return (fs->fuse->notifying & ~CLOSED) != 0;
}

struct notification {
	int device;
	struct iovec parts[3];
};

static int connection_write(void *ctx)
{
	const struct notification *n = ctx;

	return writev(n->device, n->parts, n->parts[2].iov_len ? 3 : 2) < 0 ? -errno : 0;
}

enum notify_kind { NEVER_BLOCKS, MAY_BLOCK };

/* Sends the notification `code` (in the header's error field, as FUSE requires), with `body` and an
 * optional `tail`. MAY_BLOCK means that the kernel may wait for a lock that a program holds.
 * Returns the kernel's error. */
static int connection_notify(struct fs *fs, int code, enum notify_kind kind, struct iovec body,
			     struct iovec tail)
{
	struct fuse_out_header head = {
		.len = (uint32_t)(sizeof(head) + body.iov_len + tail.iov_len), .error = code};
	struct notification n = {fuse_session_fd(fs->session), {{&head, sizeof(head)}, body, tail}};
	int error = -ENOTCONN;

	if (!(fs->fuse->notifying++ & CLOSED))
		error = kind == MAY_BLOCK ? connection_call(fs, connection_write, &n, -1)
					  : connection_write(&n);
	fs->fuse->notifying--;
	/* ENOENT means that the kernel has nothing to invalidate, and other errors that the
	 * connection has ended. */
	if (error && error != -ENOENT)
		log_debug("the kernel refused notification %d: error %d", code, -error);
	return error;
}

int connection_expire_entry(struct fs *fs, uint64_t parent, const char *name,
			    enum dentry_action action)
{
	struct notify_entry entry = {parent, (uint32_t)strlen(name),
				     action == DENTRY_DROP ? 0 : EXPIRE_ONLY};

	return connection_notify(fs, FUSE_NOTIFY_INVAL_ENTRY, MAY_BLOCK,
				 (struct iovec){&entry, sizeof(entry)},
				 (struct iovec){(char *)name, entry.name_size + 1});
}

void connection_invalidate(struct fs *fs, uint64_t node_id, off_t offset, off_t size)
{
	struct fuse_notify_inval_inode_out range = {.ino = node_id, .off = offset, .len = size};

	connection_notify(fs, FUSE_NOTIFY_INVAL_INODE, offset >= 0 ? MAY_BLOCK : NEVER_BLOCKS,
			  (struct iovec){&range, sizeof(range)}, (struct iovec){0});
}

/* Probes by invalidating only the attributes (offset -1), which fails for an unknown inode. */
bool connection_has_inode(struct fs *fs, uint64_t node_id)
{
	struct fuse_notify_inval_inode_out attributes = {.ino = node_id, .off = -1};

	return connection_notify(fs, FUSE_NOTIFY_INVAL_INODE, NEVER_BLOCKS,
				 (struct iovec){&attributes, sizeof(attributes)},
				 (struct iovec){0}) != -ENOENT;
}

void connection_store_byte(struct fs *fs, uint64_t node_id, off_t offset, uint8_t byte)
{
	struct fuse_notify_store_out range = {
		.nodeid = node_id, .offset = (uint64_t)offset, .size = 1};

	connection_notify(fs, FUSE_NOTIFY_STORE, MAY_BLOCK, (struct iovec){&range, sizeof(range)},
			  (struct iovec){&byte, 1});
}

void connection_prune(struct fs *fs, uint64_t node_id)
{
	struct notify_prune prune = {.count = 1, .node_id = node_id};

	if (fs->kernel.prunes)
		connection_notify(fs, NOTIFY_PRUNE, NEVER_BLOCKS,
				  (struct iovec){&prune, sizeof(prune)}, (struct iovec){0});
}

void connection_wake_poll(struct fs *fs, uint64_t id)
{
	connection_notify(fs, FUSE_NOTIFY_POLL, NEVER_BLOCKS, (struct iovec){&id, sizeof(id)},
			  (struct iovec){0});
}

bool connection_is_open(struct fs *fs)
{
	struct pollfd device = {.fd = fuse_session_fd(fs->session)};

	return poll(&device, 1, 0) != 1 || !(device.revents & POLLERR);
}

/* Fails a request with ENOTCONN. Returns false if it awaited no reply. */
static bool connection_refuse(struct fuse_session *session, const struct fuse_buf *request)
{
	const struct fuse_in_header *in = request->mem;
	const struct fuse_out_header out = {
		.len = sizeof(out), .error = -ENOTCONN, .unique = in->unique};

	return write(fuse_session_fd(session), &out, sizeof(out)) > 0;
}

static void connection_wait(struct fs *fs, int wait_ms)
{
	poll(&(struct pollfd){.fd = fuse_session_fd(fs->session), .events = POLLIN}, 1, wait_ms);
}

/* Serves one request at shutdown if it finishes a save or needs no reply. False means none came. */
bool connection_wind_down(struct fs *fs, int wait_ms)
{
	struct fuse_buf request = {0};

	connection_wait(fs, wait_ms);
	bool came = fuse_session_receive_buf(fs->session, &request) > 0;
	uint32_t opcode = came ? ((const struct fuse_in_header *)request.mem)->opcode : 0;
	if (came) {
		struct fuse_in_header *in = request.mem;
		in->uid = uid_to_cluster(in->uid);
		in->gid = gid_to_cluster(in->gid);
	}
	if (opcode == FUSE_RELEASE || opcode == FUSE_FLUSH || opcode == FUSE_WRITE ||
	    opcode == FUSE_INTERRUPT || opcode == FUSE_NOTIFY_REPLY)
		fuse_session_process_buf(fs->session, &request);
	else if (came)
		connection_refuse(fs->session, &request);
	free(request.mem);
	return came;
}

/* Bars new notifications, and fails requests until those blocked in the kernel have returned. */
static void connection_end_notifications(struct fs *fs)
{
	int64_t end_ns = clock_mono_ns() + CLOSE_NS;
	struct fuse_buf request = {0};

	for (fs->fuse->notifying |= CLOSED; fs->fuse->notifying != CLOSED;) {
		if (clock_mono_ns() >= end_ns) {
			log_warn("a notification is still blocked in the kernel");
			break;
		}
		if (fuse_session_receive_buf(fs->session, &request) <= 0 ||
		    !connection_refuse(fs->session, &request))
			connection_wait(fs, 1);
	}
	free(request.mem);
}

void connection_close(struct fs *fs)
{
	connection_end_notifications(fs);
	connection_leave(fs);
}

void connection_leave(struct fs *fs)
{
	fs->fuse->notifying |= CLOSED;
	/* libfuse logs no failed write of a session that has exited. */
	fuse_session_exit(fs->session);
	if (fs->fuse->broken_pipe >= 0)
		dup3(fs->fuse->broken_pipe, fuse_session_fd(fs->session), O_CLOEXEC);
}

void connection_free(struct fs *fs)
{
	/* Despite its name, this unmounts nothing: libfuse takes the broken pipe for a closed
	 * connection, and only frees its copy of the path, where another mount may be by now. */
	if (fs->fuse->broken_pipe >= 0) {
		fuse_session_unmount(fs->session);
		close(fs->fuse->broken_pipe);
	}
	fuse_session_destroy(fs->session);
}
