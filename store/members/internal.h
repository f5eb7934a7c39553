/* internal.h: the state that the files behind membership.h share. Private to
 * store/members/. */
#ifndef TALLY_STORE_MEMBERS_INTERNAL_H
#define TALLY_STORE_MEMBERS_INTERNAL_H

#include "store/members/membership.h"

#define MS INT64_C(1000000)
/* A node that has just started repeats its join requests at this short interval, while its
 * connections come up. This phase lasts for YOUNG_NS. */
#define ASK_YOUNG_NS (25 * MS)
#define ASK_NS (200 * MS)
#define YOUNG_NS (2000 * MS)
#define GOSSIP_NS (1000 * MS)
#define RESEND_NS (100 * MS)
#define DEPARTED_NS (10000 * MS)
#define DEPARTED_MAX 8u
#define PROBES_MAX 8u

enum { GOSSIP = 1, REQUEST = 2, RESULT = 3, CHALLENGE = 4 };

/* A member that was removed from the cluster. This node still sends it the configuration until
 * `until_ns`, so that it learns of its removal. */
struct departed {
	struct member who;
	int64_t until_ns;
};

/* The last join request of a node that has no leader, or has lost its data. */
struct survivor {
	struct join_request asked;
	int64_t at_ns;
};

/* A probe, with which the leader asks the node at a new member's address whether it already belongs
 * to a cluster. */
struct probe {
	/* The member id of the node that is being added. The id is random, so a late answer to an
	 * earlier probe does not match it. */
	uint64_t id;
	int64_t began_ns;
	/* Whether the last request was sent, and when one last was. An earlier success proves
	 * nothing, because the connection may have been to a machine that has since lost power. */
	bool reached;
	int64_t reached_ns;
	bool answered;
	/* The cluster id in the probed node's answer; 0 if that node belongs to no cluster yet. */
	uint64_t cluster_id;
	char name[STORE_NAME_MAX]; /* The name in the probed node's answer. */
	uint64_t epoch;            /* The boot epoch of the probed node. */
};

struct membership {
	struct identity *identity;
	struct membership_callbacks callbacks;
	int64_t election_ns;
	uint64_t salt;
	int64_t now_ns;
	int64_t began_ns;
	int64_t ask_ns; /* The time of the next join request. */
	/* The time when this node started, or last heard from another joining node after a pause.
	 * This node sends its join requests more often for a while afterwards. */
	int64_t lively_ns;
	int64_t gossip_ns; /* The time when this node next gossips its configuration. */
	int64_t leader_ns; /* The last time when this node knew a leader. */
	struct join join;
	struct raft *raft; /* The Raft instance, or NULL until membership_start. */
	struct members now;
	struct members committed;
	/* The newest configuration that other nodes have gossiped. It may be newer than this node's
	 * own Raft configuration, `now`. */
	struct members gossiped;
	/* The id of the cluster whose member list other nodes have sent to this node (`gossiped`).
	 * It is used only until this node has joined a cluster. */
	uint64_t gossiped_cluster;
	/* The newest configuration that any member has reported as committed. This node takes the
	 * members' addresses from it. */
	struct members addresses;
	/* A member that wrote from another address than the known one. It may have moved while this
	 * node was down. The id is 0 if there is none. */
	struct identity_peer elsewhere;
	int64_t follow_ns;     /* The time when this node next checks its own address. */
	bool identity_unsaved; /* True if an address in `identity` is not in DATA/node yet. */
	/* The members are recorded in DATA/node at this time, or never if it is INT64_MAX. The log
	 * must be durable up to `record_index` first. */
	int64_t record_ns;
	uint64_t record_index;
	bool roster_unsaved; /* True if the last attempt to record them has failed. */
	struct departed departed[DEPARTED_MAX];
	struct survivor survivors[STORE_MEMBERS_MAX];
	struct probe probes[PROBES_MAX];
	/* On the leader: a member at whose address a node of another cluster answers. The name is
	 * empty if there is no such member. */
	struct store_member stray;
	/* The leader of another cluster that lists this node as its member. */
	struct store_member claimant;
	int64_t claimed_ns;
	bool removed;
	bool released; /* This process need not wait for a partner's hello any more (pair.c). */
	struct member_judge judge;
	struct store_op *ops;
	uint64_t number;
	int persist_error;
	struct writer payload;
	struct writer context;
};

/* Proposes a new configuration with raft_change. Only the leader calls this. */
int membership_propose(struct membership *m, const struct members *next);

/* --- discovery.c --- */
/* Gives the transport the address of every node that this node may need to talk to. */
void membership_set_links(struct membership *m);
/* Remembers a removed member for a while, so that gossip tells it of its removal. */
void membership_note_departed(struct membership *m, const struct member *who);
bool membership_read(struct span bytes, struct members *out);
/* Learns members' addresses from another node's configuration, unless this node knows a newer
 * configuration. */
void membership_learn(struct membership *m, const struct members *t);
/* Sends this node's configuration to all members, and to those that were removed recently. */
void membership_gossip(struct membership *m);
/* Learns from gossip. A newer committed configuration without this node means it was removed. */
void membership_handle_gossip(struct membership *m, bool committed, struct span bytes);

/* --- addresses.c --- */
/* Returns the address at which to reach a member. `who` is its entry in any configuration. */
const char *membership_address_of(const struct membership *m, uint64_t id,
				  const struct store_member *who);
/* Takes the addresses from a committed configuration, unless a newer one is known. */
void membership_learn_addresses(struct membership *m, const struct members *committed);
/* Notes a member whose request names an unknown address, so that this node asks there too. */
void membership_note_sender(struct membership *m, const struct join_request *a);
/* Makes this node listen at the address that the cluster has for it, and records the address. */
void membership_follow_address(struct membership *m);
/* Computes the configuration with the renumbered addresses of all members that respond. Returns
 * false if there is nothing to change. Only the leader calls this. */
