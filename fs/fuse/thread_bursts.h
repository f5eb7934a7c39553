/* thread_bursts.h: tracks each calling thread's run of closely spaced reads (base/burst.h), for
 * consistency=leased.
 *
 * FUSE reports thread 0 for all callers outside the daemon's PID namespace, so they share one
 * burst. The daemon's background requests have none. Any thread may call these functions. */
#ifndef TALLY_FS_FUSE_THREAD_BURSTS_H
#define TALLY_FS_FUSE_THREAD_BURSTS_H

#include "fs/fuse/request.h"

/* Counts a read of the request's caller. Returns when its burst began, or 0 if it is too short. */
int64_t thread_bursts_read(const struct request *rq);
/* Extends the caller's burst to now, because the request is about to get its reply. */
void thread_bursts_reply(const struct request *rq);

#endif
