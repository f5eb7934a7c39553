/* Implements the hash table from an inode number to the index nodes of its paths ("names"), with
 * linear probing. It also sums the LMDB space in use ("cost"), in total and per user. Each path is
 * charged for its record, but a file's blocks are charged only once, under its first path. */
#include "store/mvcc/ino_index.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/index.h"
#include "base/numbers.h"

#include <stdlib.h>
#include <string.h>

#define INO_INDEX_BITS_MIN 6
/* This low bit in a slot marks a pointer to an array of hard links, rather than to the index node
 * of a single path. Both are aligned, so the bit is free. */
#define SLOT_NAMES ((uintptr_t)1)
#define NAMES_MIN 4u

/* The index nodes of a file with several hard links, in byte order of their keys. */
struct names {
	uint64_t ino;
	size_t count;
	size_t capacity;
	struct index_node *nodes[];
};

_Static_assert(sizeof(uintptr_t) == sizeof(struct index_node *),
	       "a slot can be read as the pointer that it holds");

static struct names *names_of(uintptr_t slot)
{
	return slot & SLOT_NAMES ? (struct names *)(slot & ~SLOT_NAMES) : NULL;
}

static struct index_node *first_of(uintptr_t slot)
{
	const struct names *names = names_of(slot);
	return names ? names->nodes[0] : (struct index_node *)slot;
}

static uint64_t ino_of(uintptr_t slot)
{
	const struct names *names = names_of(slot);
	return names ? names->ino : ((const struct index_node *)slot)->ino;
}

static size_t home_slot(const struct ino_index *t, uint64_t ino)
{
	return (size_t)((ino * 0x9e3779b97f4a7c15u) >> (64 - t->bits)); /* Fibonacci hashing. */
}

/* Returns the slot that holds `ino`, or the free slot where `ino` would be inserted. */
static size_t ino_slot(const struct ino_index *t, uint64_t ino)
{
	size_t mask = ((size_t)1 << t->bits) - 1;
	size_t i = home_slot(t, ino);
	while (t->slots[i] && ino_of(t->slots[i]) != ino)
		i = (i + 1) & mask;
	return i;
}

struct index_node *ino_index_find(const struct ino_index *t, uint64_t ino)
{
	return t->slots ? first_of(t->slots[ino_slot(t, ino)]) : NULL;
}

struct index_node *const *ino_index_names(const struct ino_index *t, uint64_t ino, size_t *count)
{
	const uintptr_t *slot = t->slots ? &t->slots[ino_slot(t, ino)] : NULL;
	if (!slot || !*slot) {
		*count = 0;
		return NULL;
	}
	const struct names *names = names_of(*slot);
	*count = names ? names->count : 1;
	return names ? names->nodes : (struct index_node *const *)slot;
}

static void ino_index_grow(struct ino_index *t)
{
	struct ino_index bigger = {.bits = t->slots ? t->bits + 1 : INO_INDEX_BITS_MIN,
				   .count = t->count,
				   .totals = t->totals,
				   .usage = t->usage};
	bigger.slots = xcalloc((size_t)1 << bigger.bits, sizeof *bigger.slots);
	for (size_t i = 0; t->slots && i < (size_t)1 << t->bits; i++)
		if (t->slots[i])
			bigger.slots[ino_slot(&bigger, ino_of(t->slots[i]))] = t->slots[i];
	free(t->slots);
	*t = bigger;
}

static struct names *names_resize(struct names *names, size_t capacity)
{
	names = xrealloc(names, sizeof *names + capacity * sizeof(struct index_node *));
	names->capacity = capacity;
	return names;
}

/* Allocates the array of a file's hard links, with `node` as its only element. */
static struct names *names_begin(struct index_node *node)
{
	struct names *names = names_resize(NULL, NAMES_MIN);
	names->ino = node->ino;
	names->count = 1;
	names->nodes[0] = node;
	return names;
}

/* Returns the first position in the array whose key is not less than that of `node`. */
static size_t names_position(const struct names *names, const struct index_node *node)
{
	return BISECT(i, names->count,
		      key_compare(index_node_key(names->nodes[i]), index_node_key(node)) < 0);
}

