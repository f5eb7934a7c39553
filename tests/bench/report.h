/* report.h: prints benchmark results and checks them against performance targets. The output calls
 * a target a "floor", and a baseline of the machine a "limit". Not thread-safe. */
#ifndef TALLY_TESTS_BENCH_REPORT_H
#define TALLY_TESTS_BENCH_REPORT_H

#include "tests/bench/load.h"

#include <stdbool.h>

/* Prints `bench NAME clients=N ops_per_s=X p50_us=X p99_us=X limit_ops_per_s=X ratio=X`. Returns
 * the ratio. */
double bench_report_case(const char *name, unsigned clients, const struct bench_result *r,
			 const struct bench_result *limit);
/* Prints `limit NAME clients=N ops_per_s=X p50_us=X p99_us=X`. */
void bench_report_limit(const char *name, unsigned clients, const struct bench_result *r);
/* Prints any other line, and flushes the output. */
void bench_report_line(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* These functions record a target: `value` must be at least, or at most, `bound`. */
void bench_floor_least(const char *name, double value, double bound);
void bench_floor_most(const char *name, double value, double bound);
/* Prints `floor NAME value=X bound=X met|MISSED` for each target, in the order of recording.
 * Returns the number of missed targets. */
unsigned bench_floors_print(void);

#endif
