#!/bin/sh
# ThreadSanitizer takes equal numbers in two descriptor tables for the same descriptor.
#
# Expected: after unshare(CLONE_FILES), a thread's descriptors are its own, so using them cannot
# race with another thread.
#
# Seen: two threads with separate tables each open and read a file of their own. If both get the
# same number, the sanitizer reports a data race on that descriptor. If one table has that number
# occupied, it reports nothing.
#
# Why it matters: close(2) of a FUSE file waits for the daemon, also in a child that only inherited
# it. So a test that pauses a daemon starts programs from a thread with a table of its own. The
# report then looks like a double close.
#
# Version: libtsan2 12.2.0 (Debian 12). Output:
#
#   same number: race
#   different numbers: no race
#
# Needs gcc 12 and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download libtsan2=12.2.0-14+deb12u1
dpkg -x libtsan2_*.deb tsan

cat >tables.c <<'END'
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

/* Relaxed accesses order the threads in time, but the sanitizer takes them for no order. */
static atomic_int opened;

static void *open_own(void *unused)
{
	if (unshare(CLONE_FILES) != 0 || open("/dev/zero", O_RDONLY) < 0)
		_exit(1);
	atomic_store_explicit(&opened, 1, memory_order_relaxed);
	return unused;
}

int main(void)
{
	pthread_t thread;
	char byte;
	int placeholder = OCCUPY ? open("/dev/null", O_RDONLY) : -1;
	if (pthread_create(&thread, NULL, open_own, NULL) != 0)
		return 1;
	while (!atomic_load_explicit(&opened, memory_order_relaxed))
		sched_yield();
	if (placeholder >= 0)
		close(placeholder);
	return read(memfd_create("own", 0), &byte, 1) != 0 || pthread_join(thread, NULL) != 0;
}
END

# try NAME OCCUPY
try() {
	gcc -Wall -Wextra -fsanitize=thread -DOCCUPY="$2" tables.c -o tables
	LD_LIBRARY_PATH=$(echo "$tmp"/tsan/usr/lib/*-linux-gnu) TSAN_OPTIONS=exitcode=0 \
		setarch -R ./tables 2>report
	if grep -q 'data race' report; then echo "$1: race"; else echo "$1: no race"; fi
}

{
	try 'same number' 0
	try 'different numbers' 1
} >seen
cat seen
diff - seen <<'END'
same number: race
different numbers: no race
END
