/* hold_sync.c: the questions to holders, and the operations that wait for the answers.
 *
 *   question  u8 1, u64 epoch of the asker, u64 ticket
 *   answer    u8 2, u64 epoch of the asker, u64 ticket, u64 epoch of the holder, then a u64 for
 *             each hold whose file was open after the question had arrived
 *
 * A node has one open question for each holder, and repeats it in each tick. */
#include "store/server/hold_sync.h"

#include "base/clock.h"
#include "base/log.h"
#include "store/state/hold.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* Waits are counted in ticks, so a pause of this process does not count against a holder. */
#define TICK_NS INT64_C(100000000)
/* A hold is published if its holder has not answered for so many ticks, while a caller waits. */
#define URGENT_TICKS 10u
/* The leader asks about each hold once in PROBE_TICKS, and waits for PATIENT_TICKS. */
#define PROBE_TICKS 5u
#define PATIENT_TICKS 20u
#define ENDINGS_MAX 64u
#define PEERS_MAX (STORE_MEMBERS_MAX + 1)

enum { FRAME_QUESTION = 1, FRAME_ANSWER = 2 };

/* The last question between this node and another one. */
struct question {
	uint64_t peer; /* 0: the slot is free */
	uint64_t epoch;
	uint64_t ticket;
	uint64_t round; /* for a received question: the first round whose result answers it */
	bool open;
	int64_t used_ns;
};

struct settle {
	struct settle_config node;
	_Atomic uint64_t ticket; /* the last one that was given out */
	atomic_bool asks;        /* an operation wants a new question */
	atomic_uint endings;     /* the COMMAND_HOLD_END in flight */

	/* The loop owns these. */
	struct question sent[PEERS_MAX];
	struct question received[PEERS_MAX];
	int64_t tick_ns;
	uint64_t round; /* counts the calls of `ask` */
	bool in_round;

	pthread_mutex_t ask_mutex; /* held while `ask` runs */
	void (*ask)(void *ctx);
	void *ask_ctx;

	pthread_mutex_t mutex; /* over the result of the round */
	atomic_bool has_result;
	struct writer result;
};

struct settle *settle_new(void)
{
	struct settle *t = calloc(1, sizeof(*t));
	if (!t)
		abort();
	pthread_mutex_init(&t->ask_mutex, NULL);
	pthread_mutex_init(&t->mutex, NULL);
	return t;
}

void settle_start(struct settle *t, const struct settle_config *config)
{
	t->node = *config;
}

void settle_free(struct settle *t)
{
	pthread_mutex_destroy(&t->ask_mutex);
	pthread_mutex_destroy(&t->mutex);
	writer_free(&t->result);
	free(t);
}

/* --- operations that wait --- */

/* An operation that stands in for a command which apply has skipped. */
struct retry {
	struct store_op op; /* first: done() casts back */
	struct settle *owner;
	uint64_t sequence;
	uint64_t own;
};

static void settle_retry_done(struct store_op *op)
{
	struct retry *r = (struct retry *)op;
	pending_unblock(r->owner->node.pending, r->sequence, op->result.error == 0);
	waker_wake(r->owner->node.waker);
	free(r);
}

static bool settle_is_own(const struct settle *s, const struct hold_entry *h)
{
	return h->id.origin == s->node.self && h->id.epoch == s->node.epoch;
}

/* A mount shows what it holds, unless the store has another version than the writer began with. */
static bool settle_mount_shows(struct settle *s, const struct hold_entry *h, struct span key)
{
	struct rev stored;
	uint64_t ino;
	if (mvcc_locate(s->node.mvcc, key, &ino, &stored) != 0 || ino == h->command.dir_ino)
		return true;
	return ino == h->command.ino && stored.main == h->command.base;
}

static bool settle_concerns(struct settle *s, const struct hold_entry *h,
			    const struct store_scope *scope)
{
	const struct span key = {scope->key, scope->key_size};
	if (scope->ino != 0)
		return hold_affects_ino(h, scope->ino) && !settle_is_own(s, h);
	return hold_affects_key(h, s->node.mvcc, key) &&
	       !(settle_is_own(s, h) && settle_mount_shows(s, h, key));
}

/* Returns whether a hold is not settled for the operation. With `asks`, its holder is asked. */
static bool settle_waits(struct settle *s, struct store_op *op, bool asks)
{
	struct hold_table *t = apply_holds(s->node.apply);
	struct store_scope scope;
	bool scoped = op->scope && op->scope(op, &scope), waits = false;
	uint64_t own = op->done == settle_retry_done ? ((struct retry *)op)->own : 0;

	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		struct hold_entry *h = t->entries[i];
		if (h->index > op->settle_index || h->answered >= op->settle_ticket)
			continue;
		if ((h->id.number == own && settle_is_own(s, h)) ||
		    (scoped && !settle_concerns(s, h, &scope)))
			continue;
		waits = true;
		if (asks && h->wanted < op->settle_ticket) {
			h->wanted = op->settle_ticket;
			s->asks = true;
		}
		h->urgent |= asks;
	}
	pthread_mutex_unlock(&t->mutex);
	return waits;
}

