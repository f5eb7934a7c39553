/* wait.h: waits until the mirrors have a revision, for `tallyctl publish --wait`. */
#ifndef TALLY_CMD_TALLYCTL_MIRROR_WAIT_H
#define TALLY_CMD_TALLYCTL_MIRROR_WAIT_H

#include "cmd/tallyctl/ctl.h"

/* Waits until each mirror that is not silent has every change up to `revision` in its paths. The
 * wait lasts at most --timeout, or 30 seconds without that option. Names the mirrors that lack the
 * revision on stderr, and returns the exit status. If `result` is not NULL, the outcome is also
 * added to this JSON object. */
int mirror_wait(struct ctl *ctl, int endpoint, uint64_t revision, json_t *result);

#endif
