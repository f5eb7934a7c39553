/* loop.c: the thread that owns Raft and the network, and runs all periodic jobs. One iteration is a
 * "turn". The "replica" drives Raft, and exists only once the node has a member id.
 * Any fatal fault sets health.disk_error, which takes the node out of service. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "store/replica/history_io.h"
#include "store/replica/internal.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#define FRAMES_AT_ONCE 256
#define HOUSEKEEPING_NS NS_PER_S
/* The disks are measured this often, because a nearly full store must be noticed quickly. */
#define DISK_CHECK_NS 100000000
#define FETCH_BYTES_MAX (440u << 10)
#define SLEEP_MS_MAX 1000
/* A full member stops waiting for its disk once apply has stood still for this long. */
#define FULL_WAIT_NS NS_PER_S
/* Without a quorum, writes fail in batches at this interval. */
#define FAIL_WRITES_NS 20000000
/* A node that runs too old a version is logged at most this often. */
#define TOO_OLD_NS (60 * NS_PER_S)

/* --- the log writer's thread calls these --- */

static void on_log_stored(void *ctx, uint64_t save_id)
{
	struct store *s = ctx;
	ASSERT(save_id > atomic_load(&s->loop.stored));
	atomic_store(&s->loop.stored, save_id);
	waker_wake(&s->waker);
}

static void on_log_failed(void *ctx, int error)
{
	struct store *s = ctx;
	atomic_store(&s->health.disk_error, error);
	log_error("the log cannot be written: %s; this node has stopped participating",
		  strerror(-error));
	waker_wake(&s->waker);
}

/* Copies entries that were read from disk for the member `to`, and queues them for the loop. */
static void on_fetched(void *ctx, uint64_t to, const struct raft_entry *entries, uint32_t count)
{
	struct store *s = ctx;
	size_t bytes = 0;
	for (uint32_t i = 0; i < count; i++)
		bytes += entries[i].size;
	struct fetched *f = xmalloc(sizeof(*f) + count * sizeof(*entries) + bytes);
	*f = (struct fetched){.to = to, .count = count, .entries = (struct raft_entry *)(f + 1)};
	uint8_t *data = (uint8_t *)(f->entries + count);
	for (uint32_t i = 0; i < count; i++) {
		f->entries[i] = entries[i];
		f->entries[i].data = memcpy(data, entries[i].data, entries[i].size);
		data += entries[i].size;
	}
	pthread_mutex_lock(&s->loop.fetched_mutex);
	f->next = s->loop.fetched;
	s->loop.fetched = f;
	pthread_mutex_unlock(&s->loop.fetched_mutex);
	waker_wake(&s->waker);
}

struct wal_writer_events loop_wal_events(struct store *s)
{
	return (struct wal_writer_events){.ctx = s,
					  .stored = on_log_stored,
					  .fetched = on_fetched,
					  .failed = on_log_failed,
					  .resetting = loop_switch_stores};
}

/* --- the applier's thread calls these --- */

/* Takes the node out of service after apply has failed. Only the first failure is logged. */
static void on_apply_stopped(void *ctx, int error)
{
	struct store *s = ctx;
	int none = 0;
	bool first = atomic_compare_exchange_strong(&s->health.disk_error, &none, error);
	if (first && error == -EPROTONOSUPPORT)
		log_error(STORE_LOG_TOO_OLD);
	else if (first)
		log_error("the store cannot be read: %s; this node has stopped participating",
			  strerror(-error));
	waker_wake(&s->waker);
}

static void on_rollback_detected(void *ctx, enum rollback_guard_verdict verdict)
{
	loop_guard_refuse(ctx, verdict, "the log of the cluster");
}

static void on_applied(void *ctx)
{
	struct store *s = ctx;
	watch_hub_applied(s->watch);
	locks_applied(s->locks);
}

/* The reads have passed their barrier. They complete now, unless a held save concerns them. */
static void on_reads_ready(void *ctx, struct store_op *reads)
{
	struct store *s = ctx;
	hold_sync_reads(s->hold_sync, reads);
	if (inflight_has_lease_ops(s->pending))
		waker_wake(&s->waker);
}

static void on_write_blocked(void *ctx, uint64_t sequence, uint64_t own_hold)
{
	struct store *s = ctx;
	hold_sync_write(s->hold_sync, sequence, own_hold);
}

static void on_snapshot_installed(void *ctx)
{
	struct store *s = ctx;
	log_info("installed a snapshot: revision %llu, entry %llu",
		 (unsigned long long)mvcc_revision(s->mvcc),
		 (unsigned long long)mvcc_applied(s->mvcc));
	atomic_store(&s->health.damaged, false);
	snapshots_settled(s->snapshots, NULL);
}

