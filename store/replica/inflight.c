/* inflight.c: the queues of reads and writes in flight, with their deadlines. Each write gets a
 * sequence number from a bounded window, by which apply detects a resent command. A "successor" is
 * an operation that takes over the command of a write that timed out, to learn its result. */
#include "store/replica/inflight.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/replica/send_limit.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

enum { KIND_READ = 1, KIND_WRITE = 2 };
enum {
	STATE_NEW,      /* The operation is not sent yet, or must be sent again. */
	STATE_WITHHELD, /* A write that waits for its chunks, for space or for its turn. */
	STATE_SENT,
	STATE_CONFIRMED /* A read that has its read index, and waits until that is applied. */
};

/* Special values of op->deadline_ns. The first two are in the past. */
#define DEADLINE_CANCELLED 0
#define DEADLINE_PASSED 1
#define DEADLINE_NONE INT64_MAX

#define NUMBERED_MAX 16
/* Each user has two accounts of sequence numbers, for small and for limited writes. Users whose ids
 * are equal modulo USERS_MAX share them. Account 0 is for the commands that are never paced. */
#define USERS_MAX 1021
#define LONG_WRITE_BYTES (1u << 20)
/* Writes with content leave a part of the dedup window to small commands, and long writes leave a
 * part to the others too. */
#define WINDOW_FOR_CONTENT (COMMAND_WINDOW / 8 * 7)
#define WINDOW_FOR_CHUNKS (COMMAND_WINDOW / 8 * 5)
_Static_assert(INFLIGHT_CHUNKS_MAX < WINDOW_FOR_CHUNKS, "the largest write must fit");

struct queue {
	struct store_op *head;
	struct store_op *tail;
	size_t count;
};

struct inflight {
	pthread_mutex_t mutex;
	uint64_t origin; /* This node's member id, or 0 until it has one. */
	uint64_t epoch;
	int64_t timeout_ns;
	struct queue reads;  /* The reads, ordered by read id. Reads without an id come last. */
	struct queue writes; /* The writes, ordered by sequence number. */
	/* The writes that have no sequence number yet, because this node's dedup window is full. */
	struct queue waiting;
	/* The writes that have no sequence number yet, because they wait for their turn. */
	struct queue limited;
	struct send_limit limit;
	/* The operations that wait for a held save (hold_sync.c). */
	struct queue parked;
	/* The operations that have passed their barrier, and ask the leader about a lease. */
	struct queue lease_ops;
	/* The writes that were refused at submission, each with its error in op->refusal. */
	struct queue failed;
	/* The writes, indexed by sequence number modulo COMMAND_WINDOW. */
	struct store_op *window[COMMAND_WINDOW];
	uint64_t next_sequence;
	/* The account of each sequence number from `counted_from` on, and how many each one has. */
	uint16_t account_of[COMMAND_WINDOW];
	uint16_t taken[1 + 2 * USERS_MAX];
	uint64_t counted_from;
	/* The search for writes to send starts at this sequence number. Each earlier write has been
	 * sent, or is withheld. */
	uint64_t unsent_from;
	_Atomic int64_t deferred_ns; /* Until then, the newest write may wait for another. */
	uint64_t new_reads;          /* The number of reads without a read id. */
	/* Counts the deadlines that were moved forward, so that the loop looks at them early. */
	uint64_t cancelled;
	void (*numbered)(void *staging, uint64_t sequence);
};

/* The large writes that have just got a sequence number, for `numbered` after the unlock. */
struct numbered_writes {
	struct {
		void *staging;
		uint64_t sequence;
	} of[NUMBERED_MAX];
	uint32_t count;
};

static void queue_push(struct queue *q, struct store_op *op)
{
	op->next = NULL;
	op->prev = q->tail;
	if (q->tail)
		q->tail->next = op;
	else
		q->head = op;
	q->tail = op;
	q->count++;
}

static void queue_remove(struct queue *q, struct store_op *op)
{
	ASSERT(q->count > 0);
	ASSERT((op->prev ? op->prev->next : q->head) == op);
	ASSERT((op->next ? op->next->prev : q->tail) == op);
	if (op->prev)
		op->prev->next = op->next;
	else
		q->head = op->next;
	if (op->next)
		op->next->prev = op->prev;
	else
		q->tail = op->prev;
	op->next = op->prev = NULL;
	q->count--;
}

struct inflight *inflight_new(uint64_t origin, uint64_t epoch, int64_t timeout_ns,
			      void (*numbered)(void *staging, uint64_t sequence))
{
	struct inflight *p = xcalloc(1, sizeof(*p));
	pthread_mutex_init(&p->mutex, NULL);
	p->origin = origin;
	p->epoch = epoch;
	p->timeout_ns = timeout_ns;
	p->numbered = numbered;
	p->next_sequence = p->unsent_from = p->counted_from = 1;
	send_limit_init(&p->limit, timeout_ns);
	return p;
}

void inflight_free(struct inflight *p)
{
	if (!p)
		return;
	ASSERT(!p->reads.head && !p->writes.head && !p->waiting.head && !p->limited.head);
	ASSERT(p->limit.bytes == 0);
	pthread_mutex_destroy(&p->mutex);
	free(p);
}

