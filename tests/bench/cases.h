/* cases.h: compares file operations on a three-node cluster with the same operations on emptyfs,
 * for 1, 8 and 64 clients. */
#ifndef TALLY_TESTS_BENCH_CASES_H
#define TALLY_TESTS_BENCH_CASES_H

#include "tests/bench/limits.h"

/* The settings and baseline processes that all cases share. */
struct bench_machine {
	const char *root; /* A directory on the disk that the nodes use. */
	double seconds;   /* The duration of each case. */
	struct bench_empty empty;
	struct bench_echo echo;
};

/* Starts three nodes with this consistency ("serial" or "linearizable"), and stops them at the end.
 * Prints the measurements and records the targets (see report.h). Returns the number of cases that
 * could not be measured. */
unsigned bench_cases_run(struct bench_machine *m, const char *consistency);

#endif
