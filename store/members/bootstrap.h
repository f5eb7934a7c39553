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
#ifndef TALLY_STORE_MEMBERS_BOOTSTRAP_H
#define TALLY_STORE_MEMBERS_BOOTSTRAP_H

#include "store/members/members.h"
#include "store/members/rollback_guard.h"

/* The answer to a join request. */
enum join_verdict {
	/* The responder has durably recorded the requester's incarnation, and has seen no other
	 * under that name. */
	JOIN_NOTED = 1,
	/* The responder has founded the cluster, with this incarnation as a founding member. */
	JOIN_FOUNDED = 2,
	/* A node with another data directory (incarnation) has used the requester's name before, so
	 * only the leader can admit the requester. */
	JOIN_TAKEN = 3,
	/* The join request can't be decided yet, and the joining node must repeat it. */
	JOIN_WAIT = 4,
	/* The requester is now a member, and its incarnation is its member id. */
	JOIN_GRANTED = 5,
	JOIN_STRANGER = 6, /* The cluster has no member with the requester's name. */
	/* A member with the requester's name is still alive, so it cannot be replaced. */
	JOIN_ALIVE = 7,
	/* The responder has not joined a cluster either, but was started with a different cluster=
	 * option. */
	JOIN_DIFFERS = 8,
	/* The cluster is running, and the responder can't tell whether the requester's name was
	 * used before. Only the leader can admit the node. */
	JOIN_RUNS = 9,
	JOIN_LAST = 9
};

#define LAST_CHANGE_UNKNOWN (-1)
#define JOIN_DATA_BYTES 128

/* The last change of files in a node's data. The leader stamps each command with the time in
 * nanoseconds, which its revision then has. So a history with a revision of that time has this
 * change, and all changes before it. Ids and log positions prove no such thing, because a cluster
 * that is founded again or rolled back repeats them. */
struct last_change {
	uint64_t cluster_id; /* 0 if the node has no data. */
	struct log_position at;
	int64_t time_ns; /* 0 if the data has no change, or LAST_CHANGE_UNKNOWN. */
	bool is_partial; /* The store has lost pages, and the log can't build it again. */
};

/* A join request, which a new node repeats until it has a member id. A member without a leader also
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
	/* In a join request: true if the sender can't start as an initial member, and needs the
	 * leader to admit it under a new id. In a leader's probe of a new member's address: true if
	 * the receiver is already in the leader's configuration. */
	bool needs_slot;
	struct store_member who;
	/* How far the sender's old data reaches. A member gives only the end of its log. */
	struct last_change last;
	char data[JOIN_DATA_BYTES]; /* The sender's data directory, unless its path is too long. */
};

struct join_answer {
	/* The requester's incarnation, copied from the request. */
	uint64_t asked;
	/* The responder's incarnation, the random ID of its data directory. */
	uint64_t incarnation;
	/* The responder's cluster id, or 0 if the responder has not joined a cluster either. */
	uint64_t cluster_id;
	/* A nonce that the requester must echo to be admitted, or 0. Only a leader whose
	 * configuration has a place for the requester sends one. A node that has received a nonce
	 * never founds a cluster. */
	uint64_t challenge;
	/* The responder's decision on the join request, as an enum join_verdict. */
	uint8_t verdict;
	char name[STORE_NAME_MAX];
	/* The responder's configuration as an encoded struct raft_members, or empty. */
	struct span members;
	/* With JOIN_GRANTED: the responder's history has the last change of the request. */
	bool has_last_change;
};

/* The first byte of a PEER_JOIN payload. bootstrap.c describes requests and answers, and
 * rollback_guard.c describes hellos. */
enum join_kind { JOIN_REQUEST = 1, JOIN_ANSWER = 2, JOIN_HELLO = 3 };
void join_request_encode(const struct join_request *a, struct writer *w);
/* Returns 0, or -EBADMSG for a malformed join request. */
int join_request_decode(struct span bytes, struct join_request *out);
void join_answer_encode(const struct join_answer *a, struct writer *w);
/* Returns 0, or -EBADMSG for a malformed answer. out->members borrows from `bytes`. */
int join_answer_decode(struct span bytes, struct join_answer *out);

/* --- notes: which data directory (incarnation) first used each initial member's name --- */

struct join_note {
	char name[STORE_NAME_MAX];
	uint64_t incarnation;
	bool founder;
};
struct join_notes {
	struct join_note of[STORE_MEMBERS_MAX];
	uint32_t count;
	/* True if this node may have forgotten which data directories have used each member name.
	 * That is so after data loss, and with format 1 of DATA/node. The node then tells every
	 * joining node that its name was used before (JOIN_TAKEN). */
	bool lost;
};
/* Records the requester's incarnation (the random ID of its data directory) under its name. Returns
 * JOIN_NOTED, JOIN_FOUNDED or JOIN_TAKEN. If *added is true, the caller must persist the notes
 * before it sends the answer. */
enum join_verdict join_notes_take(struct join_notes *n, const char *name, uint64_t incarnation,
				  bool *added);

/* --- the node that requests to join --- */

/* What one other initial member has answered to this node's join requests. */
struct join_heard {
	char name[STORE_NAME_MAX];
	uint64_t incarnation;
	bool answered;
	bool noted;
	/* True if the other member counts this incarnation as a founder of its cluster. */
	bool founded;
	bool runs; /* True if the other member already belongs to a cluster. */
};

struct join {
	struct store_member self;
	uint64_t incarnation;
	uint64_t origin;
	uint64_t challenge;
	/* What each other initial member has answered to this node's join requests. */
	struct join_heard others[STORE_MEMBERS_MAX];
	uint32_t others_count;
	uint32_t majority;
	bool needs_slot;
	/* The last answer that did not accept this node as a new initial member (any but
	 * JOIN_NOTED), or 0. Status messages use it to say why the node is still waiting to
	 * join. */
	enum join_verdict last;
	char last_name[STORE_NAME_MAX];
};

enum join_outcome { JOIN_GO_ON, JOIN_INITIAL, JOIN_ADMITTED };

void join_begin(struct join *j, const struct store_member *list, uint32_t count, const char *name,
		uint64_t incarnation, uint64_t origin);
void join_make_request(const struct join *j, struct join_request *out);
/* Processes an answer to this node's join request. JOIN_INITIAL means that the node starts as an
 * initial member: its id derives from its name, and the cluster id from cluster=. JOIN_ADMITTED
 * means that the leader has admitted the node, whose id is then the random ID of its data
 * directory. `waited` is true once the other nodes have had time to answer. */
enum join_outcome join_receive(struct join *j, const struct join_answer *a, bool waited);
/* Decides whether the node can take a member id when time has passed, but no new answer has
 * arrived. The results are those of join_receive. */
enum join_outcome join_decide(const struct join *j, bool waited);
/* Records in `notes` which nodes founded the cluster. Call it after the join has ended with
 * JOIN_INITIAL. */
void join_record_founders(const struct join *j, struct join_notes *notes);
/* Returns true if the joining node knows that a cluster is already running. */
bool join_heard_cluster(const struct join *j);
/* Writes one line for users that says what the joining node is waiting for. `needs_slot` means that
 * only the leader can admit it, and `last` is the last answer that did not accept it. */
void join_waits_for(const struct join *j, char *out, size_t size);

#endif
