/* thread.c: the thread that sends and receives snapshots, and its queues to and from the replica
 * loop, which runs Raft. */
#include "store/snapshot/thread.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "store/datadir.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define FRAMES_MAX 32u
#define MEMBERS_MAX 16u

struct frame {
	uint64_t member; /* The member that sent the frame, or that is to receive it. */
	struct span payload;
	/* The bytes of the payload follow this struct in the same allocation. */
};

struct frames {
	struct frame *items[FRAMES_MAX];
	size_t count;
};

struct snapshots {
	struct snapshots_config config;
	pthread_t thread;
	/* Only the snapshot thread uses the sender and the receiver. */
	struct sender *sender;
	struct receiver *receiver;
	_Atomic uint64_t retain_index;
	/* The number of bytes of the incoming snapshot that have been stored. */
	_Atomic uint64_t taken;
	_Atomic uint64_t total;
	_Atomic uint64_t stuck_at; /* The first unapplied index when a transfer last failed. */
	atomic_bool lacks_space;

	pthread_mutex_t mutex; /* The mutex guards all fields below. */
	pthread_cond_t work;
	bool stop;
	struct frames in;
	struct frames out;
	uint64_t wanted[MEMBERS_MAX];
	size_t wanted_count;
	uint64_t caught_up[MEMBERS_MAX];
	size_t caught_up_count;
	uint64_t over[MEMBERS_MAX];
	size_t over_count;
	bool damaged;
	bool leads;
	bool lost_lead;
	bool drops_partial;
	bool drops_aside;
	bool settled;
	struct mvcc *unwanted;
	struct mvcc *ready;
	uint64_t ready_index;
	uint64_t ready_term;
};

/* Queues a copy of a frame. A full queue drops it, which the protocol treats as packet loss. */
static void frames_add(struct frames *q, uint64_t member, struct span payload)
{
	if (q->count == FRAMES_MAX)
		return;
	struct frame *f = xmalloc(sizeof(*f) + payload.size);
	memcpy(f + 1, payload.data, payload.size);
	*f = (struct frame){member, {f + 1, payload.size}};
	q->items[q->count++] = f;
}

static void frames_drop(struct frames *q)
{
	for (size_t i = 0; i < q->count; i++)
		free(q->items[i]);
	q->count = 0;
}

static void add_once(uint64_t *list, size_t *count, uint64_t id)
{
	for (size_t i = 0; i < *count; i++)
		if (list[i] == id)
			return;
	if (*count < MEMBERS_MAX)
		list[(*count)++] = id;
}

/* --- callbacks of the sender and the receiver, which run on the snapshot thread --- */

static void on_send(void *ctx, uint64_t to, struct span payload)
{
	struct snapshots *t = ctx;
	pthread_mutex_lock(&t->mutex);
	frames_add(&t->out, to, payload);
	pthread_mutex_unlock(&t->mutex);
	t->config.wake(t->config.ctx);
}

static void on_over(void *ctx, uint64_t to)
{
	struct snapshots *t = ctx;
	pthread_mutex_lock(&t->mutex);
	add_once(t->over, &t->over_count, to);
	pthread_mutex_unlock(&t->mutex);
	t->config.wake(t->config.ctx);
}

static void on_damaged(void *ctx)
{
	struct snapshots *t = ctx;
	pthread_mutex_lock(&t->mutex);
	t->damaged = true;
	pthread_mutex_unlock(&t->mutex);
	t->config.wake(t->config.ctx);
}

static uint64_t on_applied(void *ctx)
{
	struct snapshots *t = ctx;
	return mvcc_applied(t->config.mvcc);
}

static void on_ready(void *ctx, struct mvcc *store, uint64_t index, uint64_t term)
{
	struct snapshots *t = ctx;
	pthread_mutex_lock(&t->mutex);
	ASSERT(!t->ready);
	t->ready = store;
	t->ready_index = index;
	t->ready_term = term;
	pthread_mutex_unlock(&t->mutex);
	t->config.wake(t->config.ctx);
}

static void on_log(void *ctx, const char *line)
{
	(void)ctx;
	log_info("%s", line);
}

/* --- the thread --- */

/* A copy of the input that the replica loop has queued for the snapshot thread. The thread
 * processes the copy without holding the mutex. */
struct work {
	struct frames in;
	uint64_t wanted[MEMBERS_MAX];
	size_t wanted_count;
	uint64_t caught_up[MEMBERS_MAX];
	size_t caught_up_count;
	bool lost_lead;
	bool drops_partial;
	bool drops_aside;
	bool settled;
	struct mvcc *unwanted;
};

