/* guard.h: cleans up the processes, mounts and files of a benchmark, however the benchmark ends.
 *
 * The work runs in a child process, with its own mount namespace and temporary directory. The
 * parent waits for the child, or for SIGINT or SIGTERM. As a subreaper, the parent then kills all
 * remaining descendants. Finally it unmounts everything below the directory, and removes the
 * directory. */
#ifndef TALLY_TESTS_BENCH_GUARD_H
#define TALLY_TESTS_BENCH_GUARD_H

#define BENCH_GUARD_INTERRUPTED 130

/* Runs work(root) in a child process, for at most `seconds_max`. `root` is a new directory below
 * $TMPDIR or /tmp, and becomes the child's TMPDIR. Returns the result of `work`, 124 on timeout, or
 * BENCH_GUARD_INTERRUPTED. Returns 125 if the child died or could not start. */
int bench_guard_run(int (*work)(const char *root), unsigned seconds_max);

#endif
