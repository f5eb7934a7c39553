/* replica.c: passes operations and frames to Raft, and performs Raft's output. A "save" is a
 * numbered write to the Raft log. Votes and acknowledgements wait until it is durable. */
#include "store/replica/replica.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "store/replica/forward.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* A forwarded write that is not applied within this time is checked for loss (struct probe). The
 * node then waits as long again before it resends the write. */
#define PROBE_NS 250000000
/* The search for overdue writes visits all writes in flight, so it runs only this often. */
#define PROBE_SEARCH_NS 10000000
/* While operations are in flight, their deadlines are checked at this interval. */
#define DEADLINE_CHECK_NS 50000000
/* Once the log has been idle this long, the commit index gets a write of its own. Otherwise a node
 * that restarts without a quorum would not know that its last entries were committed. */
#define SAVE_COMMIT_NS 750000000
/* The queue of unsent replies is bounded, because vote requests keep coming while a disk hangs. */
#define HELD_MAX 4096
#define FORWARD_BYTES_MAX (448u << 10)

/* An encoded vote or acknowledgement that waits for the log. */
struct held_message {
	struct held_message *next;
	uint64_t save; /* The id of the log write that must be durable first. */
	uint64_t to;
	struct writer bytes;
};

/* A probe is a read index request that follows forwarded writes over the same connection. When it
 * is answered, those writes have either reached the leader or been lost. */
struct probe {
	enum { PROBE_NONE, PROBE_ASKED, PROBE_ANSWERED, PROBE_COMMITTED } state;
	uint64_t read_id;
	uint64_t index; /* The read index with which the leader answered the probe. */
	/* This node's last log index when the leader answered the check for lost writes. Each
	 * forwarded write that reached the leader is at or below this index or `index`. */
	uint64_t last;
	/* When the probe was sent. It covers the writes that were forwarded before then. */
	int64_t sent_ns;
	/* Forwarded writes that reached the leader should have been applied on this node by this
	 * time. Those that are still pending then count as lost, and are resent. */
	int64_t due_ns;
};

struct replica {
	struct raft *raft;
	struct inflight *pending;
	struct replica_callbacks callbacks;
	struct writer message;      /* A scratch buffer for encoding messages. */
	struct writer forward;      /* The next frame for the leader is built here (forward.h). */
	struct raft_entry *entries; /* A scratch array for decoding entries. */
	/* The Raft messages that must wait until a write to the log is durable, ordered by the id
	 * of that write. */
	struct held_message *held;
	struct held_message *held_last;
	uint32_t held_count;
	/* The id of the last write to the Raft log that was requested (the callback `save`). */
	uint64_t saved;
	uint64_t stored; /* The id of the last write to the Raft log that is durable. */
	/* The id of the disk write that installs a received snapshot, or 0 if no snapshot is being
	 * installed. It is UINT64_MAX until that write has been requested (the callback `save`). */
	uint64_t installing;
	uint64_t read_id; /* The id of the last read index request for callers' reads. */
	uint64_t leader;  /* Writes were last sent to this leader, in the term `term`. */
	uint64_t term;
	int64_t probe_search_ns; /* The earliest time of the next search for overdue writes. */
	struct probe probe;
	struct forward_clock leader_clock;
	struct freshness freshness;
	/* When the disk last finished a write to the Raft log, or was given one while idle. */
	int64_t disk_ns;
	int64_t overdue_ns; /* The time at which deadlines were last checked. */
	int64_t now_ns;
	bool failed; /* The disk has failed, so the replica does nothing more. */
	bool quiet;  /* The node was removed from its cluster, and requests no votes. */
	bool defers; /* New operations wait until their group is complete (group_commit.h). */
};

struct replica *replica_new(struct raft *raft, struct inflight *pending,
			    const struct replica_callbacks *callbacks)
{
	struct replica *r = xcalloc(1, sizeof(*r));
	r->entries = xcalloc(RAFT_APPEND_ENTRIES_MAX, sizeof(*r->entries));
	r->raft = raft;
	r->pending = pending;
	r->callbacks = *callbacks;
	return r;
}

