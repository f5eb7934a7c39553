/* liveness.h: when this node last heard from each of the other members. All members send each other
 * something once a second (housekeeping_hashes), so a dead one, or a broken network, shows on every
 * node. Private to store/.
 *
 * A value: the loop owns one, and other threads get copies. Times are clock_mono_ns. */
#ifndef TALLY_STORE_MONITOR_LIVENESS_H
#define TALLY_STORE_MONITOR_LIVENESS_H

#include "store/cluster/members.h"
#include "store/monitor/quorum_check.h"

#include <stdatomic.h>

/* So long without a word, a member counts as silent. */
#define HEARING_SILENT_NS INT64_C(5000000000)

struct hearing {
	struct {
		uint64_t id;
		int64_t at_ns;
		bool ever;
	} of[STORE_MEMBERS_MAX];
	uint32_t count;
};

/* Those of the configuration but `self` are waited for: new ones as if they had just been heard. */
void hearing_keep(struct hearing *h, const struct members *m, uint64_t self, int64_t now_ns);
/* A frame of this member came. Strangers are ignored. */
void hearing_note(struct hearing *h, uint64_t id, int64_t now_ns);
/* Has one come at all? */
bool hearing_ever(const struct hearing *h, uint64_t id);
/* How long ago that was; 0 for this node itself. */
int64_t hearing_ago_ns(const struct hearing *h, uint64_t id, int64_t now_ns);
/* The names of those that are silent, with a blank between them; "none" if all speak. */
void hearing_silent(const struct hearing *h, const struct members *m, int64_t now_ns, char *out,
		    size_t size);

/* Writes the text of @members, a line for each member in the order of names. A line has id, name,
 * address, role, the seconds since the last frame, and on the leader the match index. */
void hearing_members_text(const struct members *m, const struct raft_status *status,
			  const struct hearing *heard, int64_t now_ns, struct writer *out);

/* What this node knows about which members are reachable. Only the loop thread changes it. */
struct liveness {
	struct hearing heard;
	struct reach reach;
	bool timed_out;      /* No majority has been heard from for the duration of timeout=. */
	atomic_bool cut_off; /* This node has no leader and no quorum. Any thread may read it. */
};

#endif
