/* boots.h: detects a node whose machine was rolled back to a snapshot, and a clone of a node.
 *
 * A boot is one start of a node, and its epoch identifies it. Each member has a record of every
 * other member: the boot that it accepts, and what that member has made durable. Members
 * exchange these records in a handshake, and then twice a second. A node compares the record
 * about itself with its own state. Two members ignore each other's other frames until both have
 * passed this check. README.md has the reasons and the limits.
 *
 * The module has no thread, clock or disk. The replica loop owns it. Private to store/. */
#ifndef TALLY_STORE_CLUSTER_BOOTS_H
#define TALLY_STORE_CLUSTER_BOOTS_H

#include "raft/raft.h"
#include "raft/transport/peer.h"

/* A position in the log. Positions are ordered by term, and then by index. */
struct boots_position {
	uint64_t term;
	uint64_t index;
};

/* The current state of this node's log. */
struct boots_state {
	uint64_t term;                /* The current Raft term. */
	uint64_t applied;             /* The log is durable at least up to this index. */
	struct boots_position last;   /* The last entry of the log. */
	struct boots_position commit; /* The last entry that is known to be committed. */
};

enum boots_verdict {
	BOOTS_OK,
	/* A member knows another boot of this node, with the same or a higher boot count. */
	BOOTS_REPEATED,
	BOOTS_FORGOTTEN, /* This node lacks entries or a term that it had made durable. */
	/* A member has received hellos of this boot that this process has not sent yet. */
	BOOTS_REWOUND,
	BOOTS_CLONE /* The members accept another running node with this identity. */
};

struct boots_config {
	uint64_t cluster_id;
	uint64_t self;
	uint64_t epoch; /* The epoch of this boot, from wal_epoch. */
	uint32_t election_ms;
	void *ctx;
	/* Sends a PEER_JOIN frame to a member, or to `address` if that is not NULL. It may get
	 * lost. */
	void (*send)(void *ctx, uint64_t to, const char *address, struct span payload);
	void (*state)(void *ctx, struct boots_state *out);
	/* Returns the HOST:PORT at which this process listens, or an empty string. */
	const char *(*address)(void *ctx);
};

struct boots;

struct boots *boots_new(const struct boots_config *config, int64_t now_ns);
/* Frees the module. `b` may be NULL. */
void boots_free(struct boots *b);

/* Handles the payload of a PEER_JOIN frame. Returns false if the payload is not a hello. */
bool boots_receive(struct boots *b, struct span payload, int64_t now_ns);
/* Sends the hellos that are due. `members` is the current Raft configuration. */
void boots_tick(struct boots *b, const struct raft_members *members, int64_t now_ns);
int64_t boots_deadline_ns(const struct boots *b);

/* Returns true once all other voters have answered the handshake, or have had time to do so. */
bool boots_is_checked(const struct boots *b);
/* Returns true if frames from this boot of the member may be processed. */
bool boots_accepts(const struct boots *b, uint64_t from, uint64_t epoch);
/* Records the term and index that a received Raft message proves durable on its sender. */
void boots_note(struct boots *b, const struct raft_message *m);
/* Returns false for a request for votes whose candidate lacks entries that a member has reported.
 * The caller drops such a request, whether this node receives or sends it. */
bool boots_allows(const struct boots *b, const struct raft_message *m, int64_t now_ns);

/* Returns the result of the rollback check for this node. *witness is the member whose record
 * led to it. Any result but BOOTS_OK is final, and the module then sends and accepts nothing. */
enum boots_verdict boots_verdict(const struct boots *b, uint64_t *witness);

#endif