struct applier_events loop_applier_events(struct store *s)
{
	return (struct applier_events){.ctx = s,
				       .stopped = on_apply_stopped,
				       .went_back = on_rollback_detected,
				       .applied = on_applied,
				       .replaced = on_snapshot_installed,
				       .reads = on_reads_ready,
				       .blocked = on_write_blocked,
				       .durations = &s->counts.applies};
}

/* --- the replica's callbacks --- */

static void replica_cb_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	struct store *s = ctx;
	if (s->net)
		peer_net_send(s->net, to, kind, payload);
}

static void replica_cb_save(void *ctx, uint64_t save, const struct raft_hard_state *hard,
			    const struct raft_entry *entries, uint32_t count)
{
	struct store *s = ctx;
	wal_writer_save(s->writer, save, hard, entries, count);
}

static void replica_cb_fetch(void *ctx, uint64_t to, uint64_t lo, uint64_t hi)
{
	struct store *s = ctx;
	wal_writer_fetch(s->writer, to, lo, hi, FETCH_BYTES_MAX);
}

/* Queues committed entries for apply. Also counts other nodes' writes, because a read lease slows
 * them down, and is not requested while they are frequent. */
static void replica_cb_apply(void *ctx, const struct raft_entry *entries, uint32_t count)
{
	struct store *s = ctx;
	for (uint32_t i = 0; s->config.leased && i < count; i++) {
		const struct span command = {entries[i].data, entries[i].size};
		struct command_id id;
		if (entries[i].type == RAFT_ENTRY_COMMAND && command_peek_id(command, &id) == 0 &&
		    id.origin != s->identity.id)
			read_lease_note_remote_write(&s->read_lease, clock_mono_ns());
	}
	mvcc_note_logged(s->mvcc, raft_logged(s->raft));
	applier_add(s->applier, entries, count);
}

static void publish_counts(struct store *s)
{
	const struct raft_counters now = raft_counters(s->raft);
	atomic_store_explicit(&s->counts.read_rounds, now.read_rounds, memory_order_relaxed);
	atomic_store_explicit(&s->counts.read_index_requests, now.read_index_requests,
			      memory_order_relaxed);
}

static void replica_cb_reads_confirmed(void *ctx)
{
	struct store *s = ctx;
	/* Publish Raft's counters before the reads complete. A caller whose read has finished then
	 * finds its read index round in the metrics. */
	publish_counts(s);
	applier_wake(s->applier);
}

static void replica_cb_lease(void *ctx, struct raft_lease lease)
{
	struct store *s = ctx;
	read_lease_publish(&s->read_lease, lease);
}

static bool replica_cb_is_backlogged(void *ctx)
{
	struct store *s = ctx;
	return applier_is_full(s->applier) || disk_monitor_log_must_wait(&s->monitors.disks);
}

static bool replica_cb_is_readable(void *ctx)
{
	return store_readable(ctx) == 0;
}

static bool replica_cb_stamp_time(void *ctx, struct span command)
{
	struct store *s = ctx;
	return clock_monitor_stamp(&s->monitors.clocks, command);
}

static void replica_cb_members(void *ctx, const struct raft_members *in_force)
{
	struct store *s = ctx;
	membership_changed(s->membership, in_force);
}

static void replica_cb_members_committed(void *ctx, const struct raft_members *committed)
{
	struct store *s = ctx;
	membership_committed(s->membership, committed);
}

/* --- the loop --- */

/* Passes a frame to Raft, after updating Raft's time, because the process may have been paused.
 * With a stale time, a promise not to vote during a read lease would end too early. */
static void handle_replica_frame(struct store *s, const struct peer_frame *frame)
{
	replica_tick(s->replica, clock_mono_ns());
	replica_frame(s->replica, frame->from, frame->kind, frame->payload);
	disk_monitor_note_received(&s->monitors.disks, frame->payload.size);
}

/* Logs which machine to upgrade, at most once per minute. It drops this node's frames, so only this
 * node can tell the operator why it gets no answer. */
static void log_too_old(struct store *s, const struct peer_frame *frame, enum sender_version sender)
{
	const struct member *one = members_find(membership_now(s->membership), frame->from);
	struct join_request asked;

	if (clock_mono_ns() < s->loop.log_too_old_ns)
		return;
	if (frame->kind == PEER_JOIN && join_request_decode(frame->payload, &asked) == 0)
		log_warn("%s cannot join, because it runs tallyfs %s or older and this cluster "
			 "uses a newer format: upgrade it to " TALLYFS_VERSION,
			 asked.who.name, sender == SENDER_PREVIOUS ? "0.9.0" : "0.8.0");
	else if (one && sender == SENDER_UNSUPPORTED)
		log_warn("%s runs tallyfs 0.8.0 or older, which cannot work with this version: "
			 "upgrade it to " TALLYFS_VERSION,
			 one->who.name);
	else
		return;
	s->loop.log_too_old_ns = clock_mono_ns() + TOO_OLD_NS;
}

