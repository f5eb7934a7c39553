/* internal.h: a running node: what its threads share. Private to store/.
 *
 *	callers --pending--> loop (replica, raft, peers) --saves--> log writer --stored--> loop
 *	                     loop --committed entries--> applier (apply, mvcc) --done--> callers */
#ifndef TALLY_STORE_SERVER_INTERNAL_H
#define TALLY_STORE_SERVER_INTERNAL_H

#include "raft/wal/wal.h"
#include "store/apply/apply.h"
#include "store/cluster/boots.h"
#include "store/cluster/identity.h"
#include "store/cluster/membership.h"
#include "store/monitor/clock_skew.h"
#include "store/monitor/contacts.h"
#include "store/monitor/disk_space.h"
#include "store/monitor/hash_check.h"
#include "store/monitor/liveness.h"
#include "store/monitor/quorum_check.h"
#include "store/monitor/report.h"
#include "store/server/group_commit.h"
#include "store/server/hold_sync.h"
#include "store/server/read_lease.h"
#include "store/server/replica.h"
#include "store/server/retention.h"
#include "store/snapshot/export.h"
#include "store/snapshot/thread.h"
#include "store/watch/watch.h"

#include <pthread.h>
#include <stdatomic.h>

/* --- applier.c: the thread that applies --- */

struct applier;

struct applier_events {
	void *ctx;
	/* On the apply thread: another store is in place (applier_replace). */
	void (*replaced)(void *ctx);
	/* On the apply thread, once: this node's disk failed, nothing is applied any more. */
	void (*stopped)(void *ctx, int error);
	/* On the apply thread: this boot can't explain a command of this node in the log. */
	void (*went_back)(void *ctx, enum boots_verdict verdict);
	/* On the apply thread, after a batch. */
	void (*applied)(void *ctx);
	/* On the apply thread, after `applied`: the callee finishes this list of reads. */
	void (*reads)(void *ctx, struct store_op *reads);
	/* On the apply thread: a command of this node was skipped (apply_outcome.blocked). */
	void (*blocked)(void *ctx, uint64_t sequence, uint64_t own_hold);
	struct histogram *durations; /* of each entry, but for what those who waited for it do */
};

/* `self` and `epoch` tell which commands are this node's own. Nothing here owns what it is
 * given. */
struct applier *applier_start(struct mvcc *m, struct apply *a, struct pending *p, uint64_t self,
			      uint64_t epoch, const struct applier_events *events);
/* Queues committed entries; copies them. One thread. */
void applier_add(struct applier *a, const struct raft_entry *entries, uint32_t count);
/* After what is queued, `with` becomes the store (mvcc_replace). */
void applier_replace(struct applier *a, struct mvcc *with);
/* Some reads were confirmed. */
void applier_wake(struct applier *a);
/* If `index` is applied and no entry waits, nothing is applied until applier_release. Else false.
 * Never waits; any thread, many at a time. */
bool applier_hold(struct applier *a, uint64_t index);
void applier_release(struct applier *a);
/* More than APPLIER_BYTES_MAX wait. Any thread. */
bool applier_is_full(struct applier *a);
/* Applies what is queued, ends the thread. */
void applier_stop(struct applier *a);

#define APPLIER_BYTES_MAX (64u << 20)

/* --- loop.c: the thread that owns raft and the network --- */

struct fetched {
	struct fetched *next;
	uint64_t to;
	uint32_t count;
	struct raft_entry *entries; /* data in the same allocation */
};

/* This node's standing, as other threads see it. */
struct standing {
	uint64_t id; /* its incarnation while it has none */
	uint64_t cluster_id;
	char name[STORE_NAME_MAX];
	struct members members;
	char health[STORE_HEALTH_BYTES]; /* empty: nothing to say */
	struct hearing heard;
	char silent[STORE_HEALTH_BYTES]; /* members that are not heard; "none" */
	/* the address of a member whose host name does not resolve; empty: none */
	char unresolved[128];
	int64_t forged_ns; /* when a frame came whose seal does not open; 0: never */
	/* when one came that was sealed, and this node has no secret, or the other way round */
	int64_t unsealed_ns;
	int64_t at_ns; /* when all this was so */
	bool begins;   /* struct store_progress */
};

