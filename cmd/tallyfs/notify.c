/* A thread that reports the readiness of the node to systemd. */
#include "cmd/tallyfs/notify.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define CHECK_NS (50 * NS_PER_MS)

/* Sends one datagram to systemd. A socket name that begins with @ is in the abstract namespace. */
static int notify_send(const char *name, const char *text)
{
	struct sockaddr_un to = {.sun_family = AF_UNIX};
	size_t size = strlen(name);

	if (size > sizeof(to.sun_path))
		return -ENAMETOOLONG;
	memcpy(to.sun_path, name, size);
	if (name[0] == '@')
		to.sun_path[0] = '\0';
	int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return -errno;
	size += offsetof(struct sockaddr_un, sun_path);
	int error = sendto(fd, text, strlen(text), 0, (struct sockaddr *)&to, (socklen_t)size) < 0
			    ? -errno
			    : 0;
	close(fd);
	return error;
}

/* Polls readiness and sends each new status to systemd, until it has sent READY=1. */
static void *notify_run(void *ctx)
{
	const struct timespec pause = {.tv_nsec = CHECK_NS};
	char why[STORE_HEALTH_BYTES], text[STORE_HEALTH_BYTES + 32] = "", sent[sizeof(text)] = "";
	struct notify *n = ctx;

	for (; !n->over; nanosleep(&pause, NULL)) {
		bool ready = readiness_check(n->readiness, why);
		snprintf(text, sizeof(text), "%sSTATUS=%s\n", ready ? "READY=1\n" : "",
			 ready ? "" : why);
		int error = strcmp(text, sent) != 0 ? notify_send(n->socket_name, text) : 0;
		if (error == -EAGAIN) /* systemd's socket is full: send it again. */
			continue;
		if (error)
			log_error("cannot notify systemd at %s: %s", n->socket_name,
				  strerror(-error));
		if (error || ready)
			break;
		memcpy(sent, text, sizeof(sent));
	}
	return NULL;
}

int notify_start(struct notify *n, struct readiness *readiness)
{
	n->readiness = readiness;
	n->socket_name = getenv("NOTIFY_SOCKET");
	if (!n->socket_name || !n->socket_name[0])
		return 0;
	int error = thread_start(&n->thread, "notify", notify_run, n);
	n->runs = error == 0;
	return error;
}

void notify_stop(struct notify *n)
{
	if (!n->runs)
		return;
	n->over = true;
	pthread_join(n->thread, NULL);
	n->runs = false;
}
