/* limits.h: measures the machine's baselines: disk sync, network round trip and an empty FUSE file
 * system. The reports call a baseline a "limit". */
#ifndef TALLY_TESTS_BENCH_LIMITS_H
#define TALLY_TESTS_BENCH_LIMITS_H

#include "tests/bench/load.h"

#include <sys/types.h>

/* Appends 4 KiB to a temporary file in `dir` and calls fdatasync, `count` times. Adds the latency
 * of each append and sync to `r`. Returns 0 or a negative errno. */
int bench_limit_sync(const char *dir, unsigned count, struct bench_result *r);

/* A process that echoes every message. It uses a pair of PUSH and PULL sockets on loopback TCP,
 * like the connection between two members. */
struct bench_echo {
	pid_t pid;
	int push;
	int pull;
};

/* Forks the echo process. Call this before using nanomsg or starting threads. Returns 0 or a
 * negative errno. */
int bench_echo_start(struct bench_echo *e);
/* Makes `count` round trips of 64 bytes, and adds their latencies to `r`. Returns 0, or -EIO if the
 * echo process is gone. */
int bench_limit_round_trip(struct bench_echo *e, unsigned count, struct bench_result *r);
/* Stops the echo process. `e` may also be zeroed, or left by a failed start. */
void bench_echo_stop(struct bench_echo *e);

/* A running emptyfs process. */
struct bench_empty {
	pid_t pid;
	char mount[256];
};

/* Creates the directory `mount`, starts `program` (emptyfs) on it, and waits until the mount is
 * ready. Returns 0 or a negative errno. */
int bench_empty_start(const char *program, const char *mount, struct bench_empty *e);
void bench_empty_stop(struct bench_empty *e);

#endif
