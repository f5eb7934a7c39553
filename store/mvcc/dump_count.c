/* Counts the keys in a snapshot stream that are not deleted, without loading the stream into a
 * store. */
#include "base/alloc.h"
#include "store/mvcc/backend/backend.h"
#include "store/mvcc/dump_chunk.h"
#include "store/mvcc/index.h"

#include <stdlib.h>

struct dump_count {
	struct index index;
};

struct dump_count *dump_count_new(void)
{
	return xcalloc(1, sizeof(struct dump_count));
}

/* Adds a record to the index, which counts the live keys. Other entries are ignored. */
static int count_entry(void *ctx, uint8_t database, struct span key, struct span value)
{
	struct dump_count *c = ctx;
	struct record_outline r;
	if (database != BACKEND_RECORDS || record_peek(value, &r))
		return 0;
	struct rev rev = {.main = backend_key_u64(key.data)};
	rev.sub = backend_key_u32((const uint8_t *)key.data + 8) & MARK_SUB;
	index_put_record(&c->index, rev, &r);
	return 0;
}

void dump_count_add(struct dump_count *c, struct span chunk)
{
	dump_chunk_each(chunk, count_entry, c);
}

uint64_t dump_count_keys(const struct dump_count *c)
{
	return c->index.live > 0 ? c->index.live - 1 : 0; /* Without the root. */
}

void dump_count_free(struct dump_count *c)
{
	if (!c)
		return;
	index_free(&c->index);
	free(c);
}
