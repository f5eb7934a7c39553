/* peer.h: sends frames between members over nanomsg. A node binds one PULL socket, and connects
 * one PUSH socket (a link) to each other member.
 *
 * Delivery is best effort, because Raft retransmits. Each frame is sealed (encrypted and
 * authenticated) and accepted at most once. Misdirected, corrupt and replayed frames are dropped
 * and counted, and never answered. peer.c describes the format.
 *
 * One thread owns a struct peer_net, but any thread may call peer_net_stats. Create it after the
 * daemon's last fork, because nanomsg starts threads. */
#ifndef TALLY_RAFT_TRANSPORT_PEER_H
#define TALLY_RAFT_TRANSPORT_PEER_H

#include "base/codec.h"
#include "base/error.h"
#include "base/secret.h"

#include <stdbool.h>
#include <stdint.h>

/* The maximum payload size. nanomsg closes a connection that announces a larger frame. */
#define PEER_PAYLOAD_MAX (512u << 10)

/* The maximum number of outgoing connections to members, including members that are being added. */
#define PEER_MEMBERS_MAX 32
#define PEER_ADDRESS_BYTES 128

/* The kinds of frames. PEER_JOIN is accepted from any sender, and PEER_MEMBERS from any node of
 * this cluster. All other kinds are accepted only from members that this node has a connection
 * to. */
enum peer_kind {
	PEER_RAFT = 1,
	PEER_PROPOSE = 2,
	PEER_SNAPSHOT = 3,
	PEER_MEMBERS = 4,
	PEER_JOIN = 5,
	PEER_HASH = 6,
	PEER_CLOCK = 7,
	PEER_DISK_SPACE = 8,
	/* PEER_CONTACTS reports how many members the sender reaches. PEER_HOLD asks or answers
	 * whether a file with a held save (stored, but not yet visible) is still open. PEER_LEASE
	 * renews a lease on the leader. PEER_FLEET transfers part of a member's table of
	 * mirrors. */
	PEER_CONTACTS = 9,
	PEER_HOLD = 10,
	PEER_LEASE = 11,
	PEER_FLEET = 12
};

struct peer_member {
	uint64_t id;         /* The member's id, which is never 0. */
	const char *address; /* The member's address as HOST:PORT. */
};

struct peer_config {
	uint64_t cluster_id;
	uint64_t self;
	/* This node's boot epoch, a number that rises with each start (see wal_epoch). */
	uint64_t epoch;
	const char *listen; /* The HOST:PORT to listen on. */
	/* True if `listen` is also the address to which other members connect. If its host name
	 * resolves to 127.0.1.1 here, or the machine lacks the address, the transport then listens
	 * on all addresses. */
	bool is_member_address;
	/* True if a missing address or an unknown name in `listen` is no error. peer_net_receive
	 * then binds the address when it arrives, and must be called at least once per second. */
	bool address_may_be_late;
	/* The members to connect to, borrowed for the call. An entry for `self` is skipped. */
	const struct peer_member *members;
	uint32_t members_count;
	/* The cluster secret, borrowed until close. */
	const struct secret *secret;
	/* An optional callback that decides whether to accept frames from one boot epoch, that is
	 * one process run, of a member. It runs before replay detection records the frame. It is
	 * not called for the frames that non-members may send. */
	bool (*accepts)(void *ctx, uint64_t from, uint64_t epoch);
	void *ctx;
	/* An optional callback for messages that are not frames. It returns true if it takes the
	 * message, which then does not count as malformed. The message is not authenticated. */
	bool (*other_message)(void *ctx, struct span message);
	void *other_ctx;
};

struct peer_frame {
	uint64_t from;
	uint64_t epoch; /* The sender's boot epoch, a number that rises with each of its starts. */
	uint8_t kind;   /* The kind of this frame, as an enum peer_kind. */
	/* True if the sender is a member that this node has a connection to. It can be false only
	 * for PEER_JOIN and PEER_MEMBERS frames. */
	bool known;
	/* The sender's number of store format upgrades (see peer_net_upgrade), or 0. */
	uint8_t upgrades;
	struct span payload;
	void *memory; /* The receive buffer, which peer_frame_done frees. */
};

struct peer_stats {
	uint64_t sent;
	uint64_t received;
	/* Counts outgoing frames dropped because of a missing connection or a full queue. */
	uint64_t dropped;
	/* Counts frames from another cluster, from a non-member, or for another node. The counter
	 * stays 0 until this node has joined or founded a cluster. */
	uint64_t foreign;
	uint64_t malformed; /* Counts frames with an unknown format or a wrong size. */
	/* Counts frames dropped because they come from an earlier run of their sender, or from a
	 * run that the `accepts` callback rejected. */
	uint64_t stale;
	/* Counts frames dropped because they were not encrypted. */
	uint64_t unsealed;
	/* Counts frames that failed authentication, because of another secret or tampering. */
	uint64_t forged;
	uint64_t replayed; /* Counts authentic frames that had been received before. */
};

