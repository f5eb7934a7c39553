/* A write too large for one log entry travels as chunks (COMMAND_STAGE), a few at a time so that
 * heartbeats and small writes pass between them, and then one command that uses them. That last one
 * takes its sequence first: it names the stage, and keeps the state machine from dropping the
 * chunks. The chunks' progress prolongs its deadline: timeout= bounds the wait for the cluster, not
 * the size of a file.
 *
 * A write that waits for compaction (throttle.c) is held in the same way, even without chunks. */
#include "store/server/chunked_write.h"

#include "base/clock.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CHUNK_BYTES (256u << 10)
#define BYTES_AT_ONCE (1u << 20)
/* LMDB needs adjacent free pages for a chunk, and finds few long runs once they are scattered. Its
 * file then grows far beyond a small quota. A small chunk takes as many pages as a block. */
#define SMALL_CHUNK_BYTES (MVCC_BLOCK_BYTES - 4)
#define SMALL_STORE_BYTES (UINT64_C(1) << 30)
#define SMALL_CONTENT_BYTES (16u << 20) /* more would take too many places in the window */
/* 512 MiB: they and the last command need places in the window at the same time */
#define CHUNKS_MAX (COMMAND_WINDOW / 2)

struct chunk {
	struct store_op op; /* first: done() casts back */
	struct staging *staging;
};

struct staging {
	struct chunked_writes *owner;
	pthread_mutex_t mutex;
	uint64_t sequence;   /* of the last command */
	struct command last; /* decoded from `last_bytes` */
	struct writer last_bytes;
	bool waits;
	struct throttle_need need; /* if it waits */
	struct writer content;     /* what is staged */
	size_t chunk_bytes;
	size_t sent;
	uint32_t next_chunk;
	uint32_t in_flight;
	uint64_t counted; /* room_admit_rest */
	int error;
};

static void chunk_done(struct store_op *op);

static void staging_free(struct staging *g)
{
	room_count_off(g->owner->admission, g->counted);
	command_done(&g->last);
	writer_free(&g->last_bytes);
	writer_free(&g->content);
	pthread_mutex_destroy(&g->mutex);
	free(g);
}

static void send_chunk(struct staging *g)
{
	size_t size = MIN(g->content.size - g->sent, g->chunk_bytes);
	struct command c = {.type = COMMAND_STAGE,
			    .truncate_to = COMMAND_NO_TRUNCATE,
			    .value = {g->content.data + g->sent, size},
			    .stage = g->sequence,
			    .stage_chunk = g->next_chunk++};
	struct chunk *k = calloc(1, sizeof(*k));
	if (!k)
		abort();
	k->staging = g;
	k->op.done = chunk_done;
	command_encode(&k->op.bytes, &c);
	g->sent += size;
	g->in_flight++;
	pending_add_part(g->owner->pending, &k->op, g->sequence, c.stage_chunk, clock_mono_ns());
}

/* Sends what may be sent now. True when all is over: everything is staged, or it failed and nothing
 * is in flight. Until the last command drops the stage, the content is on the disks twice. */
static bool advance(struct staging *g)
{
	if (g->error == 0 && !pending_extend(g->owner->pending, g->sequence, clock_mono_ns()))
		g->error = -ECANCELED;
	if (g->error == 0 && g->sent < g->content.size)
		g->error = room_admit_rest(g->owner->admission, 2 * g->content.size - g->sent,
					   &g->counted, g->last.uid);
	while (g->error == 0 && g->in_flight < BYTES_AT_ONCE / g->chunk_bytes &&
	       g->sent < g->content.size)
		send_chunk(g);
	return g->in_flight == 0;
}

static void finish(struct staging *g)
{
	if (g->error == 0) {
		struct writer bytes = {0};
		command_encode(&bytes, &g->last);
		pending_release(g->owner->pending, g->sequence, &bytes, clock_mono_ns());
	} else {
		struct store_op *op = pending_take_write(g->owner->pending, g->sequence);
		if (op)
			op->result.error = g->error;
		pending_finish(op);
	}
	waker_wake(g->owner->waker);
	staging_free(g);
}

