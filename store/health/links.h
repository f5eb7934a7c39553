/* links.h: works out why this node does not reach another member.
 *
 * A rejected frame has no trustworthy sender. So the monitor blames such frames on each member that
 * accepts connections but is not heard. The result is only displayed, and affects no decision. */
#ifndef TALLY_STORE_HEALTH_LINKS_H
#define TALLY_STORE_HEALTH_LINKS_H

#include "raft/transport/peer.h"
#include "store/config.h"

/* The state of this node's connection to a member. Status reports carry these numbers. */
enum link_state {
	LINK_UNKNOWN = 0,
	LINK_CONNECTED = 1,
	LINK_UNRESOLVED = 2, /* The member's host name has no address. */
	LINK_REFUSED = 3,    /* Attempts to connect fail. */
	LINK_NO_ANSWER = 4,  /* Attempts to connect get no answer. */
	/* In the following states the connection is up, but this node rejects frames. */
	LINK_WRONG_SECRET = 5,
	LINK_SECRET_MISSING = 6, /* The other node's frames are not encrypted. */
	LINK_OTHER_CLUSTER = 7,
	LINK_STATES
};

#define LINK_SLOW_MS 250

struct link_report {
	uint64_t id;            /* The id of the other member. */
	bool heard;             /* The member's frames arrive. */
	uint8_t state;          /* An enum link_state. A later version may send higher numbers. */
	bool lossy;             /* Packets to the member keep getting lost. */
	bool slow;              /* Round trips keep taking LINK_SLOW_MS or more. */
	uint32_t round_trip_us; /* The usual round trip, or 0 if it is unknown. */
};

/* A rising counter, and the monotonic time at which it last rose, or 0. */
struct link_counter {
	uint64_t count;
	int64_t rose_ns;
};

/* A zeroed struct is ready for use. Only the loop thread uses it. */
struct link_monitor {
	struct link_counter forged;
	struct link_counter unsealed;
	struct link_counter foreign;
	struct link_history {
		uint64_t id;
		struct link_counter errors;
		int64_t connected_ns;  /* The last monotonic time with a connection, or 0. */
		struct peer_link last; /* The previous sample. */
		/* These have a bit for each of the last 64 samples. The lowest is the newest. */
		uint64_t lossy;
		uint64_t slow;
	} of[STORE_MEMBERS_MAX];
};

/* Returns the state of the connection to the member `id`, at `index` in the member table. `heard`
 * says whether its frames arrive. Call it about twice a second for each other member. */
struct link_report link_monitor_sample(struct link_monitor *m, struct peer_net *net, uint32_t index,
				       uint64_t id, bool heard, int64_t now_ns);
/* Returns why a member with this state is not heard, in a few words, or "" if that is unknown. */
const char *link_state_text(uint8_t state);

#endif
