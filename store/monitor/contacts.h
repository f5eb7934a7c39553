/* contacts.h: finds a better leader when single network links are broken.
 *
 * Two members are in contact if each receives the other's frames. A member can work only while it
 * is in contact with the leader. Twice a second, each member sends the others a note with its
 * number of contacts. The leader transfers leadership to a voter that has more contacts. The count
 * rises with each transfer, so leadership does not flap.
 *
 * Only the loop thread uses this module. Times are monotonic. */
#ifndef TALLY_STORE_MONITOR_CONTACTS_H
#define TALLY_STORE_MONITOR_CONTACTS_H

#include "raft/raft.h"
#include "store/monitor/peers.h"

#define CONTACTS_NOTE_NS INT64_C(500000000)
/* A member counts as unreachable after this time without a frame. */
#define CONTACTS_SILENCE_NS INT64_C(2000000000)
/* A voter must have more contacts than the leader for this long, because members notice failures at
 * different times. */
#define CONTACTS_HOLD_NS INT64_C(3000000000)
/* Writes wait during a hand-over, so a node lets this time pass between two of its attempts. */
#define CONTACTS_PAUSE_NS INT64_C(10000000000)

struct contact {
	uint64_t id;      /* The id of the member, or 0 if the slot is free. */
	int64_t heard_ns; /* The time of the member's last frame, or 0 for never. */
	bool hears_us;    /* The member's last note says that it receives this node's frames. */
	uint8_t count;    /* The number of contacts in the member's last note. */
	/* Since this time the member has had more contacts than this leader. Otherwise it is 0. */
	int64_t better_ns;
	uint64_t commit; /* The leader had committed this index at better_ns. */
};

/* A zeroed table is empty and ready. */
struct contacts {
	struct contact of[RAFT_MEMBERS_MAX];
	int64_t attempt_ns; /* This node attempts no hand-over before this time. */
	int64_t due_ns;     /* The monotonic time at which this node sends its next notes. */
};

/* Makes the table list the other members of `status`. */
void contacts_set_members(struct contacts *c, const struct raft_status *status);
/* Records that a frame from a member has arrived. Unknown senders are ignored. */
void contacts_record_frame(struct contacts *c, uint64_t from, int64_t now_ns);
/* Takes the payload of a PEER_CONTACTS frame. A malformed one is ignored. */
void contacts_take_note(struct contacts *c, uint64_t from, struct span payload);
/* Encodes this node's note for a member. A node that is not `fit` to lead reports 0 contacts. */
void contacts_encode_note(const struct contacts *c, const struct contact *to, bool fit,
			  int64_t now_ns, struct writer *out);
/* Returns the voter to which this node should hand leadership now, or 0. Call it with each note. */
uint64_t contacts_better_leader(struct contacts *c, const struct raft_status *status,
				int64_t now_ns);

/* Sends each other member its note. `fit` says whether this node is able to lead. */
void contacts_send_notes(const struct contacts *c, const struct peers *peers, bool fit,
			 int64_t now_ns);

#endif
