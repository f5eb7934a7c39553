/* status.h: the advice that `status` and `doctor` both give when the cluster has no quorum. */
#ifndef TALLY_CMD_TALLYCTL_CLUSTER_STATUS_H
#define TALLY_CMD_TALLYCTL_CLUSTER_STATUS_H

#define SERIAL_READ_ADVICE                                                                         \
	"Without a quorum, you can still read this node's possibly stale data: run "               \
	"`tallyctl get --consistency serial KEY`, or mount with degraded=serial."

#endif