static void chunk_done(struct store_op *op)
{
	struct chunk *k = (struct chunk *)op;
	struct staging *g = k->staging;

	pthread_mutex_lock(&g->mutex);
	g->in_flight--;
	if (op->result.error < 0 && g->error == 0)
		g->error = op->result.error;
	bool over = advance(g);
	struct chunked_writes *owner = g->owner; /* once unlocked, another chunk's end may free g */
	pthread_mutex_unlock(&g->mutex);
	free(k);
	if (over)
		finish(g);
	else
		waker_wake(owner->waker);
}

static size_t stage_chunk_bytes(struct chunked_writes *owner, size_t content_bytes)
{
	uint64_t capacity = atomic_load(&owner->admission->disks->capacity);
	bool small = capacity > 0 && capacity <= SMALL_STORE_BYTES;
	return small && content_bytes <= SMALL_CONTENT_BYTES ? SMALL_CHUNK_BYTES : CHUNK_BYTES;
}

static void stage_begin(struct staging *g)
{
	pthread_mutex_lock(&g->mutex);
	bool over = advance(g);
	struct chunked_writes *owner = g->owner;
	pthread_mutex_unlock(&g->mutex);
	if (over)
		finish(g);
	else
		waker_wake(owner->waker);
}

void stage_resume(struct staging *g)
{
	quota_stamp_budget(g->owner->admission, &g->last);
	if (g->content.size > 0 &&
	    !quota_allows_stage(g->owner->admission, g->content.size, g->last.uid))
		g->error = -ENOSPC;
	stage_begin(g);
}

void stage_admitted(void *staging, uint64_t sequence)
{
	struct staging *g = staging;
	if (sequence == 0) {
		staging_free(g); /* overdue before it had a place */
		return;
	}
	g->sequence = g->last.stage = sequence;
	if (g->waits)
		throttle_add(g->owner->throttle, g, &g->need);
	else
		stage_resume(g);
}

/* The content goes into the stage, and `last` refers to it. */
static void stage_take_content(struct staging *g, struct command *last)
{
	if (last->type == COMMAND_WRITE)
		command_ranges_encode(&g->content, last->ranges, last->ranges_count);
	else
		writer_raw(&g->content, last->value.data, last->value.size);
	last->write_flags |= WRITE_STAGED;
	g->chunk_bytes = stage_chunk_bytes(g->owner, g->content.size);
	last->stage_chunk = (uint32_t)howmany(g->content.size, g->chunk_bytes);
	last->ranges = NULL;
	last->ranges_count = 0;
	last->value = (struct span){NULL, 0};
}

/* Copies the command. -EBADMSG is what apply would say of it. */
static int fill(struct staging *g, const struct command *c)
{
	struct command last = *c;
	if (stage_takes(c))
		stage_take_content(g, &last);
	command_encode(&g->last_bytes, &last);
	return command_decode((struct span){g->last_bytes.data, g->last_bytes.size}, &g->last);
}

bool stage_submit(struct chunked_writes *owner, const struct command *c,
		  const struct throttle_need *waits, struct store_op *op)
{
	if (!stage_takes(c) && !waits)
		return false;
	if (howmany(stage_content_bytes(c), CHUNK_BYTES) > CHUNKS_MAX) {
		pending_add_failed(owner->pending, op, -EFBIG);
		return true;
	}
	struct staging *g = calloc(1, sizeof(*g));
	if (!g)
		abort();
	pthread_mutex_init(&g->mutex, NULL);
	g->owner = owner;
	g->chunk_bytes = CHUNK_BYTES;
	g->waits = waits != NULL;
	if (waits)
		g->need = *waits;
	int error = fill(g, c);
	if (error < 0) {
		staging_free(g);
		pending_add_failed(owner->pending, op, error);
	} else {
		pending_add_held(owner->pending, op, g->last.stage_chunk, g, clock_mono_ns());
	}
	return true;
}
