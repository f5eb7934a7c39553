/* A growing array that maps each log index to the position of its entry on disk. */
#include "raft/wal/index.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#define CAPACITY_MIN 256

static void wal_index_resize(struct wal_index *x, size_t capacity)
{
	x->positions = xreallocarray(x->positions, capacity, sizeof(*x->positions));
	x->capacity = capacity;
}

void wal_index_free(struct wal_index *x)
{
	free(x->positions);
	*x = (struct wal_index){0};
}

void wal_index_reset(struct wal_index *x, uint64_t first)
{
	x->first = first;
	x->count = 0;
}

void wal_index_put(struct wal_index *x, uint64_t index, struct wal_position position)
{
	ASSERT(index >= x->first && index - x->first <= x->count);
	x->count = index - x->first;
	if (x->count == x->capacity)
		wal_index_resize(x, x->capacity ? x->capacity * 2 : CAPACITY_MIN);
	x->positions[x->count++] = position;
}

void wal_index_trim(struct wal_index *x, uint64_t first)
{
	ASSERT(first >= x->first && first - x->first <= x->count);
	size_t gone = first - x->first;
	if (gone == 0)
		return;
	memmove(x->positions, x->positions + gone, (x->count - gone) * sizeof(*x->positions));
	x->first = first;
	x->count -= gone;
	if (x->capacity > CAPACITY_MIN && x->count < x->capacity / 4)
		wal_index_resize(x, x->capacity / 2);
}

const struct wal_position *wal_index_find(const struct wal_index *x, uint64_t index)
{
	bool present = index >= x->first && index - x->first < x->count;
	return present ? &x->positions[index - x->first] : NULL;
}