/* The last report of another member. */
struct reporter {
	uint64_t id; /* 0: the place is free */
	int64_t at_ns;
	struct survey_report report;
};

/* The looks at the disks in one second. */
#define ROOM_LOOKS 10u

/* A disk counts as stalled after so many seconds without finishing a save. */
#define STORE_STALL_S 3

/* store_op.kind besides those of inflight.c */
#define OP_MEMBERS 3

/* As long as nobody else leads it may be the only whole copy. */
#define STORE_DAMAGED_ADVICE                                                                       \
	"keep DATA until another member leads, then stop this node, remove its DATA and start it " \
	"with cluster="

struct store {
	struct store_config config; /* its strings are in `strings` */
	char *strings[3];
	struct identity identity;
	char author_node[AUTHOR_NODE_BYTES]; /* its name, for any thread */
	uint64_t epoch;
	struct wal *wal;
	struct wal_writer *writer;
	struct mvcc *mvcc;
	struct watch_hub *watch;
	struct apply *apply;
	struct dumps *dumps;
	struct leases *leases;  /* changed by apply */
	struct locks *locks;    /* likewise */
	int64_t expiry_ns;      /* when leases are to be looked at again; the loop's */
	atomic_bool undo_waits; /* for room on the disks */
	int64_t undo_again_ns;  /* when such an undo is tried again */
	atomic_uint endings;    /* of leases, on their way */
	struct pending *pending;
	struct settle *settle;
	struct raft *raft;
	struct peer_net *net; /* NULL in a cluster of one */
	/* NULL until the node has its identity, like log, writer, raft and applier */
	struct replica *replica;
	struct applier *applier;
	struct membership *membership;
	struct snapshots *snapshots;
	/* a snapshot that raft has taken, and that is being made the store */
	struct mvcc *incoming;

	pthread_t loop;
	bool loop_runs;
	int wake_fd; /* eventfd */
	atomic_bool woken;
	atomic_bool closing;  /* hand leadership over */
	atomic_bool stopping; /* end the loop */
	bool ended;           /* the threads are gone */
	bool unreadable;      /* it does not start, because its log or its store is damaged */

	/* compactor.c; the loop's own, but for the atomics */
	struct store_op compact_op;
	atomic_bool compacting; /* it is on its way */
	struct retention retention;
	struct divergence divergence;
	atomic_uint_fast64_t diverged;      /* the entry at which that was found; 0: it was not */
	atomic_uint_fast64_t refused_bytes; /* by which a write was over the quota last time */

	/* timekeeping.c; the loop's own, but for the atomic */
	struct clocks clocks;
	int64_t clocks_due_ns;          /* the next look */
	bool clock_doubted;             /* at the last look this node's clock was wrong */
	_Atomic int64_t clock_error_ns; /* by which it is wrong; 0: it is not */

	/* upgrade.c; the loop's own, but for the atomic */
	struct upgrade_offer {
		uint32_t format;
		uint64_t from;
		int64_t at_ns;
	} offers[STORE_MEMBERS_MAX];
	int64_t offer_ns;        /* when this node sends its next one */
	_Atomic uint32_t format; /* store_format */

	/* boots_io.c; the loop's own, but for the atomics */
	struct boots *boots;        /* NULL without a network or an identity */
	atomic_int boot_verdict;    /* enum boots_verdict */
	atomic_bool boot_unchecked; /* struct store_progress */

	/* cluster_io.c; the loop's own */
	uint64_t frames_forged; /* counted so far */
	uint64_t frames_unsealed;