static void init_operation(struct inflight *p, struct store_op *op, uint8_t kind, int64_t now_ns)
{
	op->kind = kind;
	op->state = STATE_NEW;
	op->request_id = op->sequence = op->read_index = op->lease = 0;
	op->refusal = 0;
	op->deadline_ns = now_ns + p->timeout_ns;
	op->sent_ns = op->resend_ns = 0;
	op->chunks_count = 0;
	op->staging = NULL;
	op->turn = (struct store_turn){0};
	op->blocked = op->withdrawn = op->interrupted = op->unconfirmed = op->inherited =
		op->decided = false;
	op->result = (struct command_result){0};
}

static void queue_read(struct inflight *p, struct store_op *op)
{
	pthread_mutex_lock(&p->mutex);
	queue_push(&p->reads, op);
	p->new_reads++;
	pthread_mutex_unlock(&p->mutex);
}

void inflight_add_read(struct inflight *p, struct store_op *op, int64_t now_ns)
{
	init_operation(p, op, KIND_READ, now_ns);
	queue_read(p, op);
}

void inflight_add_lease(struct inflight *p, struct store_op *op, uint64_t lease,
			enum lease_question question, int64_t now_ns)
{
	init_operation(p, op, KIND_READ, now_ns);
	op->allow_stale = false;
	op->lease = lease;
	op->renews = question == LEASE_ASK_RENEWAL;
	queue_read(p, op);
}

bool inflight_has_lease_ops(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool any = p->lease_ops.head != NULL;
	pthread_mutex_unlock(&p->mutex);
	return any;
}

/* Takes the lease operations that `ends` finishes. One that it gives a command becomes a write. */
struct store_op *inflight_take_lease_ops(struct inflight *p,
					 bool (*ends)(void *ctx, struct store_op *op), void *ctx)
{
	struct queue taken = {0};
	pthread_mutex_lock(&p->mutex);
	for (struct store_op *op = p->lease_ops.head, *next; op; op = next) {
		next = op->next;
		bool ended = ends(ctx, op);
		if (!ended && op->bytes.size == 0)
			continue; /* It has neither ended nor become a write. */
		queue_remove(&p->lease_ops, op);
		if (!ended)
			op->state = STATE_NEW;
		queue_push(ended ? &taken : &p->waiting, op);
	}
	pthread_mutex_unlock(&p->mutex);
	return taken.head;
}

/* Queues an operation that inflight_take_overdue will fail with `error`. */
static void queue_refused(struct inflight *p, struct store_op *op, int error)
{
	ASSERT(error < 0);
	op->deadline_ns = DEADLINE_CANCELLED;
	op->refusal = error;
	queue_push(&p->failed, op);
	p->cancelled++;
}

static uint64_t lowest_open_sequence(const struct inflight *p)
{
	return p->writes.head ? p->writes.head->sequence : p->next_sequence;
}

/* Returns whether a write has so many chunks that it can take many seconds on a slow link. */
static bool is_long(const struct store_op *op)
{
	return op->chunks_count > 0 && op->turn.content_bytes > LONG_WRITE_BYTES;
}

/* Returns the account of a write. Locks, leases and the node's own commands have none, so they keep
 * their order and are never paced. Long writes have WINDOW_FOR_CHUNKS instead. */
static uint16_t account_for(const struct store_op *op, uint32_t uid)
{
	const uint8_t type = command_peek_type(span_of_writer(&op->bytes));
	const bool changes_files = type <= COMMAND_DELETE || type == COMMAND_LINK ||
				   type == COMMAND_KV || op->turn.flow != 0;
	if (!changes_files || is_long(op))
		return 0;
	return (uint16_t)(1 + 2 * (uid % USERS_MAX) + (op->turn.flow != 0));
}

/* Returns whether a write must wait because its user is using up the window. The window cannot move
 * past a long write, so the free numbers must last until that ends. An account may have a quarter
 * as many numbers as are still free when the long write starts, and equally many when it ends. A
 * busy user thus advances with the long write, and always leaves numbers for the others. */
static bool is_paced(const struct inflight *p, const struct store_op *op)
{
	const struct store_op *oldest = p->writes.head;
	if (op->turn.account == 0 || !oldest || !is_long(oldest) || oldest->state != STATE_WITHHELD)
		return false;
	const struct store_turn *t = &oldest->turn;
	const uint64_t sent = t->content_bytes - (t->end - MIN(t->start, t->end));
	const uint64_t free_count = COMMAND_WINDOW - (p->next_sequence - oldest->sequence);
	return p->taken[op->turn.account] >
	       free_count * (t->content_bytes + 3 * sent) / (4 * t->content_bytes);
}

static bool window_has_room(const struct inflight *p, const struct store_op *op)
{
	const uint64_t size = op->turn.flow == 0 ? COMMAND_WINDOW
			      : is_long(op)      ? WINDOW_FOR_CHUNKS
						 : WINDOW_FOR_CONTENT;
	return p->origin != 0 &&
	       p->next_sequence + op->chunks_count - lowest_open_sequence(p) < size;
}

