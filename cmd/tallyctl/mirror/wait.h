/* wait.h: waits until the mirrors have a revision, for `tallyctl publish --wait`. */
#ifndef TALLY_CMD_TALLYCTL_MIRROR_WAIT_H
#define TALLY_CMD_TALLYCTL_MIRROR_WAIT_H

#include "cmd/tallyctl/ctl.h"

/* What a publish has done. */
struct awaited_change {
	int endpoint;
	struct span path;
	uint64_t revision;
	bool changed; /* If false, `revision` is not the work of this publish. */
};

/* Waits until each mirror that is not silent has every change up to `revision` in its paths, and
 * each `on-change` that covers a changed name has handled it. The limit is --timeout, or 30 seconds
 * by default. Names the mirrors that lack the revision on stderr, and returns the exit status.
 * Unless `result` is NULL, the outcome is added to that JSON object. */
int mirror_wait(struct ctl *ctl, const struct awaited_change *p, json_t *result);

#endif
