/* node_ids.c: allocates FUSE node ids from a table of slots with a free list. An id has the slot's
 * index in its low 32 bits and the slot's use count in its high bits, so no id repeats. Links in
 * the free list are an index plus 1, so that 0 ends the list. */
#include "fs/inode/node_ids.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/random.h"

#include <stdlib.h>

void node_ids_init(struct node_ids *t)
{
	*t = (struct node_ids){.generation = (uint32_t)random_nonzero()};
}

void node_ids_done(struct node_ids *t)
{
	free(t->slots);
}

static uint32_t node_ids_append(struct node_ids *t)
{
	ARRAY_RESERVE(t->slots, t->capacity, t->count + 1);
	t->slots[t->count] = (struct node_slot){0};
	return t->count++;
}

uint64_t node_ids_add(struct node_ids *t, void *object)
{
	uint32_t index = t->first_free ? t->first_free - 1 : node_ids_append(t);
	struct node_slot *slot = &t->slots[index];

	ASSERT(!slot->object);
	/* A count that wraps would give the kernel the same node id for another inode. */
	ASSERT(slot->uses < UINT32_MAX);
	t->first_free = slot->next_free;
	*slot = (struct node_slot){.object = object, .uses = slot->uses + 1};
	return (uint64_t)slot->uses << 32 | index;
}

/* Makes the next node_ids_add return `id`, which an earlier daemon gave to the kernel. */
void node_ids_reserve(struct node_ids *t, uint64_t id)
{
	uint32_t index = (uint32_t)id;

	ASSERT(index >= t->count);
	ASSERT(id >> 32 != 0);
	while (t->count <= index) {
		uint32_t added = node_ids_append(t);
		t->slots[added].next_free = t->first_free;
		t->first_free = added + 1;
	}
	t->slots[index].uses = (uint32_t)(id >> 32) - 1; /* node_ids_add adds the 1 back. */
}

void *node_ids_search(const struct node_ids *t, uint64_t id)
{
	uint32_t index = (uint32_t)id;

	return index < t->count && t->slots[index].uses == id >> 32 ? t->slots[index].object : NULL;
}

static struct node_slot *node_ids_slot(const struct node_ids *t, uint64_t id)
{
	uint32_t index = (uint32_t)id;

	ASSERT(index < t->count);
	ASSERT(t->slots[index].object);
	ASSERT(t->slots[index].uses == id >> 32);
	return &t->slots[index];
}

void *node_ids_find(const struct node_ids *t, uint64_t id)
{
	return node_ids_slot(t, id)->object;
}

void node_ids_remove(struct node_ids *t, uint64_t id)
{
	struct node_slot *slot = node_ids_slot(t, id);

	slot->object = NULL;
	/* Retire a slot whose use count would wrap, so that no node id repeats. */
	if (slot->uses == UINT32_MAX)
		return;
	slot->next_free = t->first_free;
	t->first_free = (uint32_t)id + 1;
}