/* Writes the id by which apply detects duplicates into the encoded command. */
static void stamp_command_id(struct inflight *p, const struct store_op *op)
{
	struct command_id id = {p->origin, p->epoch, op->sequence, lowest_open_sequence(p)};
	/* Apply recognizes a repeated command only while its number is in the dedup window. */
	ASSERT(id.origin != 0);
	ASSERT(id.sequence >= id.low_water);
	ASSERT(id.sequence - id.low_water < COMMAND_WINDOW);
	ASSERT(id.sequence < p->next_sequence);
	command_stamp_id(op->bytes.data, &id);
}

/* Gives a write its sequence number, and reserves the following numbers for its chunks. A large one
 * is listed in `large`, so that the caller can tell it its number after releasing the mutex. */
static void enter_window(struct inflight *p, struct store_op *op, struct numbered_writes *large)
{
	op->sequence = p->next_sequence;
	for (uint32_t i = 0; i <= op->chunks_count; i++) {
		p->account_of[p->next_sequence++ % COMMAND_WINDOW] = op->turn.account;
		p->taken[op->turn.account]++;
	}
	ASSERT(!p->writes.tail || p->writes.tail->sequence < op->sequence);
	ASSERT(!p->window[op->sequence % COMMAND_WINDOW]);
	p->window[op->sequence % COMMAND_WINDOW] = op;
	queue_push(&p->writes, op);
	if (op->bytes.size > 0)
		stamp_command_id(p, op);
	if (op->staging) {
		large->of[large->count].staging = op->staging;
		large->of[large->count++].sequence = op->sequence;
	}
}

/* Numbers the waiting writes that fit into the window. */
static void fill_window(struct inflight *p, struct numbered_writes *large)
{
	for (struct store_op *op = p->waiting.head, *next;
	     op && window_has_room(p, op) && large->count < NUMBERED_MAX; op = next) {
		next = op->next;
		if (is_paced(p, op))
			continue;
		queue_remove(&p->waiting, op);
		enter_window(p, op, large);
	}
}

static void mark_unsent(struct inflight *p, struct store_op *op)
{
	op->state = STATE_NEW;
	if (p->unsent_from > op->sequence)
		p->unsent_from = op->sequence;
}

/* Restarts the timeout of a write that has not been sent, from the last progress of the others. */
static void extend_wait(const struct inflight *p, struct store_op *op)
{
	const int64_t deadline_ns = p->limit.progress_ns + p->timeout_ns;
	if (op->caller_waits && !op->interrupted && op->deadline_ns > DEADLINE_PASSED &&
	    op->deadline_ns < deadline_ns)
		op->deadline_ns = deadline_ns;
}

/* Lets the waiting writes proceed in turn, as far as the send limit allows. Those without room in
 * the window are passed over, because the chunks behind them may be what makes room.
 *
 * A large write ends the round, so that it can queue its chunks before the next one starts. With
 * `large` NULL, it keeps waiting. Only the loop thread starts large writes, for the same reason. */
static void grant_turns(struct inflight *p, struct numbered_writes *large)
{
	bool passed_over = false;
	for (struct store_op *op = TAILQ_FIRST(&p->limit.waiting), *next; op; op = next) {
		const bool is_new = op->sequence == 0, starts = is_new && op->staging;
		next = TAILQ_NEXT(op, turn.link);
		if (is_new && is_paced(p, op))
			continue;
		if (is_new && (!window_has_room(p, op) || (is_long(op) && passed_over))) {
			passed_over = true;
			continue;
		}
		if (!send_limit_allows(&p->limit, op) ||
		    (starts && (!large || large->count == NUMBERED_MAX)))
			return;
		send_limit_grant(&p->limit, op);
		extend_wait(p, op);
		if (is_new) {
			queue_remove(&p->limited, op);
			enter_window(p, op, large);
		}
		if (starts)
			return;
		mark_unsent(p, op);
	}
}

static void notify_numbered(struct inflight *p, const struct numbered_writes *large)
{
	for (uint32_t i = 0; i < large->count; i++)
		p->numbered(large->of[i].staging, large->of[i].sequence);
}

void inflight_adopt(struct inflight *p, uint64_t origin, uint64_t epoch)
{
	struct numbered_writes large;
	pthread_mutex_lock(&p->mutex);
	ASSERT(p->origin == 0);
	p->origin = origin;
	p->epoch = epoch;
	pthread_mutex_unlock(&p->mutex);
	do {
		large.count = 0;
		pthread_mutex_lock(&p->mutex);
		fill_window(p, &large);
		pthread_mutex_unlock(&p->mutex);
		notify_numbered(p, &large);
	} while (large.count == NUMBERED_MAX);
}

