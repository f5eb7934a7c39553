/* hold_sync.c: makes operations wait for held saves. A held save is a file's new content, stored in
 * the cluster but not visible until the file's last close. An operation that it could affect asks
 * the writing node (the holder) whether the file is still open. If the holder does not answer, the
 * save is published (made visible) without it. An epoch identifies one run of a node.
 *
 *   question  u8 1, u64 epoch of the asker, u64 question id
 *   answer    u8 2, u64 epoch of the asker, u64 question id, u64 epoch of the holder, then a u64
 *             for each held save whose file was open after the question had arrived
 *   relayed   u8 3, u64 id of the sender, u64 id of the recipient, then a question or an answer
 *
 * Question ids rise. A node has one open question for each holder, and repeats it in each tick. If
 * the answer is overdue, both nodes also send through all other members, because only the link
 * between the two may be broken. */
#include "store/replica/hold_sync.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/numbers.h"
#include "store/tables/hold.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Waits are counted in ticks, so a pause of this process does not make a holder seem silent. */
#define TICK_NS INT64_C(100000000)
/* A question that has had no answer for this many ticks is relayed too. */
#define RELAY_TICKS 2u
/* If an operation on any node waits for a held save, the leader publishes that save after this many
 * ticks without an answer. A leader that is cut off must notice that first. */
#define URGENT_TICKS 11u
_Static_assert(URGENT_TICKS > QUORUM_CHECK_SILENCE_NS / TICK_NS, "the leader checks its majority");
/* The leader asks each holder every PROBE_TICKS, and waits PATIENT_TICKS for the answer. */
#define PROBE_TICKS 5u
#define PATIENT_TICKS 20u
#define ENDINGS_MAX 64u
#define PEERS_MAX (STORE_MEMBERS_MAX + 1)

enum { FRAME_QUESTION = 1, FRAME_ANSWER = 2, FRAME_RELAYED = 3 };

/* The last question, "which files of your held saves are still open?", between this node and one
 * other node. */
struct question {
	uint64_t peer; /* The id of the other node, or 0 if the slot is free. */
	uint64_t epoch;
	uint64_t question_id;
	/* To answer, this node asks its own mount, in numbered rounds. Only this round and later
	 * ones are recent enough. */
	uint64_t round;
	bool open;
	int64_t used_ns;
	bool relayed; /* True if the question or its answer also goes through the other members. */
};

struct hold_sync {
	struct hold_sync_config node;
	/* The id of the last question about held saves that this node has asked. */
	_Atomic uint64_t question_id;
	/* True if a held save blocks an operation, so its holder must be asked again. */
	atomic_bool asks;
	atomic_uint endings; /* The number of COMMAND_HOLD_END commands in flight. */

	/* Only the loop thread uses the fields from `sent` to `in_round`. */
	struct question sent[PEERS_MAX];
	struct question received[PEERS_MAX];
	int64_t tick_ns;
	uint64_t boot_log_last; /* The last index of the log that this boot has found. */
	/* The number of the latest query to the local mount about its open files. */
	uint64_t round;
	bool in_round;

	pthread_mutex_t ask_mutex; /* This mutex is held while the mount's callback `ask` runs. */
	void (*ask)(void *ctx);
	void *ask_ctx;

	/* This mutex protects `result`, the mount's list of held saves whose files are open. */
	pthread_mutex_t mutex;
	atomic_bool has_result;
	struct writer result;
};

struct hold_sync *hold_sync_new(void)
{
	struct hold_sync *t = xcalloc(1, sizeof(*t));
	pthread_mutex_init(&t->ask_mutex, NULL);
	pthread_mutex_init(&t->mutex, NULL);
	return t;
}

void hold_sync_start(struct hold_sync *t, const struct hold_sync_config *config)
{
	t->node = *config;
}

void hold_sync_free(struct hold_sync *t)
{
	pthread_mutex_destroy(&t->ask_mutex);
	pthread_mutex_destroy(&t->mutex);
	writer_free(&t->result);
	free(t);
}

