/* contacts.h: finds a better leader when single network links are broken or long.
 *
 * Two members are in contact if each receives the other's frames. A member can work only while it
 * is in contact with the leader. Twice a second, each member sends the others a note with its
 * number of contacts. The leader transfers leadership to a voter that has more contacts. The count
 * rises with each transfer, so leadership does not flap. If a fault follows the leader, as a wrong
 * MTU does, the transfers back off.
 *
 * A witness also transfers leadership to a voter with a mount that has as many contacts. Only a
 * higher count brings leadership back.
 *
 * Among members with as many contacts, leadership moves to one that is much nearer to a majority.
 * README.md has the rules.
 *
 * Only the loop thread uses this module. Times are monotonic. */
#ifndef TALLY_STORE_HEALTH_CONTACTS_H
#define TALLY_STORE_HEALTH_CONTACTS_H

#include "raft/raft.h"
#include "store/health/liveness.h"
#include "store/health/peers.h"
#include "store/health/round_trip.h"

#define CONTACTS_NOTE_NS INT64_C(500000000)
/* A member counts as unreachable after this time without a frame. */
#define CONTACTS_SILENCE_NS INT64_C(2000000000)
/* Leadership moves only to a voter that has reached more members than the leader for this long. The
 * delay is needed because members notice failures at different times. */
#define CONTACTS_HOLD_NS INT64_C(3000000000)
/* Writes wait during a leadership transfer, so a node lets this time pass between two of its
 * attempts. */
#define CONTACTS_PAUSE_NS INT64_C(10000000000)
/* If a node has too few contacts to lead again within this time after its pause, its last transfer
 * has not helped. The next pause is CONTACTS_BACKOFF times as long, up to CONTACTS_RETRY_NS. */
#define CONTACTS_RELAPSE_NS INT64_C(60000000000)
#define CONTACTS_BACKOFF 4
/* A leader asks a member with as many contacts again only after this time, unless another node has
 * led since. So a transfer that keeps failing rarely makes writes wait. */
#define CONTACTS_RETRY_NS INT64_C(600000000000)
/* After a transfer because of its distance, a node does not offer to lead for this time. */
#define CONTACTS_RETURN_NS INT64_C(600000000000)
/* A leader is distant if it needs twice a voter's time to reach a majority, and this much more. */
#define CONTACTS_MARGIN_US 2000

struct contact {
	uint64_t id; /* The id of the member, or 0 if the slot is free. */
	/* The member's last PEER_CONTACTS frame says that it receives this node's frames. */
	bool hears_us;
	/* The number of members that this member reaches in both directions, by its last
	 * PEER_CONTACTS frame. */
	uint8_t count;
	/* The time since which this member has had working links to more members than the leader
	 * (this node) has. It is 0 if the member is not better connected. */
	int64_t better_ns;
	/* The leader's commit index when this member became better connected than the leader.
	 * Leadership is transferred to the member only once it has stored the log up to this
	 * index. */
	uint64_t commit;
	/* True if the member has said that it has no mount. */
	bool witness;
	int64_t retry_ns; /* The end of CONTACTS_RETRY_NS. */
	struct round_trip trip;
	bool trip_queued; /* The last round trip may have waited behind large frames. */
	/* The member's round trip to a majority, or 0 if it does not offer to lead. */
	uint32_t offer_us;
};

/* This node's state, as far as it affects a leadership transfer because of distance. */
struct contacts_self {
	bool chosen;             /* This node leads because of `move-leader`. */
	bool unhealthy;          /* This node could lead, but has a disk, clock or data fault. */
	bool sends_bulk;         /* Large frames may be filling this node's links. */
	uint32_t timer_delay_ms; /* See struct member_report. */
	uint32_t disk_delay_ms;
};

/* What this node knows about the network links of each other member. */
struct contacts {
	/* The time of each member's last frame. The owner sets this pointer and zeroes the rest. */
	const struct liveness_table *heard;
	bool witness;    /* True if this node has no mount. The owner sets this too. */
	uint64_t commit; /* The commit index at the last call of contacts_better_leader. */
	struct contact of[RAFT_MEMBERS_MAX];
	struct contacts_self self; /* The owner keeps this current. */
	/* This node's usual round trip to a majority, or 0 if unknown. Any thread may read it. */
	_Atomic uint32_t majority_us;
	int64_t return_ns;  /* The end of CONTACTS_RETURN_NS. */
	int64_t attempt_ns; /* This node attempts no leadership transfer before this time. */
	int64_t pause_ns;   /* The length of the pause that ends at attempt_ns, or 0. */
	/* When this node next sends its number of contacts to the other members. */
	int64_t due_ns;
};

/* Updates the table to list the members in Raft's `status`, except this node. */
void contacts_set_members(struct contacts *c, const struct raft_status *status);
/* Records a note. A note that is too short is ignored, and so are bytes after its end. */
void contacts_handle_note(struct contacts *c, uint64_t from, struct span payload);
/* Encodes the note for the member `to`. Its offer is this node's commit latency as leader, or 0 if
 * it is unhealthy or recently stepped down. A node not `fit` to lead reports 0 contacts. */
void contacts_encode_note(const struct contacts *c, const struct contact *to, bool fit,
			  int64_t now_ns, struct writer *out);
/* Records how long a member took to answer. A negative time is ignored. */
void contacts_take_round_trip(struct contacts *c, uint64_t from, int64_t trip_ns);
/* Returns the usual round trip to the member `id`, or 0 if it is unknown. */
uint32_t contacts_round_trip_us(struct contacts *c, uint64_t id, int64_t now_ns);
/* Returns whether the member `id` has more contacts than this node. */
bool contacts_reaches_more(struct contacts *c, uint64_t id, int64_t now_ns);
/* Returns whether the last note of the member `id` says that it is not fit to lead. */
bool contacts_is_unfit(struct contacts *c, uint64_t id);
/* Returns a voter that should replace this leader now, or 0. For CONTACTS_HOLD_NS, it must have had
 * more contacts, or as many if this node is a witness or much farther from a majority. It must also
 * keep up with the log. Attempts are rate-limited. Call it after contacts_send_notes. */
uint64_t contacts_better_leader(struct contacts *c, const struct raft_status *status,
				int64_t now_ns);

/* Tells each other member how many members this node reaches. `fit` says whether this node is able
 * to lead. */
void contacts_send_notes(const struct contacts *c, const struct peers *peers, bool fit,
			 int64_t now_ns);

#endif
