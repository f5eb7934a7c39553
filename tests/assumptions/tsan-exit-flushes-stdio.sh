#!/bin/sh
# Under ThreadSanitizer, _exit(2) flushes stdout. Under AddressSanitizer it does not.
#
# Expected: _exit(2) leaves the buffers of stdio alone. That is why a forked child calls it.
#
# Seen: a program prints a line into a pipe and forks. The child calls _exit(2) at once. With the
# thread sanitizer, the line comes out twice.
#
# Why it matters: a tool that may meet a dead FUSE mount probes it in a forked child. Its output
# then differs only under this sanitizer, and only in a pipe. The sanitizer reports nothing.
#
# Version: libtsan2 and libasan8 12.2.0 (Debian 12). Output:
#
#   plain: 1
#   address: 1
#   thread: 2
#
# Needs gcc 12 and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
for package in libtsan2 libasan8; do
	apt-get -qq -o APT::Sandbox::User=root download $package=12.2.0-14+deb12u1
	dpkg -x ${package}_*.deb root
done

cat >child.c <<'END'
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

int main(void)
{
	puts("line");
	if (fork() == 0)
		_exit(0);
	return wait(NULL) < 0;
}
END

# count NAME FLAG...: prints how often the line comes out.
count() {
	name=$1
	shift
	gcc -Wall -Wextra "$@" child.c -o child
	lines=$(LD_LIBRARY_PATH=$(echo "$tmp"/root/usr/lib/*-linux-gnu) setarch -R ./child | wc -l)
	echo "$name: $lines"
}

{
	count plain
	count address -fsanitize=address
	count thread -fsanitize=thread
} >seen
cat seen
diff - seen <<'END'
plain: 1
address: 1
thread: 2
END
