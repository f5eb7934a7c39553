/* shared_table.c: a table of records in shared memory that survives a crash of the daemon. Each
 * change is appended to one half of the memory, and committed by an atomic store of the head.
 * Compaction copies the live entries to the other half. A sealed table ignores all changes.
 *
 * head:  bits 0 to 35 the end, bit 36 the half, and above them a part of the CRC32C of those bits
 * entry: u32 CRC32C of the rest, u32 kind << 24 | index, u64 size, the value, padding to 8 bytes
 *
 * Numbers have the machine's byte order. Entries must fill the half exactly up to its end. */
#include "ext/keep_mount/shared_table.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#define END_BITS 36
/* A half may have this many outdated bytes, plus as many as are live. */
#define SLACK_BYTES (128u << 10)
#define OVERFLOWED UINT64_MAX

struct table_entry {
	uint32_t crc;
	uint32_t key;
	uint64_t size;
	char value[];
};

static size_t entry_bytes(uint64_t size)
{
	return sizeof(struct table_entry) + roundup(size, 8);
}

static uint32_t entry_crc(const struct table_entry *e)
{
	return crc32c(0, &e->key, sizeof(*e) - sizeof(e->crc) + e->size);
}

static struct table_entry *table_at(const struct shared_table *t, size_t offset)
{
	return (void *)(t->memory + t->half * t->half_bytes + offset);
}

static uint64_t table_head(const struct shared_table *t)
{
	uint64_t place = (uint64_t)t->half << END_BITS | t->end;

	return place | (uint64_t)crc32c(0, &place, sizeof(place)) << (END_BITS + 1);
}

/* Makes `e` the current entry for its kind and index. An empty value deletes the record. */
static void table_index(struct shared_table *t, struct table_entry *e)
{
	uint32_t kind = e->key / SHARED_TABLE_INDEXES, index = e->key % SHARED_TABLE_INDEXES;
	uint32_t count = t->counts[kind];

	if (index >= count) {
		t->counts[kind] = MIN(2 * index + 1, SHARED_TABLE_INDEXES);
		t->entries[kind] = xreallocarray(t->entries[kind], t->counts[kind], sizeof(e));
		memset(t->entries[kind] + count, 0, (t->counts[kind] - count) * sizeof(e));
	}
	struct table_entry **at = &t->entries[kind][index];
	t->live -= *at ? entry_bytes((*at)->size) : 0;
	*at = e->size ? e : NULL;
	t->live += *at ? entry_bytes(e->size) : 0;
}

/* Indexes the table in `memory`, which has two halves. Returns -EBADMSG if it is damaged. */
int shared_table_open(struct shared_table *t, _Atomic uint64_t *head, char *memory,
		      size_t half_bytes, size_t used_max)
{
	uint64_t word = *head;

	ASSERT(used_max % (size_t)getpagesize() == 0);
	ASSERT(used_max <= half_bytes && half_bytes < (UINT64_C(1) << END_BITS) - 1);
	*t = (struct shared_table){.head = head,
				   .memory = memory,
				   .half_bytes = half_bytes,
				   .used_max = used_max,
				   .lock = PTHREAD_MUTEX_INITIALIZER,
				   .half = word >> END_BITS & 1,
				   .end = word % (UINT64_C(1) << END_BITS)};
	if ((word != 0 && word != table_head(t)) || t->end > used_max)
		return -EBADMSG;
	for (size_t at = 0; at < t->end; at += entry_bytes(table_at(t, at)->size)) {
		struct table_entry *e = table_at(t, at);
		size_t left = t->end - at;
		if (left < sizeof(*e) || e->size > left || entry_bytes(e->size) > left ||
		    e->crc != entry_crc(e) || e->key / SHARED_TABLE_INDEXES >= SHARED_TABLE_KINDS)
			return -EBADMSG;
		table_index(t, e);
	}
	return 0;
}

void shared_table_close(struct shared_table *t)
{
	for (uint32_t kind = 0; kind < SHARED_TABLE_KINDS; kind++)
		free(t->entries[kind]);
	*t = (struct shared_table){0};
}

/* Copies the live entries to the other half. The old half stays valid until the head switches. */
static void table_compact(struct shared_table *t)
{
	char *old = (char *)table_at(t, 0);
	size_t old_end = t->end;

	t->half = !t->half;
	t->end = 0;
	for (size_t at = 0, bytes; at < old_end; at += bytes) {
		struct table_entry *e = (void *)(old + at);
		struct table_entry **slot =
			&t->entries[e->key / SHARED_TABLE_INDEXES][e->key % SHARED_TABLE_INDEXES];
		bytes = entry_bytes(e->size);
		if (*slot != e)
			continue;
		*slot = memcpy(table_at(t, t->end), e, bytes);
		t->end += bytes;
	}
	ASSERT(t->end == t->live);
	*t->head = table_head(t);
	/* The old half keeps the pages that it will need again. */
	size_t needed = roundup(2 * (t->live + SLACK_BYTES), SLACK_BYTES);
	if (old_end > needed)
		madvise(old + needed, old_end - needed, MADV_REMOVE);
}

/* Appends an entry. If it does not fit, the table becomes invalid, so the next daemon remounts. */
static void table_append(struct shared_table *t, uint32_t kind, uint32_t index, struct span value)
{
	if (index >= SHARED_TABLE_INDEXES || entry_bytes(value.size) > t->used_max - t->end) {
		*t->head = OVERFLOWED;
		t->sealed = true;
		return;
	}
	struct table_entry *e = table_at(t, t->end);
	e->key = kind * SHARED_TABLE_INDEXES + index;
	e->size = value.size;
	span_copy(e->value, value);
	e->crc = entry_crc(e);
	t->end += entry_bytes(e->size);
	atomic_store_explicit(t->head, table_head(t), memory_order_release);
	table_index(t, e);
	if (t->end > 2 * t->live + SLACK_BYTES)
		table_compact(t);
}

void shared_table_put(struct shared_table *t, uint32_t kind, uint32_t index, struct span value)
{
	ASSERT(kind < SHARED_TABLE_KINDS);
	pthread_mutex_lock(&t->lock);
	if (!t->sealed && (value.size || shared_table_get(t, kind, index).size))
		table_append(t, kind, index, value);
	pthread_mutex_unlock(&t->lock);
}

struct span shared_table_get(const struct shared_table *t, uint32_t kind, uint32_t index)
{
	const struct table_entry *e = index < t->counts[kind] ? t->entries[kind][index] : NULL;

	return e ? (struct span){e->value, e->size} : (struct span){0};
}

/* Gives the pages that no entry needs back to the system. */
void shared_table_trim(struct shared_table *t)
{
	pthread_mutex_lock(&t->lock);
	if (!t->sealed) {
		/* A large table is not copied for a few outdated entries. */
		if (t->end - t->live > t->live / 4)
			table_compact(t);
		size_t used = roundup(t->end, (size_t)getpagesize());
		madvise(table_at(t, used), t->used_max - used, MADV_REMOVE);
		madvise(t->memory + !t->half * t->half_bytes, t->used_max, MADV_REMOVE);
	}
	pthread_mutex_unlock(&t->lock);
}

void shared_table_seal(struct shared_table *t)
{
	pthread_mutex_lock(&t->lock);
	t->sealed = true;
	pthread_mutex_unlock(&t->lock);
}
