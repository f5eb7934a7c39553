/* throttle.h: delays writes while compaction or log trimming frees space for them. */
#ifndef TALLY_STORE_SPACE_THROTTLE_H
#define TALLY_STORE_SPACE_THROTTLE_H

#include "store/space/admission.h"

struct staging;

struct throttle {
	struct admission *admission;
	/* Continues a write whose wait is over, under the disk limit that has ended the wait. */
	void (*resume)(struct staging *write, uint64_t disk_limit);
	/* The list of waiting writes, with the newest first. */
	_Atomic(struct throttled *) waiting;
};

/* Queues a write until there is space for it, for two seconds at most. Any thread may call it. */
void throttle_add(struct throttle *throttle, struct staging *staging,
		  const struct space_need *need);
/* Resumes each write whose wait is over, or all writes if now_ns is INT64_MAX. Only one thread may
 * call it. */
void throttle_run(struct throttle *throttle, int64_t now_ns);

#endif