static bool replica_propose(void *ctx, struct span command)
{
	struct replica *r = ctx;
	return r->callbacks.stamp_time(r->callbacks.ctx, command) &&
	       raft_propose(r->raft, command.data, (uint32_t)command.size) == 0;
}

/* Proposes the commands that a follower has forwarded. If Raft refuses a command, the follower
 * resends it later. */
static void take_forwarded(struct replica *r, uint64_t from, struct span payload)
{
	struct raft_status status;
	raft_status(r->raft, &status);
	forward_each(payload, status.term, r->now_ns, replica_propose, r);
	raft_forwarded(r->raft, from);
}

static bool passes_filter(const struct replica *r, const struct raft_message *m)
{
	return !r->callbacks.passes || r->callbacks.passes(r->callbacks.ctx, m);
}

void replica_frame(struct replica *r, uint64_t from, uint8_t kind, struct span payload)
{
	struct raft_message m;

	if (r->failed)
		return;
	if (kind == PEER_PROPOSE) {
		/* The sender's clients wait, so do not batch messages to it. */
		raft_expedite(r->raft, from);
		if (!r->callbacks.is_backlogged(r->callbacks.ctx))
			take_forwarded(r, from, payload);
		return;
	}
	if (kind != PEER_RAFT || raft_message_decode(payload, r->entries, &m) < 0 ||
	    m.from != from || !passes_filter(r, &m))
		return;
	if (m.term >= r->term) {
		forward_clock_note(&r->leader_clock, &m, r->now_ns);
		freshness_receive(&r->freshness, &m, r->now_ns);
	}
	/* While apply or the disk is behind, drop new entries. The leader will resend them. */
	if (m.type == RAFT_APPEND && m.entries_count > 0 &&
	    r->callbacks.is_backlogged(r->callbacks.ctx))
		return;
	raft_step(r->raft, &m);
}

/* Returns true for an outgoing message that must be dropped. */
static bool is_unwanted(const struct replica *r, const struct raft_message *m)
{
	return (r->quiet && (m->type == RAFT_PREVOTE || m->type == RAFT_VOTE)) ||
	       !passes_filter(r, m);
}

/* Queues messages until the log write that they acknowledge is durable. Beyond HELD_MAX, messages
 * are dropped, which Raft tolerates. */
static void hold_messages(struct replica *r, uint64_t save, const struct raft_message *messages,
			  uint32_t count)
{
	for (uint32_t i = 0; i < count && r->held_count < HELD_MAX; i++) {
		if (is_unwanted(r, &messages[i]))
			continue;
		ASSERT(!r->held_last || r->held_last->save <= save);
		struct held_message *h = xcalloc(1, sizeof(*h));
		h->save = save;
		h->to = messages[i].to;
		raft_message_encode(&h->bytes, &messages[i]);
		if (r->held_last)
			r->held_last->next = h;
		else
			r->held = h;
		r->held_last = h;
		r->held_count++;
	}
}

/* Sends the queued messages whose log write is durable by now. After a failure, drops them. */
static void send_held(struct replica *r)
{
	while (r->held && r->held->save <= r->stored) {
		struct held_message *h = r->held;
		if (!r->failed)
			r->callbacks.send(r->callbacks.ctx, h->to, PEER_RAFT,
					  span_of_writer(&h->bytes));
		r->held = h->next;
		if (!r->held)
			r->held_last = NULL;
		r->held_count--;
		ASSERT((r->held == NULL) == (r->held_count == 0));
		writer_free(&h->bytes);
		free(h);
	}
}

static void publish_lease(struct replica *r)
{
	if (r->callbacks.lease)
		r->callbacks.lease(r->callbacks.ctx, raft_lease(r->raft));
}

void replica_stored(struct replica *r, uint64_t save)
{
	ASSERT(save >= r->stored);
	raft_stored(r->raft, save);
	publish_lease(r);
	r->stored = save;
	r->disk_ns = r->now_ns;
	if (r->installing != 0 && r->installing <= save) {
		r->installing = 0;
		r->callbacks.installed(r->callbacks.ctx);
	}
	send_held(r);
}

