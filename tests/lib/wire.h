/* wire.h: connects simulated hosts through tests/bench/compare/wire.c. Unlike netns.h, it delays
 * packets without netem, and a change takes effect at once, because it starts no program.
 *
 * Only the main thread may call these functions. */
#ifndef TALLY_TESTS_LIB_WIRE_H
#define TALLY_TESTS_LIB_WIRE_H

#define WIRE_CUT (-1)

/* Like netns_cluster. At first there is no delay. cluster_teardown removes the hosts. */
struct cluster *wire_cluster(int count, const char *options);
/* Delays the packets from one host to another by `ms`, or drops them if that is WIRE_CUT. */
void wire_delay(int from, int to, int ms);

#endif
