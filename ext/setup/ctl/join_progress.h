/* join_progress.h: shows a progress bar while a new node copies the cluster's data. */
#ifndef TALLY_EXT_SETUP_CTL_JOIN_PROGRESS_H
#define TALLY_EXT_SETUP_CTL_JOIN_PROGRESS_H

#include "ext/setup/ctl/setup.h"

/* The caller sets the first two fields, and zeroes the rest. */
struct join_progress {
	const struct ctl_options *options; /* Its endpoint is the new node. */
	bool mirror;
	int64_t next_ns;
	bool saw_snapshot;
};

/* Asks the node how far it is, and draws the bar. Call this often with a struct join_progress,
 * and call progress_finish after success. It does nothing without a terminal, or in the first
 * second. */
void join_progress_poll(void *progress);

#endif
