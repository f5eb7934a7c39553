/* keys.h: measures the memory use and the startup time of a node with a million keys. */
#ifndef TALLY_TESTS_BENCH_KEYS_H
#define TALLY_TESTS_BENCH_KEYS_H

/* Loads `count` keys into a single node, as bench_keys_load does. Restarts the node after a clean
 * shutdown, and again after SIGKILL. Prints the measurements and records the targets, which assume
 * a million keys. Returns the number of failed steps. */
unsigned bench_keys_run(unsigned count);

struct cluster;
/* Puts keys 0 to count - 1 through the first node's local endpoint, 1,000 per revision. Each key
 * has 32 bytes, and each value has 256. */
void bench_keys_load(struct cluster *c, unsigned count);
/* Returns the first node's RssAnon, in MB of 10^6 bytes. */
double bench_keys_anonymous_mb(const struct cluster *c);

#endif
