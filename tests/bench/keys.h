/* keys.h: measures the memory use and the startup time of a node with a million keys. */
#ifndef TALLY_TESTS_BENCH_KEYS_H
#define TALLY_TESTS_BENCH_KEYS_H

/* Loads `count` keys into a single node, as bench_keys_load does. Restarts the node after a clean
 * shutdown, and again after SIGKILL. Prints the measurements and records the targets, which assume
 * a million keys. Returns the number of failed steps. */
unsigned bench_keys_run(unsigned count);

#define BENCH_KEYS_BATCH 1000u

struct cluster;
struct writer;
/* Puts at most BENCH_KEYS_BATCH keys as one revision, into a cluster of etcdctl_cluster_up. `pairs`
 * has each key and its value, with length prefixes. Neither may exceed 256 bytes. */
void bench_keys_put(const struct writer *pairs);
/* Puts keys 0 to count - 1 with bench_keys_put. Each key has 32 bytes, and each value has 256. */
void bench_keys_load(unsigned count);
/* Returns the first node's RssAnon, in MB of 10^6 bytes. */
double bench_keys_anonymous_mb(const struct cluster *c);

#endif
