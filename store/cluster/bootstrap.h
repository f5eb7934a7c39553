/* bootstrap.h: the rules by which a node with an empty data directory gets its member id.
 *
 * A node that lost its data has forgotten its votes and acknowledgements, so it must not use its
 * old id. So every empty node draws a random number, its incarnation, and persists it. It then
 * sends join requests to the initial members (those in cluster=) before it starts Raft.
 *
 * Each initial member durably notes the first incarnation that it sees for each name, and
 * refuses any other. There are three outcomes:
 *
 * - Founder. All nodes that answer are new, and a majority (including this node) has noted the
 *   incarnation. Once the rest have answered or timed out, the cluster begins. The nodes that
 *   were counted are told so, and each starts once a majority has noted it.
 * - Late initial member. The cluster runs, and a majority (excluding this node) has noted this
 *   incarnation and no other. So the node never ran before, and takes its initial id.
 * - Otherwise only the leader can admit the node (membership.h). The node becomes a learner, and
 *   its incarnation becomes its id.
 *
 * README.md explains why this is safe. The module is pure: it uses no clock, disk or network. */
#ifndef TALLY_STORE_CLUSTER_BOOTSTRAP_H
#define TALLY_STORE_CLUSTER_BOOTSTRAP_H

#include "store/cluster/members.h"

/* The answer to a join request. */
enum join_verdict {
	/* The responder has seen no other incarnation under the requester's name. */
	JOIN_NOTED = 1,
	JOIN_FOUNDED = 2, /* The requester's incarnation is a founder of the responder's cluster. */
	/* Another incarnation has used this name, so only the leader can admit the node. */
	JOIN_TAKEN = 3,
	JOIN_WAIT = 4,     /* The request can't be decided yet, and the requester must repeat it. */
	JOIN_GRANTED = 5,  /* The requester is now a member, and its incarnation is its id. */
	JOIN_STRANGER = 6, /* The cluster has no member of this name. */
	JOIN_ALIVE = 7,    /* A member of this name is still alive. */
	JOIN_DIFFERS = 8, /* The responder is new too, but was started with a different cluster=. */
	/* The cluster is running, and the responder can't tell whether the name was used before.
	 * Only the leader can admit the node. */
	JOIN_RUNS = 9,
	JOIN_LAST = 9
};

/* A join request, which a new node repeats until it has an id. A member without a leader also
 * sends it, to learn whether it was removed. A leader sends it to probe the address of a new
 * member. */
struct join_request {
	uint64_t incarnation;
	uint64_t origin;     /* The hash of the sender's cluster= option (identity.h). */
	uint64_t cluster_id; /* The sender's cluster id, or 0 if it has none yet. */
	uint64_t id;         /* The sender's member id, or 0 if it has none yet. */
	/* The nonce that the leader gave the sender. The leader changes no member for a request
	 * with a missing or old nonce, which prevents replays. */
	uint64_t challenge;
	/* True if the sender has given up its initial id, and needs the leader to admit it. In a
	 * leader's probe, true means that the receiver is already in the leader's configuration. */
	bool needs_slot;
	struct store_member who;
};

struct join_answer {
	uint64_t asked;       /* The incarnation in the request that is being answered. */
	uint64_t incarnation; /* The incarnation of the responder. */
	uint64_t cluster_id;  /* The responder's cluster id, or 0 if the responder is new too. */
	/* A nonce from a leader that has a member slot for the requester, or 0. A node that has
	 * received a nonce never founds a cluster. */
	uint64_t challenge;
	uint8_t verdict; /* enum join_verdict */
	char name[STORE_NAME_MAX];
	/* The responder's configuration as an encoded struct raft_members, or empty. */
	struct span members;
};

/* The first byte of a PEER_JOIN payload. bootstrap.c describes requests and answers, and boots.c
 * describes hellos. */
enum join_kind { JOIN_REQUEST = 1, JOIN_ANSWER = 2, JOIN_HELLO = 3 };
void join_request_encode(const struct join_request *a, struct writer *w);
/* Returns 0, or -EBADMSG for a malformed join request. */
int join_request_decode(struct span bytes, struct join_request *out);
void join_answer_encode(const struct join_answer *a, struct writer *w);
/* Returns 0, or -EBADMSG for a malformed answer. out->members borrows from `bytes`. */
int join_answer_decode(struct span bytes, struct join_answer *out);

/* --- the incarnations that initial members note about each other --- */

struct join_note {
	char name[STORE_NAME_MAX];
	uint64_t incarnation;
	bool founder;
};
struct join_notes {
	struct join_note of[STORE_MEMBERS_MAX];
	uint32_t count;
	/* True if earlier notes may be missing, after data loss or with node file format 1.
	 * Every request then gets JOIN_TAKEN. */
	bool lost;
};
/* Notes a requester's incarnation, and returns JOIN_NOTED, JOIN_FOUNDED or JOIN_TAKEN. If *added
 * is true, the caller must persist the notes before it sends the answer. */
enum join_verdict join_notes_take(struct join_notes *n, const char *name, uint64_t incarnation,
				  bool *added);
/* Marks an incarnation as a founder of the cluster that this node is founding. */
void join_notes_found(struct join_notes *n, const char *name, uint64_t incarnation);

/* --- the requesting node --- */

/* What one other initial member has answered to this node's join requests. */
struct join_heard {
	char name[STORE_NAME_MAX];
	uint64_t incarnation;
	bool answered;
	bool noted;
	/* True if that member counts this node's incarnation as a founder of its cluster. */
	bool founded;
	bool runs; /* True if that member already belongs to a cluster. */
};

struct join {
	struct store_member self;
	uint64_t incarnation;
	uint64_t origin;
	uint64_t challenge;
	/* The state of each initial member other than this node. */
	struct join_heard others[STORE_MEMBERS_MAX];
	uint32_t others_count;
	uint32_t majority;
	bool needs_slot;
	/* The last answer other than JOIN_NOTED, or 0. It is used for status messages. */
	enum join_verdict last;
	char last_name[STORE_NAME_MAX];
};

enum join_outcome { JOIN_GO_ON, JOIN_INITIAL, JOIN_ADMITTED };

void join_begin(struct join *j, const struct store_member *list, uint32_t count, const char *name,
		uint64_t incarnation, uint64_t origin);
void join_make_request(const struct join *j, struct join_request *out);
/* Processes an answer to a join request. JOIN_INITIAL tells the node to use its initial id, with
 * `origin` as the cluster id. JOIN_ADMITTED tells it to use its incarnation as its id, in the
 * responder's cluster. `waited` is true once the other nodes have had time to answer. */
enum join_outcome join_receive(struct join *j, const struct join_answer *a, bool waited);
/* Decides like join_receive when time has passed but no new answer has arrived. */
enum join_outcome join_decide(const struct join *j, bool waited);
/* Marks the cluster's founders in `notes`. Call it after the outcome JOIN_INITIAL. */
void join_found(const struct join *j, struct join_notes *notes);
/* Returns true if the joining node knows that a cluster is already running. */
bool join_heard_cluster(const struct join *j);
/* Writes one line for users that says what the joining node is waiting for. */
void join_waits_for(const struct join *j, char *out, size_t size);

#endif