/* --- operations that wait --- */

/* Waits until a command that apply skipped no longer conflicts with a held save, and resends it. */
struct retry {
	/* `op` must be the first field, because its callback casts the pointer to struct retry. */
	struct store_op op;
	struct hold_sync *owner;
	uint64_t sequence;
	uint64_t own;
};

static void hold_sync_retry_done(struct store_op *op)
{
	struct retry *r = (struct retry *)op;
	inflight_unblock(r->owner->node.pending, r->sequence, op->result.error == 0);
	waker_wake(r->owner->node.waker);
	free(r);
}

static bool hold_sync_is_own(const struct hold_sync *s, const struct hold_entry *h)
{
	return h->id.origin == s->node.self && h->id.epoch == s->node.epoch;
}

/* Returns whether this node's mount already shows readers the data of its own held save. It does
 * not if the file has changed in the store since the revision that the writer began from (base). */
static bool hold_sync_mount_shows(const struct hold_entry *h, const struct store_scope *scope,
				  const struct hold_target *target)
{
	/* The mount finds its new file by the directory's inode number, also after a rename. */
	if (target->revision == 0 || target->ino == h->command.dir_ino)
		return true;
	return !scope->may_miss_own_save && target->ino == h->command.ino &&
	       target->revision == h->command.write.base;
}

/* Returns whether a stored but unapplied write (held save) could change the result of a read of
 * `scope`. `target` is the result of looking the scope's path up. */
static bool hold_sync_concerns(struct hold_sync *s, const struct hold_entry *h,
			       const struct store_scope *scope, const struct hold_target *target)
{
	/* A new file that has lost the race for its name is written into the winner's file. */
	if (scope->ino != 0)
		return (hold_affects_ino(h, scope->ino) || hold_affects(h, target)) &&
		       !hold_sync_is_own(s, h);
	return hold_affects(h, target) &&
	       !(hold_sync_is_own(s, h) && hold_sync_mount_shows(h, scope, target));
}

/* Looks up the path of `scope`, or that of its file. `target` is left alone for a deleted file. */
static void hold_sync_find_target(struct hold_sync *s, struct store_scope *scope,
				  struct hold_target *target)
{
	int size = scope->ino ? mvcc_key_of(s->node.mvcc, scope->ino, scope->key)
			      : (int)scope->key_size;

	if (size >= 0)
		hold_target_find(s->node.mvcc, (struct span){scope->key, (size_t)size}, target);
}

/* ASK_HOLDER also arranges to ask the holder of a held save whether its file is still open. */
enum hold_check { CHECK_ONLY, ASK_HOLDER };

/* Returns whether the operation must wait for a held save. A retried write never waits for its
 * own. */
static bool hold_sync_waits(struct hold_sync *s, struct store_op *op, enum hold_check check)
{
	const bool asks = check == ASK_HOLDER;
	struct hold_table *t = apply_holds(s->node.apply);
	struct store_scope scope;
	struct hold_target target = {0};
	bool scoped = op->scope && op->scope(op, &scope), waits = false;
	uint64_t own = op->done == hold_sync_retry_done ? ((struct retry *)op)->own : 0;

	if (scoped)
		hold_sync_find_target(s, &scope, &target);
	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		struct hold_entry *h = t->entries[i];
		/* Skip saves newer than `op`, and those confirmed as open since it began. */
		if (h->index > op->hold_sync_index || h->answered >= op->hold_sync_question)
			continue;
		if ((h->id.number == own && hold_sync_is_own(s, h)) ||
		    (scoped && !hold_sync_concerns(s, h, &scope, &target)))
			continue;
		waits = true;
		if (asks && h->wanted < op->hold_sync_question) {
			h->wanted = op->hold_sync_question;
			s->asks = true;
		}
		h->urgent |= asks;
	}
	pthread_mutex_unlock(&t->mutex);
	return waits;
}

