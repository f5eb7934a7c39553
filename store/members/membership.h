/* membership.h: the state machine for this node's membership in the cluster. Private to store/.
 *
 * A node without a member id sends join requests (bootstrap.h), and a node with an id answers them.
 * The leader readmits nodes that lost their data, and promotes learners that have caught up. It
 * also gossips the configuration, and executes admin requests (member_request.h). A node without a
 * leader checks whether it is still a member. A removed node starts no elections.
 *
 * The module has no thread, clock or disk, so the simulator can drive it too. The replica loop
 * owns it, and passes in the time. All output goes through callbacks. */
#ifndef TALLY_STORE_MEMBERS_MEMBERSHIP_H
#define TALLY_STORE_MEMBERS_MEMBERSHIP_H

#include "raft/transport/peer.h"
#include "store/members/identity.h"
#include "store/members/member_request.h"
#include "store/members/rollback_guard.h"

struct membership_callbacks {
	void *ctx;
	/* Sends a frame to a member. The frame may get lost. */
	void (*send)(void *ctx, uint64_t to, enum peer_kind kind, struct span payload);
	/* Sends a PEER_JOIN frame to an address. The frame may get lost. Returns 0 if a node
	 * listens there. */
	int (*send_to)(void *ctx, const char *address, uint64_t to, struct span payload);
	/* Sets the members with which the transport exchanges frames from now on. */
	void (*links)(void *ctx, const struct peer_member *members, uint32_t count);
	/* Writes this node's identity (its cluster id and member id) durably before it returns.
	 * After a negative errno, the node must not act on the new identity. */
	int (*keep)(void *ctx, const struct identity *identity);
	/* Reports a join request from a node that is not a member. */
	void (*foreign)(void *ctx);
	/* Makes this node listen at its member address, if it does not yet. Returns 0 once it
	 * does. The callback may be NULL. */
	int (*listen)(void *ctx, const char *address);
	/* Returns the address at which this process listens now, or NULL for its member address.
	 * The callback may be NULL. */
	const char *(*listens_at)(void *ctx);
	/* Returns true if `epoch` identifies the process that currently acts as the member `id`,
	 * and not an earlier boot or a clone. */
	bool (*is_current_boot)(void *ctx, uint64_t id, uint64_t epoch);
	/* See monitors_member_is_usable. If this is NULL, every responsive member is usable. */
	bool (*is_usable)(void *ctx, const struct raft_progress *member, uint64_t commit);
	/* Returns true if the member was heard from recently. The callback may be NULL. */
	bool (*answers)(void *ctx, uint64_t id);
	/* See rollback_guard_greeting. If this is NULL, the result is GREETING_KNOWS_PAIRS. */
	enum greeting (*greeting)(void *ctx, uint64_t id);
	/* Reports that `member down` makes this node continue without `name`. It may be NULL. */
	void (*forced)(void *ctx, const char *name);
	/* Returns 0 if this node's history has the change with this time (struct last_change), and
	 * -EAGAIN if it has yet to apply entries that may hold it. The callback may be NULL. */
	int (*find_change)(void *ctx, int64_t time_ns);
};

struct membership;

/* Creates the state machine. From now on only this module and identity_use may access `identity`,
 * which the caller frees after membership_free. The random `salt` seeds nonces and request numbers.
 * A node that lost its data, or has the option `existing`, must be admitted by a leader. */
struct membership *membership_new(struct identity *identity, uint32_t election_ms, uint64_t salt,
				  const struct membership_callbacks *callbacks);
/* Frees the state machine, and fails pending admin requests with -ESHUTDOWN. */
void membership_free(struct membership *m);

/* Returns the configuration to start Raft with if the store holds none. An initial member gets
 * the initial members, and a node that the leader admitted gets an empty configuration. */
void membership_initial(const struct identity *identity, struct members *out);
/* Attaches the Raft instance, once the node has its member id. `committed` is the last
 * configuration that is known to be committed. */
void membership_start(struct membership *m, struct raft *raft,
		      const struct raft_members *committed);

/* Call membership_tick after any number of calls to the next three functions. This one dispatches a
 * received frame: a join message, gossip, or part of an admin request. */
void membership_frame(struct membership *m, const struct peer_frame *f);
/* Adopts Raft's new configuration, and remembers removed members so that they can be told. */
void membership_changed(struct membership *m, const struct raft_members *in_force);
/* Records a committed configuration, and adopts its addresses. */
void membership_committed(struct membership *m, const struct raft_members *committed);
/* Submits a membership change or leadership transfer, which is encoded in op->bytes. op->done is
 * called with result.error, and with one line of text in result.reply. The caller sets
 * op->submitted_ns and op->deadline_ns. */
void membership_submit(struct membership *m, struct store_op *op);
/* Returns whether `move-leader` has named this node, and no other member has led since. */
bool membership_is_chosen_leader(const struct membership *m);

/* Fails all pending membership changes and leadership transfers of this node with -EINTR. */
void membership_drop(struct membership *m);

/* Sends the messages and proposes the changes that are due. */
void membership_tick(struct membership *m, int64_t now_ns);
/* Returns the time of the next membership_tick, if no input arrives before. */
int64_t membership_deadline_ns(const struct membership *m);

/* Returns the current configuration, which is empty while none is known. The result is valid
 * until the next input. */
const struct members *membership_now(const struct membership *m);
/* Returns the current configuration. While that lacks this node, returns a newer configuration from
 * other members' gossip, if there is one. Use the result only for display. */
const struct members *membership_newest(const struct membership *m);
/* Returns true if the current configuration is committed and not joint. */
bool membership_is_committed(const struct membership *m);
/* Returns true if this node may be founding a cluster: it has no id, and knows of no running
 * one. */
bool membership_may_bootstrap(const struct membership *m);
/* For a node that got its id in this run: returns true if it has founded the cluster, because no
 * node that answered it was a member yet. */
bool membership_has_founded(const struct membership *m);
/* Returns true if this node was removed from the cluster. It must then not request votes. */
bool membership_is_removed(const struct membership *m);
/* Returns true if this node has the only vote, although another member is meant to vote too. */
bool membership_is_alone(const struct membership *m);
/* Returns the marks of `member down --force` after which this node has written to its log. */
struct force_marks membership_forced(const struct membership *m);
/* Returns the member for whose hello this only voter has waited since its start, or NULL. */
const struct member *membership_awaited(const struct membership *m);
/* Returns true if this node was removed, and replaced by a member with a new id but the same name
 * and address. */
bool membership_is_replaced(const struct membership *m);
/* Returns true if two clusters overlap at this node. Either another cluster lists this node as its
 * member, or this node is a leader and one of its members belongs to another cluster. */
bool membership_is_split(const struct membership *m);
/* Writes one line about what keeps this node from joining, or its cluster from working. The line
 * is empty if all is well. Returns its code. */
enum health_code membership_health(const struct membership *m, char *out, size_t size);
/* On the leader, returns the usable voter that should lead next, or 0 if there is none. */
uint64_t membership_successor(const struct membership *m);

#endif
