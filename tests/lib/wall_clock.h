/* wall_clock.h: daemons whose wall clock a test can set, each for itself, while they run. Main
 * thread only. */
#ifndef TALLY_TESTS_LIB_WALL_CLOCK_H
#define TALLY_TESTS_LIB_WALL_CLOCK_H

#include "tests/lib/cluster.h"

/* After cluster_new, before the nodes are started. All clocks are right at first. */
void wall_clocks(struct cluster *c);
/* The node's clock jumps, and is ahead of the true time by so many seconds from now on; 0: it is
 * right again. */
void wall_clock_set(const struct cluster *c, int node, long ahead_s);

#endif
