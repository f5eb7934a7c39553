/* internal.h: struct membership, for the files of membership*.c alone. */
#ifndef TALLY_STORE_CLUSTER_INTERNAL_H
#define TALLY_STORE_CLUSTER_INTERNAL_H

#include "store/cluster/membership.h"

#define MS INT64_C(1000000)
#define ASK_YOUNG_NS (25 * MS) /* while connections come up */
#define ASK_NS (200 * MS)
#define YOUNG_NS (2000 * MS)
#define GOSSIP_NS (1000 * MS)
#define RESEND_NS (100 * MS)
#define DEPARTED_NS (10000 * MS)
#define DEPARTED_MAX 8u
#define WIPED_NS (2000 * MS)
#define GUESTS_MAX 8u

enum { GOSSIP = 1, REQUEST = 2, RESULT = 3, CHALLENGE = 4 };

/* A member that left, still told so for a while. */
struct departed {
	struct member who;
	int64_t until_ns;
};

/* Who asked for a place of a member that lost its data, lately. */
struct wiped {
	char name[STORE_NAME_MAX];
	int64_t at_ns;
};

/* Who listens at the address of a member-to-be. */
struct guest {
	/* that of the request, which is fresh: a late answer to another one does not fit */
	uint64_t id;
	int64_t began_ns;
	bool reached;
	bool answered;
	uint64_t cluster_id; /* once it has answered; 0: it is new */
};

struct membership {
	struct identity *identity;
	struct membership_ports ports;
	int64_t election_ns;
	uint64_t salt;
	int64_t now_ns;
	int64_t began_ns;
	int64_t ask_ns; /* when to ask next */
	/* when another new node was last heard of for the first time in a while, or this one
	 * began */
	int64_t lively_ns;
	int64_t gossip_ns; /* when to tell next */
	int64_t leader_ns; /* when a leader was last known */
	struct join join;
	struct raft *raft; /* NULL: no part taken yet */
	struct members now;
	struct members committed;
	struct members book;   /* gossip that is ahead of `now` */
	uint64_t book_cluster; /* of a node without an identity: whose members these are */
	struct departed departed[DEPARTED_MAX];
	struct wiped wiped[STORE_MEMBERS_MAX];
	struct guest guests[GUESTS_MAX];
	/* the leader: a member that has a cluster of its own; no name: none */
	struct store_member stray;
	/* the leader of another cluster that has this node as a member */
	struct store_member claimant;
	int64_t claimed_ns;
	bool removed;
	struct member_judge judge;
	struct store_op *ops;
	uint64_t number;
	int keep_error;
	struct writer payload;
	struct writer context;
};

/* The leader: raft_change. */
int membership_propose(struct membership *m, const struct members *next);

/* --- discovery.c --- */
void membership_set_links(struct membership *m);
/* It left: it is told so for a while. */
void membership_note_departed(struct membership *m, const struct member *who);
bool membership_read(struct span bytes, struct members *out);
/* Where to find members, from those who know more. */
void membership_learn(struct membership *m, const struct members *t);
void membership_gossip(struct membership *m);
void membership_take_gossip(struct membership *m, bool committed, struct span bytes);

/* --- join.c --- */
void membership_ask_all(struct membership *m);
/* Of a node without an identity: whatever is due. */
void membership_tick_fresh(struct membership *m);
void membership_take_ask(struct membership *m, const struct join_ask *a);
void membership_take_answer(struct membership *m, const struct join_answer *a);
/* What whoever asks anything of this leader has to say, as long as the configuration in force
 * stays. Never 0. */
uint64_t membership_challenge(const struct membership *m, uint64_t who);

/* --- admin.c --- */
void membership_end_requests(struct membership *m, int error, const char *why);
void membership_take_request(struct membership *m, uint64_t from, struct reader *r);
void membership_take_result(struct membership *m, struct reader *r);
void membership_take_challenge(struct membership *m, struct reader *r);
/* `status` may be NULL before raft is there. */
void membership_run_requests(struct membership *m, const struct raft_status *status);

/* --- probe.c --- */
/* struct member_judge has it. */
int membership_look_at(void *ctx, const struct member_request *q, char why[MEMBER_WHY_BYTES]);
/* False: the answer is to another question. */
bool membership_note_guest(struct membership *m, const struct join_answer *a);
/* The leader, now and then: asks members that were never heard of. */
void membership_seek_guests(struct membership *m, const struct raft_status *status);
/* A question of another cluster. */
void membership_note_claim(struct membership *m, const struct join_ask *a);
/* Leaves `out` as it is if there is nothing to say. */
void membership_guest_health(const struct membership *m, char *out, size_t size);

/* --- health.c --- */
/* A node asks for the place of a member that lost its data. */
void membership_note_wiped(struct membership *m, const char *name);

#endif
