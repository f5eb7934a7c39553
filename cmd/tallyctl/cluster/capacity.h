/* capacity.h: compares a member's disk with what the cluster may store. */
#ifndef TALLY_CMD_TALLYCTL_CLUSTER_CAPACITY_H
#define TALLY_CMD_TALLYCTL_CLUSTER_CAPACITY_H

#include "store/node/monitor/report.h"

/* Returns whether quota= and the disks of a majority allow more than this member's disk holds. */
bool store_can_outgrow(const struct overview *v, const struct overview_member *m);

#endif
