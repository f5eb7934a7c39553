/* wall_clock.h: lets a test set the wall clock of each running daemon separately. Only the main
 * thread may call these functions. */
#ifndef TALLY_TESTS_LIB_WALL_CLOCK_H
#define TALLY_TESTS_LIB_WALL_CLOCK_H

#include "tests/lib/cluster.h"

/* Enables the fake clocks, which start at the true time. Call this after cluster_new, and before
 * starting the nodes. */
void wall_clocks(struct cluster *c);
/* Makes the node's clock jump to `ahead_s` seconds ahead of the true time. 0 restores the true
 * time. */
void wall_clock_set(const struct cluster *c, int node, long ahead_s);

#endif