/* Returns true for a frame that must be dropped because of its sender's version. */
static bool refuse_too_old(struct store *s, const struct peer_frame *frame)
{
	const enum sender_version sender = cluster_version_of_sender(&s->monitors.version, frame);

	if (sender != SENDER_COMPATIBLE)
		log_too_old(s, frame, sender);
	return sender != SENDER_COMPATIBLE;
}

/* Handles a frame of the handshake that detects rolled-back or cloned machines (rollback_guard.h).
 * The verdict is updated immediately, because it decides whether the next frame is accepted. */
static bool handle_hello(struct store *s, const struct peer_frame *frame)
{
	if (frame->kind != PEER_JOIN || !s->guard ||
	    !rollback_guard_receive(s->guard, frame->payload, clock_mono_ns()))
		return false;
	if (cluster_version_is_hello_of_0_8_0(&s->monitors.version, frame, clock_mono_ns()))
		log_too_old(s, frame, SENDER_UNSUPPORTED);
	loop_guard_run(s, clock_mono_ns());
	return true;
}

/* Receives a bounded number of frames, and passes each to the module that handles its kind. */
static void handle_frames(struct store *s)
{
	struct peer_frame frame;
	for (int i = 0; s->net && i < FRAMES_AT_ONCE && peer_net_receive(s->net, &frame) == 1;
	     i++) {
		if (refuse_too_old(s, &frame) || handle_hello(s, &frame)) {
			peer_frame_done(&frame);
			continue;
		}
		if (frame.known && s->replica && store_format(s) < MVCC_FORMAT_LATEST)
			cluster_version_receive(&s->monitors.version, &frame, clock_mono_ns());
		if (!s->replica || (frame.kind != PEER_JOIN && frame.kind != PEER_MEMBERS))
			quorum_check_record(&s->monitors.liveness.reach, frame.from);
		if (frame.kind == PEER_JOIN || frame.kind == PEER_MEMBERS)
			membership_frame(s->membership, &frame);
		else if (frame.kind == PEER_SNAPSHOT && s->snapshots)
			snapshots_frame(s->snapshots, frame.from, frame.payload);
		else if (frame.kind == PEER_HOLD)
			hold_sync_frame(s->hold_sync, frame.from, frame.payload);
		else if (frame.kind == PEER_LEASE && s->replica)
			lease_renewal_frame(&s->loop.renewal, frame.from, frame.payload);
		else if (frame.kind == PEER_FLEET)
			ext_node_frame(s->loop.ext, frame.from, frame.payload);
		else if (!monitors_receive(&s->monitors, &frame) && s->replica)
			handle_replica_frame(s, &frame);
		if (frame.known)
			liveness_record(&s->monitors.liveness.heard, frame.from, clock_mono_ns());
		peer_frame_done(&frame);
	}
}

/* Gives Raft the entries that the log writer has read from disk for lagging followers. */
static void take_fetched(struct store *s)
{
	pthread_mutex_lock(&s->loop.fetched_mutex);
	struct fetched *list = s->loop.fetched;
	s->loop.fetched = NULL;
	pthread_mutex_unlock(&s->loop.fetched_mutex);
	while (list) {
		struct fetched *f = list;
		list = f->next;
		replica_fetched(s->replica, f->to, f->entries, f->count);
		free(f);
	}
}

/* Copies Raft's status for other threads, and announces a change of role, leader or term. */
static void publish_status(struct store *s, const struct raft_status *now)
{
	atomic_store(&s->loop.log_last, now->log_last);
	pthread_mutex_lock(&s->status.mutex);
	bool changed = now->role != s->status.raft.role || now->leader != s->status.raft.leader ||
		       now->term != s->status.raft.term;
	s->status.raft = *now;
	if (changed)
		pthread_cond_broadcast(&s->status.changed);
	pthread_mutex_unlock(&s->status.mutex);
	if (changed) {
		assertion_note_term(now->term);
		const struct member *leader =
			members_find(membership_now(s->membership), now->leader);
		log_info("%s in term %llu, leader %s, commit %llu", raft_role_name(now->role),
			 (unsigned long long)now->term, leader ? leader->who.name : "none",
			 (unsigned long long)now->commit);
	}
}

static void publish_freshness(struct store *s, const struct raft_status *raft, int64_t now_ns)
{
	struct freshness *f = replica_freshness(s->replica);

	freshness_update(f, raft, mvcc_applied(s->mvcc), now_ns);
	atomic_store(&s->status.contact_ns, f->contact_ns);
	atomic_store(&s->status.current_ns, f->current_ns);
}

