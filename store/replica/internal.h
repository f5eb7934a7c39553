/* internal.h: the parts of a running node. Only server.c, loop.c and the _io files include it.
 *
 *	callers --in flight--> loop (replica, raft, peers) --saves--> log writer --stored--> loop
 *	                       loop --committed entries--> applier --done--> callers */
#ifndef TALLY_STORE_REPLICA_INTERNAL_H
#define TALLY_STORE_REPLICA_INTERNAL_H

#include "base/busy_poll.h"
#include "base/error.h"
#include "raft/wal/wal.h"
#include "store/members/identity.h"
#include "store/members/membership.h"
#include "store/health/monitors.h"
#include "store/replica/ext_io.h"
#include "store/space/admission.h"
#include "store/replica/applier.h"
#include "store/replica/catch_up.h"
#include "store/replica/chunked_write.h"
#include "store/retention/compactor.h"
#include "store/replica/group_commit.h"
#include "store/replica/hold_sync.h"
#include "store/replica/lease_expiry.h"
#include "store/replica/lease_renewal.h"
#include "store/replica/old_copies.h"
#include "store/replica/read_lease.h"
#include "store/replica/replica.h"
#include "store/replica/status.h"
#include "store/snapshot/export.h"
#include "store/snapshot/thread.h"
#include "store/watch/watch.h"

/* A disk counts as stalled after this many seconds without finishing a write to the Raft log. */
#define STORE_STALL_S 3

/* The store_op.kind of a membership request. inflight.c defines the other kinds. */
#define OP_MEMBERS 3

/* This advice tells the operator to keep the damaged data at first. It may be the only full copy
 * until another member leads. */
#define STORE_DAMAGED_ADVICE                                                                       \
	"keep DATA until another member leads, then stop this node, move its DATA away and start " \
	"it with cluster="

/* The health of a node whose apply thread has met a command that is too old. */
#define STORE_LOG_TOO_OLD                                                                          \
	"this node has stopped participating: the log has a command " MVCC_TOO_OLD_TEXT

/* Log entries that the log writer has read from disk for a follower. */
struct fetched {
	struct fetched *next;
	uint64_t to;
	uint32_t count;
	/* The entries and their data share the allocation of this struct. */
	struct raft_entry *entries;
};

/* The loop thread, and the queues through which other threads pass it work. */
struct loop {
	pthread_t thread;
	bool runs;
	bool ended;          /* All threads of the node have exited. */
	atomic_bool closing; /* The node is shutting down, so a leader transfers its leadership. */
	_Atomic uint64_t log_last; /* The index of the last entry in the log. */
	atomic_bool stopping;      /* The loop thread must exit. */
	int64_t log_too_old_ns;    /* No node of too old a version is logged before this time. */
	/* The id of the last save that the log writer has made durable. */
	atomic_uint_fast64_t stored;
	pthread_mutex_t fetched_mutex;
	struct fetched *fetched;
	pthread_mutex_t requests_mutex;
	struct store_op *requests;    /* The membership requests that the loop has not taken yet. */
	atomic_bool requests_dropped; /* All membership requests must be cancelled. */
	struct group_commit gather;
	struct busy_poll polling;
	struct lease_renewal renewal;
	struct old_copies old_copies;
	struct ext_node *ext;
	struct mvcc *incoming; /* A snapshot that Raft has accepted, and that is being installed. */
	/* When this node last gave up leadership because its store is damaged. */
	int64_t gave_way_ns;
	/* If a full disk kept Raft from starting, the next attempt waits until this time. */
	int64_t begin_again_ns;
	/* Since when the log has had erased content (mvcc_erasure), or 0 if it has none. */
	int64_t erasing_ns;
	bool yields;      /* The node restarts, to let `tallyctl recover` have DATA. */
	int listen_error; /* The result of the last attempt to listen at a new address. */
};

/* A log and a store that the node has given up (set_aside.h). */
struct old_data {
	bool unreadable; /* This start fails, because one of them is damaged. */
	/* The node has started with them, and perhaps with both still in wal/ and store/. It then
	 * uses store.empty until it is admitted. These two flags never change. */
	bool found, in_place;
	bool replaceable;         /* They are set aside, until the node has caught up. */
	uint64_t caught_up_index; /* The applied index when it had caught up, or 0. */
	atomic_uint overruled;    /* The result of datadir_find_overruled. */
	int64_t look_again_ns;    /* While that is not 0, it is looked up again at this time. */
};

struct store {
	struct store_config config;
	char *strings[3]; /* The copies of the strings to which `config` points. */
	struct identity identity;
	/* A copy of the node's name that any thread may read. */
	char author_node[AUTHOR_NODE_BYTES];
	struct old_data old;

	/* The state machine. Only the apply thread changes the leases and locks. */
	struct mvcc *mvcc;
	struct apply *apply;
	struct leases *leases;
	struct locks *locks;
	struct watch_hub *watch;
	/* The mirror that owns `mvcc`, or NULL on a member. */
	struct mirror *mirror;
	struct exports *dumps;

	struct store_opening opening; /* This is constant once store_open has returned. */

	/* The fields that connect this node to the other members. */
	struct peer_net *net; /* The transport, or NULL on a single node without a network. */
	struct membership *membership;
	struct monitors monitors;

