/* send.c: offers snapshots to lagging members, and sends the chunks that they request (pull) at a
 * limited rate. Each member has at most one transfer. */
#include "store/snapshot/send.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/snapshot/spool.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define TRANSFERS_MAX 16
/* A sender that wakes late may exceed the rate limit to make up for this much lost time. */
#define CATCH_UP_NS INT64_C(5000000)

enum transfer_state {
	FREE,
	/* The snapshot transfer is queued. It starts when its turn comes, but not before due_ns. */
	WAITING,
	/* The sender has announced the snapshot to the member, and the member has requested no
	 * chunk yet. */
	OFFERED,
	SENDING,
	/* The member has installed the snapshot. The sender retains the later log entries for a
	 * while, so that the member can catch up. */
	LINGERING
};

struct transfer {
	enum transfer_state state;
	uint64_t to;
	uint64_t id;
	/* The open snapshot. It exists only in the states OFFERED and SENDING. */
	struct spool *dump;
	uint64_t index; /* The last log index that the snapshot contains. */
	/* The time of the transfer's next step. A queued transfer (WAITING) may start then, and an
	 * open transfer offers its snapshot to the member again. A completed transfer (LINGERING)
	 * stops retaining log entries. */
	int64_t due_ns;
	int64_t heard_ns;
	int64_t backoff_ns; /* The delay after the last failure that the member reported, or 0. */
	/* The number of the next chunk to send, which begins at the position `at`. */
	uint64_t next;
	struct dump_position at;
	uint64_t until;
	uint64_t summed; /* The number of distinct chunks sent so far. `sum` is their checksum. */
	uint32_t sum;
	/* The total number of chunks, or UINT64_MAX until the last chunk has been read. */
	uint64_t chunks;
};

struct sender {
	struct mvcc *mvcc;
	const char *dir;
	struct sender_callbacks callbacks;
	uint64_t last_id;
	bool leads;
	uint64_t bytes_per_s; /* The rate limit, or 0 for none. */
	/* The rate limit allows the next chunk only from this time on. */
	int64_t pace_ns;
	/* The index of the transfer that is served first, for round-robin scheduling. */
	size_t turn;
	struct transfer transfers[TRANSFERS_MAX];
	struct writer payload; /* A reusable buffer for encoding frames. */
	struct writer chunk;
};

struct sender *sender_new(struct mvcc *m, const char *dir, uint64_t seed, uint64_t bytes_per_s,
			  const struct sender_callbacks *callbacks)
{
	struct sender *s = xcalloc(1, sizeof(*s));
	s->mvcc = m;
	s->dir = dir;
	s->bytes_per_s = bytes_per_s;
	s->callbacks = *callbacks;
	s->last_id = seed << 20; /* Each start of the node gets its own range of ids. */
	return s;
}

static void close_dump(struct transfer *x)
{
	spool_close(x->dump);
	x->dump = NULL;
}

void sender_free(struct sender *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < TRANSFERS_MAX; i++)
		close_dump(&s->transfers[i]);
	writer_free(&s->payload);
	writer_free(&s->chunk);
	free(s);
}

static bool transfer_is_open(const struct transfer *x)
{
	return x->state == OFFERED || x->state == SENDING;
}

static void end_transfer(struct transfer *x)
{
	close_dump(x);
	*x = (struct transfer){.state = FREE};
}

static void send_to_receiver(struct sender *s, uint64_t to, const struct transfer_frame *f)
{
	writer_clear(&s->payload);
	transfer_encode(&s->payload, f);
	s->callbacks.send(s->callbacks.ctx, to, span_of_writer(&s->payload));
}

/* Returns the transfer to a member, or else a free slot, or else NULL. */
static struct transfer *transfer_of(struct sender *s, uint64_t to)
{
	struct transfer *unused = NULL;
	for (size_t i = 0; i < TRANSFERS_MAX; i++) {
		if (s->transfers[i].state != FREE && s->transfers[i].to == to)
			return &s->transfers[i];
		if (s->transfers[i].state == FREE && !unused)
			unused = &s->transfers[i];
	}
	return unused;
}

/* Returns the oldest completed transfer that only retains log entries (LINGERING), or NULL. A new
 * transfer can reuse its slot. */
static struct transfer *oldest_lingering(struct sender *s)
{
	struct transfer *oldest = NULL;
	for (size_t i = 0; i < TRANSFERS_MAX; i++)
		if (s->transfers[i].state == LINGERING &&
		    (!oldest || s->transfers[i].due_ns < oldest->due_ns))
			oldest = &s->transfers[i];
	return oldest;
}

void sender_want(struct sender *s, uint64_t to)
{
	s->leads = true; /* Only a leader is asked to send snapshots. */
	struct transfer *x = transfer_of(s, to);
	if (!x)
		x = oldest_lingering(s);
	if (!x || x->state == WAITING || transfer_is_open(x))
		return;
	ASSERT(!x->dump);
	*x = (struct transfer){.state = WAITING, .to = to};
}