/* Takes this node out of service if its data differs from that of a majority. */
static void check_hashes(struct store *s)
{
	uint64_t index = hash_monitor_tick(&s->monitors.hashes);
	if (index == 0)
		return;
	int none = 0;
	atomic_compare_exchange_strong(&s->health.disk_error, &none, -EIO);
	watch_hub_wake(s->watch);
	log_error("diverged at index %llu: this node's data differs from what a majority of the "
		  "members has applied up to that index; it has stopped participating",
		  (unsigned long long)index);
}

/* Checks the store for write errors, trims the log, expires downloads and compares hashes. */
static void run_each_second(struct store *s, const struct raft_status *status, uint64_t *trimmed)
{
	struct mvcc_stats stats;
	mvcc_stats(s->mvcc, &stats);
	if (stats.error < 0 && atomic_exchange(&s->health.disk_error, stats.error) == 0)
		log_error("the store cannot be written: %s; this node has stopped participating",
			  strerror(-stats.error));
	loop_trim_log(s, status, trimmed);
	export_expire(s->dumps, clock_mono_ns());
	if (atomic_load(&s->health.disk_error) != 0)
		return;
	check_hashes(s);
}

/* Trims a long log early, because fast writers can fill a small disk within a second. Only entries
 * that are durable in the store can be trimmed, so this also requests a flush. */
static void shorten_log(struct store *s, const struct raft_status *status, uint64_t *trimmed)
{
	if (!atomic_load(&s->monitors.disks.log_is_long))
		return;
	loop_trim_log(s, status, trimmed);
	if (mvcc_durable(s->mvcc) < mvcc_applied(s->mvcc))
		mvcc_flush_soon(s->mvcc);
}

static bool wants_read_lease(struct store *s)
{
	return s->config.leased && s->replica && atomic_load(&s->health.disk_error) == 0 &&
	       !atomic_load(&s->loop.closing);
}

/* Returns the earlier time. A `timer_ns` of 0 is a timer that does not run. */
static int64_t earlier_timer(int64_t due_ns, int64_t timer_ns)
{
	return timer_ns != 0 && timer_ns < due_ns ? timer_ns : due_ns;
}

/* Polls briefly for a wake-up, or for a frame on `net`. Returns true if one has arrived. */
static bool poll_for_work(struct store *s, struct pollfd *net)
{
	bool has_frame = false;

	atomic_store(&s->waker.polled, true);
	for (bool again = true; again && !atomic_load(&s->waker.woken);) {
		has_frame = poll(net, 1, 0) > 0;
		again = !has_frame && busy_poll_again(&s->loop.polling);
	}
	atomic_store(&s->waker.polled, false);
	return atomic_exchange(&s->waker.woken, false) || has_frame;
}

/* Sleeps until a frame or a wake-up arrives, or until `due_ns` or any module's earlier deadline. */
static void wait_for_work(struct store *s, int64_t due_ns)
{
	struct pollfd fds[2] = {{.fd = s->waker.fd, .events = POLLIN},
				{.fd = s->net ? peer_net_fd(s->net) : -1, .events = POLLIN}};
	due_ns = MIN(due_ns, membership_deadline_ns(s->membership));
	if (s->replica) {
		due_ns = MIN(due_ns, replica_deadline_ns(s->replica));
		due_ns = MIN(due_ns, lease_expiry_deadline_ns(&s->expiry));
		due_ns = MIN(due_ns, hold_sync_deadline_ns(s->hold_sync));
		due_ns = earlier_timer(due_ns, inflight_deferred_ns(s->pending));
	}
	if (s->replica && s->net)
		due_ns = MIN(due_ns, s->monitors.contacts.due_ns);
	if (s->guard && atomic_load(&s->health.boot_verdict) == GUARD_OK)
		due_ns = MIN(due_ns, rollback_guard_deadline_ns(s->guard));
	if (wants_read_lease(s))
		due_ns = earlier_timer(due_ns, s->read_lease.due_ns);
	due_ns = earlier_timer(due_ns, s->loop.gather.due_ns);
	due_ns = earlier_timer(due_ns, s->loop.renewal.due_ns);
	int64_t left_ns = due_ns - clock_mono_ns();
	int64_t left_ms = left_ns <= 0 ? 0 : left_ns / NS_PER_MS + 1;

	if (!busy_poll_begin(&s->loop.polling, BUSY_POLL_NS_MAX) || left_ms == 0 ||
	    !poll_for_work(s, &fds[1]))
		poll(fds, 2, left_ms > SLEEP_MS_MAX ? SLEEP_MS_MAX : (int)left_ms);
	if (fds[0].revents & POLLIN)
		waker_reset(&s->waker);
	busy_poll_end(&s->loop.polling);
}

