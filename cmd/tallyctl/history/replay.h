/* replay.h: reads the changes at or below a path, oldest first.
 *
 * A node lists them newest first (REQUEST_LOG), so the whole list is held in memory. It has names,
 * but no content. */
#ifndef TALLY_CMD_TALLYCTL_HISTORY_REPLAY_H
#define TALLY_CMD_TALLYCTL_HISTORY_REPLAY_H

#include "cmd/tallyctl/ctl.h"
#include "store/machine/command/author.h"

/* One change of a key. The spans are valid only during the callback. */
struct replay_event {
	uint64_t revision;
	int64_t time_ns;
	struct author author; /* It has own_save also for a request of an etcd client. */
	struct span message;
	struct span key;
	/* The new key of a rename, or empty. One of the two keys may be outside the path. */
	struct span to;
};

/* Calls `fn` for each change after the revision `after`, up to the revision `last`, where 0 means
 * now. Stops once `fn` returns something other than CTL_DONE, and returns that. Otherwise returns
 * an enum ctl_exit, and has printed any error. */
int replay(struct ctl *ctl, struct span path, uint64_t after, uint64_t last,
	   int (*fn)(void *ctx, const struct replay_event *e), void *ctx);

#endif