	/* room_watch.c; the loop's own, but for the atomics */
	struct room room;
	struct room_bytes room_told;
	int64_t room_told_ns;
	/* the size of the disk of `room_member`, which has the least room */
	atomic_uint_fast64_t disk_bytes;
	atomic_uint_fast64_t room_left;  /* on that disk */
	atomic_uint_fast64_t room_spare; /* likewise */
	atomic_uint_fast64_t room_member;
	atomic_uint_fast64_t room_live;        /* live data when that was known */
	atomic_uint_fast64_t room_capacity;    /* for live data and history together; 0: any */
	atomic_uint_fast64_t room_written_max; /* room_written_max for root */
	uint64_t room_capacities[ROOM_LOOKS];  /* what the disks took at the last looks; 0: any */
	uint32_t room_looks;
	uint32_t own_uid;                       /* of the user who runs the node */
	atomic_uint_fast64_t room_written_last; /* apply_written at the last look */
	_Atomic(struct throttled *) throttled;  /* throttle.c: the newest first */
	atomic_uint_fast64_t log_taken; /* by what has passed the throttle since the last look */
	atomic_bool log_is_long;        /* room_log_is_long */
	atomic_bool room_known;
	atomic_uint_fast64_t room_taken;     /* by what was admitted here since then */
	atomic_uint_fast64_t room_under_way; /* and between the last two looks */
	atomic_uint_fast64_t room_staged;    /* by writes that go on in pieces */
	atomic_uint_fast64_t own_disk_bytes;
	atomic_uint_fast64_t own_disk_free_bytes;

	/* reporting.c; the loop's own, but others read the first two under status_mutex */
	struct reporter reporters[STORE_MEMBERS_MAX];
	struct members reported_to;
	int64_t report_due_ns;
	/* 0 also while this node catches up; a change is reported at once */
	uint64_t reported_leader;

	/* from the endpoint */
	atomic_uint_fast64_t requests_refused;
	atomic_uint_fast64_t requests_replayed;

	/* from the log writer */
	atomic_uint_fast64_t stored;
	atomic_int disk_error;

	/* from the snapshots */
	atomic_bool damaged;
	int64_t gave_way_ns;  /* the last time; the loop's alone */
	struct hearing heard; /* likewise */
	pthread_mutex_t fetched_mutex;
	struct fetched *fetched;

	/* for store_figures */
	struct {
		atomic_uint_fast64_t barriers;
		atomic_uint_fast64_t leased_reads;
		atomic_uint_fast64_t commands;
		atomic_uint_fast64_t read_rounds;
		atomic_uint_fast64_t read_questions;
		struct histogram applies;
	} counts;

	/* for store_status */
	pthread_mutex_t status_mutex;
	pthread_cond_t status_changed;
	struct raft_status status;
	struct standing shown;
	struct clocks clocks_shown;
	atomic_bool alone;      /* it was its only voter when it was opened */
	atomic_bool takes_part; /* the log is open, and so is all that needs it */
	int64_t begin_again_ns; /* until then it does not try to take part; the loop's alone */

	/* for cluster_io.c: the log */
	int64_t health_ns; /* since when shown.health says what it says */
	bool health_told;

	/* catch_up.c */
	struct store_op complete_op;
	atomic_bool complete;
	atomic_bool completing; /* complete_op is on its way */
	bool joins;             /* struct store_progress */

	/* for the membership */
	pthread_mutex_t requests_mutex;
	struct store_op *requests;
	atomic_bool requests_dropped;

	struct read_lease read_lease;
	struct gather gather;

	/* Only the loop uses the next two fields (contacts_io.c). */
	struct contacts contacts;
	int64_t contacts_due_ns;
	atomic_bool disk_stalls; /* The log has waited for the disk for STORE_STALL_S. */

	struct reach reach; /* the loop's own */
	bool timed_out;     /* No majority was heard for timeout=. Only the loop uses this. */
	atomic_bool cut_off;
};

/* Opens the log, raft and the threads that need an identity; on the loop, or before it runs. */
int store_take_part(struct store *s, char *why, size_t why_size);

int loop_start(struct store *s);
void loop_stop(struct store *s);
/* What the log writer answered after that. Once the writer has stopped. */
void loop_drop_fetched(struct store *s);
/* Something waits for the loop. Any thread. */
void loop_wake(struct store *s);
/* The callbacks for the log writer and the applier. */
struct wal_writer_events loop_wal_events(struct store *s);
struct applier_events loop_applier_events(struct store *s);

/* The replica and its ports. */
void loop_make_replica(struct store *s);

/* --- cluster_io.c: the loop's side of membership.c --- */

void standing_open(struct store *s);
/* The configuration to open raft with; `bytes` is what it borrows from. */
int standing_members(struct store *s, struct writer *bytes, struct raft_members *out);
/* On the loop, after the inputs of the turn: whatever is due. */
void standing_tick(struct store *s, int64_t now_ns);
void standing_close(struct store *s);