/* The state that the loop carries from one turn to the next. */
struct turns {
	struct raft_status status;
	uint64_t stored;  /* The last durable log write that Raft knows of. */
	uint64_t trimmed; /* The log index up to which trimming was last requested. */
	/* clock_boot_ns at the start of this turn, read before Raft is given the time. */
	int64_t began_boot_ns;
	int64_t housekeeping_ns;     /* When run_each_second last ran. */
	int64_t disk_check_ns;       /* When the disk was last measured. */
	uint64_t disk_check_version; /* The version of the member table at that check. */
	/* While no majority is reachable, the next batch of writes fails at this time. */
	int64_t fail_writes_ns;
	uint64_t applied;      /* The applied index at the last disk measurement. */
	int64_t followed_ns;   /* The last time at which no full disk held apply up. */
	int64_t transfer_ns;   /* A full leader tries to hand over no sooner than this. */
	bool full_and_behind;  /* A full disk keeps this node from following the leader. */
	int64_t committed_ns;  /* The last time at which no full member held commits up. */
	bool majority_is_full; /* Nothing commits, because the majority needs a full member. */
	bool failed;           /* The replica has been stopped after a fatal fault. */
	bool handed_over;      /* The transfer of leadership at shutdown has been requested. */
};

/* Tells Raft what other threads have reported: log reads and syncs, a failed disk, a shutdown. */
static void take_events(struct store *s, struct turns *t)
{
	uint64_t now_stored = atomic_load(&s->loop.stored);
	take_fetched(s);
	if (now_stored > t->stored) {
		t->stored = now_stored;
		replica_stored(s->replica, now_stored);
		mvcc_note_logged(s->mvcc, raft_logged(s->raft));
	}
	if (!t->failed && atomic_load(&s->health.disk_error) != 0) {
		replica_fail(s->replica);
		t->failed = true;
	}
	if (!t->handed_over && atomic_load(&s->loop.closing)) {
		raft_transfer(s->raft, membership_successor(s->membership));
		t->handed_over = true;
	}
}

/* Returns the configuration of which this node must hear a majority. An only voter that still waits
 * for its partner's hello needs that partner as if it voted. */
static struct raft_members needed_members(struct store *s)
{
	struct raft_members needed = *raft_members_now(s->raft);
	const struct member *awaited = membership_awaited(s->membership);
	if (awaited)
		needed.voters[needed.voters_count++] = awaited->id;
	return needed;
}

static bool majority_is_lost(struct store *s)
{
	const struct raft_members needed = needed_members(s);
	return quorum_check_lost(&s->monitors.liveness.reach, &needed, s->identity.id,
				 s->config.election_ms);
}

/* Returns whether this node has heard from no majority for the duration of timeout=. Until Raft has
 * started, the majority is that of the members in cluster=. While Raft knows no voters, any one
 * other node counts as a majority. */
static bool majority_timed_out(struct store *s)
{
	static const struct raft_members unknown;
	if (!s->replica)
		return quorum_check_timed_out(&s->monitors.liveness.reach, &unknown, 0,
					      s->identity.first_count / 2, s->config.timeout_ns);
	const struct raft_members needed = needed_members(s);
	return quorum_check_timed_out(&s->monitors.liveness.reach, &needed, s->identity.id, 1,
				      s->config.timeout_ns);
}

/* Expires the operations in flight, which the next turn then fails. Writes fail in batches, because
 * callers that retry immediately would keep the loop busy. */
static void time_out_operations(struct store *s, struct turns *t)
{
	bool writes = s->monitors.liveness.reach.now_ns >= t->fail_writes_ns;
	if (!inflight_time_out(s->pending, writes ? TIME_OUT_READS_AND_WRITES : TIME_OUT_READS))
		return;
	if (writes)
		t->fail_writes_ns = s->monitors.liveness.reach.now_ns + FAIL_WRITES_NS;
	waker_wake(&s->waker);
}

/* Returns whether this node's disk keeps it from following the cluster, while its copy is valid. */
static bool disk_blocks_following(struct store *s)
{
	return (atomic_load(&s->health.disk_error) != 0 || atomic_load(&s->health.disk_stalls)) &&
	       store_readable(s) == 0;
}

/* Serves stale reads or fails operations if the quorum is lost, or a full or failed disk cuts this
 * node off. A missing leader is not enough, because an election may soon produce one. With
 * degraded=serial, reads prefer stale data to failing. */