bool membership_renumber_due(const struct membership *m, const struct raft_status *status,
			     struct members *next);

/* --- roster.c --- */
/* Schedules an update of the members in DATA/node. */
void membership_roster_changed(struct membership *m);
/* Writes the members to DATA/node, if that is due and they have changed. */
void membership_record_roster(struct membership *m, const struct raft_status *status);
/* Adds a mark of `member down --force` to DATA/node, or keeps trying to. `greeting` is the
 * partner's. */
void membership_record_force(struct membership *m, struct log_position mark,
			     enum greeting greeting);

/* --- join.c --- */
void membership_make_request(const struct membership *m, struct join_request *out);
/* Sends a join request to every known address, including one where a member may have moved. */
void membership_ask_all(struct membership *m);
/* Does the periodic work of a node without a member id: sends join requests, or founds the
 * cluster. */
void membership_tick_fresh(struct membership *m);
/* Answers a join request from another cluster's leader, a leaderless member, or a new node. */
void membership_handle_join(struct membership *m, const struct join_request *a);
/* Handles the answer to a join request or to a leader's probe of an address. A member learns the
 * configuration from it, and a new node may get its id. `epoch` identifies the sender's process. */
void membership_handle_answer(struct membership *m, const struct join_answer *a, uint64_t epoch);
/* Returns the nonce that the node `who` must echo in its request to this leader, so that an old
 * request can't be replayed. The nonce is never 0, and changes with each Raft configuration. */
uint64_t membership_challenge(const struct membership *m, uint64_t who);

/* --- admin.c --- */
void membership_end_requests(struct membership *m, int error, const char *why);
/* On the leader, executes a forwarded request, or first demands a nonce to prevent replays. */
void membership_handle_request(struct membership *m, uint64_t from, struct reader *r);
/* Completes the request that the leader has answered, or marks it as begun on -EINPROGRESS. */
void membership_handle_result(struct membership *m, struct reader *r);
/* Stores the leader's nonce against replays, and has the request resent with it immediately. */
void membership_handle_challenge(struct membership *m, struct reader *r);
/* Advances or times out the membership changes and leadership transfers that this node has
 * requested. `status` may be NULL before Raft has started. */
void membership_run_requests(struct membership *m, const struct raft_status *status);

/* --- probe.c --- */
/* Checks which node listens at the address of a member to be added or moved. The leader repeats the
 * call while it returns -EINPROGRESS. Returns 0 to allow the change, or an error with `why`. */
int membership_probe_address(void *ctx, const struct member_request *q, char why[MEMBER_WHY_BYTES]);
/* Records a node's answer to the leader's probe of its address. Returns false if the answer belongs
 * to no probe. */
bool membership_note_probe(struct membership *m, const struct join_answer *a, uint64_t epoch);
/* Asks each member that has never answered whether it belongs to another cluster. The leader calls
 * this once a second. */
void membership_probe_silent(struct membership *m, const struct raft_status *status);
/* Handles a probe of this node's address by another cluster's leader. Records whether that leader
 * lists this node as its member. */
void membership_note_claim(struct membership *m, const struct join_request *a);
/* Writes a warning if this node and another member belong to different clusters. Otherwise `out`
 * is unchanged. */
void membership_probe_health(const struct membership *m, char *out, size_t size);

/* --- pair.c --- */
/* Keeps Raft from starting elections for as long as membership_awaited names a member. */
void membership_hold(struct membership *m);
/* Tells Raft that this node stops, and returns true, if a partner can take its vote now. */
bool membership_offer_vote(struct membership *m);
/* Decides a hand-over for which membership_offer_vote is false. Returns 0 if this node has no vote,
 * -ENOENT outside a pair, -EINPROGRESS to wait, or -EHOSTUNREACH if it keeps its vote. */
int membership_hand_over_result(const struct membership *m, const struct raft_status *status,
				int64_t submitted_ns);
/* Advances `member down` on the node that received it. Returns 0 once this node works alone,
 * -EINPROGRESS, or -EPERM with one line in `why`. */
int membership_down(struct membership *m, const struct raft_status *status,
		    const struct member_request *q, int64_t submitted_ns, char *why);
/* Writes a health message and returns true if this node has no leader for lack of its partner. */
bool membership_pair_health(const struct membership *m, const struct raft_status *status, char *out,
			    size_t size);

/* --- survivors.c --- */
/* Records the join request of another node. A new name evicts the oldest. */
void membership_note_survivor(struct membership *m, const struct join_request *a);
/* Returns true if that node has recently asked to rejoin, because it has lost its data. */
bool membership_is_wiped(const struct membership *m, const char *name);
/* Returns true if, besides, its old data is known to have no change of `term` or a later one. */
bool membership_waits_since_before(const struct membership *m, const char *name, uint64_t term);
/* Counts the voters that have lost their data, and lists their names as far as they fit. */
uint32_t membership_count_wiped(const struct membership *m, char *names, size_t size);
/* Returns true if so many voters have lost their data that no quorum is possible. */
bool membership_has_lost_quorum(const struct membership *m);
/* For a node without a leader: returns true if too few voters are left for a quorum, and some node
 * has data to recover. Then writes the command that does so. */
bool membership_describe_lost_quorum(const struct membership *m, char *out, size_t size);
/* Returns true if the requester waits with damaged data of the cluster from which this node was
 * recovered, and was a voter there. A leader then adds it as a member. */
bool membership_add_former(struct membership *m, const struct join_request *a);

/* Returns the leader's `status`, with `recent` set only for members that can store new entries. */
struct raft_status membership_usable(const struct membership *m, const struct raft_status *status);

#endif