/* Lets `op` wait only for saves that exist now, and accept only answers to later questions. */
static void hold_sync_begin(struct hold_sync *s, struct store_op *op)
{
	op->hold_sync_index = mvcc_applied(s->node.mvcc);
	op->hold_sync_question = s->question_id + 1;
}

bool hold_sync_has_own(struct hold_sync *s)
{
	struct hold_table *table = apply_holds(s->node.apply);
	bool found = false;

	if (table->count == 0)
		return false;
	pthread_mutex_lock(&table->mutex);
	for (uint32_t i = 0; i < table->count && !found; i++)
		found = hold_sync_is_own(s, table->entries[i]);
	pthread_mutex_unlock(&table->mutex);
	return found;
}

bool hold_sync_needed(struct hold_sync *s, struct store_op *op)
{
	if (apply_holds(s->node.apply)->count == 0)
		return false;
	hold_sync_begin(s, op);
	return hold_sync_waits(s, op, CHECK_ONLY);
}

enum op_age { OPS_PARKED, OPS_NEW };

/* Completes each operation in `list`, or parks it if it must wait for a held save. */
static void hold_sync_each(struct hold_sync *s, struct store_op *list, enum op_age age)
{
	for (struct store_op *op = list, *next; op; op = next) {
		next = op->next;
		op->next = NULL;
		bool any = apply_holds(s->node.apply)->count > 0;
		if (any && age == OPS_NEW)
			hold_sync_begin(s, op);
		if (!any || !hold_sync_waits(s, op, ASK_HOLDER))
			inflight_finish(op);
		else if (inflight_park(s->node.pending, op) || s->asks)
			waker_wake(s->node.waker);
	}
}

void hold_sync_reads(struct hold_sync *s, struct store_op *reads)
{
	hold_sync_each(s, inflight_take_parked(s->node.pending), OPS_PARKED);
	hold_sync_each(s, reads, OPS_NEW);
}

/* Resends the command `sequence`, which apply has skipped, once no held save conflicts with it.
 * `own` is the number of the command's own held save, or 0. */
void hold_sync_write(struct hold_sync *s, uint64_t sequence, uint64_t own)
{
	if (!inflight_block(s->node.pending, sequence))
		return;
	struct retry *r = xmalloc(sizeof(*r));
	*r = (struct retry){
		.op.done = hold_sync_retry_done, .owner = s, .sequence = sequence, .own = own};
	r->op.deadline_ns = clock_mono_ns() + s->node.timeout_ns;
	hold_sync_begin(s, &r->op);
	inflight_park(s->node.pending, &r->op);
}

/* --- frames --- */

/* Returns the slot of a peer. A new peer takes the slot that was unused for the longest time. */
static struct question *hold_sync_slot(struct question *all, uint64_t peer)
{
	struct question *q = all;
	for (uint32_t i = 0; i < PEERS_MAX && q->peer != peer; i++)
		if (all[i].peer == peer || all[i].used_ns < q->used_ns)
			q = &all[i];
	if (q->peer != peer)
		*q = (struct question){.peer = peer};
	q->used_ns = clock_mono_ns();
	return q;
}

/* Records a question. Only a later query to the local mount (a round) is recent enough to answer
 * it. A repeated question keeps its round. */
static void hold_sync_handle_question(struct hold_sync *t, uint64_t from, uint64_t epoch,
				      uint64_t question_id, bool relayed)
{
	struct question *q = hold_sync_slot(t->received, from);
	if (!q->open || q->epoch != epoch || q->question_id < question_id)
		*q = (struct question){.peer = from,
				       .epoch = epoch,
				       .question_id = question_id,
				       .round = t->round + 1,
				       .open = true,
				       .used_ns = q->used_ns};
	q->relayed |= relayed;
}

/* Marks the saves that `from` reports as still open, and wakes the waiting operations. */
static void hold_sync_handle_answer(struct hold_sync *s, uint64_t from, uint64_t question_id,
				    struct reader *r)
{
	struct hold_table *t = apply_holds(s->node.apply);
	struct question *q = hold_sync_slot(s->sent, from);
	const uint64_t epoch = reader_u64(r);
	uint64_t open[STORE_HOLDS_MAX];
	size_t count = 0;

