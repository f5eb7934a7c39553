/* sockets.h: tells from /proc whether a process has a socket through which it serves others.
 *
 * These sockets serve: a TCP listener, a UDP socket that is bound but not connected, and the
 * accepted end of a TCP or Unix connection. Outgoing connections and socket pairs don't. Nor does a
 * Unix listener, because editors and agents have one.
 *
 * No function sends a request to any file system but /proc. */
#ifndef TALLY_FS_VIRTUAL_SOCKETS_H
#define TALLY_FS_VIRTUAL_SOCKETS_H

#include <stdint.h>
#include <sys/types.h>

#define SOCKETS_FILES_MAX 16384u
#define SOCKETS_CACHE_SLOTS 4096u

enum sockets_verdict {
	SOCKETS_IDLE,
	SOCKETS_SERVE,
	SOCKETS_HIDDEN,  /* The process has ended, or the daemon may not inspect it. */
	SOCKETS_TOO_MANY /* The search has reached a limit. */
};

/* Remembers the roles of sockets, because reading the kernel's TCP table takes milliseconds. A
 * zeroed cache is empty. Only one thread may use it at a time. */
struct sockets_cache {
	uint64_t slots[SOCKETS_CACHE_SLOTS];
};

/* The search for one request, which may cover several processes. The counts start at 0. */
struct sockets_search {
	struct sockets_cache *cache;
	/* A process that may have passed on sockets from its own network namespace, or 0. */
	pid_t launcher;
	unsigned files; /* The descriptors that were read so far. */
	unsigned lines; /* The lines of the kernel's tables that were read so far. */
};

enum sockets_verdict sockets_judge(struct sockets_search *search, pid_t thread);

#endif
