/* keeper_socket.c: passes /dev/fuse and the shared memory between a daemon and its keeper, the
 * process that holds the mount across restarts. The socket is in the data directory (DATA). */
#include "ext/keep_mount/keeper.h"

#include "store/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANSWER_MS 10000
#define FDS_BYTES (2 * sizeof(int))

union control {
	struct cmsghdr head;
	char bytes[CMSG_SPACE(FDS_BYTES)];
};

/* The keeper learns of this process's end when the kernel closes this connection. */
static atomic_int owner_socket = -1;

int keeper_socket(const char *data, enum keeper_socket_use use)
{
	const bool binds = use == KEEPER_BIND;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int dir = open(data, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (dir < 0)
		return -errno;
	/* The path of DATA may be too long for the address of a socket. */
	snprintf(address.sun_path, sizeof(address.sun_path), "/proc/self/fd/%d/" KEEPER_SOCKET,
		 dir);
	if (binds)
		unlink(address.sun_path);
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	/* Free the disk space that is reserved for sockets, so that a full disk allows bind(2). */
	bool released = binds && datadir_release_sockets(data);
	bool failed = fd < 0 || (binds ? bind : connect)(fd, (struct sockaddr *)&address,
							 sizeof(address)) != 0;
	int result = failed ? -errno : fd;
	if (released)
		datadir_reserve_sockets(data);
	if (failed && fd >= 0)
		close(fd);
	close(dir);
	return result;
}

static bool peer_is_own_user(int socket)
{
	struct ucred peer;
	socklen_t size = sizeof(peer);

	return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
	       peer.uid == geteuid();
}

int keeper_send(int socket, const struct keeper_message *m)
{
	union control control = {.head = {.cmsg_len = CMSG_LEN(FDS_BYTES),
					  .cmsg_level = SOL_SOCKET,
					  .cmsg_type = SCM_RIGHTS}};
	const int fds[] = {m->fuse_fd, m->memory_fd};
	struct iovec body = {(void *)m, sizeof(*m)};
	const struct msghdr message = {.msg_iov = &body,
				       .msg_iovlen = 1,
				       .msg_control = &control,
				       .msg_controllen = m->fuse_fd >= 0 ? sizeof(control) : 0};

	if (!peer_is_own_user(socket))
		return -EPERM;
	memcpy(CMSG_DATA(&control.head), fds, FDS_BYTES);
	return sendmsg(socket, &message, MSG_NOSIGNAL) < 0 ? -errno : 0;
}

int keeper_receive(int socket, struct keeper_message *out)
{
	union control control = {0};
	int fds[] = {-1, -1};
	struct iovec body = {out, sizeof(*out)};
	struct msghdr message = {.msg_iov = &body,
				 .msg_iovlen = 1,
				 .msg_control = &control,
				 .msg_controllen = sizeof(control)};

	if (!peer_is_own_user(socket))
		return -EPERM;
	if (poll(&(struct pollfd){.fd = socket, .events = POLLIN}, 1, ANSWER_MS) != 1)
		return -ETIMEDOUT;
	ssize_t size = recvmsg(socket, &message, MSG_CMSG_CLOEXEC);
	if (control.head.cmsg_type == SCM_RIGHTS)
		memcpy(fds, CMSG_DATA(&control.head), control.head.cmsg_len - CMSG_LEN(0));
	out->fuse_fd = fds[0];
	out->memory_fd = fds[1];
	out->mountpoint[PATH_MAX - 1] = out->source[PATH_MAX - 1] = '\0';
	if (size == sizeof(*out) && (fds[0] < 0) == (fds[1] < 0))
		return 0;
	keeper_message_close(out);
	return -EPROTO;
}

void keeper_message_close(struct keeper_message *m)
{
	if (m->fuse_fd >= 0)
		close(m->fuse_fd);
	if (m->memory_fd >= 0)
		close(m->memory_fd);
	m->fuse_fd = m->memory_fd = -1;
}

/* Sends a request and receives its reply. Returns the connection, or a negative errno. */
static int keeper_call(const char *data, const struct keeper_message *request,
		       struct keeper_message *reply)
{
	int fd = keeper_socket(data, KEEPER_CONNECT);

	reply->fuse_fd = reply->memory_fd = -1;
	if (fd < 0)
		return fd;
	int error = keeper_send(fd, request);
	if (!error)
		error = keeper_receive(fd, reply);
	if (error)
		close(fd);
	return error ? error : fd;
}

/* Gets a copy of what the keeper holds. Returns false if there is no keeper, or it has no mount. */
bool keeper_ask(const char *data, struct keeper_message *out)
{
	int fd = keeper_call(data, &(struct keeper_message){.fuse_fd = -1}, out);

	if (fd >= 0)
		close(fd);
	return out->fuse_fd >= 0;
}

/* Runs this program as a keeper. A mere fork would keep all of the daemon's memory. Returns
 * false if the disk has no space for the keeper's socket. */
static bool keeper_spawn(const char *data)
{
	char *arguments[] = {(char *)KEEPER_NAME, (char *)KEEPER_FLAG, (char *)data, NULL};
	pid_t child;
	int status = 0;

	if (posix_spawn(&child, "/proc/self/exe", NULL, NULL, arguments, environ) == 0)
		waitpid(child, &status, 0);
	return !WIFEXITED(status) || WEXITSTATUS(status) != KEEPER_EXIT_FULL;
}

/* Makes this process the mount's owner, and gives `m` to the keeper, which it starts if needed. */
int keeper_own(const char *data, struct keeper_message *m)
{
	struct keeper_message reply;

	m->owner = getpid();
	int fd = keeper_call(data, m, &reply);
	if (fd < 0 && m->fuse_fd >= 0)
		fd = keeper_spawn(data) ? keeper_call(data, m, &reply) : -ENOSPC;
	if (fd < 0)
		return fd;
	keeper_message_close(&reply);
	int before = atomic_exchange(&owner_socket, fd);
	if (before >= 0)
		close(before);
	return 0;
}

bool keeper_is_dead(void)
{
	struct pollfd keeper = {.fd = owner_socket};

	return keeper.fd < 0 || (poll(&keeper, 1, 0) == 1 && keeper.revents & POLLHUP);
}

/* Returns whether this daemon is PID 1 of the keeper's namespace, whose exit kills all in it. */
bool keeper_dies_with_owner(void)
{
	struct ucred keeper = {0};

	getsockopt(owner_socket, SOL_SOCKET, SO_PEERCRED, &keeper, &(socklen_t){sizeof(keeper)});
	return getpid() == 1 && keeper.pid != 0;
}

void keeper_end(const char *data)
{
	struct keeper_message reply;

	/* The keeper sends no reply. The connection ends when it exits. */
	keeper_call(data, &(struct keeper_message){.owner = -1, .fuse_fd = -1}, &reply);
}