struct peer_net;

/* Starts listening, and connects to the members. On failure, returns a negative errno and writes
 * a message to `why`. -EADDRINUSE means that the port is taken. -EACCES means that there
 * is no secret. */
int peer_net_open(const struct peer_config *config, struct peer_net **out, struct error *why);
/* Moves the listener to a new member address. Never blocks: returns -EAGAIN during a DNS lookup, so
 * call it again. Other errors are those of peer_net_open, and leave the old listener open. If the
 * machine has lost the old address too, the transport listens on the source address of its outgoing
 * connections, so that members can still answer (see peer_net_address). */
int peer_net_listen(struct peer_net *n, const char *address, struct error *why);
void peer_net_close(struct peer_net *n);
/* Returns a descriptor that is readable when peer_net_receive has frames to receive or queued
 * frames to send. It is valid until close. */
int peer_net_fd(const struct peer_net *n);
/* Opens, reopens and closes connections so that there is one to each of `members`, apart from this
 * node. Unusable addresses are skipped, and the first such error is returned. */
int peer_net_set_members(struct peer_net *n, const struct peer_member *members,
			 uint32_t members_count);
/* Sets the cluster id, member id and boot epoch of this node after it has joined a cluster. Later
 * frames are sent and checked with these values. The connections stay open. */
void peer_net_become(struct peer_net *n, uint64_t cluster_id, uint64_t self, uint64_t epoch);
/* Marks all frames from now on with the number of store format upgrades that this node has made, at
 * most PEER_UPGRADES_MAX. An older release of tallyfs that knows fewer upgrades drops these frames
 * as malformed. */
void peer_net_upgrade(struct peer_net *n, uint8_t upgrades);
#define PEER_UPGRADES_MAX 9u
/* Sends a frame to any address, even a non-member's. `to` only fills the frame's header. Returns
 * -EAGAIN until the connection is up, and -EINVAL for an unusable address. A few connections to
 * non-members are cached. */
int peer_net_send_to(struct peer_net *n, const char *address, uint64_t to, enum peer_kind kind,
		     struct span payload);
/* Counts a frame from another cluster in the transport's statistics. Call it for a join request
 * that turns out to be meant for another cluster, which the transport cannot tell by itself. */
void peer_net_count_foreign(struct peer_net *n);
/* Sends a copy of the payload to a member. Returns 0, -EAGAIN if the frame was dropped, -ENOENT
 * for an unknown member, or -EMSGSIZE. */
int peer_net_send(struct peer_net *n, uint64_t to, enum peer_kind kind, struct span payload);
/* Returns 1 and the next frame, or 0 if none is available. Free the frame with peer_frame_done.
 * Whenever peer_net_fd is readable, call this until it returns 0. */
int peer_net_receive(struct peer_net *n, struct peer_frame *out);
void peer_frame_done(struct peer_frame *f);
/* Returns the address of a member whose last DNS lookup failed, or NULL. The string is valid until
 * a peer connection is added, changed or removed. */
const char *peer_net_unresolved(const struct peer_net *n);
/* The state of the connection to one member. */
struct peer_link {
	bool connected;
	bool unresolved;         /* The last DNS lookup failed. */
	uint64_t connect_errors; /* Counts the attempts to connect that have failed. */
	/* These are TCP's figures for the present connection, or 0 if they are unknown. */
	uint32_t packets;
	uint32_t packets_lost;
	uint32_t round_trip_ms;
};
/* Describes the connection to a member. Returns false if the transport does not know this id. */
bool peer_net_link(struct peer_net *n, uint64_t id, struct peer_link *out);
/* Watches the process of member `id`, or none for 0. Returns true, once, when it seems to have
 * exited (../README.md). After the first call, call this whenever peer_net_fd is readable. */
bool peer_net_exited(struct peer_net *n, uint64_t id);
/* Returns whether large frames of this node may have been in transit after this monotonic time. */
bool peer_net_busy_since(const struct peer_net *n, int64_t since_ns);
/* Returns HOST:PORT at which others can reach this process. If it listens on all addresses, HOST is
 * the one from which it connects to members. Valid until the next call on `n`. */
const char *peer_net_address(const struct peer_net *n);
/* Copies the frame counters. Any thread may call this. */
void peer_net_stats(const struct peer_net *n, struct peer_stats *out);

#endif
