#!/bin/sh
# ThreadSanitizer follows a descriptor through dup(2), but not through fcntl(F_DUPFD).
#
# Expected: both calls make the same kind of copy, so the sanitizer treats the copies alike.
#
# Seen: one thread sets a variable and writes to a pipe. Another reads from the pipe and then uses
# the variable. The sanitizer accepts this order for the pipe's own descriptor, and for copies by
# dup(2) and dup3(2). For a copy by fcntl(2) it reports a data race.
#
# Why it matters: a FUSE daemon passes pointers from thread to thread through /dev/fuse, as file
# handles and node ids. If it moves that descriptor with fcntl(2), the sanitizer reports races all
# over the daemon. No report mentions the descriptor.
#
# Version: libtsan2 12.2.0 (Debian 12). Output:
#
#   original: no race
#   dup: no race
#   dup3: no race
#   F_DUPFD: race
#   F_DUPFD_CLOEXEC: race
#
# Needs gcc 12 and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download libtsan2=12.2.0-14+deb12u1
dpkg -x libtsan2_*.deb tsan

cat >pipe.c <<'END'
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

static int ends[2], value;

static void *receive(void *unused)
{
	char byte;
	if (read(ends[0], &byte, 1) != 1 || value != 1)
		_exit(1);
	return unused;
}

int main(void)
{
	pthread_t thread;
	if (pipe(ends) != 0)
		return 1;
	int fd = ends[0];
	if ((ends[0] = COPY) < 0 || pthread_create(&thread, NULL, receive, NULL) != 0)
		return 1;
	value = 1;
	return write(ends[1], "", 1) != 1 || pthread_join(thread, NULL) != 0;
}
END

# try NAME EXPRESSION
try() {
	gcc -Wall -Wextra -fsanitize=thread -DCOPY="$2" pipe.c -o pipe
	LD_LIBRARY_PATH=$(echo "$tmp"/tsan/usr/lib/*-linux-gnu) TSAN_OPTIONS=exitcode=0 \
		setarch -R ./pipe 2>report
	if grep -q 'data race' report; then echo "$1: race"; else echo "$1: no race"; fi
}

{
	try original fd
	try dup 'dup(fd)'
	try dup3 'dup3(fd, 40, O_CLOEXEC)'
	try F_DUPFD 'fcntl(fd, F_DUPFD, 40)'
	try F_DUPFD_CLOEXEC 'fcntl(fd, F_DUPFD_CLOEXEC, 40)'
} >seen
cat seen
diff - seen <<'END'
original: no race
dup: no race
dup3: no race
F_DUPFD: race
F_DUPFD_CLOEXEC: race
END