/* --- compactor.c: what the loop looks after now and then --- */

/* On the leader: proposes a compaction if history is older than it need be, or too large. */
void housekeeping_history(struct store *s);
/* Tells the others this node's hashes, and compares what they told. */
void housekeeping_hashes(struct store *s);
/* A PEER_HASH frame. */
void housekeeping_heard(struct store *s, uint64_t from, struct span payload);

/* --- admission.c: what a command may take --- */

/* Sets c->budget by the command's type and user, and c->quota and c->room. */
void quota_stamp_budget(struct store *s, struct command *c);
/* -ENOSPC if a stamped command that is not `checked` seems to exceed its budget. */
int quota_admit_unchecked(struct store *s, const struct command *c);
/* May the user stage so many bytes, besides the large writes that are under way? */
bool quota_allows_stage(struct store *s, uint64_t bytes, uint32_t uid);
/* Would so many bytes overfill the store, while compaction is making room? */
bool quota_awaits_compaction(struct store *s, uint64_t bytes, uint32_t uid);
/* Is the store short of room that compaction is making, or is about to make? */
bool quota_needs_compaction(struct store *s, const struct mvcc_stats *stats);
/* The records that a stamped command stores again, as far as this node's index tells. */
uint64_t quota_estimate(struct store *s, const struct command *c);
/* Would a write as large as the last that was refused be refused now? */
bool quota_is_reached(struct store *s, const struct mvcc_stats *stats);
/* On the loop: if old versions that users keep open fill the store, one user loses them. */
void quota_limit_holds(struct store *s, const struct mvcc_stats *stats);

/* --- throttle.c: writes that wait for room --- */

struct staging;
/* What a write takes, in bytes. */
struct throttle_need {
	uint64_t content; /* in the log and in the store */
	uint64_t records; /* in the store alone */
	uint32_t uid;
	bool draft; /* a step of a draft: even the small last one needs the room of the log */
};
/* May the write go on now? If so, it is counted. Any thread. */
bool throttle_passes(struct store *s, const struct throttle_need *need);
/* The write waits until throttle_passes, but not for long. Any thread. */
void throttle_add(struct store *s, struct staging *staging, const struct throttle_need *need);
/* Calls stage_resume for each write whose wait is over; with INT64_MAX, for all. One thread. */
void throttle_run(struct store *s, int64_t now_ns);

/* --- timekeeping.c: what time it is --- */

/* Asks the others for it, and looks after this node's own clock. To be called by the loop, as often
 * as it likes. */
void timekeeping_run(struct store *s, int64_t now_ns);
/* A PEER_CLOCK frame. */
void timekeeping_heard(struct store *s, uint64_t from, struct span payload);
/* As clocks_agree. On the loop. */
bool timekeeping_agree(struct store *s, int64_t *least_ns, int64_t *most_ns);
/* A port of the replica. */
bool timekeeping_date(void *ctx, struct span command);
/* What is wrong with this node's clock, in one line; false: nothing. Any thread. */
bool timekeeping_health(struct store *s, char *out, size_t size);
/* A line of @status: by how many seconds each member's clock is ahead of the time that a majority
 * agrees on. Any thread. */
void timekeeping_text(struct store *s, struct writer *out);

/* --- room_watch.c: room on the disks of the members --- */

/* Ten times a second. */
void room_watch(struct store *s, int64_t now_ns);
/* A PEER_ROOM frame. */
void room_frame(struct store *s, uint64_t from, struct span payload, int64_t now_ns);
/* The quota for live data and history together; 0: none. The disks of the members cap it
 * (room_for_history). */
uint64_t room_history(const struct store *s, const struct mvcc_stats *stats, int64_t now_ns);
/* What live data and history take. Chunks of large writes go soon, and must not cost history. */
uint64_t room_used(const struct mvcc_stats *stats);
/* When apply_written reaches this, a disk has no more room for this user. Any thread. */
uint64_t room_written_max(const struct store *s, uint32_t uid);
/* -ENOSPC if a disk has no room for `bytes` of content from this user, whether or not the live data
 * grows by it. Any thread. */
