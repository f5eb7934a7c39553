/* cache.h: measures listings of directories with 1,000 and 100,000 files. It also counts the FUSE
 * requests and quorum round trips that a read costs. */
#ifndef TALLY_TESTS_BENCH_CACHE_H
#define TALLY_TESTS_BENCH_CACHE_H

/* Starts its own clusters, prints the measurements and records the targets (see report.h). Returns
 * the number of cases that could not be measured. */
unsigned bench_cache_run(void);

#endif
