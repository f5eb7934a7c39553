/* inotify.h: measures the time from a change on one of three nodes to the inotify event on another.
 * bench_inotify_run returns the number of failed measurements. */
#ifndef TALLY_TESTS_BENCH_INOTIFY_H
#define TALLY_TESTS_BENCH_INOTIFY_H

unsigned bench_inotify_run(void);

#endif