void replica_fetched(struct replica *r, uint64_t to, const struct raft_entry *entries,
		     uint32_t count)
{
	raft_fetched(r->raft, to, entries, count);
}

void replica_snapshot_over(struct replica *r, uint64_t to)
{
	raft_snapshot_over(r->raft, to);
}

/* Offers Raft a received snapshot. Returns -EBUSY while another one is being installed. */
int replica_install(struct replica *r, uint64_t index, uint64_t term,
		    const struct raft_members *members)
{
	if (r->failed || r->installing != 0)
		return -EBUSY;
	int rc = raft_install(r->raft, index, term, members);
	if (rc == 0) {
		r->installing = UINT64_MAX; /* handle_ready fills in the id of the save. */
		r->callbacks.members_committed(r->callbacks.ctx, members);
	}
	return rc;
}

void replica_trimmed(struct replica *r, uint64_t first)
{
	raft_trimmed(r->raft, first);
}

void replica_keep_quiet(struct replica *r, bool quiet)
{
	r->quiet = quiet;
}

void replica_defer(struct replica *r, bool defer)
{
	r->defers = defer;
}

void replica_fail(struct replica *r)
{
	raft_step_down(r->raft);
	r->failed = true;
}

/* Proposes a write of the leader itself. It enters the log now, so it cannot expire on the way. */
static bool propose_here(void *ctx, struct span command, int64_t expires_ns)
{
	(void)expires_ns;
	return replica_propose(ctx, command);
}

static void flush_forwarded(struct replica *r)
{
	if (r->forward.size > 0)
		r->callbacks.send(r->callbacks.ctx, r->leader, PEER_PROPOSE,
				  span_of_writer(&r->forward));
	writer_clear(&r->forward);
}

static bool forward_command(void *ctx, struct span command, int64_t expires_ns)
{
	struct replica *r = ctx;
	if (r->forward.size + command.size > FORWARD_BYTES_MAX)
		flush_forwarded(r);
	forward_add(&r->forward, &r->leader_clock, r->term, command, expires_ns);
	return true;
}

static bool has_overdue_write(struct replica *r)
{
	if (r->now_ns < r->probe_search_ns)
		return false;
	r->probe_search_ns = r->now_ns + PROBE_SEARCH_NS;
	return inflight_has_sent(r->pending, r->now_ns - PROBE_NS);
}

/* Resends forwarded writes that never reached the leader. If one is overdue, a read index request
 * (the probe) follows it over the same connection. Writes that are still pending PROBE_NS after the
 * answer's index is committed were lost. Each call advances by at most one state. */
static void find_lost_writes(struct replica *r, const struct raft_status *status)
{
	struct probe *p = &r->probe;
	/* A write can count as lost only once this index is committed. It is capped at the log's
	 * end, because a new leader may have truncated the log. */
	uint64_t needed = MAX(p->index, MIN(p->last, status->log_last));
	if (p->state == PROBE_NONE && has_overdue_write(r)) {
		*p = (struct probe){
			.state = PROBE_ASKED, .read_id = raft_read(r->raft), .sent_ns = r->now_ns};
	} else if (p->state == PROBE_ANSWERED && status->commit >= needed &&
		   status->stored >= needed) {
		p->state = PROBE_COMMITTED;
		p->due_ns = r->now_ns + PROBE_NS;
	} else if (p->state == PROBE_COMMITTED && r->now_ns >= p->due_ns) {
		inflight_resend(r->pending, p->sent_ns);
		p->state = PROBE_NONE;
	}
}

/* Records the leader's answer to the read index request that probes for lost writes. The leader
 * sends the entries for earlier writes before that answer. */
static void note_probe_answer(struct replica *r, const struct raft_ready *ready)
{
	struct raft_status status;
	if (r->probe.state != PROBE_ASKED || ready->read_id < r->probe.read_id)
		return;
	raft_status(r->raft, &status);
	r->probe.state = PROBE_ANSWERED;
	r->probe.index = ready->read_index;
	r->probe.last = status.log_last;
}

