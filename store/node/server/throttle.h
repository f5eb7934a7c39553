/* throttle.h: delays writes while compaction or log trimming frees space for them. */
#ifndef TALLY_STORE_NODE_SERVER_THROTTLE_H
#define TALLY_STORE_NODE_SERVER_THROTTLE_H

#include "store/node/server/admission.h"

struct staging;

struct throttle {
	struct admission *admission;
	/* Continues a write whose wait is over, under the disk limit that has ended the wait. */
	void (*resume)(struct staging *write, uint64_t disk_limit);
	/* The list of waiting writes, with the newest first. */
	_Atomic(struct throttled *) waiting;
};

/* The space that a write needs, in bytes. */
struct throttle_need {
	uint64_t content; /* File content takes space in both the log and the store. */
	uint64_t records; /* Rewritten records take space only in the store. */
	uint32_t uid;
	/* The write is a step in the upload of a directory tree (a draft). Even a small step waits
	 * for log space. */
	bool draft;
};

/* Returns whether the write may proceed now. If so, its content is counted against the log's free
 * space. `disk_limit` comes from admission_disk_limit. Any thread may call it. */
bool throttle_passes(struct throttle *throttle, const struct throttle_need *need,
		     uint64_t disk_limit);
/* Queues a write until there is space for it, for two seconds at most. Any thread may call it. */
void throttle_add(struct throttle *throttle, struct staging *staging,
		  const struct throttle_need *need);
/* Resumes each write whose wait is over, or all writes if now_ns is INT64_MAX. Only one thread may
 * call it. */
void throttle_run(struct throttle *throttle, int64_t now_ns);

#endif
