/* applier.c: queues committed Raft entries, and applies them to the store on a thread of its own.
 * It also completes the writes and reads of this node that wait for those entries. */
#include "store/replica/applier.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "raft/wal/wal.h"
#include "store/mvcc/cut.h"
#include "store/recovery/poison.h"
#include "store/replica/send_limit.h"
#include "store/replica/unsaved_writer.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

/* This pseudo entry type tells the apply thread to install a snapshot. The queue item holds a
 * pointer to the store that was built from the snapshot. */
#define REPLACE 0xff
/* A queue that has grown beyond this size is freed after use. */
#define BUFFER_KEEP_BYTES (2u << 20)
#define LOGGED_ERASURES_MAX 8u

/* Queued entries are in one buffer, each as a struct raft_entry and its data, padded to 8 bytes.
 * The apply thread swaps the buffer out, and processes it without the mutex. */
struct applier {
	pthread_t thread;
	pthread_mutex_t mutex;
	pthread_cond_t work;
	struct writer queue;
	size_t in_work; /* The size of the batch that is being applied, in bytes. */
	uint32_t holds;
	atomic_bool reads;
	atomic_bool attended; /* A thread polls `reads`, and will call applier_leave. */
	bool running;         /* A thread is applying a batch, or completing reads. */
	bool stop;
	struct mvcc *mvcc;
	struct apply *apply;
	struct inflight *pending;
	uint64_t self;
	uint64_t epoch;
	struct applier_events events;
	int64_t content_ns; /* When the last entry was applied that is not small (send_limit.h). */
	bool stopped;       /* The disk has failed, so nothing more is applied. */
};

/* Returns true if the applied command is not the one that `op` submitted, despite the same sequence
 * number. A process that is restored from a memory snapshot reuses sequence numbers, so the
 * commands' timestamps are compared. */
static bool is_other_command(const struct store_op *op, const struct apply_outcome *outcome)
{
	struct command c;
	if (outcome->type == 0 || outcome->stopped ||
	    command_decode(span_of_writer(&op->bytes), &c) < 0)
		return false;
	command_done(&c);
	return c.clock_ns != outcome->clock_ns;
}

/* Checks a log entry that carries this node's id. If this process cannot have issued the command,
 * reports that the node was rolled back to an earlier state. `op` is the operation in flight with
 * the command's sequence number, or NULL. */
static void check_for_rollback(struct applier *a, const struct store_op *op,
			       struct apply_outcome *outcome)
{
	const struct command_id *id = &outcome->id;
	if (wal_epoch_conflicts(a->epoch, id->epoch)) {
		a->events.went_back(a->events.ctx, GUARD_REPEATED);
	} else if (op ? is_other_command(op, outcome)
		      : id->epoch == a->epoch && !inflight_has_issued(a->pending, id->sequence)) {
		writer_free(&outcome->result.reply);
		outcome->result = (struct command_result){.error = -EIO};
		a->events.went_back(a->events.ctx, GUARD_REWOUND);
	}
}

static void report_stopped(struct applier *a, int error)
{
	if (a->stopped)
		return;
	a->stopped = true;
	a->events.stopped(a->events.ctx, error);
}

/* An erasure makes no revision, so each member's log is the only record of when it happened. */
static void report_erasure(struct applier *a, struct span command, uint64_t index)
{
	char names[CUT_TEXT_BYTES];
	unsigned count = 0;
	struct command c;
	if (command_decode(command, &c) < 0)
		return;
	struct reader r = reader_over(c.value.data, c.value.size);
	for (struct cut cut; cut_next(&r, &cut) && count < LOGGED_ERASURES_MAX;) {
		if (cut.reason != CUT_ERASE || cut.from == cut.until)
			continue;
		cut_describe(&cut, names);
		escape_message(names);
		log_info("erasing the history of %s before revision %" PRIu64 "%s", names,
			 cut.until,
			 ++count == LOGGED_ERASURES_MAX ? ", and maybe of more paths" : "");
	}
	if (a->events.unsaved && mvcc_erasure(a->mvcc).id == index)
		unsaved_writer_erase(a->events.unsaved, c.value, index);
	command_done(&c);
}

/* Applies one committed entry, on the apply thread. Every member does this for every entry, but
 * only the process that issued the command has a caller waiting, whose op->done runs here. A resent
 * command can be in the log twice, and only its first application (`fresh`) completes the
 * operation. An entry that has this node's id but cannot be its own reveals that the machine was
 * rolled back. */