static void queue_write(struct inflight *p, struct store_op *op, struct inflight_content content,
			int64_t now_ns)
{
	struct numbered_writes large = {.count = 0};
	pthread_mutex_lock(&p->mutex);
	if (content.bytes > SEND_LIMIT_SMALL_BYTES) {
		queue_push(&p->limited, op);
		send_limit_add(&p->limit, op, content.uid, content.bytes, now_ns);
		op->turn.account = account_for(op, content.uid);
		grant_turns(p, NULL);
	} else {
		if (op->deferred && !op->staging)
			p->deferred_ns = now_ns + STORE_DEFER_NS;
		op->turn.account = account_for(op, content.uid);
		queue_push(&p->waiting, op);
		fill_window(p, &large);
	}
	pthread_mutex_unlock(&p->mutex);
	notify_numbered(p, &large);
}

void inflight_add_write(struct inflight *p, struct store_op *op, int64_t now_ns)
{
	inflight_add_content(p, op, (struct inflight_content){0}, now_ns);
}

void inflight_add_content(struct inflight *p, struct store_op *op, struct inflight_content content,
			  int64_t now_ns)
{
	init_operation(p, op, KIND_WRITE, now_ns);
	queue_write(p, op, content, now_ns);
}

bool inflight_awaits_turn(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool any = !TAILQ_EMPTY(&p->limit.waiting);
	pthread_mutex_unlock(&p->mutex);
	return any;
}

uint64_t inflight_bytes_max(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	uint64_t bytes = p->limit.bytes_max;
	pthread_mutex_unlock(&p->mutex);
	return bytes;
}

bool inflight_is_tight(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool tight = send_limit_is_tight(&p->limit);
	pthread_mutex_unlock(&p->mutex);
	return tight;
}

int64_t inflight_deferred_ns(struct inflight *p)
{
	return p->deferred_ns;
}

bool inflight_hurry(struct inflight *p)
{
	return atomic_exchange(&p->deferred_ns, 0) != 0;
}

/* Returns whether a write is still delayed to share a Raft round with the next one. It waits only
 * while it is the newest write, and until p->deferred_ns. */
static bool is_deferred(struct inflight *p, const struct store_op *op, int64_t now_ns)
{
	if (op->deferred && op->sequence + 1 == p->next_sequence && now_ns < p->deferred_ns)
		return true;
	if (op->deferred)
		p->deferred_ns = 0;
	return false;
}

void inflight_add_chunked(struct inflight *p, struct store_op *op, uint32_t chunks_count,
			  void *staging, struct inflight_content content, int64_t now_ns)
{
	init_operation(p, op, KIND_WRITE, now_ns);
	op->state = STATE_WITHHELD;
	op->chunks_count = chunks_count;
	op->staging = staging;
	queue_write(p, op, content, now_ns);
}

static struct store_op *find_write(const struct inflight *p, uint64_t sequence)
{
	struct store_op *op = p->window[sequence % COMMAND_WINDOW];
	return op && op->sequence == sequence ? op : NULL;
}

/* Inserts a write so that the queue stays ordered by sequence number. */
static void queue_insert(struct queue *q, struct store_op *op)
{
	struct store_op *before = q->tail;
	while (before && before->sequence > op->sequence)
		before = before->prev;
	ASSERT(!before || before->sequence != op->sequence);
	op->prev = before;
	op->next = before ? before->next : q->head;
	if (op->next)
		op->next->prev = op;
	else
		q->tail = op;
	if (before)
		before->next = op;
	else
		q->head = op;
	q->count++;
}

/* Lets `op` be sent as a part of `write`: in its turn if that write is limited, or else now. */
static void send_part(struct inflight *p, struct store_op *op, struct store_op *write)
{
	op->state = STATE_WITHHELD;
	if (write->turn.flow != 0)
		send_limit_add_part(&p->limit, op, write);
	else
		mark_unsent(p, op);
}

void inflight_add_chunk(struct inflight *p, struct store_op *op, uint64_t sequence, uint32_t chunk,
			int64_t now_ns)
{
	init_operation(p, op, KIND_WRITE, now_ns);
	pthread_mutex_lock(&p->mutex);
	struct store_op *write = find_write(p, sequence);
	if (write) {
		op->sequence = sequence + 1 + chunk;
		ASSERT(!p->window[op->sequence % COMMAND_WINDOW]);
		p->window[op->sequence % COMMAND_WINDOW] = op;
		queue_insert(&p->writes, op);
		stamp_command_id(p, op);
		send_part(p, op, write);
	} else {
		queue_refused(p, op, -ECANCELED);
	}
	pthread_mutex_unlock(&p->mutex);
}

/* Restarts an operation's timeout, unless its caller was interrupted. A client relies on the time
 * limit of a write, so only a long one gets more time. */
static void restart_timeout(const struct inflight *p, struct store_op *op, int64_t now_ns)
{
	if (!op->interrupted && (op->caller_waits || is_long(op)))
		op->deadline_ns = now_ns + p->timeout_ns;
}