/* Proposes the unsent writes, or forwards them to the leader. A new term resends all writes,
 * because the old leader may have lost them. A leader's brief silence does not, because a large
 * entry can delay heartbeats. */
static void send_writes(struct replica *r, const struct raft_status *status)
{
	if (status->leader == 0)
		return;
	if (status->leader != r->leader || status->term != r->term) {
		inflight_begin_term(r->pending, status->term);
		inflight_resend(r->pending, INT64_MAX);
		r->probe.state = PROBE_NONE;
	} else if (status->role != RAFT_LEADER) {
		find_lost_writes(r, status);
	}
	r->leader = status->leader;
	r->term = status->term;
	if (r->callbacks.is_backlogged(r->callbacks.ctx))
		return;
	if (status->role == RAFT_LEADER) {
		inflight_send(r->pending, r->now_ns, propose_here, r);
	} else {
		inflight_send(r->pending, r->now_ns, forward_command, r);
		flush_forwarded(r);
	}
}

/* Starts one read index request for all new reads, and sends the unsent writes. */
static void send_operations(struct replica *r)
{
	struct raft_status status;
	if (inflight_has_new_reads(r->pending)) {
		r->read_id = raft_read(r->raft);
		inflight_assign_read_id(r->pending, r->read_id);
	}
	raft_status(r->raft, &status);
	send_writes(r, &status);
}

/* Returns true for a vote or an acknowledgement of entries, which must wait for the log. */
static bool reports_durable_state(const struct raft_message *m)
{
	return m->type == RAFT_VOTE ||
	       ((m->type == RAFT_VOTE_REPLY || m->type == RAFT_APPEND_REPLY) && !m->reject);
}

/* Sends the Raft messages that need not wait for the disk. A leader adds its clock (forward.c). */
static void send_messages(struct replica *r, const struct raft_message *messages, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		if (is_unwanted(r, &messages[i]))
			continue;
		struct raft_message m = messages[i];
		ASSERT(!reports_durable_state(&m));
		forward_clock_stamp(&m, r->now_ns);
		freshness_stamp(&m, raft_commit(r->raft));
		writer_clear(&r->message);
		raft_message_encode(&r->message, &m);
		r->callbacks.send(r->callbacks.ctx, messages[i].to, PEER_RAFT,
				  span_of_writer(&r->message));
	}
}

struct freshness *replica_freshness(struct replica *r)
{
	return &r->freshness;
}

void replica_free(struct replica *r)
{
	if (!r)
		return;
	/* These two values make send_held free all queued messages without sending them. */
	r->stored = UINT64_MAX;
	r->failed = true;
	send_held(r);
	writer_free(&r->message);
	writer_free(&r->forward);
	free(r->entries);
	free(r);
}

/* Reports a new configuration, and each one that was just committed, to the callbacks. */
static void publish_members(struct replica *r, const struct raft_ready *ready)
{
	struct raft_members members;
	if (ready->members)
		r->callbacks.members(r->callbacks.ctx, ready->members);
	for (uint32_t i = 0; i < ready->committed_count; i++) {
		const struct raft_entry *e = &ready->committed[i];
		if (e->type == RAFT_ENTRY_CONFIG &&
		    raft_members_decode((struct span){e->data, e->size}, &members) == 0)
			r->callbacks.members_committed(r->callbacks.ctx, &members);
	}
}

/* Carries out one result of raft_ready, on the loop thread. The log write is only queued here, so a
 * leader sends its appends while its own disk is still syncing. Votes and acknowledgements must not
 * overtake that write, or a crash could undo them, so they are held until replica_stored. They wait
 * for the latest save even if this result has none, because they may depend on an earlier one. */