	while (count < STORE_HOLDS_MAX && reader_left(r) >= sizeof(*open) && !r->failed)
		open[count++] = reader_u64(r);
	qsort(open, count, sizeof(*open), compare_u64);
	q->open = q->open && q->question_id != question_id;
	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		struct hold_entry *h = t->entries[i];
		if (h->id.origin != from || h->id.epoch != epoch || h->answered >= question_id ||
		    !bsearch(&h->id.number, open, count, sizeof(*open), compare_u64))
			continue;
		h->answered = question_id;
		h->waited = 0;
		h->urgent = h->urgent && h->wanted > question_id;
	}
	pthread_mutex_unlock(&t->mutex);
	s->asks = true;
	applier_wake(s->node.applier);
}

/* Notes that another node waits for `holder`, so that a leader publishes its saves sooner. */
static void hold_sync_note_urgent(struct hold_sync *s, uint64_t holder)
{
	struct hold_table *t = apply_holds(s->node.apply);

	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++)
		t->entries[i]->urgent |= t->entries[i]->id.origin == holder;
	pthread_mutex_unlock(&t->mutex);
}

void hold_sync_frame(struct hold_sync *s, uint64_t from, struct span payload)
{
	struct reader r = reader_over(payload.data, payload.size);
	uint8_t type = reader_u8(&r);
	bool relayed = type == FRAME_RELAYED;
	uint64_t sender = relayed ? reader_u64(&r) : from;
	uint64_t recipient = relayed ? reader_u64(&r) : s->node.self;
	type = relayed ? reader_u8(&r) : type;
	uint64_t epoch = reader_u64(&r), question_id = reader_u64(&r);

	if (r.failed || !s->node.applier)
		return;
	if (recipient != s->node.self) {
		/* Only a frame that comes from its sender is passed on, so none can circulate. */
		if (sender == from)
			peers_send(s->node.peers, recipient, PEER_HOLD, payload);
		if (type == FRAME_QUESTION)
			hold_sync_note_urgent(s, recipient);
	} else if (type == FRAME_QUESTION) {
		/* A delayed write may end the save in question, so send it now. */
		if (inflight_hurry(s->node.pending))
			waker_wake(s->node.waker);
		hold_sync_handle_question(s, sender, epoch, question_id, relayed);
	} else if (type == FRAME_ANSWER && epoch == s->node.epoch &&
		   question_id <= s->question_id) {
		hold_sync_handle_answer(s, sender, question_id, &r);
	}
}

/* Sends a frame through all other members, in case the direct link is broken. */
static void hold_sync_relay(struct hold_sync *s, uint64_t recipient, struct span frame)
{
	struct writer w = {0};
	writer_u8(&w, FRAME_RELAYED);
	writer_u64(&w, s->node.self);
	writer_u64(&w, recipient);
	writer_raw(&w, frame.data, frame.size);
	peers_broadcast(s->node.peers, PEER_HOLD, span_of_writer(&w));
	writer_free(&w);
}

/* Sends a question or its answer. A frame for this node itself is handled directly. */
static void hold_sync_send(struct hold_sync *s, const struct question *q, uint8_t type)
{
	struct writer w = {0};
	writer_u8(&w, type);
	writer_u64(&w, q->epoch);
	writer_u64(&w, q->question_id);
	if (type == FRAME_ANSWER) {
		writer_u64(&w, s->node.epoch);
		writer_raw(&w, s->result.data, s->result.size);
	}
	if (q->peer == s->node.self)
		hold_sync_frame(s, q->peer, span_of_writer(&w));
	else
		peers_send(s->node.peers, q->peer, PEER_HOLD, span_of_writer(&w));
	if (q->relayed && q->peer != s->node.self)
		hold_sync_relay(s, q->peer, span_of_writer(&w));
	writer_free(&w);
}

/* --- answering questions about this node's held saves --- */