static void handle_lost_quorum(struct store *s, struct turns *t)
{
	bool leaderless = t->status.leader == 0;
	s->monitors.liveness.timed_out = leaderless && majority_timed_out(s);
	bool lost = t->full_and_behind || s->monitors.liveness.timed_out ||
		    (leaderless && majority_is_lost(s));

	/* A follower with a hung disk stays up to date from memory, until the leader pauses. */
	bool hung_and_behind =
		atomic_load(&s->health.disk_stalls) && stall_monitor_is_behind(&s->monitors.stall);

	atomic_store(&s->monitors.liveness.cannot_follow, lost || t->failed || hung_and_behind);
	lost |= s->config.degraded_serial && (disk_blocks_following(s) || t->majority_is_full);
	atomic_store(&s->monitors.liveness.cut_off, lost);
	if (lost)
		inflight_finish(inflight_take_stale_reads(s->pending));
	/* Fail reads too: writing a file begins with a lookup, which would wait until timeout=. */
	if (t->full_and_behind)
		inflight_finish(inflight_take_fresh_reads(s->pending, -ENOSPC));
	if (s->monitors.liveness.timed_out)
		time_out_operations(s, t);
}

/* The turn of a node that has no member id yet: it can only time operations out. */
static void wait_for_identity(struct store *s, struct turns *t, int64_t now_ns)
{
	inflight_finish(inflight_take_overdue(s->pending, now_ns));
	s->monitors.liveness.timed_out = majority_timed_out(s);
	if (s->monitors.liveness.timed_out)
		time_out_operations(s, t);
}

/* Makes the replica wait with new operations while their group fills (group_commit.h). */
static void group_commit_operations(struct store *s, int64_t now_ns)
{
	size_t reads, writes;
	inflight_counts(s->pending, &reads, &writes);
	replica_defer(s->replica, group_commit_waits(&s->loop.gather, reads + writes, now_ns));
}

/* Flags and logs a disk that has finished no log write for STORE_STALL_S, and its recovery. */
static void check_disk_stall(struct store *s)
{
	bool stalls = replica_disk_wait_ns(s->replica) >= STORE_STALL_S * NS_PER_S;
	if (stalls == atomic_load(&s->health.disk_stalls))
		return;
	atomic_store(&s->health.disk_stalls, stalls);
	if (stalls)
		log_warn("the disk of %s has completed no write for %d s; check the device and its "
			 "free space",
			 s->config.data, STORE_STALL_S);
	else
		log_info("the disk of %s accepts writes again", s->config.data);
}

/* Reads Raft's status into t->status, and checks whether entries still commit. */
static void watch_commits(struct store *s, struct turns *t, int64_t now_ns)
{
	raft_status(s->raft, &t->status);
	const struct reporter *leader = report_monitor_find(&s->monitors.reports, t->status.leader);
	const struct stall_sample sample = {
		.has_leader = t->status.leader != 0 && !t->failed,
		.log_last = t->status.log_last,
		.commit = t->status.commit,
		.applied = mvcc_applied(s->mvcc),
		.disk_wait_ns = replica_disk_wait_ns(s->replica),
		.quorum_lags = stall_quorum_lags(&t->status),
		.leader_commit = leader ? leader->report.commit_index : 0,
		.leader_stalled = leader && leader->report.commits_stalled,
	};
	const bool was_stalled = store_is_stalled(s);

	stall_monitor_update(&s->monitors.stall, &sample, s->config.timeout_ns, now_ns);
	if (!was_stalled && store_is_stalled(s))
		log_warn("writes have stalled for timeout=, so this node refuses new changes; "
			 "see tallyctl status");
	else if (was_stalled && !store_is_stalled(s) && sample.has_leader)
		log_info("writes have resumed, so this node accepts changes again");
}

/* Asks another voter to lead, because this leader's disk is full. Writes wait during an attempt, so
 * the next one is at least two election timeouts later. */
static void transfer_on_full_disk(struct store *s, struct turns *t, int64_t now_ns)
{
	const uint64_t successor = membership_successor(s->membership);
	if (!successor || now_ns < t->transfer_ns || raft_transfer(s->raft, successor) < 0)
		return;
	t->transfer_ns = now_ns + 2 * NS_PER_MS * s->config.election_ms;
	log_warn("the disk of %s is full, so another member is asked to lead", s->config.data);
	waker_wake(&s->waker);
}

/* Detects whether a full disk has stalled this follower (full_and_behind), or all commits for two
 * election timeouts (majority_is_full). followed_ns and committed_ns are when each last was not
 * stalled. A leader with a full disk tries to transfer leadership. */
static void watch_full_disk(struct store *s, struct turns *t, int64_t now_ns)
{
	const struct disk_monitor *disks = &s->monitors.disks;
	uint64_t applied = mvcc_applied(s->mvcc);
	bool leads = t->status.role == RAFT_LEADER;
	bool waits = disks->full && (disks->log_stands || applied < t->status.commit);
	if (!waits || leads || applied != t->applied)
		t->followed_ns = now_ns;
	bool commits = t->status.leader != 0 && t->status.commit == t->status.log_last;
	if (commits || applied != t->applied || atomic_load(&disks->full_member) == 0)
		t->committed_ns = now_ns;
	t->majority_is_full =
		(now_ns - t->committed_ns) / NS_PER_MS >= 2 * (int64_t)s->config.election_ms;
	t->applied = applied;
	t->full_and_behind = now_ns - t->followed_ns >= FULL_WAIT_NS && store_complete(s);
	if (leads && disks->unfit_to_lead)
		transfer_on_full_disk(s, t, now_ns);
}

