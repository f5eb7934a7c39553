/* chunked_write.c: sends a large write as chunks (COMMAND_STAGE), and then one final command.
 *
 * A write queues only a few chunks at a time, and each waits for its turn (send_limit.h). The final
 * command gets its sequence number first. That number identifies the chunks, and keeps the state
 * machine from dropping them. Each applied chunk extends the deadline (inflight_extend), so
 * timeout= does not limit the size of a file.
 *
 * A write that waits for space (throttle.c) also has a struct staging, even without chunks. */
#include "store/replica/chunked_write.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#define CHUNK_BYTES (256u << 10)
#define BYTES_AT_ONCE (1u << 20)
/* On a slow link, chunks shrink with the send limit, because nothing can overtake a chunk. They
 * stay large enough for the write to need at most SLOW_CHUNKS_MAX sequence numbers. */
#define CHUNKS_PER_LIMIT 4u
#define SLOW_CHUNK_BYTES (64u << 10)
#define SLOW_CHUNKS_MAX 512u
/* In a small store, a large write is split into chunks of the size of a file block, which fit into
 * freed LMDB pages. A larger chunk needs more adjacent free pages, and would grow LMDB's file far
 * beyond a small quota. */
#define SMALL_CHUNK_BYTES (MVCC_BLOCK_BYTES - 4)
#define SMALL_STORE_BYTES (UINT64_C(1) << 30)
/* A write above this size is split into large chunks even in a small store. Each chunk takes a
 * sequence number, and a node may have only COMMAND_WINDOW numbers in flight. */
#define SMALL_CONTENT_BYTES (16u << 20)
_Static_assert(STORE_SAVE_BYTES_MAX + COMMAND_RANGES_MAX * ADMISSION_RANGE_BYTES <
		       INFLIGHT_CHUNKS_MAX * CHUNK_BYTES,
	       "each save that write(2) accepts must fit into the dedup window");

struct chunk {
	/* `op` must be the first field, because its callback casts the pointer to struct chunk. */
	struct store_op op;
	struct staging *staging;
	size_t size;
};

struct staging {
	struct chunked_writes *owner;
	pthread_mutex_t mutex;
	/* The sequence number of the final command, which applies the chunks. */
	uint64_t sequence;
	struct command last; /* The final command, which points into `last_bytes`. */
	struct writer last_bytes;
	struct admission_verdict verdict;
	struct writer content; /* The data that is sent in chunks. */
	size_t chunk_bytes_min;
	size_t chunk_bytes_max;
	size_t sent;
	uint32_t next_chunk;
	size_t in_flight; /* The bytes in chunks that are queued or sent, but not applied. */
	uint64_t counted; /* The disk space that is reserved for this write, in bytes. */
	int error;
};

static void chunk_done(struct store_op *op);

static void staging_free(struct staging *g)
{
	admission_release_disk(g->owner->admission, g->counted);
	command_done(&g->last);
	writer_free(&g->last_bytes);
	writer_free(&g->content);
	pthread_mutex_destroy(&g->mutex);
	free(g);
}

/* Submits the next chunk as a command of its own. The caller holds g->mutex. */
static void send_chunk(struct staging *g)
{
	const size_t wanted = inflight_bytes_max(g->owner->pending) / CHUNKS_PER_LIMIT;
	const size_t size = MIN(g->content.size - g->sent,
				MAX(g->chunk_bytes_min, MIN(wanted, g->chunk_bytes_max)));
	struct command c = {.type = COMMAND_STAGE,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .value = {g->content.data + g->sent, size},
			    .stage.id = g->sequence,
			    .stage.chunk = g->next_chunk++};
	struct chunk *k = xcalloc(1, sizeof(*k));
	k->staging = g;
	k->size = size;
	k->op.done = chunk_done;
	k->op.caller_waits = true; /* A chunk has no effect without the final command. */
	/* Each chunk takes one of the sequence numbers that the final command has reserved. */
	ASSERT(c.stage.chunk < g->last.stage.chunk);
	command_encode(&k->op.bytes, &c);
	g->sent += size;
	g->in_flight += size;
	inflight_add_chunk(g->owner->pending, &k->op, g->sequence, c.stage.chunk, clock_mono_ns());
}

/* Sends further chunks of a large write, up to the limit on bytes in flight. Returns true when no
 * chunk is in flight, because all are stored or one has failed. Disk space is reserved for the data
 * twice, as chunks and as the final file. */
static bool send_more_chunks(struct staging *g)
{
	if (g->error == 0 && !inflight_extend(g->owner->pending, g->sequence, clock_mono_ns()))
		g->error = -ECANCELED;
	if (g->error == 0 && g->sent < g->content.size)
		g->error =
			admission_reserve_disk(g->owner->admission, 2 * g->content.size - g->sent,
					       &g->counted, g->last.uid);
	while (g->error == 0 && g->in_flight < BYTES_AT_ONCE && g->sent < g->content.size)
		send_chunk(g);
	return g->in_flight == 0;
}

/* Sends the command that applies the chunks, or fails the write after an error. Frees `g`. */
static void send_final_command(struct staging *g)
{
	ASSERT(g->in_flight == 0);
	if (g->error == 0) {
		struct writer bytes = {0};
		ASSERT(g->sent == g->content.size);
		g->last.stage.chunk = g->next_chunk;
		command_encode(&bytes, &g->last);
		inflight_release(g->owner->pending, g->sequence, &bytes, clock_mono_ns());
	} else {
		struct store_op *op = inflight_take_write(g->owner->pending, g->sequence);
		if (op)
			op->result.error = g->error;
		inflight_finish(op);
	}
	waker_wake(g->owner->waker);
	staging_free(g);
}

