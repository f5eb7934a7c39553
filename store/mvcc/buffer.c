/* buffer.c: the write buffer, which holds applied changes until they are committed to LMDB. A
 * "stage" is the numbered chunks of a large write that spans several log entries. */
#include "store/mvcc/buffer.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/mvcc/cost.h"
#include "base/numbers.h"

#include <stdlib.h>
#include <string.h>

/* The approximate memory overhead of one entry in the write buffer. It counts towards the buffer's
 * size limit, so that many small entries also reach that limit. */
#define ENTRY_COST 64u

void buffer_free(struct buffer *b)
{
	for (size_t i = 0; i < b->metas_count; i++)
		free((void *)b->metas[i]->value.data);
	for (size_t i = 0; i < b->stages_count; i++)
		stage_memory_release(b->stages[i].memory);
	for (uint32_t i = 0; i < b->blocks_count; i++)
		stage_memory_release(b->blocks[i].memory);
	free(b->records);
	free(b->blocks);
	free(b->heads);
	free(b->metas);
	hash_table_free(&b->metas_by_name);
	free(b->stages);
	writer_free(&b->dropped);
	writer_free(&b->replaced);
	arena_free(&b->memory);
	*b = (struct buffer){0};
}

bool buffer_has_changes(const struct buffer *b)
{
	size_t entries = b->records_count + b->blocks_count + b->metas_count + b->stages_count;
	return entries > 0 || b->dropped.size > 0;
}

/* Copies bytes into the buffer's own memory, and counts them towards its size. */
static struct span copy_in(struct buffer *b, struct span s)
{
	b->bytes += s.size + ENTRY_COST;
	if (s.size == 0)
		return (struct span){NULL, 0};
	return (struct span){memcpy(arena_alloc(&b->memory, s.size), s.data, s.size), s.size};
}

void *buffer_add_record(struct buffer *b, struct rev rev, size_t size)
{
	ASSERT(b->records_count == 0 || rev_less(b->records[b->records_count - 1].rev, rev));
	ARRAY_RESERVE(b->records, b->records_capacity, b->records_count + 1);
	void *bytes = arena_alloc(&b->memory, size);
	b->records[b->records_count++] = (struct buffer_record){.rev = rev, .bytes = {bytes, size}};
	b->bytes += size + ENTRY_COST;
	b->cost += cost_of_entry(size);
	return bytes;
}

bool buffer_find_record(const struct buffer *b, struct rev rev, struct span *out)
{
	if (b->records_count == 0 || rev_less(rev, b->records[0].rev))
		return false;
	size_t at = BISECT(i, b->records_count, rev_less(b->records[i].rev, rev));
	if (at == b->records_count || rev_less(rev, b->records[at].rev))
		return false;
	*out = b->records[at].bytes;
	return true;
}

/* Returns the head of a block's hash chain, which all its versions share. The factors are odd
 * numbers that mix the bits well. A link in a chain is an index into b->blocks plus 1, and 0 ends
 * it. */
static uint32_t *block_chain_of(const struct buffer *b, const struct block_id *id)
{
	uint64_t hash = (id->ino * 0x9e3779b97f4a7c15u + id->block) * 0xff51afd7ed558ccdu;
	return &b->heads[(hash >> 32) & (b->heads_count - 1)];
}

static void chain_block(struct buffer *b, uint32_t i)
{
	uint32_t *head = block_chain_of(b, &b->blocks[i].id);
	b->blocks[i].next = *head;
	*head = i + 1;
}

static void grow_and_rehash_blocks(struct buffer *b)
{
	ARRAY_RESERVE(b->blocks, b->blocks_capacity, b->blocks_count + 1);
	free(b->heads);
	b->heads_count = b->blocks_capacity;
	b->heads = xcalloc(b->heads_count, sizeof *b->heads);
	for (uint32_t i = 0; i < b->blocks_count; i++)
		chain_block(b, i);
}

/* Returns the newest version of a block at or before id->main. Hash chains are newest first. */
static struct buffer_block *find_buffered_block(const struct buffer *b, const struct block_id *id)
{
	if (b->blocks_count == 0)
		return NULL;
	for (uint32_t i = *block_chain_of(b, id); i != 0; i = b->blocks[i - 1].next) {
		struct buffer_block *at = &b->blocks[i - 1];
		if (at->id.ino == id->ino && at->id.block == id->block && at->id.main <= id->main)
			return at;
	}
	return NULL;
}

/* References the data if it is inside `shared`, and otherwise copies it into the buffer. */
static void set_block_data(struct buffer *b, struct buffer_block *block, struct span data,
			   struct stage_memory *shared)
{
	stage_memory_release(block->memory);
	block->memory = stage_memory_contains(shared, data) ? stage_memory_hold(shared) : NULL;
	block->data = block->memory ? data : copy_in(b, data);
	if (block->memory)
		b->bytes += data.size + ENTRY_COST;
}

/* Returns the CRC of `data`. If `data` lies in `shared`, which may be NULL, it is not copied. */
uint32_t buffer_put_block(struct buffer *b, const struct block_id *id, struct span data,
			  struct stage_memory *shared)
{
	struct buffer_block *same = find_buffered_block(b, id);
	uint32_t crc = crc32c(0, data.data, data.size);
	if (same && same->id.main == id->main) { /* Written twice in one revision: overwrite. */
		set_block_data(b, same, data, shared);
		same->crc = crc;
		return crc;
	}
	if (b->blocks_count == b->blocks_capacity)
		grow_and_rehash_blocks(b);
	b->blocks[b->blocks_count] = (struct buffer_block){.id = *id, .crc = crc};
	set_block_data(b, &b->blocks[b->blocks_count], data, shared);
	chain_block(b, b->blocks_count++);
	b->cost += cost_of_entry(data.size);
	return crc;
}

