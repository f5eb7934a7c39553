#!/bin/sh
# nanomsg wakes its own thread twice for each message that it receives over TCP.
#
# Expected: once, when the bytes arrive. The socket stays in the thread's epoll set.
#
# Seen: the thread reads one message, and then stops watching the socket. nn_recv() takes the
# message, and wakes the thread again, only to make it watch the socket again. So each message costs
# two wake-ups and two epoll_ctl(2), even if the program already waits in nn_recv().
#
# Why it matters: counting the program's own thread, a small message costs three wake-ups. With a
# plain socket it costs one.
#
# Version: libnanomsg5 1.1.5+dfsg-1.1+b1 (Debian 12). Output:
#
#   100 messages: 200 wake-ups, 200 epoll_ctl
#
# Needs a C compiler, Debian 12's package source, and port 27391 on loopback. Fails if the output
# differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download \
	libnanomsg-dev=1.1.5+dfsg-1.1+b1 libnanomsg5=1.1.5+dfsg-1.1+b1
for package in *.deb; do dpkg -x "$package" nn; done

cat >count.c <<'END'
#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

static _Atomic int wake_ups, changes;

int epoll_wait(int fd, struct epoll_event *events, int count, int ms)
{
	int ready = epoll_pwait(fd, events, count, ms, NULL);
	wake_ups += ready > 0;
	return ready;
}

int epoll_ctl(int fd, int operation, int watched, struct epoll_event *event)
{
	changes++;
	return syscall(SYS_epoll_ctl, fd, operation, watched, event);
}

int main(void)
{
	int pull = nn_socket(AF_SP, NN_PULL), push = nn_socket(AF_SP, NN_PUSH);
	char byte = 'x';
	if (nn_bind(pull, "tcp://127.0.0.1:27391") < 0 ||
	    nn_connect(push, "tcp://127.0.0.1:27391") < 0)
		return 1;
	for (int i = -3; i < 100; i++) {
		if (i == 0)
			wake_ups = changes = 0;
		if (nn_send(push, &byte, 1, 0) != 1 || nn_recv(pull, &byte, 1, 0) != 1)
			return 1;
		usleep(20000); /* messages come one at a time */
	}
	printf("100 messages: %d wake-ups, %d epoll_ctl\n", wake_ups, changes);
}
END
library=$(echo "$tmp"/nn/usr/lib/*/libnanomsg.so.5)
cc -Wall -Wextra -Inn/usr/include count.c "$library" -Wl,-rpath,"${library%/*}" -o count
./count | tee seen
echo "100 messages: 200 wake-ups, 200 epoll_ctl" | diff - seen