/* Gives a large write its final command, `bytes`, which it takes over, and lets it be sent. */
void inflight_release(struct inflight *p, uint64_t sequence, struct writer *bytes, int64_t now_ns)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	if (op && op->state == STATE_WITHHELD && op->deadline_ns > DEADLINE_CANCELLED) {
		op->bytes = *bytes;
		*bytes = (struct writer){0};
		stamp_command_id(p, op);
		if (op->chunks_count > 0)
			mark_unsent(p, op); /* The content has gone ahead. */
		else
			send_part(p, op, op);
		restart_timeout(p, op, now_ns);
	}
	pthread_mutex_unlock(&p->mutex);
	writer_free(bytes);
}

bool inflight_extend(struct inflight *p, uint64_t sequence, int64_t now_ns)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	bool alive = op && op->deadline_ns > DEADLINE_CANCELLED;
	if (alive)
		restart_timeout(p, op, now_ns);
	pthread_mutex_unlock(&p->mutex);
	return alive;
}

void inflight_add_failed(struct inflight *p, struct store_op *op, int error)
{
	init_operation(p, op, KIND_WRITE, 0);
	pthread_mutex_lock(&p->mutex);
	queue_refused(p, op, error);
	pthread_mutex_unlock(&p->mutex);
}

void inflight_cancel(struct inflight *p, struct store_op *op)
{
	pthread_mutex_lock(&p->mutex);
	op->deadline_ns = DEADLINE_CANCELLED;
	p->cancelled++;
	pthread_mutex_unlock(&p->mutex);
}

void inflight_interrupt(struct inflight *p, struct store_op *op, int64_t at_ns)
{
	pthread_mutex_lock(&p->mutex);
	if (op->deadline_ns > at_ns) {
		op->deadline_ns = at_ns;
		op->interrupted = true;
		p->cancelled++;
	}
	pthread_mutex_unlock(&p->mutex);
}

/* Expires the operations in `q`, except those without a deadline and reads that may be stale. */
static void time_out(struct inflight *p, const struct queue *q)
{
	for (struct store_op *op = q->head; op; op = op->next) {
		if (op->deadline_ns == DEADLINE_CANCELLED || op->deadline_ns == DEADLINE_NONE ||
		    (op->kind == KIND_READ && op->allow_stale))
			continue;
		op->deadline_ns = DEADLINE_PASSED;
		p->cancelled++;
	}
}

/* Expires the operations that need a quorum. Returns true if any operation is now overdue. */
bool inflight_time_out(struct inflight *p, enum time_out_scope scope)
{
	pthread_mutex_lock(&p->mutex);
	time_out(p, &p->reads);
	time_out(p, &p->parked);
	time_out(p, &p->lease_ops);
	if (scope == TIME_OUT_READS_AND_WRITES) {
		time_out(p, &p->writes);
		time_out(p, &p->waiting);
		time_out(p, &p->limited);
	}
	bool any = p->cancelled > 0;
	pthread_mutex_unlock(&p->mutex);
	return any;
}

/* Returns how long after its caller's timeout a command may still be appended to the Raft log. That
 * is half of timeout=, which leaves the other half for committing the entry. */
static int64_t grace_ns(const struct inflight *p)
{
	return p->timeout_ns / 2;
}

/* Limits how long the command of a write that began at `began_ns` may still enter the log. */
void inflight_expire(struct inflight *p, struct store_op *successor, int64_t began_ns)
{
	pthread_mutex_lock(&p->mutex);
	if (successor->expires_ns == 0)
		successor->expires_ns = began_ns + p->timeout_ns + grace_ns(p);
	pthread_mutex_unlock(&p->mutex);
}

/* Replaces an expired command by a no-op with the same command id. Only the first of the two to
 * reach the log is applied. So the operation learns whether its command took effect. */
static void replace_by_noop(struct inflight *p, struct store_op *op)
{
	struct command original;
	struct command nothing = {.type = INFLIGHT_WITHDRAWAL,
				  .bare = true,
				  .write.truncate_to = COMMAND_NO_TRUNCATE,
				  .reserve.id = UINT64_MAX};
	/* The applier recognizes this node's commands by their clock_ns, so the no-op must carry
	 * the same value as the original. */
	if (command_decode(span_of_writer(&op->bytes), &original) == 0) {
		nothing.clock_ns = original.clock_ns;
		command_done(&original);
	}
	writer_free(&op->bytes);
	command_encode(&op->bytes, &nothing);
	stamp_command_id(p, op);
	op->withdrawn = true;
}

/* Returns the time after which the command, if sent now, must not enter the log. last_ns is the
 * final limit for a command that outlives its caller, or 0. Past it, a no-op is sent instead. */
static int64_t prepare_send(struct inflight *p, struct store_op *op, int64_t now_ns)
{
	const bool has_caller = op->deadline_ns != DEADLINE_NONE;
	const int64_t last_ns = op->successor ? op->successor->expires_ns
				: has_caller  ? 0
					      : op->expires_ns;
	const int64_t attempt_ns =
		has_caller ? op->deadline_ns + grace_ns(p) : now_ns + p->timeout_ns;
	if (last_ns != 0 && now_ns >= last_ns && !op->withdrawn)
		replace_by_noop(p, op);
	return last_ns != 0 && last_ns < attempt_ns && !op->withdrawn ? last_ns : attempt_ns;
}

