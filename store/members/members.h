/* members.h: the table of members' names and addresses, and the valid changes to it. The table is
 * stored in each Raft configuration, as opaque bytes (the context).
 *
 * The functions are pure, so the simulator can use them too. To make a change, decode
 * raft_members_now with members_decode, and call one of the functions below. Then encode the
 * result with members_raft, and pass it to raft_change on the leader. In the daemon,
 * membership.h does all this.
 *
 * A node that lost its data returns under the same name but a new id, because it has forgotten the
 * votes and acknowledgements of its old id. */
#ifndef TALLY_STORE_MEMBERS_MEMBERS_H
#define TALLY_STORE_MEMBERS_MEMBERS_H

#include "raft/raft.h"
#include "store/command/op.h"
#include "store/config.h"

_Static_assert(STORE_MEMBERS_MAX == RAFT_MEMBERS_MAX, "a list of members fits a configuration");

enum member_flag {
	MEMBER_STAYS_LEARNER = 0,
	MEMBER_VOTES = 1 /* The member is a voter, or becomes one as soon as it has caught up. */
};

struct member {
	uint64_t id;
	/* The member id under which this member's name was first added. It does not change when the
	 * node loses its data and returns under a new id. */
	uint64_t added;
	uint8_t flags; /* The member's flags, as bits of enum member_flag. */
	struct store_member who;
};

struct members {
	/* The version of the table, which starts at 0 and increases with each change. */
	uint64_t version;
	/* The Raft configuration, without the encoded table in its `context` field. */
	struct raft_members raft;
	struct member table[STORE_MEMBERS_MAX];
	uint32_t count;
};

/* Returns the member id of a node that cluster= names at the cluster's first start. The id is a
 * hash of the node's name. identity.c implements this function. */
uint64_t members_initial_id(const char *name);
/* Builds the configuration of a new cluster. The order of `list` does not matter. */
void members_initial(const struct store_member *list, uint32_t count, struct members *out);

/* Decodes the member table in a Raft configuration. An empty configuration gives an empty table.
 * Returns -EBADMSG if the encoded table is malformed. */
int members_decode(const struct raft_members *raft, struct members *out);
/* Returns the Raft configuration for a member table. The result borrows the buffer `context`. */
struct raft_members members_raft(const struct members *m, struct writer *context);

/* These functions return a member by id or by name, or NULL if it is not in the configuration. */
const struct member *members_find(const struct members *m, uint64_t id);
const struct member *members_named(const struct members *m, const char *name);
/* Returns a member by its name or by its id in 16 hex digits, or NULL. */
const struct member *members_by_name_or_id(const struct members *m, const char *text);
/* Returns true if a member has exactly this address. */
bool members_has_address(const struct members *m, const char *address);
bool members_is_voter(const struct members *m, uint64_t id);
/* Returns false for an entry of m->table that was added, but whose machine has never joined. */
bool members_has_joined(const struct members *m, const struct member *one);

/* These functions compute the configuration after adding a learner, promoting one to a voter, or
 * removing a member. MEMBER_VOTES marks a learner for promotion. Errors leave *next unchanged.
 *
 *   -EBUSY   `now` is a joint configuration.
 *   -EEXIST  The member exists already, or already votes.
 *   -ENOENT  The member does not exist.
 *   -ENOSPC  The table is full.
 *   -EINVAL  The member is the last voter. */
int members_add(const struct members *now, uint64_t id, const struct store_member *who,
		uint8_t flags, struct members *next);
int members_promote(const struct members *now, uint64_t id, struct members *next);
int members_remove(const struct members *now, uint64_t id, struct members *next);
/* Makes one member of a pair a learner that is promoted again when it has caught up. */
void members_demote(const struct members *now, uint64_t id, struct members *next);
/* Replaces the member `old`, which lost its data, by a member with the new `id`. The new member is
 * a learner until it has caught up. */
int members_replace(const struct members *now, uint64_t old, uint64_t id, const char *address,
		    struct members *next);

/* Sets the address of a member that has none, because it started as a single node. */
int members_locate(const struct members *now, uint64_t id, const char *address,
		   struct members *next);

/* Gives the members named in `moves` their new addresses in one step, so two members can swap.
 * Returns -EEXIST if two members would share an address, and -EALREADY if nothing would change. */
int members_move(const struct members *now, const struct store_member *moves, uint32_t count,
		 struct members *next);

/* Returns true if the voters that currently respond would be a quorum after `id` is removed. */
bool members_quorum_without(const struct members *m, uint64_t id, const struct raft_status *status);
/* Computes the configuration that promotes a learner which has caught up and is meant to vote
 * (MEMBER_VOTES). Returns false if there is no such learner. */
bool members_next_promotion(const struct members *m, const struct raft_status *status,
			    struct members *next);

/* Returns the leader's replication progress for a member, or NULL. */
const struct raft_progress *members_progress(const struct raft_status *s, uint64_t id);
/* Sorts the table of members by name. */
void members_sort(struct members *m);
/* Returns the voter with the longest log among those that count as `recent`, other than the leader
 * itself. Returns 0 if there is none, which lets raft_transfer choose. */
uint64_t members_successor(const struct raft_status *status);

#endif
