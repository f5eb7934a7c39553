/* capacity.h: compares a member's disk with what the cluster may store. */
#ifndef TALLY_CMD_TALLYCTL_CLUSTER_CAPACITY_H
#define TALLY_CMD_TALLYCTL_CLUSTER_CAPACITY_H

#include "store/health/report.h"

/* Returns whether the store can outgrow the disk of `m`: a majority of voters have clearly larger
 * disks (by over 1/7), and quota= is 0 or above a third of this disk. A third is the safe limit,
 * because catching up needs space for a second copy of the store. */
bool store_can_outgrow(const struct overview *v, const struct overview_member *m);

#endif
