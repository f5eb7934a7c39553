#!/bin/sh
# malloc_trim(3) does not release the free memory at the top of a thread's heap.
#
# Expected: malloc_trim(0) releases whole free pages in all arenas, and the top of a heap is the
# easiest part to release.
#
# Seen: in a thread's arena, it releases a free block only if another block is in use above it. At
# the top, the same block stays resident, even after the thread has exited. The main arena has no
# such gap. free(3) leaves that block too, because freeing the first large block has raised its
# threshold for trimming.
#
# Why it matters: an idle daemon keeps the memory of each thread's largest request, although it
# calls malloc_trim. A fixed M_TRIM_THRESHOLD avoids that.
#
# Version: libc6 2.36-9+deb12u15 (Debian 12). The output is at the end of this file.
#
# Needs a C compiler and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download libc6=2.36-9+deb12u15
dpkg -x libc6_*.deb libc

cat >trim.c <<'END'
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BYTES (24 << 20)

static void *above;

/* Rounds down to 8 MiB, which hides the stacks and a huge page. */
static long resident_mib(void)
{
	char line[200];
	long kib = -1;
	FILE *f = fopen("/proc/self/smaps_rollup", "r");
	while (fgets(line, sizeof(line), f))
		sscanf(line, "Anonymous: %ld", &kib);
	fclose(f);
	return kib / 8192 * 8;
}

static void *work(void *mode)
{
	free(malloc(BYTES)); /* This one comes from mmap(2), and raises the thresholds. */
	char *block = memset(malloc(BYTES), 1, BYTES);
	if (strstr(mode, "block in use above"))
		above = malloc(100000);
	free(block);
	return NULL;
}

int main(int argc, char **argv)
{
	char *mode = argv[argc - 1];
	pthread_t thread;
	if (strstr(mode, "fixed threshold"))
		mallopt(M_TRIM_THRESHOLD, 2 << 20);
	if (strstr(mode, "main"))
		work(mode);
	else if (pthread_create(&thread, NULL, work, mode) || pthread_join(thread, NULL))
		return 1;
	const long before = resident_mib();
	malloc_trim(0);
	printf("%s: %ld MiB after free, %ld MiB after malloc_trim\n", mode, before, resident_mib());
}
END
cc -Wall -Wextra -fno-builtin -pthread trim.c -o trim
libraries=$(echo libc/lib/*-linux-*)
for mode in main thread 'thread, block in use above' 'thread, fixed threshold'; do
	# shellcheck disable=SC2211
	"$libraries"/ld-linux-*.so.* --library-path "$libraries" ./trim "$mode"
done >seen
cat seen
diff - seen <<'END'
main: 24 MiB after free, 0 MiB after malloc_trim
thread: 24 MiB after free, 24 MiB after malloc_trim
thread, block in use above: 24 MiB after free, 0 MiB after malloc_trim
thread, fixed threshold: 0 MiB after free, 0 MiB after malloc_trim
END
