/* load.h: a load generator for a mounted file system. Each client thread repeats one operation for
 * a fixed time.
 *
 * bench_load_prepare creates the files once. Each client has its own files of 256 bytes,
 * dbench/dNN/fNNN. The directory dbench/dlist has 1,000 entries.
 *
 * A client keeps its directory open and uses relative names, so an operation looks up a single
 * name. This minimizes the number of requests to a file system that caches nothing. */
#ifndef TALLY_TESTS_BENCH_LOAD_H
#define TALLY_TESTS_BENCH_LOAD_H

#include <stdint.h>

#define BENCH_CLIENTS_MAX 64u
#define BENCH_FILES 100u /* The number of files per client. */
#define BENCH_FILE_BYTES 256u
#define BENCH_LIST_ENTRIES 1000u

enum bench_op { BENCH_READ, BENCH_CREATE, BENCH_OVERWRITE, BENCH_STAT, BENCH_READDIR };

/* The number of latency histogram buckets. A bucket spans at most 1/64 of its value. The last
 * bucket also holds all latencies of 2^35 ns and more. */
#define BENCH_CLASSES (64u * 30u)

/* The measurements of one or more runs. A zeroed struct is empty, and each run adds to it. */
struct bench_result {
	uint64_t ops;
	double seconds;
	uint64_t classes[BENCH_CLASSES];
};

void bench_result_record(struct bench_result *r, int64_t ns);
double bench_result_rate(const struct bench_result *r);
/* Returns the latency quantile `part` (0 to 1) in microseconds, or 0 if there were no
 * operations. */
double bench_result_us(const struct bench_result *r, double part);

/* Creates the files for all clients. Returns 0 or a negative errno. */
int bench_load_prepare(const char *mount);
/* Runs the operation and adds the measurements to `r`. A short warm-up is not counted. Stops at the
 * first failed operation, and returns its negative errno. -EBADMSG means that a read or a listing
 * had the wrong size. */
int bench_load_run(const char *mount, enum bench_op op, unsigned clients, double seconds,
		   struct bench_result *r);

#endif
