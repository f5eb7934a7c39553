/* Stores the chunks of staged writes, which are large writes that span several log entries. A list
 * in memory tracks these writes, so a request to delete them costs nothing if there are none. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>

static struct stage *find_stage(const struct mvcc *m, const struct stage_id *id)
{
	for (size_t i = 0; i < m->stages_count; i++)
		if (stage_id_equal(&m->stages[i].id, id))
			return &m->stages[i];
	return NULL;
}

void stage_note(struct mvcc *m, const struct stage_id *id, uint32_t chunk)
{
	struct stage *s = find_stage(m, id);
	if (!s) {
		ARRAY_RESERVE(m->stages, m->stages_capacity, m->stages_count + 1);
		s = &m->stages[m->stages_count++];
		*s = (struct stage){.id = *id};
	}
	if (chunk >= s->chunks)
		s->chunks = chunk + 1;
}

void mvcc_stage_put(struct mvcc *m, const struct stage_id *id, uint32_t chunk, struct span data)
{
	ASSERT(mvcc_is_writer(m));
	ASSERT(chunk < UINT32_MAX);
	stage_note(m, id, chunk);
	buffer_put_stage(m->active, id, chunk, data);
	m->state.hash = hash_stage(m->state.hash, id, chunk, data);
}

static int read_staged_chunk(struct mvcc *m, MDB_txn *txn, const struct stage_id *id,
			     uint32_t chunk, struct span *out)
{
	if (buffer_find_stage(m->active, id, chunk, out) ||
	    (m->committing && buffer_find_stage(m->committing, id, chunk, out)))
		return 0;
	return backend_find_stage(m->backend, txn, id, chunk, out);
}

/* The lock is held throughout, so that no write buffer is freed while `fn` reads a chunk. */
int mvcc_stage_read(struct mvcc *m, const struct stage_id *id,
		    int (*fn)(void *ctx, struct span data), void *ctx)
{
	const struct stage *s = find_stage(m, id);
	MDB_txn *txn = NULL;
	if (!s)
		return -ENOENT;
	mvcc_lock_shared(m);
	int error = backend_begin(m->backend, &txn);
	for (uint32_t chunk = 0; chunk < s->chunks && !error; chunk++) {
		struct span data;
		error = read_staged_chunk(m, txn, id, chunk, &data);
		if (!error)
			error = fn(ctx, data);
	}
	if (txn)
		backend_end(m->backend, txn);
	mvcc_unlock_shared(m);
	return error;
}

void stage_end_borrow(struct mvcc *m)
{
	stage_memory_release(m->borrowed);
	m->borrowed = NULL;
}

/* Lends out the whole write until mvcc_end, without a copy, if its chunks are contiguous. */
bool mvcc_stage_borrow(struct mvcc *m, const struct stage_id *id, uint32_t chunks, struct span *out)
{
	ASSERT(!mvcc_is_writer(m));
	const struct stage *s = find_stage(m, id);
	if (m->borrowed || !s || s->chunks != chunks)
		return false;
	mvcc_lock_shared(m);
	struct stage_memory *memory = buffer_find_whole_stage(m->active, id, chunks);
	if (memory) {
		m->borrowed = stage_memory_hold(memory);
		*out = (struct span){memory->data, memory->size};
	}
	mvcc_unlock_shared(m);
	return memory != NULL;
}

static bool is_below(const struct stage_id *id, const struct stage_id *below)
{
	return id->origin == below->origin &&
	       (id->epoch < below->epoch ||
		(id->epoch == below->epoch && id->number < below->number));
}

void mvcc_stage_drop(struct mvcc *m, const struct stage_id *below)
{
	ASSERT(mvcc_is_writer(m));
	size_t kept = 0;
	for (size_t i = 0; i < m->stages_count; i++) {
		struct stage s = m->stages[i];
		if (is_below(&s.id, below))
			buffer_drop_stage(m->active, &s.id, s.chunks);
		else
			m->stages[kept++] = s;
	}
	/* Update the hash that detects diverged replicas. Hashing `below` is enough, because the
	 * deleted chunks were hashed when they were stored. */
	if (kept < m->stages_count)
		m->state.hash = hash_stage_drop(m->state.hash, below);
	m->stages_count = kept;
}

void mvcc_stage_drop_one(struct mvcc *m, const struct stage_id *id)
{
	ASSERT(mvcc_is_writer(m));
	struct stage *s = find_stage(m, id);
	if (!s)
		return;
	buffer_drop_stage(m->active, id, s->chunks);
	m->state.hash = hash_stage_drop(m->state.hash, id);
	*s = m->stages[--m->stages_count];
}
