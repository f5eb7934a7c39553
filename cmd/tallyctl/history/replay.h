/* replay.h: reads the changes at or below a path, oldest first.
 *
 * A node lists them newest first (REQUEST_LOG), so the whole list is held in memory. It has names,
 * but no content. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_REPLAY_H
#define TALLY_CMD_TALLYCTL_HISTORY_REPLAY_H

#include "cmd/tallyctl/ctl.h"

/* Calls `fn` for each change after the revision `after`, up to the revision `last`, where 0 means
 * now. Stops once `fn` returns something other than CTL_DONE, and returns that. Otherwise returns
 * an enum ctl_exit, and has printed any error. An event is valid only during the call. Its author
 * has own_save also for a request of an etcd client.
 * `fn` gets all changes `rounds` times, and NULL between two rounds. */
int replay(struct ctl *ctl, struct span path, uint64_t after, uint64_t last, unsigned rounds,
	   int (*fn)(void *ctx, const struct log_event *e), void *ctx);

#endif