static void settle_begin(struct settle *s, struct store_op *op)
{
	op->settle_index = mvcc_applied(s->node.mvcc);
	op->settle_ticket = s->ticket + 1;
}

bool settle_needed(struct settle *s, struct store_op *op)
{
	if (apply_holds(s->node.apply)->count == 0)
		return false;
	settle_begin(s, op);
	return settle_waits(s, op, false);
}

static void settle_each(struct settle *s, struct store_op *list, bool begins)
{
	for (struct store_op *op = list, *next; op; op = next) {
		next = op->next;
		op->next = NULL;
		bool any = apply_holds(s->node.apply)->count > 0;
		if (any && begins)
			settle_begin(s, op);
		if (!any || !settle_waits(s, op, true))
			pending_finish(op);
		else if (pending_park(s->node.pending, op) || s->asks)
			waker_wake(s->node.waker);
	}
}

void settle_reads(struct settle *s, struct store_op *reads)
{
	settle_each(s, pending_take_parked(s->node.pending), false);
	settle_each(s, reads, true);
}

void settle_write(struct settle *s, uint64_t sequence, uint64_t own)
{
	if (!pending_block(s->node.pending, sequence))
		return;
	struct retry *r = malloc(sizeof(*r));
	if (!r)
		abort();
	*r = (struct retry){
		.op.done = settle_retry_done, .owner = s, .sequence = sequence, .own = own};
	r->op.deadline_ns = clock_mono_ns() + s->node.timeout_ns;
	settle_begin(s, &r->op);
	pending_park(s->node.pending, &r->op);
}

/* --- frames --- */

/* Returns the slot of a peer. A new peer takes the slot that was unused for the longest time. */
static struct question *settle_slot(struct question *all, uint64_t peer)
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

static void settle_take_question(struct settle *t, uint64_t from, uint64_t epoch, uint64_t ticket)
{
	struct question *q = settle_slot(t->received, from);
	if (q->open && q->epoch == epoch && q->ticket >= ticket)
		return;
	*q = (struct question){from, epoch, ticket, t->round + 1, true, q->used_ns};
}

static void settle_take_answer(struct settle *s, uint64_t from, uint64_t ticket, struct reader *r)
{
	struct hold_table *t = apply_holds(s->node.apply);
	struct question *q = settle_slot(s->sent, from);
	struct hold_id id = {.origin = from, .epoch = reader_u64(r)};

	q->open = q->open && q->ticket != ticket;
	pthread_mutex_lock(&t->mutex);
	while (reader_left(r) >= sizeof(id.number) && !r->failed) {
		id.number = reader_u64(r);
		struct hold_entry *h = hold_find(t, &id);
		if (!h || h->answered >= ticket)
			continue;
		h->answered = ticket;
		h->waited = 0;
		h->urgent = h->urgent && h->wanted > ticket;
	}
	pthread_mutex_unlock(&t->mutex);
	s->asks = true;
	applier_wake(s->node.applier);
}

void settle_frame(struct settle *s, uint64_t from, struct span payload)
{
	struct reader r = reader_over(payload.data, payload.size);
	uint8_t type = reader_u8(&r);
	uint64_t epoch = reader_u64(&r), ticket = reader_u64(&r);

	if (r.failed || !s->node.applier)
		return;
	if (type == FRAME_QUESTION) {
		if (pending_hurry(s->node.pending))
			waker_wake(s->node.waker);
		settle_take_question(s, from, epoch, ticket);
	} else if (type == FRAME_ANSWER && epoch == s->node.epoch && ticket <= s->ticket) {
		settle_take_answer(s, from, ticket, &r);
	}
}

static void settle_send(struct settle *s, const struct question *q, uint8_t type)
{
	struct writer w = {0};
	writer_u8(&w, type);
	writer_u64(&w, q->epoch);
	writer_u64(&w, q->ticket);
	if (type == FRAME_ANSWER) {
		writer_u64(&w, s->node.epoch);
		writer_raw(&w, s->result.data, s->result.size);
	}
	if (q->peer == s->node.self)
		settle_frame(s, q->peer, (struct span){w.data, w.size});
	else
		peers_send(s->node.peers, q->peer, PEER_HOLD, (struct span){w.data, w.size});
	writer_free(&w);
}

/* --- the holder --- */

void settle_on_question(struct settle *s, void (*ask)(void *ctx), void *ctx)
{
	pthread_mutex_lock(&s->ask_mutex);
	s->ask = ask;
	s->ask_ctx = ctx;
	pthread_mutex_unlock(&s->ask_mutex);
}