void inflight_send(struct inflight *p, int64_t now_ns,
		   bool (*send)(void *ctx, struct span command, int64_t expires_ns), void *ctx)
{
	struct numbered_writes large = {.count = 0};
	pthread_mutex_lock(&p->mutex);
	fill_window(p, &large);
	grant_turns(p, &large);
	if (p->unsent_from < lowest_open_sequence(p))
		p->unsent_from = lowest_open_sequence(p);
	for (; p->unsent_from < p->next_sequence; p->unsent_from++) {
		struct store_op *op = find_write(p, p->unsent_from);
		if (!op || op->state != STATE_NEW)
			continue;
		/* Don't send an overdue write. The process may have been paused meanwhile. */
		if (op->deadline_ns <= now_ns)
			continue;
		if (is_deferred(p, op, now_ns))
			break;
		int64_t expires_ns = prepare_send(p, op, now_ns);
		if (!send(ctx, span_of_writer(&op->bytes), expires_ns))
			break;
		op->state = STATE_SENT;
		op->sent_ns = now_ns;
	}
	pthread_mutex_unlock(&p->mutex);
	notify_numbered(p, &large);
}

void inflight_resend(struct inflight *p, int64_t before_ns)
{
	pthread_mutex_lock(&p->mutex);
	for (struct store_op *op = p->writes.head; op; op = op->next)
		if (op->state == STATE_SENT && op->sent_ns < before_ns)
			mark_unsent(p, op);
	pthread_mutex_unlock(&p->mutex);
}

/* Cancels the writes that are valid only in a Raft term before `term`. */
static void cancel_earlier_terms(struct inflight *p, const struct queue *q, uint64_t term)
{
	for (struct store_op *op = q->head; op; op = op->next) {
		if (op->only_in_term == 0 || op->only_in_term >= term)
			continue;
		op->deadline_ns = DEADLINE_CANCELLED;
		p->cancelled++;
	}
}

void inflight_begin_term(struct inflight *p, uint64_t term)
{
	pthread_mutex_lock(&p->mutex);
	cancel_earlier_terms(p, &p->writes, term);
	cancel_earlier_terms(p, &p->waiting, term);
	cancel_earlier_terms(p, &p->limited, term);
	pthread_mutex_unlock(&p->mutex);
}

bool inflight_has_sent(struct inflight *p, int64_t before_ns)
{
	pthread_mutex_lock(&p->mutex);
	const struct store_op *op = p->writes.head;
	while (op && (op->state != STATE_SENT || op->sent_ns >= before_ns))
		op = op->next;
	pthread_mutex_unlock(&p->mutex);
	return op != NULL;
}

bool inflight_has_new_reads(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool any = p->new_reads > 0;
	pthread_mutex_unlock(&p->mutex);
	return any;
}

void inflight_assign_read_id(struct inflight *p, uint64_t read_id)
{
	uint64_t assigned = 0;
	pthread_mutex_lock(&p->mutex);
	for (struct store_op *op = p->reads.tail; op && op->state == STATE_NEW; op = op->prev) {
		op->state = STATE_SENT;
		op->request_id = read_id;
		assigned++;
	}
	ASSERT(assigned == p->new_reads);
	p->new_reads = 0;
	pthread_mutex_unlock(&p->mutex);
}

bool inflight_confirm_reads(struct inflight *p, uint64_t read_id, uint64_t index)
{
	bool any = false;
	pthread_mutex_lock(&p->mutex);
	for (struct store_op *op = p->reads.head;
	     op && op->state != STATE_NEW && op->request_id <= read_id; op = op->next) {
		if (op->state == STATE_CONFIRMED)
			continue;
		op->state = STATE_CONFIRMED;
		op->read_index = index;
		any = true;
	}
	pthread_mutex_unlock(&p->mutex);
	return any;
}

struct store_op *inflight_take_reads(struct inflight *p, uint64_t applied)
{
	struct queue taken = {0};
	pthread_mutex_lock(&p->mutex);
	while (p->reads.head && p->reads.head->state == STATE_CONFIRMED &&
	       p->reads.head->read_index <= applied) {
		struct store_op *op = p->reads.head;
		queue_remove(&p->reads, op);
		queue_push(op->lease ? &p->lease_ops : &taken, op);
	}
	pthread_mutex_unlock(&p->mutex);
	return taken.head;
}

bool inflight_park(struct inflight *p, struct store_op *op)
{
	pthread_mutex_lock(&p->mutex);
	bool cancelled = op->deadline_ns == DEADLINE_CANCELLED;
	p->cancelled += cancelled;
	queue_push(&p->parked, op);
	pthread_mutex_unlock(&p->mutex);
	return cancelled;
}

struct store_op *inflight_take_parked(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *list = p->parked.head;
	p->parked = (struct queue){0};
	pthread_mutex_unlock(&p->mutex);
	return list;
}

/* Marks a write that apply has skipped for a held save. Returns false if it is gone or marked. */
bool inflight_block(struct inflight *p, uint64_t sequence)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	bool first = op && !op->blocked;
	if (first)
		op->blocked = true;
	pthread_mutex_unlock(&p->mutex);
	return first;
}