void sender_step_down(struct sender *s)
{
	s->leads = false;
	for (size_t i = 0; i < TRANSFERS_MAX; i++)
		if (s->transfers[i].state == WAITING || s->transfers[i].state == OFFERED)
			end_transfer(&s->transfers[i]);
}

static void send_offer(struct sender *s, struct transfer *x, int64_t now_ns)
{
	ASSERT(transfer_is_open(x));
	x->due_ns = now_ns + SENDER_OFFER_NS;
	send_to_receiver(s, x->to,
			 &(struct transfer_frame){.kind = TRANSFER_OFFER,
						  .id = x->id,
						  .manifest = spool_manifest(x->dump)});
}

/* Ends an attempt to send a snapshot, and queues another attempt if this node is still the leader.
 * Only a leader may take a new snapshot for a member. A follower's snapshot could hold entries from
 * terms that the receiver does not know. The receiver would then wrongly acknowledge them to its
 * outdated leader. */
static void defer_transfer(struct sender *s, struct transfer *x, int64_t until_ns)
{
	uint64_t to = x->to;
	int64_t backoff_ns = x->backoff_ns;
	end_transfer(x);
	if (s->leads)
		*x = (struct transfer){
			.state = WAITING, .to = to, .due_ns = until_ns, .backoff_ns = backoff_ns};
	else
		s->callbacks.over(s->callbacks.ctx, to);
}

/* Takes a snapshot of the store and offers it, or schedules a retry if that fails. */
static void open_transfer(struct sender *s, struct transfer *x, int64_t now_ns)
{
	struct dump_manifest m;
	ASSERT(s->leads);
	ASSERT(!x->dump);
	int rc = spool_open(s->mvcc, s->dir, &x->dump);
	if (rc == 0)
		rc = dump_manifest_decode(spool_manifest(x->dump), &m);
	if (rc < 0) {
		defer_transfer(s, x, now_ns + SENDER_FAILED_NS);
		if (rc == -EIO)
			s->callbacks.damaged(s->callbacks.ctx);
		return;
	}
	x->state = OFFERED;
	x->id = ++s->last_id;
	x->index = m.index;
	x->heard_ns = now_ns;
	x->chunks = UINT64_MAX;
	send_offer(s, x, now_ns);
}

/* Acts on the receiver's outcome: retries later, or ends the transfer. After a success, the log is
 * retained for a while (LINGERING), so that the member can catch up. */
static void finish_transfer(struct sender *s, struct transfer *x, int64_t now_ns, uint8_t outcome)
{
	uint64_t to = x->to;
	if (outcome == TRANSFER_FAILED)
		x->backoff_ns = MIN(MAX(2 * x->backoff_ns, SENDER_FAILED_NS), SENDER_FAILED_NS_MAX);
	if (outcome == TRANSFER_BUSY || outcome == TRANSFER_FAILED) {
		defer_transfer(
			s, x,
			now_ns + (outcome == TRANSFER_BUSY ? SENDER_RETRY_NS : x->backoff_ns));
		return;
	}
	close_dump(x);
	if (outcome == TRANSFER_TAKEN)
		*x = (struct transfer){.state = LINGERING,
				       .to = to,
				       .index = x->index,
				       .due_ns = now_ns + SENDER_IDLE_NS};
	else
		end_transfer(x);
	s->callbacks.over(s->callbacks.ctx, to);
}

/* Handles a request for chunks: extends the range that may be sent, or with f->again rewinds to a
 * chunk. Returns false if that chunk is beyond those ever sent (x->summed). */
static bool receive_pull(struct transfer *x, const struct transfer_frame *f)
{
	if (f->again) {
		if (f->number > x->summed)
			return false;
		/* The receiver has all chunks but lacks the snapshot's final checksum. So send an
		 * empty chunk that carries the checksum again. */
		if (f->number == x->chunks)
			x->chunks = UINT64_MAX;
		x->next = f->number;
		x->at = f->at;
		x->until = f->until;
	} else if (f->until > x->until) {
		x->until = f->until;
	}
	return true;
}

void sender_caught_up(struct sender *s, uint64_t to)
{
	struct transfer *x = transfer_of(s, to);
	if (x && x->state == LINGERING)
		end_transfer(x);
}

void sender_frame(struct sender *s, uint64_t from, const struct transfer_frame *f, int64_t now_ns)
{
	struct transfer *x = transfer_of(s, from);
	bool known = x && transfer_is_open(x) && x->to == from && x->id == f->id;
	if (f->kind == TRANSFER_OVER) {
		if (known)
			finish_transfer(s, x, now_ns, f->outcome);
		else if (x && x->state == WAITING && f->id == TRANSFER_ID_ROOM)
			x->due_ns = now_ns;
		return;
	}
	if (f->kind != TRANSFER_PULL)
		return;
	if (!known || !receive_pull(x, f)) {
		send_to_receiver(s, from,
				 &(struct transfer_frame){.kind = TRANSFER_OVER,
							  .id = f->id,
							  .outcome = TRANSFER_GONE});
		return;
	}
	x->state = SENDING;
	x->heard_ns = now_ns;
	x->due_ns = now_ns + SENDER_OFFER_NS;
}

