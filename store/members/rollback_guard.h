/* rollback_guard.h: detects a node that was rolled back to a snapshot, and a clone of a node.
 *
 * A boot is one start of a node, and its epoch identifies it. Each member has a record of every
 * other member: the boot that it accepts, and what that member has made durable. Members exchange
 * these records in a handshake, and then twice a second. A node compares the record about itself
 * with its own state. Until two members have both passed this check, they ignore all messages from
 * each other except the handshake. README.md has the reasons and the limits.
 *
 * The module has no thread, clock or disk. The replica loop owns it. Private to store/. */
#ifndef TALLY_STORE_MEMBERS_ROLLBACK_GUARD_H
#define TALLY_STORE_MEMBERS_ROLLBACK_GUARD_H

#include "raft/raft.h"
#include "raft/transport/peer.h"

/* A position in the log. Positions are ordered by term, and then by index. */
struct log_position {
	uint64_t term;
	uint64_t index;
};

/* `member down --force` skips a random number of terms, and at least this many. The disk may be an
 * old copy, and the terms that follow must differ from those that the node has forgotten. */
#define FORCE_SKIP_TERMS_MIN 100u

#define FORCE_MARKS_MAX 8u

/* Where this node's log stood at each `member down --force` since all members last voted. Any of
 * these may have been the first force after a restore. */
struct force_marks {
	uint32_t count;
	/* Each has the term to which the node skipped, and the index of the last entry before that
	 * term. The oldest comes first. */
	struct log_position at[FORCE_MARKS_MAX];
	/* At one of them, the node had not heard from its partner since its start. So nothing has
	 * shown that its disk was not an old copy. */
	bool unheard;
};

/* The current state of this node's log. */
struct rollback_guard_state {
	uint64_t term;              /* The current Raft term. */
	uint64_t applied;           /* The log is durable at least up to this index. */
	struct log_position last;   /* The last entry of the log. */
	struct log_position commit; /* The last entry that is known to be committed. */
	bool only_voter;            /* See raft_is_only_voter. */
	struct force_marks forced;  /* See membership_forced. */
};

enum rollback_guard_verdict {
	GUARD_OK,
	/* This node was rolled back, because its count of starts has not advanced. Another member
	 * remembers a different start of this node with the same or a higher count. */
	GUARD_REPEATED,
	GUARD_FORGOTTEN, /* This node lacks entries or a term that it had made durable. */
	/* This process was resumed from a memory snapshot. The proof is that another member has
	 * seen later handshake messages from it than it remembers sending. */
	GUARD_REWOUND,
	/* The partner was forced, and lacks this node's last entries. They may have been
	 * acknowledged, so the node keeps its data and fetches the partner's. */
	GUARD_OVERRULED,
	/* This node is a clone: the members accept another running node with the same member id. */
	GUARD_CLONE
};

/* What the hellos of a member have shown since this node started. */
enum greeting {
	GREETING_NONE, /* None has arrived, or it showed a rollback or a split brain. */
	GREETING_KNOWS_PAIRS
};

struct rollback_guard_config {
	uint64_t cluster_id;
	uint64_t self;
	/* The ID (epoch) of this start of the node. Each start gets a new one, from wal_epoch. */
	uint64_t epoch;
	uint32_t election_ms;
	void *ctx;
	/* Sends a handshake message (a PEER_JOIN frame) to a member, or to `address` if that is not
	 * NULL. The message may get lost. */
	void (*send)(void *ctx, uint64_t to, const char *address, struct span payload);
	void (*state)(void *ctx, struct rollback_guard_state *out);
	/* Returns the HOST:PORT at which this process listens, or an empty string. */
	const char *(*address)(void *ctx);
	/* Returns true if this node's log lacks that entry, and has not merely trimmed it. */
	bool (*lacks)(void *ctx, struct log_position entry);
	/* Returns true if this node votes, and the member `id` does not. It may be NULL. */
	bool (*works_without)(void *ctx, uint64_t id);
};

struct rollback_guard;

struct rollback_guard *rollback_guard_new(const struct rollback_guard_config *config,
					  int64_t now_ns);
/* Frees the state of the rollback detection. `b` may be NULL. */
void rollback_guard_free(struct rollback_guard *b);

/* Handles the payload of a PEER_JOIN frame from another node. Returns false if the payload is not a
 * hello, the handshake message of this module. */
bool rollback_guard_receive(struct rollback_guard *b, struct span payload, int64_t now_ns);
/* Sends the hellos that are due to `members`. The startup check for a rollback ends once all voters
 * have answered, or after a grace period. */
void rollback_guard_tick(struct rollback_guard *b, const struct raft_members *members,
			 int64_t now_ns);
int64_t rollback_guard_deadline_ns(const struct rollback_guard *b);

/* Returns true once the startup check for a rollback of this node has passed. All other voters have
 * then answered the handshake, or have had time to do so. */
bool rollback_guard_is_checked(const struct rollback_guard *b);
/* Returns true if the member `from` has passed the check for rollbacks and clones, so that its
 * messages may be processed. `epoch` identifies the start of that member in which they were
 * sent. */
bool rollback_guard_accepts(const struct rollback_guard *b, uint64_t from, uint64_t epoch);
/* Records the term and index that a received Raft message proves durable on its sender. */
void rollback_guard_note(struct rollback_guard *b, const struct raft_message *m);
/* Returns false for a request for votes whose candidate lacks entries that a member has reported.
 * The caller drops such a request, whether this node receives or sends it. */
bool rollback_guard_allows_vote(const struct rollback_guard *b, const struct raft_message *m,
				int64_t now_ns);

enum greeting rollback_guard_greeting(const struct rollback_guard *b, uint64_t id);
/* Returns true if this node is the only voter, and another member has recently said that it votes
 * without this node. Also returns true on both members if one was forced on an old copy of its
 * data. No frames of the other member are accepted. */
bool rollback_guard_is_split(const struct rollback_guard *b, int64_t now_ns);

/* Returns the result of the rollback check for this node. *witness receives the id of the member
 * whose handshake message led to the result. Any result but GUARD_OK is final, and the module then
 * sends and accepts nothing. */
enum rollback_guard_verdict rollback_guard_verdict(const struct rollback_guard *b,
						   uint64_t *witness);

#endif
