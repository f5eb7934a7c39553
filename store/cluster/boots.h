/* boots.h: finds a node that was put back to a snapshot, and a second node with the same identity.
 *
 * Each member remembers which boot of each other member it accepts, and what that member has made
 * durable. Members exchange these records in a handshake, and twice a second after it. A node
 * compares the record about itself with its own state. Until both have done so, no other frame
 * counts between the two. docs/internals/boots.md has the reasons and the limits.
 *
 * The module has no thread, clock or disk. The replica loop owns it. Private to store/. */
#ifndef TALLY_STORE_CLUSTER_BOOTS_H
#define TALLY_STORE_CLUSTER_BOOTS_H

#include "raft/raft.h"
#include "raft/transport/peer.h"

/* A place in the log. The later term is ahead; within a term, the higher index is. */
struct boots_position {
	uint64_t term;
	uint64_t index;
};

/* What this node holds now. */
struct boots_state {
	uint64_t term;                /* the current term */
	uint64_t applied;             /* The log is durable at least up to this index. */
	struct boots_position last;   /* the last entry of the log */
	struct boots_position commit; /* the last entry that is known to be committed */
};

enum boots_verdict {
	BOOTS_OK,
	BOOTS_REPEATED,  /* This node had another boot with this count or a higher one. */
	BOOTS_FORGOTTEN, /* This node lacks entries or a term that it had made durable. */
	BOOTS_REWOUND,   /* This boot has sent more than this process knows of. */
	BOOTS_CLONE      /* The members accept another running node with this identity. */
};

struct boots_config {
	uint64_t cluster_id;
	uint64_t self;
	uint64_t epoch; /* of this boot, from wal_epoch */
	uint32_t election_ms;
	void *ctx;
	/* Sends a PEER_JOIN to a member, or to `address` if that is not NULL. Best effort. */
	void (*send)(void *ctx, uint64_t to, const char *address, struct span payload);
	void (*state)(void *ctx, struct boots_state *out);
	/* Returns HOST:PORT at which this very process listens, or an empty string. */
	const char *(*address)(void *ctx);
};

struct boots;

struct boots *boots_new(const struct boots_config *config, int64_t now_ns);
/* NULL is fine. */
void boots_free(struct boots *b);

/* Takes the payload of a PEER_JOIN. Returns false if the payload is not for this module. */
bool boots_take(struct boots *b, struct span payload, int64_t now_ns);
/* Sends what is due to `members`, the configuration in force. */
void boots_tick(struct boots *b, const struct raft_members *members, int64_t now_ns);
int64_t boots_deadline_ns(const struct boots *b);

/* Have all other voters answered, or had an election timeout to do so? */
bool boots_is_checked(const struct boots *b);
/* Do frames of this boot of a member count? */
bool boots_accepts(const struct boots *b, uint64_t from, uint64_t epoch);
/* Remembers what a received message says about its sender's disk. */
void boots_note(struct boots *b, const struct raft_message *m);
/* Returns false for a request for votes whose candidate lacks entries that a member has reported.
 * The caller drops such a request, whether this node receives or sends it. */
bool boots_allows(const struct boots *b, const struct raft_message *m, int64_t now_ns);

/* Returns the verdict on this node, and the member whose record led to it. All but BOOTS_OK are
 * final: the module then sends and accepts nothing. */
enum boots_verdict boots_verdict(const struct boots *b, uint64_t *witness);

#endif