void settle_set_answer(struct settle *s, const uint64_t *open, size_t count)
{
	pthread_mutex_lock(&s->mutex);
	writer_clear(&s->result);
	for (size_t i = 0; i < count && i < STORE_HOLDS_MAX; i++)
		writer_u64(&s->result, open[i]);
	s->has_result = true;
	pthread_mutex_unlock(&s->mutex);
	pending_hurry(s->node.pending);
	waker_wake(s->node.waker);
}

static void settle_answer(struct settle *s)
{
	bool asked = false;

	if (s->has_result) {
		pthread_mutex_lock(&s->mutex);
		for (struct question *q = s->received; q < s->received + PEERS_MAX; q++) {
			if (!q->open || q->round > s->round)
				continue;
			q->open = false;
			settle_send(s, q, FRAME_ANSWER);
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

/* --- the asker --- */

struct hold_ending {
	struct store_op op; /* first: done() casts back */
	struct settle *owner;
	struct command command;
	uint64_t ino;
};

static void settle_ended(struct store_op *op)
{
	struct hold_ending *e = (struct hold_ending *)op;
	int error = op->result.error;
	if (op->result.changed)
		log_warn("node %016llx did not tell whether it has closed inode %llu: what it had "
			 "saved is published",
			 (unsigned long long)e->command.hold.origin, (unsigned long long)e->ino);
	else if (error && error != -ETIMEDOUT && error != -ESHUTDOWN && error != -ESTALE &&
		 error != -EINTR)
		log_error("what node %016llx had saved to inode %llu cannot be published, and is "
			  "dropped: %s",
			  (unsigned long long)e->command.hold.origin, (unsigned long long)e->ino,
			  strerror(-error));
	e->owner->endings--;
	free(e);
}

static struct hold_ending *settle_ending_new(struct settle *s, const struct hold_entry *h)
{
	struct hold_ending *e = malloc(sizeof(*e));
	if (!e)
		abort();
	*e = (struct hold_ending){.op.done = settle_ended, .owner = s, .ino = h->command.ino};
	e->command = (struct command){.type = COMMAND_HOLD_END,
				      .hold = h->id,
				      .hold_index = h->index,
				      .hold_publishes = true};
	s->endings++;
	return e;
}

/* Returns whether the holder has had its time. A node knows at once that its last boot is over. */
static bool settle_tick(struct settle *s, struct hold_entry *h, bool leads)
{
	bool orphan = h->id.origin == s->node.self && h->id.epoch != s->node.epoch;
	if (++h->age % PROBE_TICKS == 0 && leads && h->wanted <= h->answered)
		h->wanted = s->ticket + 1;
	h->waited = h->wanted > h->answered ? h->waited + 1 : 0;
	if (orphan)
		return h->age % URGENT_TICKS == 1;
	return h->waited > (h->urgent ? URGENT_TICKS : PATIENT_TICKS);
}

static void settle_ask(struct settle *s, const struct raft_status *status, bool ticks)
{
	struct hold_table *t = apply_holds(s->node.apply);
	struct hold_ending *endings[ENDINGS_MAX];
	uint32_t count = 0;
	bool sends[PEERS_MAX] = {0};

	pthread_mutex_lock(&t->mutex);
	for (uint32_t i = 0; i < t->count; i++) {
		struct hold_entry *h = t->entries[i];
		/* A node without a leader may be the one that is cut off. */
		if (status->leader == 0)
			h->waited = 0;
		else if (ticks && settle_tick(s, h, status->role == RAFT_LEADER) &&
			 s->endings < ENDINGS_MAX && count < ENDINGS_MAX) {
			endings[count++] = settle_ending_new(s, h);
			h->waited = 0;
		}
		if (h->wanted <= h->answered)
			continue;
		struct question *q = settle_slot(s->sent, h->id.origin);
		bool fresh = !q->open && (ticks || h->wanted > q->ticket);
		if (fresh)
			*q = (struct question){q->peer, s->node.epoch, ++s->ticket,
					       0,       true,          q->used_ns};
		sends[q - s->sent] |= fresh || ticks;
	}
	pthread_mutex_unlock(&t->mutex);
	for (uint32_t i = 0; i < PEERS_MAX; i++)
		if (sends[i])
			settle_send(s, &s->sent[i], FRAME_QUESTION);
	for (uint32_t i = 0; i < count; i++)
		s->node.submitter.submit(s->node.submitter.ctx, &endings[i]->command,
					 &endings[i]->op);
}

void settle_run(struct settle *s, const struct raft_status *status, int64_t now_ns)
{
	bool ticks = now_ns >= settle_deadline_ns(s);

	if (ticks)
		s->tick_ns = now_ns + TICK_NS;
	settle_answer(s);
	if (!ticks && !(s->asks && atomic_exchange(&s->asks, false)))
		return;
	settle_ask(s, status, ticks);
	settle_answer(s);
}

int64_t settle_deadline_ns(struct settle *s)
{
	return apply_holds(s->node.apply)->count > 0 ? s->tick_ns : INT64_MAX;
}
