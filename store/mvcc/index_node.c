/* index_node.c: the index node of one key: its revisions ("marks"), oldest first, and the cached
 * attributes of its newest record. A single mark is stored in the node itself. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/index.h"
#include "base/numbers.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define TRAIL_MAX 8

_Static_assert(offsetof(struct index_node, key) == 39, "a node with a key of 25 bytes fills 64");

/* Returns the key's marks. A single mark is copied to `one`, which the result then points to. */
const struct mark *index_marks(const struct index_node *n, struct mark *one, size_t *count)
{
	if (n->bits & NODE_MANY) {
		*count = n->many->count;
		return n->many->items + n->many->first;
	}
	*one = (struct mark){n->main, n->sub};
	*count = 1;
	return one;
}

struct mark index_last_mark(const struct index_node *n)
{
	if (n->bits & NODE_MANY)
		return n->many->items[n->many->first + n->many->count - 1];
	return (struct mark){n->main, n->sub};
}

bool index_node_live(const struct index_node *n)
{
	return !(index_last_mark(n).sub & MARK_TOMBSTONE);
}

size_t index_marks_until(const struct mark *marks, size_t count, uint64_t bound)
{
	if (marks[count - 1].main <= bound)
		return count;
	return BISECT(i, count, marks[i].main <= bound);
}

/* Finds the last mark up to the revision `bound`, ignoring directory touches after `floor`. */
bool index_version_at(const struct index_node *n, uint64_t bound, uint64_t floor, struct mark *out)
{
	struct mark one;
	size_t count;
	const struct mark *marks = index_marks(n, &one, &count);
	size_t until = index_marks_until(marks, count, bound);
	while (until > 0 && marks[until - 1].sub & MARK_TOUCH && marks[until - 1].main > floor)
		until--;
	if (until > 0)
		*out = marks[until - 1];
	return until > 0;
}

bool index_view_at(const struct index_node *n, uint64_t bound, struct index_view *out)
{
	struct mark one;
	size_t count;
	const struct mark *marks = index_marks(n, &one, &count);
	size_t until = index_marks_until(marks, count, bound);
	if (until == 0 || marks[until - 1].sub & MARK_TOMBSTONE)
		return false;
	out->mark = marks[until - 1];
	/* The index caches a key's inode number and file type only for its newest record. The cache
	 * also holds for an older revision if all later records are tombstones or only update a
	 * directory's times. A directory can have very many of those, so give up if there are more
	 * than TRAIL_MAX. */
	out->known = count - until <= TRAIL_MAX;
	for (size_t i = until; i < count && out->known; i++)
		out->known = marks[i].sub & (MARK_TOMBSTONE | MARK_TOUCH);
	out->type = index_node_type(n);
	out->ino = n->ino;
	return true;
}

static struct marks *marks_resize(struct marks *list, uint32_t capacity)
{
	struct marks *resized =
		xrealloc(list, sizeof *resized + capacity * sizeof resized->items[0]);
	resized->capacity = capacity;
	return resized;
}

/* Allocates a revision list for a key that had only one revision, and copies that into it. */
static struct marks *marks_begin(const struct index_node *n)
{
	struct marks *list = marks_resize(NULL, 2);
	list->items[0] = (struct mark){n->main, n->sub};
	list->count = 1;
	list->first = 0;
	return list;
}

/* Moves the entries of a revision list to the front, over the slots that compaction has freed. */
static void marks_move_to_front(struct marks *list)
{
	memmove(list->items, list->items + list->first, list->count * sizeof list->items[0]);
	list->first = 0;
}

/* Appends a revision. A full list reuses the slots freed at its front, or grows by half. */
static void marks_append(struct index_node *n, struct mark mark)
{
	struct marks *list = n->bits & NODE_MANY ? n->many : marks_begin(n);
	n->bits |= NODE_MANY;
	if (list->first + list->count == list->capacity && list->first > list->capacity / 2)
		marks_move_to_front(list);
	else if (list->first + list->count == list->capacity)
		list = marks_resize(list, list->capacity + list->capacity / 2);
	ASSERT(list->first + list->count < list->capacity);
	list->items[list->first + list->count++] = mark;
	n->many = list;
}