bool buffer_find_block(const struct buffer *b, const struct block_id *id, struct span *out)
{
	const struct buffer_block *found = find_buffered_block(b, id);
	if (found)
		*out = found->data;
	return found != NULL;
}

bool buffer_find_block_main(const struct buffer *b, const struct block_id *id, uint64_t *out)
{
	const struct buffer_block *found = find_buffered_block(b, id);
	if (found)
		*out = found->id.main;
	return found != NULL;
}

static struct buffer_meta *find_meta(const struct buffer *b, struct span name)
{
	struct buffer_meta *m =
		HASH_FIRST(&b->metas_by_name, hash_bytes(name), struct buffer_meta, link);
	while (m && !span_equal(m->name, name))
		m = HASH_NEXT(m, link);
	return m;
}

/* Many commands update the same metadata value, so a new value overwrites the buffered one. */
void buffer_put_meta(struct buffer *b, struct span name, struct span value)
{
	struct buffer_meta *m = find_meta(b, name);
	if (!m) {
		m = arena_alloc(&b->memory, sizeof *m);
		*m = (struct buffer_meta){.name = copy_in(b, name)};
		hash_table_add(&b->metas_by_name, &m->link, hash_bytes(name));
		ARRAY_RESERVE(b->metas, b->metas_capacity, b->metas_count + 1);
		b->metas[b->metas_count++] = m;
	}
	if (value.size > m->capacity) {
		m->value.data = xrealloc((void *)m->value.data, value.size);
		b->bytes += value.size - m->capacity;
		m->capacity = value.size;
	}
	span_copy((void *)m->value.data, value);
	m->value.size = value.size;
}

bool buffer_find_meta(const struct buffer *b, struct span name, struct span *out)
{
	const struct buffer_meta *m = find_meta(b, name);
	if (m)
		*out = m->value;
	return m != NULL;
}

bool stage_id_equal(const struct stage_id *a, const struct stage_id *b)
{
	return a->origin == b->origin && a->epoch == b->epoch && a->number == b->number;
}

static void add_stage(struct buffer *b, const struct buffer_stage *entry)
{
	ARRAY_RESERVE(b->stages, b->stages_capacity, b->stages_count + 1);
	b->stages[b->stages_count++] = *entry;
	b->bytes += ENTRY_COST;
}

/* Returns the newest live entry for a chunk, or NULL. */
static const struct buffer_stage *find_chunk(const struct buffer *b, const struct stage_id *id,
					     uint32_t chunk)
{
	for (size_t i = b->stages_count; i-- > 0;) {
		const struct buffer_stage *s = &b->stages[i];
		if (!s->drop && !s->dead && s->chunk == chunk && stage_id_equal(&s->id, id))
			return s;
	}
	return NULL;
}

/* Returns the memory that holds exactly these `chunks` chunks contiguously, or NULL. */
struct stage_memory *buffer_find_whole_stage(const struct buffer *b, const struct stage_id *id,
					     uint32_t chunks)
{
	const struct buffer_stage *last = chunks > 0 ? find_chunk(b, id, chunks - 1) : NULL;
	uint32_t live = 0;
	if (!last || !last->memory->mapped || last->memory->chunks != chunks)
		return NULL;
	/* If a chunk of the write was stored a second time, its newer copy counts. That copy is
	 * elsewhere in memory, so the chunks are no longer contiguous. */
	for (size_t i = 0; i < b->stages_count; i++)
		live += b->stages[i].memory && stage_id_equal(&b->stages[i].id, id);
	return live == chunks ? last->memory : NULL;
}

void buffer_put_stage(struct buffer *b, const struct stage_id *id, uint32_t chunk, struct span data)
{
	struct stage_memory *memory = buffer_find_whole_stage(b, id, chunk);
	if (memory && stage_memory_append(memory, data))
		stage_memory_hold(memory);
	else
		memory = stage_memory_new(data, chunk == 0);
	const struct span copy = {memory->data + memory->size - data.size, data.size};
	add_stage(b, &(struct buffer_stage){
			     .id = *id, .chunk = chunk, .data = copy, .memory = memory});
	b->staged_bytes += data.size;
}

/* Frees the buffered chunks, and adds a `drop` entry that deletes all `chunks` from LMDB. */
void buffer_drop_stage(struct buffer *b, const struct stage_id *id, uint32_t chunks)
{
	for (size_t i = 0; i < b->stages_count; i++) {
		struct buffer_stage *s = &b->stages[i];
		if (!stage_id_equal(&s->id, id) || s->drop)
			continue;
		ASSERT(s->dead || s->chunk < chunks);
		ASSERT(b->staged_bytes >= s->data.size);
		b->staged_bytes -= s->data.size;
		stage_memory_release(s->memory);
		s->memory = NULL;
		s->data = (struct span){NULL, 0};
		s->dead = true;
	}
	add_stage(b, &(struct buffer_stage){.id = *id, .chunk = chunks, .drop = true});
}

bool buffer_find_stage(const struct buffer *b, const struct stage_id *id, uint32_t chunk,
		       struct span *out)
{
	const struct buffer_stage *s = find_chunk(b, id, chunk);
	if (s)
		*out = s->data;
	return s != NULL;
}
