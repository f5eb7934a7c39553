/* wait.h: waits until a change is in effect everywhere, for publish, undo, rollback and edit. */
#ifndef TALLY_EXT_ADOPT_WAIT_WAIT_H
#define TALLY_EXT_ADOPT_WAIT_WAIT_H

#include "cmd/tallyctl/ctl.h"

/* What a publish has done. */
struct awaited_change {
	int endpoint;
	struct span path;
	uint64_t revision;
	bool changed;         /* If false, `revision` is not the work of this publish. */
	int64_t committed_ns; /* If it is true, the monotonic time at which --confirm began. */
};

/* Waits until each running copy and `on-change` that covers a changed name has handled it, and each
 * mirror that is not silent has it. With --no-wait, it only prints the revision.
 *
 * Names the machines that lack the change on stderr, and prints the outcome, or adds it to the JSON
 * object `result`. Returns CTL_INCOMPLETE if one of them rejects the change or takes too long, and
 * with --wait also if it is down or stopped. Otherwise returns CTL_DONE. */
int wait_for_change(struct ctl *ctl, const struct awaited_change *p, json_t *result);

#endif
