/* mirror.h: keeps a local store in sync with selected paths of a cluster, without joining Raft.
 *
 * The mirror's `follow` thread fetches changes from one upstream (a member or another mirror) at a
 * time, and is the only writer of files. The caller provides a second thread for read barriers, so
 * that they time out punctually even during a slow write or a long download. Any thread may call
 * the other functions. Times are monotonic. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_MIRROR_H
#define TALLY_EXT_MIRROR_FOLLOW_MIRROR_H

#include "base/error.h"
#include "ext/mirror/feed/keyring.h"
#include "ext/mirror/feed/message.h"
#include "store/ext.h"

/* Makes the mirror refetch its whole store from the next upstream that answers, even if that
 * belongs to another cluster or has a different history. The reset is abandoned if no upstream
 * answers within `wait_ms`. */
void mirror_reset(struct mirror *m, uint32_t wait_ms);

struct mirror_status {
	uint64_t id;
	char name[STORE_NAME_MAX];
	char label[LABEL_BYTES];
	struct mirror_paths paths;        /* The paths that the store holds. */
	char upstream[STORE_ADDRESS_MAX]; /* The upstream that is being followed, or "none". */
	char health[STORE_HEALTH_BYTES];  /* The text "ok", or a description of the problem. */
	enum health_code health_code;
	/* True if this mirror may serve as an upstream. It is false before the initial sync, and
	 * during a repair. */
	bool may_feed;
	bool cut_off; /* Every upstream has failed since the last good answer. */
	/* The monotonic time at which the store last had every completed write to its paths. The
	 * value may be negative. */
	int64_t current_ns;
	uint64_t received_bytes; /* These four count from the start of the daemon. */
	uint64_t jumps;
	uint64_t checks;
	uint64_t repairs;
};
void mirror_status(struct mirror *m, struct mirror_status *out);

#endif
