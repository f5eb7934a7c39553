/* contacts.h: finds a better leader when single links are broken.
 *
 * A member can work only while it and the leader hear each other. Two such members are in contact.
 * Twice a second, each member tells every other one whether it hears it, and with how many members
 * it is in contact. The leader hands over to a voter that has more contacts than itself. The count
 * rises with each hand-over, so leadership comes to rest unless the network changes.
 *
 * Private to store/. Pure logic, owned by the loop. Times are monotonic. */
#ifndef TALLY_STORE_MONITOR_CONTACTS_H
#define TALLY_STORE_MONITOR_CONTACTS_H

#include "raft/raft.h"
#include "store/monitor/peers.h"

#define CONTACTS_NOTE_NS INT64_C(500000000)
/* A member counts as not heard after this time without a frame. */
#define CONTACTS_SILENCE_NS INT64_C(2000000000)
/* A voter has to be better for this long. Members notice a death or a return at different times. */
#define CONTACTS_HOLD_NS INT64_C(3000000000)
/* Writes wait during a hand-over, so a node lets this time pass between two of its attempts. */
#define CONTACTS_PAUSE_NS INT64_C(10000000000)

struct contact {
	uint64_t id;      /* The member has this id; 0 marks a free slot. */
	int64_t heard_ns; /* Its last frame arrived at this time; 0 means never. */
	bool hears_us;    /* Its last note says that it hears this node. */
	uint8_t count;    /* Its last note says that it is in contact with so many members. */
	/* It has had more contacts than this leader since then; 0 means it has not. */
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
void contacts_keep(struct contacts *c, const struct raft_status *status);
/* Notes that any frame of a member has arrived. Strangers are ignored. */
void contacts_hear(struct contacts *c, uint64_t from, int64_t now_ns);
/* Takes the payload of a PEER_CONTACTS frame. A malformed one is ignored. */
void contacts_take_note(struct contacts *c, uint64_t from, struct span payload);
/* Encodes this node's note for a member. A node that is not `fit` to lead tells a count of 0. */
void contacts_encode_note(const struct contacts *c, const struct contact *to, bool fit,
			  int64_t now_ns, struct writer *out);
/* Returns the voter to which this node should hand leadership now, or 0. Call it with each note. */
uint64_t contacts_better_leader(struct contacts *c, const struct raft_status *status,
				int64_t now_ns);

/* Sends each other member its note. `fit` says whether this node is able to lead. */
void contacts_send_notes(const struct contacts *c, const struct peers *peers, bool fit,
			 int64_t now_ns);

#endif