static int64_t deadline_of(const struct snapshots *t)
{
	int64_t sender_ns = sender_deadline_ns(t->sender);
	int64_t receiver_ns = receiver_deadline_ns(t->receiver);
	return sender_ns < receiver_ns ? sender_ns : receiver_ns;
}

/* Waits until input arrives or a timer is due. The caller holds the mutex. Returns false if the
 * thread must stop. */
static bool wait_for_input(struct snapshots *t)
{
	int64_t deadline_ns = deadline_of(t);
	while (!t->stop && t->in.count == 0 && t->wanted_count == 0 && t->caught_up_count == 0 &&
	       !t->lost_lead && !t->drops_partial && !t->drops_aside && !t->settled &&
	       clock_mono_ns() < deadline_ns) {
		if (deadline_ns == INT64_MAX)
			pthread_cond_wait(&t->work, &t->mutex);
		else
			cond_wait_until(&t->work, &t->mutex, deadline_ns);
	}
	return !t->stop;
}

/* Moves the queued input to *w, to be processed without the mutex, which the caller holds. */
static void dequeue_input(struct snapshots *t, struct work *w)
{
	w->in = t->in;
	t->in.count = 0;
	memcpy(w->wanted, t->wanted, sizeof(w->wanted));
	w->wanted_count = t->wanted_count;
	memcpy(w->caught_up, t->caught_up, sizeof(w->caught_up));
	w->caught_up_count = t->caught_up_count;
	w->lost_lead = t->lost_lead;
	w->drops_partial = t->drops_partial;
	w->drops_aside = t->drops_aside;
	w->settled = t->settled;
	w->unwanted = t->unwanted;
	t->wanted_count = t->caught_up_count = 0;
	t->lost_lead = t->drops_partial = t->drops_aside = t->settled = false;
	t->unwanted = NULL;
}

static void dispatch_frame(struct snapshots *t, const struct frame *frame, int64_t now_ns)
{
	struct transfer_frame f;
	if (transfer_decode(frame->payload, &f) < 0)
		return;
	/* Both the snapshot sender and the receiver see each frame, because a frame that ends a
	 * transfer (OVER) can be meant for either. Each ignores frames of unknown transfers. */
	sender_frame(t->sender, frame->member, &f, now_ns);
	receiver_frame(t->receiver, frame->member, &f, now_ns);
}

/* Passes the queued input to the sender and the receiver, runs them, and publishes progress. */
static void process_input(struct snapshots *t, struct work *w)
{
	struct receiver_stats stats;
	if (w->settled) { /* The loop has installed or rejected a received store. */
		if (w->unwanted)
			mvcc_close(w->unwanted);
		receiver_settled(t->receiver, w->unwanted ? TRANSFER_NEEDLESS : TRANSFER_TAKEN);
	}
	if (w->drops_partial)
		receiver_drop_partial(t->receiver);
	if (w->drops_aside)
		datadir_drop_aside(t->config.data);
	if (w->lost_lead)
		sender_step_down(t->sender);
	for (size_t i = 0; i < w->caught_up_count; i++)
		sender_caught_up(t->sender, w->caught_up[i]);
	for (size_t i = 0; i < w->wanted_count; i++)
		sender_want(t->sender, w->wanted[i]);
	for (size_t i = 0; i < w->in.count; i++)
		dispatch_frame(t, w->in.items[i], clock_mono_ns());
	frames_drop(&w->in);
	sender_run(t->sender, clock_mono_ns());
	receiver_run(t->receiver, clock_mono_ns());
	atomic_store(&t->retain_index, sender_retain_index(t->sender));
	receiver_stats(t->receiver, &stats);
	atomic_store(&t->taken, stats.bytes);
	atomic_store(&t->total, stats.total_bytes);
	atomic_store(&t->stuck_at, stats.stuck_at);
	atomic_store(&t->lacks_space, stats.lacks_space);
}

static void *snapshot_thread_main(void *arg)
{
	struct snapshots *t = arg;
	struct work w;
	pthread_mutex_lock(&t->mutex);
	while (wait_for_input(t)) {
		dequeue_input(t, &w);
		pthread_mutex_unlock(&t->mutex);
		process_input(t, &w);
		pthread_mutex_lock(&t->mutex);
	}
	pthread_mutex_unlock(&t->mutex);
	return NULL;
}