	/* The following group is set once the node has a member id and starts Raft. */
	/* True once Raft has started, so other threads may use the fields of this group. */
	atomic_bool is_started;
	atomic_bool alone; /* This node needed no other member when its replica started. */
	uint64_t epoch;    /* The number that identifies this boot of the node. */
	struct wal *wal;
	struct wal_writer *writer;
	struct raft *raft;
	struct replica *replica;
	struct applier *applier;
	struct snapshots *snapshots;
	/* The check that detects a rolled-back or cloned machine, or NULL without a network. */
	struct rollback_guard *guard;

	/* The modules that a read or write passes through. */
	struct admission admission;
	struct throttle throttle;
	struct chunked_writes chunked;
	struct inflight *pending;
	struct hold_sync *hold_sync;
	struct read_lease read_lease;

	/* The loop thread and its periodic jobs. */
	struct loop loop;
	struct waker waker;
	struct compactor compactor;
	struct lease_expiry expiry;
	struct catch_up catch_up;

	struct status_board status;
	struct node_health health;
	struct node_counters counts;
};

/* Opens the log, and starts Raft and the threads that need the node's id. Call it on the loop
 * thread, or before that thread runs. */
int store_start_replica(struct store *s, struct error *why);
/* Fills s->opening. Call it before starting the threads that receive from other nodes. */
void store_note_opening(struct store *s);

int loop_start(struct store *s);
void loop_stop(struct store *s);
/* Frees the fetched entries that the loop has not taken. The log writer must have stopped. */
void loop_drop_fetched(struct store *s);
/* The callbacks for the log writer and the applier. */
struct wal_writer_events loop_wal_events(struct store *s);
struct applier_events loop_applier_events(struct store *s);

/* Creates the replica, and connects its callbacks. */
void loop_make_replica(struct store *s);

/* --- cluster_io.c: membership, and the start of the replica --- */

/* Creates the membership state machine, and the first status for other threads. */
void loop_cluster_open(struct store *s);
/* Reads the configuration with which Raft starts. The result points into `bytes`. */
int loop_cluster_members(struct store *s, struct writer *bytes, struct raft_members *out);
/* Runs the membership protocol, starts the replica when possible, and publishes the status. The
 * loop calls it in each turn. */
void loop_cluster_tick(struct store *s, int64_t now_ns);
void loop_cluster_close(struct store *s);

/* Decides at startup whether this node has to catch up with the cluster, and whether it `joins`: it
 * has lost its data, or was added to an existing cluster and has an empty log. */
void loop_begin_catch_up(struct store *s);

/* --- old_data_io.c: damaged or outdated data that waits for its replacement --- */

/* Gives up the member id, because the log and the store are damaged, set aside or lost. */
int loop_old_data_open(struct store *s, struct error *why);
/* Disposes of the old data. Call it before DATA/node gets the identity `admitted`. */
int loop_old_data_admitted(struct store *s, const struct identity *admitted);
/* Looks for old data that an earlier run has left. Call it when the replica starts. */
void loop_old_data_start(struct store *s);
/* Deletes replaceable data when that is due, and yields DATA to a recovery that the cluster needs.
 * The loop calls it in each turn. */
void loop_old_data_run(struct store *s, int64_t now_ns);
/* The membership's callback find_change. */
int loop_find_change(void *ctx, int64_t time_ns);

/* --- status_io.c --- */

/* Sends this node's status report to the other members, if one is due. */
void loop_send_report(struct store *s, int64_t now_ns);

/* --- rollback_guard_io.c: nodes that were rolled back or cloned --- */

/* Starts the check that detects a rolled-back or cloned machine. Raft must be open. */
void loop_guard_open(struct store *s);
/* Runs the handshake that detects a rolled-back or cloned machine, and acts on its verdict. The
 * loop calls it after it has read its frames. */
void loop_guard_run(struct store *s, int64_t now_ns);
/* Filters the transport's frames by the sender's run (`epoch`). A refused node accepts none. */
bool loop_guard_accepts(void *ctx, uint64_t from, uint64_t epoch);
/* Filters Raft's messages: drops traffic with a member whose current run has not passed the check
 * for rollbacks and clones. Also records what a received message proves about its sender. */
bool loop_guard_passes(void *ctx, const struct raft_message *m);
/* Stops this node because it was rolled back or cloned. `witness` names the source of the verdict.
 * Any thread may call it. */
void loop_guard_refuse(struct store *s, enum rollback_guard_verdict verdict, const char *witness);
/* Writes a health message and returns true if this node was rolled back or cloned. Any thread may
 * call it. */
bool loop_guard_health(struct store *s, char *out, size_t size);
/* Moves the data aside if the node was rolled back. The log and the store must be closed, and the
 * data directory still locked. */
void loop_guard_close(struct store *s);

/* --- mirror_io.c --- */

/* Opens the node as a mirror, and starts its threads. A mirror runs no Raft, and has no log. */
int mirror_io_open(struct store *s, struct error *why);
/* These functions supply a mirror's part of store_status, store_status_text and store_progress. */
void mirror_io_status(struct store *s, struct store_status *out);
void mirror_io_progress(struct store *s, struct store_progress *out);

/* --- snapshot_io.c --- */

void loop_take_snapshots(struct store *s);
/* Deletes the log entries that are no longer needed. *trimmed is the last point requested. */
void loop_trim_log(struct store *s, const struct raft_status *status, uint64_t *trimmed);
/* These three functions are the replica's callbacks for snapshots. */
void loop_reset_log(void *ctx, uint64_t index, uint64_t term);
void loop_installed(void *ctx);
void loop_want_snapshot(void *ctx, uint64_t to);
/* Replaces the store's directory with a received snapshot, on the log writer's thread. */
int loop_switch_stores(void *ctx, uint64_t index, uint64_t term);

#endif