/* Removes the oldest entry of a revision list. The list is copied only when half of it is unused,
 * so a removal takes amortized constant time. */
static void marks_remove_oldest(struct index_node *n)
{
	struct marks *list = n->many;
	ASSERT(list->count >= 2);
	list->first++;
	list->count--;
	if (list->count == 1) {
		struct mark last = list->items[list->first];
		free(list);
		n->bits &= (uint8_t)~NODE_MANY;
		n->main = last.main;
		n->sub = last.sub;
	} else if (list->first > list->capacity / 2) {
		marks_move_to_front(list);
		n->many = marks_resize(list, list->count + list->count / 2);
	}
}

/* Returns true, and changes nothing, if only one mark is left. The caller then frees the node. */
bool index_node_remove_oldest(struct index_node *n)
{
	if (!(n->bits & NODE_MANY))
		return true;
	marks_remove_oldest(n);
	return false;
}

/* Packs the marks that are not among the sorted revisions `mains` towards the end, so that removing
 * the `count` oldest entries leaves exactly those. */
void index_node_move_to_front(struct index_node *n, const uint64_t *mains, size_t count)
{
	if (!(n->bits & NODE_MANY))
		return;
	struct mark *marks = n->many->items + n->many->first;
	size_t to = index_marks_until(marks, n->many->count, mains[count - 1]);
	for (size_t i = to; i-- > 0;) {
		if (count > 0 && marks[i].main == mains[count - 1])
			count--;
		else
			marks[--to] = marks[i];
	}
	ASSERT(count == 0);
}

static size_t node_bytes(size_t key_size)
{
	return offsetof(struct index_node, key) + key_size;
}

void index_node_free(struct index *x, struct index_node *n)
{
	ASSERT(!(n->bits & NODE_MANY));
	pool_return(&x->nodes, n, node_bytes(n->key_size));
}

/* Allocates a node for `key`. The caller fills in its revision and the cached attributes. */
static struct index_node *node_new(struct index *x, struct span key)
{
	ASSERT(key.size <= MVCC_KEY_MAX);
	struct index_node *n = pool_alloc(&x->nodes, node_bytes(key.size));
	n->ino = 0;
	n->size = 0;
	n->bits = 0;
	n->key_size = (uint16_t)key.size;
	span_copy(n->key, key);
	return n;
}

static void node_unregister(struct index *x, struct index_node *n)
{
	ASSERT(x->live > 0);
	ino_index_remove(&x->inodes, n);
	x->live--;
}

/* Caches the attributes of a key's new record, and enters the key in the inode index. */
static void node_register(struct index *x, struct index_node *n, const struct index_put *put)
{
	n->ino = put->ino;
	n->uid = put->uid;
	n->name_cost = (uint16_t)(cost_of_record(put->inline_bytes) / COST_UNIT);
	n->xattrs_cost = (uint16_t)(cost_of_blocks(put->xattr_block_bytes) / COST_UNIT);
	n->size = S_ISREG(put->mode) ? put->size : 0;
	if (index_node_type(n) != 0 && index_node_type(n) != (put->mode & S_IFMT))
		n->bits |= NODE_RETYPED;
	if (put->nlink > 1 && !S_ISDIR(put->mode))
		n->bits |= NODE_LINKED;
	n->bits = (uint8_t)((n->bits & ~NODE_TYPE) | ((put->mode & S_IFMT) >> 12));
	ino_index_add(&x->inodes, n);
	x->live++;
}

struct index_node *index_node_put(struct index *x, struct index_node *n, struct span key,
				  struct mark mark, const struct index_put *put)
{
	if (n) {
		if (index_node_live(n))
			node_unregister(x, n);
		marks_append(n, mark);
	} else {
		n = node_new(x, key);
		n->main = mark.main;
		n->sub = mark.sub;
	}
	if (!(mark.sub & MARK_TOMBSTONE))
		node_register(x, n, put);
	return n;
}