void hold_sync_on_question(struct hold_sync *s, void (*ask)(void *ctx), void *ctx)
{
	pthread_mutex_lock(&s->ask_mutex);
	s->ask = ask;
	s->ask_ctx = ctx;
	pthread_mutex_unlock(&s->ask_mutex);
}

void hold_sync_set_answer(struct hold_sync *s, const uint64_t *open, size_t count)
{
	pthread_mutex_lock(&s->mutex);
	writer_clear(&s->result);
	for (size_t i = 0; i < count && i < STORE_HOLDS_MAX; i++)
		writer_u64(&s->result, open[i]);
	s->has_result = true;
	pthread_mutex_unlock(&s->mutex);
	inflight_hurry(s->node.pending); /* A delayed write may end a save that is asked about. */
	waker_wake(s->node.waker);
}

/* Sends the mount's list of open files to the nodes that asked before it was made. Asks the mount
 * again if questions remain. */
static void hold_sync_answer(struct hold_sync *s)
{
	bool asked = false;

	if (s->has_result) {
		pthread_mutex_lock(&s->mutex);
		for (struct question *q = s->received; q < s->received + PEERS_MAX; q++) {
			if (!q->open || q->round > s->round)
				continue;
			q->open = false;
			hold_sync_send(s, q, FRAME_ANSWER);
		}
		s->has_result = s->in_round = false;
		pthread_mutex_unlock(&s->mutex);
	}
	for (uint32_t i = 0; i < PEERS_MAX; i++)
		asked |= s->received[i].open;
	if (!asked || s->in_round)
		return;
	pthread_mutex_lock(&s->ask_mutex);
	s->round++;
	s->in_round = s->ask != NULL;
	if (s->ask)
		s->ask(s->ask_ctx);
	pthread_mutex_unlock(&s->ask_mutex);
}

/* --- asking about held saves, and ending those without an answer --- */

struct hold_ending {
	/* `op` must be first, because its callback casts the pointer to struct hold_ending. */
	struct store_op op;
	struct hold_sync *owner;
	struct command command;
	uint64_t ino;
};

/* Logs the result of publishing a silent holder's save. Transient errors are not logged. */
static void hold_sync_ended(struct store_op *op)
{
	struct hold_ending *e = (struct hold_ending *)op;
	int error = op->result.error;
	if (op->result.changed)
		log_warn("node %016llx did not report whether it closed inode %llu: publishing its "
			 "pending save",
			 (unsigned long long)e->command.hold.id.origin, (unsigned long long)e->ino);
	else if (error && error != -ETIMEDOUT && error != -ESHUTDOWN && error != -ESTALE &&
		 error != -EINTR)
		log_error("the pending save of node %016llx to inode %llu cannot be published, and "
			  "is dropped: %s",
			  (unsigned long long)e->command.hold.id.origin, (unsigned long long)e->ino,
			  strerror(-error));
	ASSERT(e->owner->endings > 0);
	e->owner->endings--;
	free(e);
}

/* Builds the command that publishes a held save without its holder, and counts it as in flight. */
static struct hold_ending *hold_sync_ending_new(struct hold_sync *s, const struct hold_entry *h)
{
	struct hold_ending *e = xmalloc(sizeof(*e));
	*e = (struct hold_ending){.op.done = hold_sync_ended, .owner = s, .ino = h->command.ino};
	e->command = (struct command){.type = COMMAND_HOLD_END,
				      .hold.id = h->id,
				      .hold.index = h->index,
				      .hold.commits = true};
	s->endings++;
	return e;
}

/* Counts a tick for a held save, and returns whether to publish it because its holder has not
 * answered in time. The leader also asks periodically. Saves from an earlier run of this node
 * (orphans) are published immediately, with a retry every URGENT_TICKS. */