/* Measures the disk. When space is short, compacts soon. On a nearly full disk, log writes may
 * stall, so only durable entries are applied: a restart would forget the others. */
static void check_disk_space(struct store *s, struct turns *t, int64_t now_ns)
{
	struct mvcc_stats stats;
	if (!disk_monitor_tick(&s->monitors.disks, s->writer, snapshots_stuck(s->snapshots), &stats,
			       now_ns))
		return;
	watch_full_disk(s, t, now_ns);
	quota_limit_holds(&s->admission, &stats);
	const bool nearly_full = atomic_load(&s->monitors.disks.full_member) == s->identity.id;
	raft_apply_waits(s->raft, nearly_full ? RAFT_WAIT_FOR_LOCAL_SYNC : RAFT_WAIT_FOR_COMMIT);
	if (nearly_full || quota_needs_compaction(&s->admission, &stats))
		mvcc_compact_soon(s->mvcc);
}

/* Collects the facts about this node that decide whether it should lead (contacts.c). */
static struct contacts_self describe_self(struct store *s, int64_t now_ns)
{
	const struct monitors *m = &s->monitors;
	char key[MVCC_DAMAGED_BYTES];
	return (struct contacts_self){
		.chosen = membership_is_chosen_leader(s->membership),
		.unhealthy = m->disks.full || atomic_load(&m->clocks.error_ns) != 0 ||
			     atomic_load(&m->hashes.diverged) != 0 ||
			     atomic_load(&s->health.damaged) || mvcc_damaged(s->mvcc, key),
		.sends_bulk = peer_net_busy_since(s->net, now_ns - CONTACTS_NOTE_NS),
		.timer_delay_ms = m->timer_delay.median_ms,
		.disk_delay_ms = m->disk_delay.median_ms,
	};
}

/* Periodically tells the members how well this node is connected, and transfers leadership to a
 * better-placed one. A witness is a member without a mount. */
static void watch_contacts(struct store *s, const struct raft_status *status, int64_t now_ns)
{
	if (now_ns < s->monitors.contacts.due_ns)
		return;
	int64_t late_ns = now_ns - s->monitors.contacts.due_ns;
	s->monitors.contacts.due_ns = now_ns + CONTACTS_NOTE_NS;
	if (!s->net)
		return;
	delay_add(&s->monitors.timer_delay, late_ns);
	delay_add(&s->monitors.disk_delay, replica_disk_wait_ns(s->replica));
	s->monitors.contacts.witness = s->config.witness;
	s->monitors.contacts.self = describe_self(s, now_ns);
	contacts_set_members(&s->monitors.contacts, status);
	bool fit = store_complete(s) && !s->monitors.disks.unfit_to_lead &&
		   atomic_load(&s->health.disk_error) == 0 &&
		   !atomic_load(&s->health.disk_stalls) && !atomic_load(&s->loop.closing);
	contacts_send_notes(&s->monitors.contacts, &s->monitors.peers, fit, now_ns);
	const struct member *better =
		members_find(membership_now(s->membership),
			     contacts_better_leader(&s->monitors.contacts, status, now_ns));
	if (!better || raft_transfer(s->raft, better->id) < 0)
		return;
	if (contacts_reaches_more(&s->monitors.contacts, better->id, now_ns))
		log_warn(
			"%s reaches members that this node does not, so it is asked to lead; check "
			"the network of this node",
			better->who.name);
	else if (!s->config.witness)
		log_info("%s has lower latency to a majority, so it is asked to lead",
			 better->who.name);
	else
		log_info("this node has no mount, so %s is asked to lead", better->who.name);
	waker_wake(&s->waker);
}