static void handle_ready(struct replica *r, const struct raft_ready *ready)
{
	if (ready->save > 0) {
		ASSERT(ready->save > r->saved);
		if (r->saved == r->stored)
			r->disk_ns = r->now_ns;
		r->saved = ready->save;
		if (ready->install) {
			ASSERT(r->installing == UINT64_MAX);
			r->installing = ready->save;
			r->callbacks.reset(r->callbacks.ctx, ready->install_index,
					   ready->install_term);
		}
		r->callbacks.save(r->callbacks.ctx, ready->save, &ready->hard, ready->entries,
				  ready->entries_count);
	}
	/* The entries after a snapshot must not reach the store that the snapshot replaces. */
	ASSERT(ready->committed_count == 0 || r->installing == 0);
	/* Committed entries go to the applier before any message is sent, because callers wait for
	 * them. */
	if (ready->committed_count > 0)
		r->callbacks.apply(r->callbacks.ctx, ready->committed, ready->committed_count);
	if (ready->read_ready &&
	    inflight_confirm_reads(r->pending, ready->read_id, ready->read_index))
		r->callbacks.reads_confirmed(r->callbacks.ctx);
	if (ready->read_ready)
		note_probe_answer(r, ready);
	publish_members(r, ready);
	send_messages(r, ready->send, ready->send_count);
	hold_messages(r, r->saved, ready->send_stored, ready->send_stored_count);
	send_held(r);
	for (uint32_t i = 0; i < ready->fetch_count; i++)
		r->callbacks.fetch(r->callbacks.ctx, ready->fetch[i].to, ready->fetch[i].lo,
				   ready->fetch[i].hi);
	for (uint32_t i = 0; i < ready->snapshot_count; i++)
		r->callbacks.snapshot(r->callbacks.ctx, ready->snapshot[i]);
}

/* Fails the overdue operations, and lets Raft forget the reads that nobody waits for. The read that
 * probes for lost writes (find_lost_writes) is kept. */
static void end_overdue(struct replica *r)
{
	struct store_op *overdue = inflight_take_overdue(r->pending, r->now_ns);
	r->overdue_ns = r->now_ns;
	if (!overdue)
		return;
	uint64_t oldest = inflight_oldest_read_id(r->pending);
	uint64_t forget = oldest ? oldest - 1 : r->read_id;
	if (r->probe.state == PROBE_ASKED && forget >= r->probe.read_id)
		forget = r->probe.read_id - 1;
	raft_read_forget(r->raft, forget);
	inflight_finish(overdue);
}

void replica_tick(struct replica *r, int64_t now_ns)
{
	r->now_ns = now_ns;
	if (r->failed)
		return;
	raft_tick(r->raft, (uint64_t)(now_ns / NS_PER_MS));
	/* Persist the commit index when the log is idle, for a restart without a quorum. */
	if (r->saved == r->stored && now_ns - r->disk_ns >= SAVE_COMMIT_NS)
		raft_save_commit(r->raft);
}

void replica_run(struct replica *r)
{
	if (r->failed) {
		bool readable =
			r->callbacks.is_readable && r->callbacks.is_readable(r->callbacks.ctx);
		inflight_finish(inflight_take_after_failure(r->pending, readable));
		return;
	}
	if (!r->defers)
		send_operations(r);
	publish_lease(r);
	while (raft_has_ready(r->raft))
		handle_ready(r, raft_ready(r->raft));
	if (inflight_overdue(r->pending) || r->now_ns - r->overdue_ns >= DEADLINE_CHECK_NS)
		end_overdue(r);
}

int64_t replica_disk_wait_ns(const struct replica *r)
{
	return r->saved > r->stored && !r->failed ? r->now_ns - r->disk_ns : 0;
}

int64_t replica_deadline_ns(const struct replica *r)
{
	int64_t raft_ns = (int64_t)raft_deadline_ms(r->raft) * NS_PER_MS;
	if (r->failed)
		return r->now_ns + DEADLINE_CHECK_NS;
	if (raft_ns > r->now_ns + DEADLINE_CHECK_NS && !inflight_empty(r->pending))
		return r->now_ns + DEADLINE_CHECK_NS;
	return raft_ns;
}