static void apply_one(struct applier *a, const struct raft_entry *e)
{
	struct apply_outcome outcome = {0};
	int64_t began_ns = clock_mono_ns();
	struct span command = {e->data, e->type == RAFT_ENTRY_COMMAND ? e->size : 0};

	assertion_note_index(e->index);
	if (e->type == RAFT_ENTRY_CONFIG &&
	    apply_members(a->apply, e->index, e->term, (struct span){e->data, e->size}))
		return; /* Only if the disk has failed does apply_entry run, to report that. */
	apply_entry(a->apply, e->index, e->term, command, &outcome);
	histogram_add(a->events.durations, clock_mono_ns() - began_ns);
	if (outcome.stopped)
		report_stopped(a, outcome.result.error);
	if (outcome.type == COMMAND_CUT && outcome.fresh && outcome.result.error == 0)
		report_erasure(a, command, e->index);
	if (outcome.blocked && outcome.id.origin == a->self && outcome.id.epoch == a->epoch)
		a->events.blocked(a->events.ctx, outcome.id.sequence, outcome.own_hold);
	bool own = outcome.fresh && outcome.id.origin == a->self && outcome.id.epoch == a->epoch;
	struct store_op *op = own ? inflight_complete_write(a->pending, outcome.id.sequence,
							    began_ns, a->content_ns)
				  : NULL;
	if (e->size > SEND_LIMIT_SMALL_BYTES)
		a->content_ns = began_ns;
	if (outcome.id.origin == a->self)
		check_for_rollback(a, op, &outcome);
	if (!op) {
		writer_free(&outcome.result.reply);
		return;
	}
	op->result = outcome.result;
	if (op->withdrawn && outcome.type == INFLIGHT_WITHDRAWAL)
		op->result.error = -ECANCELED;
	inflight_finish(op);
}

static bool was_applied(void *ctx, uint64_t sequence)
{
	struct applier *a = ctx;
	return apply_has_seen(a->apply, a->self, a->epoch, sequence);
}

/* Installs a snapshot. Commands in flight that the snapshot already contains are completed here. */
static void install_snapshot(struct applier *a, struct mvcc *with)
{
	/* A snapshot with a lower revision shows that one of the two stores is wrong. Readers must
	 * not see the revision fall, so the node uses the snapshot only after a restart. */
	int error = mvcc_revision(with) < mvcc_revision(a->mvcc) ? -EBADMSG
								 : apply_load_auth(a->apply, with);
	if (error < 0) {
		mvcc_close(with);
		apply_stop(a->apply);
		report_stopped(a, error);
		return;
	}
	mvcc_replace(a->mvcc, with);
	error = apply_reload(a->apply);
	if (error < 0)
		report_stopped(a, error);
	/* Sequence UINT64_MAX counts as applied only if the snapshot knows a later start of this
	 * node. So this node was rolled back, and its commands would be dropped as duplicates. */
	if (!a->stopped && was_applied(a, UINT64_MAX))
		a->events.went_back(a->events.ctx, GUARD_REPEATED);
	else if (!a->stopped)
		inflight_finish(inflight_take_applied(a->pending, was_applied, a));
	a->events.replaced(a->events.ctx);
}

/* Applies a log entry or installs a snapshot. A crash in an entry logs its index (poison.h). */
static void process_item(struct applier *a, const struct raft_entry *e)
{
	struct mvcc *with;
	if (e->type != REPLACE) {
		poison_begin_entry(e->index);
		apply_one(a, e);
		poison_end_entry();
		return;
	}
	memcpy(&with, e->data, sizeof(with));
	install_snapshot(a, with);
}

/* Processes a batch, in which each struct raft_entry is followed by its data, padded to 8 bytes. */
static void apply_all(struct applier *a, const struct writer *batch)
{
	for (size_t at = 0; at < batch->size;) {
		struct raft_entry *e = (struct raft_entry *)(batch->data + at);
		e->data = batch->data + at + sizeof(*e);
		ASSERT(at + sizeof(*e) + e->size <= batch->size);
		process_item(a, e);
		at += sizeof(*e) + (e->size + 7u) / 8 * 8;
	}
}

/* The apply thread. It applies the queue in batches, and completes the reads that each batch
 * satisfies. It starts no batch while a reader has paused it (applier_hold). */
static void *applier_run(void *arg)
{
	struct applier *a = arg;
	struct writer batch = {0};

	pthread_mutex_lock(&a->mutex);
	for (;;) {
		while (a->running || (a->queue.size > 0 ? a->holds > 0 : !a->reads && !a->stop))
			pthread_cond_wait(&a->work, &a->mutex);
		if (a->queue.size == 0 && !a->reads)
			break;
		struct writer full = a->queue;
		a->queue = batch;
		a->in_work = full.size;
		a->reads = false;
		a->running = true;
		pthread_mutex_unlock(&a->mutex);
		apply_all(a, &full);
		if (inflight_awaits_turn(a->pending))
			waker_wake(a->events.waker);
		a->events.applied(a->events.ctx);
		a->events.reads(a->events.ctx,
				inflight_take_reads(a->pending, mvcc_applied(a->mvcc)));
		batch = full;
		writer_clear(&batch);
		if (batch.capacity > BUFFER_KEEP_BYTES)
			writer_free(&batch);
		pthread_mutex_lock(&a->mutex);
		a->in_work = 0;
		a->running = false;
	}
	pthread_mutex_unlock(&a->mutex);
	writer_free(&batch);
	return NULL;
}