/* Runs Raft once, and then each periodic job that is due. */
static void run_replica_turn(struct store *s, struct turns *t, int64_t now_ns)
{
	loop_guard_run(s, now_ns);
	take_events(s, t);
	loop_take_snapshots(s);
	clock_monitor_tick(&s->monitors.clocks, now_ns);
	catch_up_run(&s->catch_up, &t->status, now_ns);
	if (wants_read_lease(s))
		read_lease_renew(&s->read_lease, s->raft, now_ns, t->began_boot_ns);
	group_commit_operations(s, now_ns);
	if (now_ns >= inflight_deferred_ns(s->pending))
		inflight_hurry(s->pending); /* The delay for batching is over. */
	/* Callers that replica_run wakes must already see that a stall has begun or ended. The
	 * second call starts the timer for the entries that replica_run has appended. */
	watch_commits(s, t, now_ns);
	replica_run(s->replica);
	watch_commits(s, t, now_ns);
	if (s->net && peer_net_exited(s->net, t->status.leader))
		raft_leader_gone(s->raft);
	cluster_version_tick(&s->monitors.version, s->mvcc, store_complete(s), now_ns);
	snapshots_lead(s->snapshots, t->status.role == RAFT_LEADER);
	publish_status(s, &t->status);
	publish_counts(s);
	if (!t->failed)
		publish_freshness(s, &t->status, now_ns);
	handle_lost_quorum(s, t);
	lease_expiry_tick(&s->expiry, &t->status, now_ns);
	lease_renewal_run(&s->loop.renewal, now_ns);
	hold_sync_run(s->hold_sync, &t->status, now_ns);
	if (t->status.role == RAFT_LEADER && !t->failed)
		old_copies_tick(&s->loop.old_copies, s, now_ns);
	if (now_ns - t->housekeeping_ns >= HOUSEKEEPING_NS) {
		run_each_second(s, &t->status, &t->trimmed);
		t->housekeeping_ns = now_ns;
	}
	/* The free space is that of the voters, so it changes with them, as after `member down`. */
	const uint64_t version = membership_now(s->membership)->version;
	if ((now_ns - t->disk_check_ns >= DISK_CHECK_NS || version != t->disk_check_version) &&
	    !t->failed) {
		check_disk_space(s, t, now_ns);
		shorten_log(s, &t->status, &t->trimmed);
		history_watch_erasure(s, now_ns);
		if (t->status.role == RAFT_LEADER)
			compactor_tick(&s->compactor);
		else
			compactor_stop(&s->compactor);
		t->disk_check_ns = now_ns;
		t->disk_check_version = version;
	}
	throttle_run(&s->throttle, now_ns);
	check_disk_stall(s);
	watch_contacts(s, &t->status, now_ns);
	loop_send_report(s, now_ns);
}

/* The main loop of a member, which runs on the thread named "replica". Only this thread drives
 * Raft, the transport and the membership, so they need no locks. It leaves log writes and apply to
 * other threads, because blocking here would delay heartbeats. Each iteration takes its input
 * before it runs Raft's output, so that requests share messages and syncs. The loop also runs
 * before the node has a member id: `s->replica` is then NULL, and operations wait or time out. */
static void *loop_run(void *arg)
{
	struct store *s = arg;
	struct turns t = {.followed_ns = clock_mono_ns(), .committed_ns = clock_mono_ns()};

	while (!atomic_load(&s->loop.stopping)) {
		t.began_boot_ns = clock_boot_ns();
		int64_t now_ns = clock_mono_ns();
		if (s->replica)
			replica_tick(s->replica, now_ns);
		quorum_check_tick(&s->monitors.liveness.reach, now_ns);
		handle_frames(s);
		loop_cluster_tick(s, now_ns);
		if (s->replica)
			run_replica_turn(s, &t, now_ns);
		else
			wait_for_identity(s, &t, now_ns);
		wait_for_work(s, ext_node_run(s->loop.ext, now_ns));
	}
	return NULL;
}

void loop_make_replica(struct store *s)
{
	const struct replica_callbacks callbacks = {
		.ctx = s,
		.send = replica_cb_send,
		.save = replica_cb_save,
		.reset = loop_reset_log,
		.installed = loop_installed,
		.snapshot = loop_want_snapshot,
		.fetch = replica_cb_fetch,
		.apply = replica_cb_apply,
		.reads_confirmed = replica_cb_reads_confirmed,
		.lease = s->config.leased ? replica_cb_lease : NULL,
		.members = replica_cb_members,
		.members_committed = replica_cb_members_committed,
		.is_backlogged = replica_cb_is_backlogged,
		.is_readable = replica_cb_is_readable,
		.stamp_time = replica_cb_stamp_time,
		.passes = loop_guard_passes,
	};
	s->replica = replica_new(s->raft, s->pending, &callbacks);
	quorum_check_restart(&s->monitors.liveness.reach);
}

int loop_start(struct store *s)
{
	if (pthread_create(&s->loop.thread, NULL, loop_run, s) != 0)
		return -EAGAIN;
	pthread_setname_np(s->loop.thread, "replica");
	s->loop.runs = true;
	return 0;
}

void loop_stop(struct store *s)
{
	if (s->loop.runs) {
		atomic_store(&s->loop.stopping, true);
		waker_wake(&s->waker);
		pthread_join(s->loop.thread, NULL);
		s->loop.runs = false;
	}
	replica_free(s->replica);
	s->replica = NULL;
}

void loop_drop_fetched(struct store *s)
{
	while (s->loop.fetched) {
		struct fetched *f = s->loop.fetched;
		s->loop.fetched = f->next;
		free(f);
	}
}
