/* member_request.h: admin requests to the leader, which add, promote, move or remove a member,
 * or transfer leadership. Private to store/.
 *
 * The sender repeats a request under the same number until it is answered or times out. So the
 * leader answers from its current state: done, in progress, or refused. A change is done once
 * its configuration is committed. The leader remembers only which requests it has begun. */
#ifndef TALLY_STORE_MEMBERS_MEMBER_REQUEST_H
#define TALLY_STORE_MEMBERS_MEMBER_REQUEST_H

#include "store/members/members.h"

#define MEMBER_WHY_BYTES 320
/* A member of a pair watches its partner for this long, before it decides whether that works. */
#define MEMBER_WATCH_NS INT64_C(2000000000)

enum member_request_type {
	MEMBER_ADD = 1,
	MEMBER_PROMOTE = 2,
	MEMBER_REMOVE = 3,
	MEMBER_MOVE_LEADER = 4,
	MEMBER_UPDATE = 5,    /* Changes a member's address. */
	MEMBER_HAND_OVER = 6, /* A stopping member of a pair gives up its vote. */
	MEMBER_DOWN = 7       /* This node continues without its partner. It is never forwarded. */
};

struct member_request {
	uint8_t type;
	/* For MEMBER_ADD: true if the new member, which starts as a learner, is to become a voter
	 * once it has caught up. */
	bool votes;
	bool force; /* For MEMBER_DOWN: the operator knows that the partner does not work alone. */
	/* For MEMBER_ADD: a random id for the new member, drawn by the sender. For MEMBER_UPDATE: a
	 * random id for the probe of the address. */
	uint64_t id;
	char target[128]; /* For all types but MEMBER_ADD: the member's name, or its id in hex. */
	/* For MEMBER_ADD: the name and address of the member. For MEMBER_UPDATE: the address. */
	struct store_member who;
};

/* Encodes a request. member_request.c describes the format. */
void member_request_encode(const struct member_request *q, struct writer *w);
bool member_request_valid(const struct member_request *q);
/* Decodes a request, and leaves any following bytes in `r`. Returns 0 or -EBADMSG. */
int member_request_decode(struct reader *r, struct member_request *out);
/* Returns false if the encoded request can succeed without a quorum. */
bool member_request_needs_quorum(struct span bytes);

struct member_asked {
	uint64_t from;
	uint64_t number;
	int64_t at_ns;
};
#define MEMBER_ASKED_MAX 16

/* The leader's state, from which it decides on a membership change or leadership transfer. */
struct member_judge {
	struct raft *raft;
	const struct raft_status *status;
	struct raft_status usable; /* The result of membership_usable. */
	const struct members *now;
	/* True if the configuration `now` is committed and not joint. */
	bool committed;
	int64_t now_ns;
	/* A leadership transfer that has not succeeded after this time is started again. */
	int64_t again_ns;
	struct member_asked asked[MEMBER_ASKED_MAX];
	uint32_t asked_next;
	bool chosen; /* See membership_is_chosen_leader. */
	/* Probes the address of a new or moved member. Returns 0 if the node there is acceptable,
	 * -EINPROGRESS while the probe runs, or another error with one line in `why`. */
	int (*look)(void *ctx, const struct member_request *q, char why[MEMBER_WHY_BYTES]);
	void *look_ctx;
	bool postponed; /* A leadership transfer has not begun, because its target was unusable. */
};

/* Advances a membership change or leadership transfer on the leader. The sender repeats its request
 * until it is decided, and `begun` is true if a leader has already started on it. Returns 0 when
 * done, -EINPROGRESS if the sender must repeat it, or another error with one line in `why`. */
int member_request_step(struct member_judge *j, uint64_t from, uint64_t number, bool begun,
			const struct member_request *q, char why[MEMBER_WHY_BYTES]);

#endif