struct snapshots *snapshots_start(const struct snapshots_config *config)
{
	struct sender_callbacks sender = {NULL, on_send, on_over, on_damaged};
	struct receiver_callbacks receiver = {NULL, on_send, on_applied, on_ready, on_log};
	struct receiver_config into = {.data = config->data,
				       .cluster_id = config->cluster_id,
				       .segment_bytes = config->segment_bytes};
	struct snapshots *t = xcalloc(1, sizeof(*t));
	t->config = *config;
	sender.ctx = receiver.ctx = t;
	t->sender =
		sender_new(config->mvcc, config->data, config->epoch, config->bytes_per_s, &sender);
	t->receiver = receiver_new(&into, &receiver);
	atomic_store(&t->retain_index, UINT64_MAX);
	pthread_mutex_init(&t->mutex, NULL);
	cond_init_monotonic(&t->work);
	if (thread_start(&t->thread, "snapshot", snapshot_thread_main, t) != 0)
		abort_because("cannot start a thread; raise the process limit (ulimit -u)");
	return t;
}

void snapshots_stop(struct snapshots *t)
{
	if (!t)
		return;
	pthread_mutex_lock(&t->mutex);
	t->stop = true;
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
	pthread_join(t->thread, NULL);
}

void snapshots_free(struct snapshots *t)
{
	if (!t)
		return;
	sender_free(t->sender);
	receiver_free(t->receiver);
	if (t->ready)
		mvcc_close(t->ready);
	if (t->unwanted)
		mvcc_close(t->unwanted);
	frames_drop(&t->in);
	frames_drop(&t->out);
	pthread_cond_destroy(&t->work);
	pthread_mutex_destroy(&t->mutex);
	free(t);
}

/* --- calls from the replica loop --- */

void snapshots_frame(struct snapshots *t, uint64_t from, struct span payload)
{
	pthread_mutex_lock(&t->mutex);
	frames_add(&t->in, from, payload);
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}

void snapshots_want(struct snapshots *t, uint64_t to)
{
	pthread_mutex_lock(&t->mutex);
	add_once(t->wanted, &t->wanted_count, to);
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}

void snapshots_caught_up(struct snapshots *t, uint64_t member)
{
	pthread_mutex_lock(&t->mutex);
	add_once(t->caught_up, &t->caught_up_count, member);
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}

void snapshots_drop_partial(struct snapshots *t)
{
	pthread_mutex_lock(&t->mutex);
	t->drops_partial = true;
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}

void snapshots_drop_aside(struct snapshots *t)
{
	pthread_mutex_lock(&t->mutex);
	t->drops_aside = true;
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}

void snapshots_lead(struct snapshots *t, bool leads)
{
	pthread_mutex_lock(&t->mutex);
	if (t->leads && !leads) {
		t->lost_lead = true;
		t->wanted_count = 0;
		pthread_cond_signal(&t->work);
	}
	t->leads = leads;
	pthread_mutex_unlock(&t->mutex);
}

uint64_t snapshots_retain_index(const struct snapshots *t)
{
	return atomic_load(&t->retain_index);
}

void snapshots_taken(const struct snapshots *t, uint64_t *taken, uint64_t *total)
{
	*taken = atomic_load(&t->taken);
	*total = atomic_load(&t->total);
}

bool snapshots_stuck(const struct snapshots *t)
{
	return mvcc_applied(t->config.mvcc) < atomic_load(&t->stuck_at);
}

bool snapshots_lack_space(const struct snapshots *t)
{
	return atomic_load(&t->lacks_space);
}

void snapshots_deliver(struct snapshots *t, const struct snapshots_events *events)
{
	struct frames out;
	uint64_t over[MEMBERS_MAX];
	pthread_mutex_lock(&t->mutex);
	out = t->out;
	t->out.count = 0;
	size_t over_count = t->over_count;
	memcpy(over, t->over, sizeof(over));
	t->over_count = 0;
	bool damaged = t->damaged;
	t->damaged = false;
	struct mvcc *ready = t->ready;
	uint64_t index = t->ready_index, term = t->ready_term;
	t->ready = NULL;
	pthread_mutex_unlock(&t->mutex);
	for (size_t i = 0; i < out.count; i++)
		events->send(events->ctx, out.items[i]->member, out.items[i]->payload);
	frames_drop(&out);
	for (size_t i = 0; i < over_count; i++)
		events->over(events->ctx, over[i]);
	if (damaged)
		events->damaged(events->ctx);
	if (ready)
		events->ready(events->ctx, ready, index, term);
}

/* Reports that a received store was installed (NULL), or hands it back as `unwanted`. */
void snapshots_settled(struct snapshots *t, struct mvcc *unwanted)
{
	pthread_mutex_lock(&t->mutex);
	ASSERT(!t->settled);
	t->settled = true;
	t->unwanted = unwanted;
	pthread_cond_signal(&t->work);
	pthread_mutex_unlock(&t->mutex);
}