static bool has_chunk(const struct transfer *x)
{
	return x->state == SENDING && x->next < x->until && x->next < x->chunks;
}

/* Reads and sends the next chunk, and charges its size to the rate limit. */
static void send_chunk(struct sender *s, struct transfer *x, int64_t now_ns)
{
	/* The checksum covers the chunks in their order, so none may be left out. */
	ASSERT(x->next <= x->summed);
	writer_clear(&s->chunk);
	int rc = spool_read(x->dump, &x->at, &s->chunk);
	if (rc < 0) {
		send_to_receiver(s, x->to,
				 &(struct transfer_frame){.kind = TRANSFER_OVER,
							  .id = x->id,
							  .outcome = TRANSFER_GONE});
		defer_transfer(s, x, now_ns + SENDER_FAILED_NS);
		if (rc == -EIO)
			s->callbacks.damaged(s->callbacks.ctx);
		return;
	}
	if (x->next == x->summed) {
		x->sum = crc32c(x->sum, s->chunk.data, s->chunk.size);
		x->summed++;
	}
	if (rc == 0)
		x->chunks = x->next + 1; /* This was the last chunk. */
	send_to_receiver(s, x->to,
			 &(struct transfer_frame){.kind = TRANSFER_CHUNK,
						  .id = x->id,
						  .number = x->next,
						  .last = rc == 0,
						  .sum = x->sum,
						  .chunk = {s->chunk.data, s->chunk.size}});
	x->next++;
	if (s->bytes_per_s > 0)
		s->pace_ns = MAX(s->pace_ns, now_ns - CATCH_UP_NS) +
			     (int64_t)(s->chunk.size * UINT64_C(1000000000) / s->bytes_per_s);
}

/* Sends one chunk. The transfers take turns, so that they share the rate limit. */
static void send_one(struct sender *s, int64_t now_ns)
{
	for (size_t i = 0; i < TRANSFERS_MAX; i++) {
		struct transfer *x = &s->transfers[(s->turn + i) % TRANSFERS_MAX];
		if (!has_chunk(x))
			continue;
		s->turn = (s->turn + i + 1) % TRANSFERS_MAX;
		send_chunk(s, x, now_ns);
		return;
	}
}

static size_t open_count(const struct sender *s)
{
	size_t count = 0;
	for (size_t i = 0; i < TRANSFERS_MAX; i++)
		count += transfer_is_open(&s->transfers[i]);
	return count;
}

/* Handles a transfer's timer: starts it, repeats its offer, or ends it after a long silence. */
static void run_transfer(struct sender *s, struct transfer *x, int64_t now_ns)
{
	uint64_t to = x->to;
	if (x->state == FREE || now_ns < x->due_ns)
		return;
	if (x->state == LINGERING) {
		end_transfer(x);
	} else if (x->state == WAITING) {
		if (open_count(s) < SENDER_AT_ONCE)
			open_transfer(s, x, now_ns);
	} else if (now_ns - x->heard_ns >= SENDER_IDLE_NS) {
		end_transfer(x);
		s->callbacks.over(s->callbacks.ctx, to);
	} else {
		send_offer(s, x, now_ns);
	}
}

void sender_run(struct sender *s, int64_t now_ns)
{
	for (size_t i = 0; i < TRANSFERS_MAX; i++)
		run_transfer(s, &s->transfers[i], now_ns);
	ASSERT(open_count(s) <= SENDER_AT_ONCE);
	if (now_ns >= s->pace_ns)
		send_one(s, now_ns);
}

int64_t sender_deadline_ns(const struct sender *s)
{
	int64_t deadline = INT64_MAX;
	bool full = open_count(s) >= SENDER_AT_ONCE;
	for (size_t i = 0; i < TRANSFERS_MAX; i++) {
		const struct transfer *x = &s->transfers[i];
		if (x->state != FREE && !(x->state == WAITING && full) && x->due_ns < deadline)
			deadline = x->due_ns;
		if (has_chunk(x) && s->pace_ns < deadline)
			deadline = s->pace_ns;
	}
	return deadline;
}

/* Returns the index after which receivers of snapshots need the log, or UINT64_MAX. */
uint64_t sender_retain_index(const struct sender *s)
{
	uint64_t lowest = UINT64_MAX;
	for (size_t i = 0; i < TRANSFERS_MAX; i++) {
		const struct transfer *x = &s->transfers[i];
		if ((transfer_is_open(x) || x->state == LINGERING) && x->index < lowest)
			lowest = x->index;
	}
	return lowest;
}