/* Runs when a chunk is applied or has failed. Sends more chunks, or finishes the write. */
static void chunk_done(struct store_op *op)
{
	struct chunk *k = (struct chunk *)op;
	struct staging *g = k->staging;

	pthread_mutex_lock(&g->mutex);
	ASSERT(g->in_flight >= k->size);
	g->in_flight -= k->size;
	if (op->result.error < 0 && g->error == 0)
		g->error = op->result.error;
	bool over = send_more_chunks(g);
	/* After the unlock, the callback of another chunk may free `g`. */
	struct chunked_writes *owner = g->owner;
	pthread_mutex_unlock(&g->mutex);
	free(k);
	if (over)
		send_final_command(g);
	else
		waker_wake(owner->waker);
}

static size_t stage_chunk_bytes(struct chunked_writes *owner, size_t content_bytes)
{
	uint64_t capacity = atomic_load(&owner->admission->disks->capacity);
	bool small = capacity > 0 && capacity <= SMALL_STORE_BYTES;
	return small && content_bytes <= SMALL_CONTENT_BYTES ? SMALL_CHUNK_BYTES : CHUNK_BYTES;
}

/* Checks the quota, and sends the first chunks, or the final command if there are none. */
static void start_sending(struct staging *g)
{
	if (g->content.size > 0 &&
	    !quota_allows_stage(g->owner->admission, g->content.size, g->last.uid))
		g->error = -ENOSPC;
	pthread_mutex_lock(&g->mutex);
	bool over = send_more_chunks(g);
	struct chunked_writes *owner = g->owner;
	pthread_mutex_unlock(&g->mutex);
	if (over)
		send_final_command(g);
	else
		waker_wake(owner->waker);
}

void chunked_write_resume(struct staging *g, uint64_t disk_limit)
{
	quota_stamp_budget(g->owner->admission, &g->last, disk_limit);
	start_sending(g);
}

/* Starts a write that has got its sequence number, or queues it if it must wait for space. */
void chunked_write_numbered(void *staging, uint64_t sequence)
{
	struct staging *g = staging;
	ASSERT(g->sequence == 0);
	if (sequence == 0) {
		staging_free(g); /* The write ended before it got a sequence number. */
		return;
	}
	g->sequence = g->last.stage.id = sequence;
	struct chunked_writes *owner = g->owner;
	const uint64_t disk_limit = admission_disk_limit(owner->admission, g->last.uid);
	if (!g->verdict.must_wait &&
	    admission_claim_space(owner->admission, &g->verdict.need, disk_limit)) {
		chunked_write_resume(g, disk_limit);
	} else {
		throttle_add(owner->throttle, g, &g->verdict.need);
		waker_wake(owner->waker); /* The next write may take its turn. */
	}
}

/* Moves a large write's data out of its command `last` into g->content, from where it is sent in
 * chunks. The command then only states the number of chunks, and is sent after them. Until that
 * number is known, it has the highest possible one. */
static void split_off_content(struct staging *g, struct command *last)
{
	if (last->type == COMMAND_WRITE)
		command_ranges_encode(&g->content, last->write.ranges, last->write.ranges_count);
	else
		writer_raw(&g->content, last->value.data, last->value.size);
	last->write.flags |= WRITE_STAGED;
	g->chunk_bytes_max = stage_chunk_bytes(g->owner, g->content.size);
	g->chunk_bytes_min = MIN(MAX(SLOW_CHUNK_BYTES, howmany(g->content.size, SLOW_CHUNKS_MAX)),
				 g->chunk_bytes_max);
	last->stage.chunk = (uint32_t)howmany(g->content.size, g->chunk_bytes_min);
	last->write.ranges = NULL;
	last->write.ranges_count = 0;
	last->value = (struct span){NULL, 0};
}

/* Copies the command into `g`. A malformed command gives -EBADMSG, as it would in apply. */
static int copy_final_command(struct staging *g, const struct command *c)
{
	struct command last = *c;
	if (g->verdict.needs_chunks)
		split_off_content(g, &last);
	command_encode(&g->last_bytes, &last);
	return command_decode(span_of_writer(&g->last_bytes), &g->last);
}

void chunked_write_submit(struct chunked_writes *owner, const struct command *c,
			  const struct admission_verdict *verdict, struct store_op *op)
{
	if (verdict->need.content >
	    STORE_SAVE_BYTES_MAX + c->write.ranges_count * ADMISSION_RANGE_BYTES) {
		inflight_add_failed(owner->pending, op, -EFBIG);
		return;
	}
	struct staging *g = xcalloc(1, sizeof(*g));
	pthread_mutex_init(&g->mutex, NULL);
	g->owner = owner;
	g->verdict = *verdict;
	int error = copy_final_command(g, c);
	if (error < 0) {
		staging_free(g);
		inflight_add_failed(owner->pending, op, error);
	} else {
		const struct inflight_content content = {verdict->need.content, verdict->need.uid};
		inflight_add_chunked(owner->pending, op, g->last.stage.chunk, g, content,
				     clock_mono_ns());
	}
}