static bool hold_sync_tick(struct hold_sync *s, struct hold_entry *h, bool leads)
{
	bool own = h->id.origin == s->node.self, orphan = own && h->id.epoch != s->node.epoch;
	if (++h->age % PROBE_TICKS == 0 && leads && h->wanted <= h->answered)
		h->wanted = s->question_id + 1;
	h->waited = h->wanted > h->answered ? h->waited + 1 : 0;
	if (orphan)
		return h->age % URGENT_TICKS == 1;
	/* Only the leader and the holder may time out, because another node may be the one that is
	 * cut off. */
	if (!leads && !own)
		h->waited = MIN(h->waited, RELAY_TICKS);
	return h->waited > (h->urgent ? URGENT_TICKS : PATIENT_TICKS);
}

/* Returns whether this node is still applying the log of its earlier runs. A new leader may have
 * truncated that log. */
static bool hold_sync_replays(const struct hold_sync *s, const struct raft_status *status)
{
	uint64_t applied = mvcc_applied(s->node.mvcc);

	return applied < s->boot_log_last && applied < status->log_last;
}

/* Returns whether this node has no leader, or is a leader that has not heard from a majority for a
 * second. Such a leader's commands would be sent again to its successor. */
static bool hold_sync_is_cut_off(const struct hold_sync *s, const struct raft_status *status)
{
	return status->leader == 0 ||
	       (status->role == RAFT_LEADER &&
		quorum_check_timed_out(s->node.reach, peers_members(s->node.peers), s->node.self, 0,
				       QUORUM_CHECK_SILENCE_NS));
}

/* Sends the questions that are due, and publishes the saves whose holders remain silent. */
static void hold_sync_ask(struct hold_sync *s, const struct raft_status *status, bool ticks)
{
	struct hold_table *t = apply_holds(s->node.apply);
	struct hold_ending *endings[ENDINGS_MAX];
	uint32_t count = 0;
	bool sends[PEERS_MAX] = {0}, replays = hold_sync_replays(s, status);
	bool cut_off = hold_sync_is_cut_off(s, status);

	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		struct hold_entry *h = t->entries[i];
		/* While this node is cut off, a missing answer does not count against the holder.
		 * During a replay, the rest of the log may end the save. */
		if (cut_off || replays)
			h->waited = 0;
		else if (ticks && hold_sync_tick(s, h, status->role == RAFT_LEADER) &&
			 s->endings < ENDINGS_MAX && count < ENDINGS_MAX) {
			endings[count++] = hold_sync_ending_new(s, h);
			h->waited = 0;
		}
		if (h->wanted <= h->answered)
			continue;
		struct question *q = hold_sync_slot(s->sent, h->id.origin);
		bool fresh = !q->open && (ticks || h->wanted > q->question_id);
		if (fresh)
			*q = (struct question){.peer = q->peer,
					       .epoch = s->node.epoch,
					       .question_id = ++s->question_id,
					       .open = true,
					       .used_ns = q->used_ns};
		q->relayed |= h->waited >= RELAY_TICKS;
		sends[q - s->sent] |= fresh || ticks;
	}
	pthread_mutex_unlock(&t->mutex);
	for (uint32_t i = 0; i < PEERS_MAX; i++)
		if (sends[i])
			hold_sync_send(s, &s->sent[i], FRAME_QUESTION);
	for (uint32_t i = 0; i < count; i++)
		s->node.submitter.submit(s->node.submitter.ctx, &endings[i]->command,
					 &endings[i]->op);
}

void hold_sync_run(struct hold_sync *s, const struct raft_status *status, int64_t now_ns)
{
	bool ticks = now_ns >= hold_sync_deadline_ns(s);

	if (!s->boot_log_last)
		s->boot_log_last = status->log_last;
	if (ticks)
		s->tick_ns = now_ns + TICK_NS;
	hold_sync_answer(s);
	if (!ticks && !(s->asks && atomic_exchange(&s->asks, false)))
		return;
	hold_sync_ask(s, status, ticks);
	hold_sync_answer(s); /* This node may just have asked itself. */
}

int64_t hold_sync_deadline_ns(struct hold_sync *s)
{
	return apply_holds(s->node.apply)->count > 0 ? s->tick_ns : INT64_MAX;
}