/* If the held save is `settled`, resends the write with a flag that forbids skipping it again. */
void inflight_unblock(struct inflight *p, uint64_t sequence, bool settled)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	if (op && !settled)
		op->blocked = false;
	if (op && settled) {
		command_stamp_settled(op->bytes.data);
		mark_unsent(p, op);
	}
	pthread_mutex_unlock(&p->mutex);
}

/* Moves the uncancelled reads whose allow_stale equals `stale` to `taken`. */
static void take_reads_from(struct inflight *p, struct queue *from, bool stale, struct queue *taken)
{
	for (struct store_op *op = from->head, *next; op; op = next) {
		next = op->next;
		if (op->kind != KIND_READ || op->allow_stale != stale ||
		    op->deadline_ns == DEADLINE_CANCELLED)
			continue;
		if (op->state == STATE_NEW)
			p->new_reads--;
		queue_remove(from, op);
		op->unconfirmed = stale;
		queue_push(taken, op);
	}
}

static struct store_op *take_reads(struct inflight *p, enum read_mode mode)
{
	const bool stale = mode == READ_MAY_BE_STALE;
	struct queue taken = {0};
	pthread_mutex_lock(&p->mutex);
	take_reads_from(p, &p->reads, stale, &taken);
	take_reads_from(p, &p->parked, stale, &taken);
	pthread_mutex_unlock(&p->mutex);
	return taken.head;
}

struct store_op *inflight_take_stale_reads(struct inflight *p)
{
	return take_reads(p, READ_MAY_BE_STALE);
}

struct store_op *inflight_take_fresh_reads(struct inflight *p, int error)
{
	struct store_op *list = take_reads(p, READ_NEEDS_QUORUM);
	for (struct store_op *op = list; op; op = op->next)
		op->result.error = error;
	return list;
}

static void leave_window(struct inflight *p, struct store_op *op)
{
	ASSERT(p->window[op->sequence % COMMAND_WINDOW] == op);
	p->window[op->sequence % COMMAND_WINDOW] = NULL;
	queue_remove(&p->writes, op);
	send_limit_remove(&p->limit, op);
	while (p->counted_from < lowest_open_sequence(p))
		p->taken[p->account_of[p->counted_from++ % COMMAND_WINDOW]]--;
}

struct store_op *inflight_take_write(struct inflight *p, uint64_t sequence)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	if (op)
		leave_window(p, op);
	pthread_mutex_unlock(&p->mutex);
	return op;
}

struct store_op *inflight_complete_write(struct inflight *p, uint64_t sequence, int64_t now_ns,
					 int64_t content_ns)
{
	pthread_mutex_lock(&p->mutex);
	struct store_op *op = find_write(p, sequence);
	if (op) {
		send_limit_measure(&p->limit, op, now_ns, content_ns);
		leave_window(p, op);
	}
	pthread_mutex_unlock(&p->mutex);
	return op;
}

bool inflight_has_issued(struct inflight *p, uint64_t sequence)
{
	pthread_mutex_lock(&p->mutex);
	bool issued = sequence < p->next_sequence;
	pthread_mutex_unlock(&p->mutex);
	return issued;
}

static bool is_chunk(const struct store_op *op)
{
	return command_peek_type(span_of_writer(&op->bytes)) == COMMAND_STAGE;
}

/* Takes the writes that a newly installed snapshot already contains, according to `applied`. */
struct store_op *inflight_take_applied(struct inflight *p,
				       bool (*applied)(void *ctx, uint64_t sequence), void *ctx)
{
	struct queue taken = {0};
	pthread_mutex_lock(&p->mutex);
	for (struct store_op *op = p->writes.head, *next; op; op = next) {
		next = op->next;
		if (op->state == STATE_WITHHELD || !applied(ctx, op->sequence))
			continue;
		leave_window(p, op);
		op->decided = !is_chunk(op); /* The snapshot does not tell a command's result. */
		op->result.error = op->decided ? -ETIMEDOUT : 0;
		queue_push(&taken, op);
	}
	pthread_mutex_unlock(&p->mutex);
	return taken.head;
}

/* Hands a command in flight over from the operation `from` to the operation `op`, which then
 * receives its result. The command keeps its sequence number. */
static void transfer_command(struct inflight *p, struct store_op *from, struct store_op *op)
{
	op->state = from->state;
	op->sequence = from->sequence;
	op->sent_ns = from->sent_ns;
	op->withdrawn = from->withdrawn;
	op->blocked = from->blocked;
	op->bytes = from->bytes;
	from->bytes = (struct writer){0};
	ASSERT(!from->turn.waits);
	op->turn = from->turn;
	from->turn.bytes = 0; /* The command still counts against the send limit. */
	leave_window(p, from);
	p->window[op->sequence % COMMAND_WINDOW] = op;
	queue_insert(&p->writes, op);
}