struct applier *applier_start(struct mvcc *m, struct apply *apply, struct inflight *p,
			      uint64_t self, uint64_t epoch, const struct applier_events *events)
{
	struct applier *a = xcalloc(1, sizeof(*a));
	a->mvcc = m;
	a->apply = apply;
	a->pending = p;
	a->self = self;
	a->epoch = epoch;
	a->events = *events;
	pthread_mutex_init(&a->mutex, NULL);
	pthread_cond_init(&a->work, NULL);
	if (pthread_create(&a->thread, NULL, applier_run, a) != 0)
		abort_because("cannot start a thread; raise the process limit (ulimit -u)");
	pthread_setname_np(a->thread, "apply");
	return a;
}

void applier_add(struct applier *a, const struct raft_entry *entries, uint32_t count)
{
	static const uint8_t padding[8];
	pthread_mutex_lock(&a->mutex);
	ASSERT(!a->stop);
	for (uint32_t i = 0; i < count; i++) {
		writer_raw(&a->queue, &entries[i], sizeof(entries[i]));
		writer_raw(&a->queue, entries[i].data, entries[i].size);
		writer_raw(&a->queue, padding, (8 - entries[i].size % 8) % 8);
	}
	pthread_mutex_unlock(&a->mutex);
	pthread_cond_signal(&a->work);
}

void applier_replace(struct applier *a, struct mvcc *with)
{
	applier_add(a, &(struct raft_entry){.type = REPLACE, .size = sizeof(with), .data = &with},
		    1);
}

void applier_wake(struct applier *a)
{
	pthread_mutex_lock(&a->mutex);
	a->reads = true;
	const bool attended = a->attended;
	pthread_mutex_unlock(&a->mutex);
	if (!attended)
		pthread_cond_signal(&a->work);
}

bool applier_attend(struct applier *a)
{
	return !atomic_exchange(&a->attended, true);
}

bool applier_has_reads(struct applier *a)
{
	return a->reads;
}

/* Hands any remaining work to the apply thread, and releases the mutex. */
static void leave_and_unlock(struct applier *a)
{
	if (a->reads || a->queue.size > 0 || a->stop)
		pthread_cond_signal(&a->work);
	pthread_mutex_unlock(&a->mutex);
}

void applier_leave(struct applier *a)
{
	pthread_mutex_lock(&a->mutex);
	a->attended = false;
	leave_and_unlock(a);
}

void applier_complete_reads(struct applier *a)
{
	pthread_mutex_lock(&a->mutex);
	a->attended = false;
	if (a->reads && !a->running && a->queue.size == 0) {
		a->reads = false;
		a->running = true;
		pthread_mutex_unlock(&a->mutex);
		a->events.reads(a->events.ctx,
				inflight_take_reads(a->pending, mvcc_applied(a->mvcc)));
		pthread_mutex_lock(&a->mutex);
		a->running = false;
	}
	leave_and_unlock(a);
}

/* If apply is idle and has reached `index`, pauses it until applier_release, and returns true. */
bool applier_hold(struct applier *a, uint64_t index)
{
	pthread_mutex_lock(&a->mutex);
	bool held = a->queue.size == 0 && a->in_work == 0 && mvcc_applied(a->mvcc) >= index;
	a->holds += held;
	pthread_mutex_unlock(&a->mutex);
	return held;
}

void applier_release(struct applier *a)
{
	pthread_mutex_lock(&a->mutex);
	ASSERT(a->holds > 0);
	if (--a->holds == 0 && a->queue.size > 0)
		pthread_cond_signal(&a->work);
	pthread_mutex_unlock(&a->mutex);
}

bool applier_is_full(struct applier *a)
{
	pthread_mutex_lock(&a->mutex);
	bool full = a->queue.size + a->in_work > APPLIER_BYTES_MAX;
	pthread_mutex_unlock(&a->mutex);
	return full;
}

void applier_stop(struct applier *a)
{
	if (!a)
		return;
	pthread_mutex_lock(&a->mutex);
	a->stop = true;
	pthread_cond_signal(&a->work);
	pthread_mutex_unlock(&a->mutex);
	pthread_join(a->thread, NULL);
	pthread_cond_destroy(&a->work);
	pthread_mutex_destroy(&a->mutex);
	writer_free(&a->queue);
	free(a);
}