int room_admit(struct store *s, uint64_t bytes, uint32_t uid);
/* The same for a write that goes on in pieces, and takes `bytes` from now on. *counted is what
 * others see of it; it begins with 0. */
int room_admit_rest(struct store *s, uint64_t bytes, uint64_t *counted, uint32_t uid);
/* Such a write has come to its end. */
void room_count_off(struct store *s, uint64_t counted);
/* Is a disk full, or would what was refused last be refused again for lack of room on it? Any
 * thread. */
bool room_is_short(const struct store *s);

/* --- reporting.c: what the members tell each other for store/monitor/report.h --- */

/* To be called by the loop, as often as it likes. */
void reporting_run(struct store *s, int64_t now_ns);
void reporting_heard(struct store *s, uint64_t from, struct span payload, int64_t now_ns);

/* --- upgrade.c: which commands all members can apply --- */

/* Once store and network are open; before the loop runs. */
void upgrade_begin(struct store *s);
/* Takes any frame of a member. */
void upgrade_frame(struct store *s, const struct peer_frame *frame, int64_t now_ns);
/* In each turn of the loop. */
void upgrade_run(struct store *s, const struct raft_status *status, int64_t now_ns);

/* --- catch_up.c --- */

/* Once the store is open; before the loop runs. */
void catch_up_begin(struct store *s);
/* To be called by the loop, as often as it likes. */
void catch_up_run(struct store *s, const struct raft_status *status, int64_t now_ns);
/* One line if this node lacks what others have. Any thread. */
bool catch_up_describe(struct store *s, const struct raft_status *raft, char *out, size_t size);

/* --- contacts_io.c --- */

/* The loop calls this in each turn, and by s->contacts_due_ns at the latest. */
void loop_watch_contacts(struct store *s, const struct raft_status *status, int64_t now_ns);

/* --- boots_io.c: nodes that went back to a snapshot, and clones --- */

/* Called once raft is open. */
void loop_boots_open(struct store *s);
/* Called in each turn of the loop, after the frames. */
void loop_boots_run(struct store *s, int64_t now_ns);
/* The callback `accepts` of the network, and the port `passes` of the replica. */
bool loop_boots_accepts(void *ctx, uint64_t from, uint64_t epoch, uint8_t upgrades);
bool loop_boots_passes(void *ctx, const struct raft_message *m);
/* This node takes no more part. `witness` names the source of the verdict. Any thread. */
void loop_boots_refuse(struct store *s, enum boots_verdict verdict, const char *witness);
/* Writes one line and returns true if this node was refused. Any thread. */
bool loop_boots_health(struct store *s, char *out, size_t size);
/* Sets the data aside if the node went back. Log and store are closed, and DATA is still locked. */
void loop_boots_close(struct store *s);

/* --- snapshot_io.c --- */

void loop_take_snapshots(struct store *s);
void loop_trim_log(struct store *s, const struct raft_status *status, uint64_t *trimmed);
/* Ports of the replica. */
void loop_reset_log(void *ctx, uint64_t index, uint64_t term);
void loop_installed(void *ctx);
void loop_want_snapshot(void *ctx, uint64_t to);
/* The log writer's thread calls it. */
int loop_switch_stores(void *ctx, uint64_t index, uint64_t term);

/* --- lease_expiry.c: leases that run out --- */

/* To be called by the loop, as often as it likes. */
void expiry_run(struct store *s, const struct raft_status *status, int64_t now_ns);
int64_t expiry_deadline_ns(struct store *s);

/* --- chunked_write.c: writes too large for one entry --- */

/* True if the command needs a stage or has to wait (throttle.c), and the write is under way. False
 * if the caller is to send it as one entry. `waits` is NULL if the write has passed the
 * throttle. */
bool stage_submit(struct store *s, const struct command *c, const struct throttle_need *waits,
		  struct store_op *op);
/* The wait of such a write is over. */
void stage_resume(struct staging *g);
/* Of the ranges and the value. */
size_t stage_content_bytes(const struct command *c);
/* Is it too large for one log entry? */
bool stage_takes(const struct command *c);
/* For pending_new. */
void stage_admitted(void *staging, uint64_t sequence);

#endif