/* Adds a hard link to an occupied slot, in sorted order, and returns the slot's new value. */
static uintptr_t slot_add_name(uintptr_t slot, struct index_node *node)
{
	struct names *names = names_of(slot);
	if (!names)
		names = names_begin((struct index_node *)slot);
	if (names->count == names->capacity)
		names = names_resize(names, 2 * names->capacity);
	size_t at = names_position(names, node);
	ASSERT(names->ino == node->ino);
	ASSERT(at == names->count || names->nodes[at] != node);
	memmove(&names->nodes[at + 1], &names->nodes[at],
		(names->count - at) * sizeof names->nodes[0]);
	names->nodes[at] = node;
	names->count++;
	return (uintptr_t)names | SLOT_NAMES;
}

/* Adds a file's blocks to the totals and to its owner's usage. `first` is its first path. */
static void ino_index_charge(struct ino_index *t, const struct index_node *first)
{
	uint64_t cost = index_content_cost(first) + index_xattrs_cost(first);
	t->totals.sizes += first->size;
	t->totals.cost += cost;
	usage_add(&t->usage, first->uid, cost);
}

static void ino_index_refund(struct ino_index *t, const struct index_node *first)
{
	uint64_t cost = index_content_cost(first) + index_xattrs_cost(first);
	t->totals.sizes -= first->size;
	t->totals.cost -= cost;
	usage_subtract(&t->usage, first->uid, cost);
}

void ino_index_add(struct ino_index *t, struct index_node *node)
{
	t->totals.cost += index_name_cost(node);
	t->totals.tombstones += cost_of_record(node->key_size);
	usage_add(&t->usage, node->uid, index_name_cost(node));
	if (!t->slots || t->count >= ((size_t)1 << t->bits) / 4 * 3)
		ino_index_grow(t);
	uintptr_t *slot = &t->slots[ino_slot(t, node->ino)];
	if (*slot) {
		ino_index_refund(t, first_of(*slot)); /* The first path may change. */
		*slot = slot_add_name(*slot, node);
	} else {
		t->count++;
		*slot = (uintptr_t)node;
	}
	ino_index_charge(t, first_of(*slot));
}

/* Empties slot `i`, and moves back the entries that linear probing had pushed past it (Knuth 6.4,
 * algorithm R). */
static void close_gap(struct ino_index *t, size_t i)
{
	size_t mask = ((size_t)1 << t->bits) - 1;
	for (size_t j = (i + 1) & mask; t->slots[j]; j = (j + 1) & mask) {
		size_t from = home_slot(t, ino_of(t->slots[j]));
		if (((j - from) & mask) < ((j - i) & mask))
			continue;
		t->slots[i] = t->slots[j];
		i = j;
	}
	t->slots[i] = 0;
}

/* Removes one path's index node from a file's array of at least two hard links. Returns the new
 * value for the inode's slot in the hash table. */
static uintptr_t names_remove(struct names *names, const struct index_node *node)
{
	ASSERT(names->count >= 2);
	size_t at = names_position(names, node);
	ASSERT(at < names->count);
	ASSERT(names->nodes[at] == node);
	names->count--;
	memmove(&names->nodes[at], &names->nodes[at + 1],
		(names->count - at) * sizeof names->nodes[0]);
	if (names->count > 1)
		return (uintptr_t)names | SLOT_NAMES;
	struct index_node *last = names->nodes[0];
	free(names);
	return (uintptr_t)last;
}

void ino_index_remove(struct ino_index *t, const struct index_node *node)
{
	size_t i = ino_slot(t, node->ino);
	struct names *names = names_of(t->slots[i]);
	ino_index_refund(t, first_of(t->slots[i]));
	t->totals.cost -= index_name_cost(node);
	ASSERT(t->totals.tombstones >= cost_of_record(node->key_size));
	t->totals.tombstones -= cost_of_record(node->key_size);
	usage_subtract(&t->usage, node->uid, index_name_cost(node));
	if (names) {
		t->slots[i] = names_remove(names, node);
		ino_index_charge(t, first_of(t->slots[i]));
		return;
	}
	ASSERT(t->slots[i] == (uintptr_t)node);
	ASSERT(t->count > 0);
	t->count--;
	close_gap(t, i);
}

void ino_index_free(struct ino_index *t)
{
	for (size_t i = 0; t->slots && i < (size_t)1 << t->bits; i++)
		free(names_of(t->slots[i]));
	free(t->slots);
	usage_free(&t->usage);
	*t = (struct ino_index){0};
}
