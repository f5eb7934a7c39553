/* liveness.h: records when the last frame of each other member arrived.
 *
 * All members send each other hashes once a second. So a dead member or a broken network shows on
 * every node. The loop thread owns the table, and other threads get copies. Times are monotonic. */
#ifndef TALLY_STORE_HEALTH_LIVENESS_H
#define TALLY_STORE_HEALTH_LIVENESS_H

#include "store/members/members.h"
#include "store/health/quorum_check.h"

#include <stdatomic.h>

/* A member counts as silent after this time without a frame. */
#define LIVENESS_SILENT_NS INT64_C(5000000000)

struct liveness_table {
	struct {
		uint64_t id;
		int64_t at_ns;
		bool ever;
	} of[STORE_MEMBERS_MAX];
	uint32_t count;
};

/* Updates the table to list all members except `self`. A new member counts as if a frame from it
 * had just arrived. */
void liveness_set_members(struct liveness_table *h, const struct members *m, uint64_t self,
			  int64_t now_ns);
/* Records that a frame from a member has arrived. Unknown senders are ignored. */
void liveness_record(struct liveness_table *h, uint64_t id, int64_t now_ns);
/* Returns whether any frame from the member has arrived since this node started. */
bool liveness_ever_heard(const struct liveness_table *h, uint64_t id);
/* Returns the time since the member's last frame, or 0 for this node itself. */
int64_t liveness_ago_ns(const struct liveness_table *h, uint64_t id, int64_t now_ns);
/* Writes the names of the silent members, separated by spaces, or "none". */
void liveness_silent(const struct liveness_table *h, const struct members *m, int64_t now_ns,
		     char *out, size_t size);

/* Writes the text of @members, a line for each member in the order of names. A line has id, name,
 * address, role, the seconds since the last frame, and on the leader the match index. */
void liveness_members_text(const struct members *m, const struct raft_status *status,
			   const struct liveness_table *heard, int64_t now_ns, struct writer *out);

/* What this node knows about which members are reachable. Only the loop thread changes it. */
struct liveness {
	struct liveness_table heard;
	struct quorum_check reach;
	bool timed_out;      /* No majority has been heard from for the duration of timeout=. */
	atomic_bool cut_off; /* The result of store_cut_off. Any thread may read it. */
	atomic_bool cannot_follow; /* The same for store_cannot_follow. */
};

#endif