/* Makes `op` wait for the command that `successor` took over. Returns false if that has ended. */
bool inflight_join(struct inflight *p, struct store_op *successor, struct store_op *op,
		   int64_t now_ns)
{
	pthread_mutex_lock(&p->mutex);
	bool waits = successor->sequence && find_write(p, successor->sequence) == successor;
	if (waits) {
		init_operation(p, op, KIND_WRITE, now_ns);
		transfer_command(p, successor, op);
		op->successor = successor;
	}
	pthread_mutex_unlock(&p->mutex);
	return waits;
}

/* Removes an overdue write. If its command may have been sent, op->successor takes it over, except
 * when all operations are being failed (now_ns is INT64_MAX). */
static void end_write(struct inflight *p, struct store_op *op, int64_t now_ns)
{
	op->inherited = op->successor && op->state != STATE_WITHHELD && now_ns != INT64_MAX;
	if (!op->inherited) {
		leave_window(p, op);
		return;
	}
	init_operation(p, op->successor, KIND_WRITE, now_ns);
	op->successor->deadline_ns = DEADLINE_NONE;
	transfer_command(p, op, op->successor);
	if (p->unsent_from > op->sequence)
		p->unsent_from = op->sequence;
}

/* Moves the operations whose deadline has passed to `taken`, and sets their errors. */
static void take_overdue_from(struct inflight *p, struct queue *from, int64_t now_ns,
			      struct queue *taken)
{
	for (struct store_op *op = from->head, *next; op; op = next) {
		next = op->next;
		if (from == &p->waiting || from == &p->limited || op->state == STATE_WITHHELD)
			extend_wait(p, op);
		if (op->deadline_ns > now_ns)
			continue;
		/* A lease renewal that became a write still has KIND_READ, so go by the queue. */
		bool writes = from == &p->writes || from == &p->waiting;
		if (!writes && op->kind == KIND_READ && op->state == STATE_NEW)
			p->new_reads--;
		if (from == &p->writes)
			end_write(p, op, now_ns);
		else
			queue_remove(from, op);
		send_limit_remove(&p->limit, op);
		op->result.error = op->deadline_ns > DEADLINE_CANCELLED && !op->interrupted
					   ? -ETIMEDOUT
				   : from == &p->failed ? op->refusal
							: -EINTR;
		queue_push(taken, op);
	}
}

struct store_op *inflight_take_overdue(struct inflight *p, int64_t now_ns)
{
	struct queue taken = {0};
	pthread_mutex_lock(&p->mutex);
	take_overdue_from(p, &p->reads, now_ns, &taken);
	take_overdue_from(p, &p->parked, now_ns, &taken);
	take_overdue_from(p, &p->lease_ops, now_ns, &taken);
	take_overdue_from(p, &p->writes, now_ns, &taken);
	take_overdue_from(p, &p->waiting, now_ns, &taken);
	take_overdue_from(p, &p->limited, now_ns, &taken);
	take_overdue_from(p, &p->failed, now_ns, &taken);
	ASSERT(p->new_reads <= p->reads.count);
	ASSERT(!p->failed.head);
	p->cancelled = 0;
	pthread_mutex_unlock(&p->mutex);
	for (struct store_op *op = taken.head; op; op = op->next)
		if (op->staging && op->sequence == 0)
			p->numbered(op->staging, 0); /* Frees a large write that never started. */
	return taken.head;
}

struct store_op *inflight_take_all(struct inflight *p, int error)
{
	struct store_op *list = inflight_take_overdue(p, INT64_MAX);
	for (struct store_op *op = list; op; op = op->next)
		op->result.error = error;
	return list;
}

struct store_op *inflight_take_after_failure(struct inflight *p, bool readable)
{
	struct store_op *list = inflight_take_all(p, -EIO);
	for (struct store_op *op = list; op && readable; op = op->next) {
		if (op->kind != KIND_READ || !op->allow_stale)
			continue;
		op->unconfirmed = true;
		op->result.error = 0;
	}
	return list;
}

bool inflight_overdue(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool any = p->cancelled > 0;
	pthread_mutex_unlock(&p->mutex);
	return any;
}

void inflight_counts(struct inflight *p, size_t *reads, size_t *writes)
{
	pthread_mutex_lock(&p->mutex);
	*reads = p->reads.count;
	*writes = p->writes.count + p->waiting.count + p->limited.count;
	pthread_mutex_unlock(&p->mutex);
}

bool inflight_empty(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	bool empty = !p->reads.head && !p->writes.head && !p->waiting.head && !p->failed.head &&
		     !p->parked.head && !p->lease_ops.head && !p->limited.head;
	pthread_mutex_unlock(&p->mutex);
	return empty;
}

uint64_t inflight_oldest_read_id(struct inflight *p)
{
	pthread_mutex_lock(&p->mutex);
	uint64_t read_id =
		p->reads.head && p->reads.head->state != STATE_NEW ? p->reads.head->request_id : 0;
	pthread_mutex_unlock(&p->mutex);
	return read_id;
}

void inflight_finish(struct store_op *list)
{
	while (list) {
		struct store_op *op = list;
		list = op->next;
		writer_free(&op->bytes);
		op->done(op);
	}
}
