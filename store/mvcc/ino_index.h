/* ino_index.h: maps the inode number of each existing file to the index nodes of its names, and
 * sums the space that the files take.
 *
 * The map is an open-addressing hash table, with 8 to 16 bytes for each existing key. A slot points
 * directly to the node of a file with one name. For a file with hard links, it points to an array
 * of nodes. */
#ifndef TALLY_STORE_MVCC_INO_INDEX_H
#define TALLY_STORE_MVCC_INO_INDEX_H

#include "store/mvcc/usage.h"

#include <stddef.h>
#include <stdint.h>

struct index_node;

/* The space that the current versions of all keys take, in bytes. */
struct ino_index_totals {
	uint64_t sizes; /* The sum of the file sizes. A file with hard links counts once. */
	/* The LMDB space for the records of all keys and the blocks of all files (cost.h). */
	uint64_t cost;
	uint64_t tombstones; /* The LMDB space that one tombstone for each key would take. */
};

/* A zeroed inode table is empty and ready for use. The inode number, size, LMDB space and uid in a
 * key's index node must not change while the node is in the table. */
struct ino_index {
	uintptr_t *slots;
	unsigned bits; /* The hash table has 1 << bits slots, unless `slots` is NULL. */
	size_t count;  /* The number of distinct inode numbers in the table. */
	struct ino_index_totals totals;
	/* The LMDB space that the files of each owner take. These shares add up to totals.cost. */
	struct usage usage;
};

/* Returns the index node of the inode's first path in byte order, or NULL if the inode does not
 * exist. */
struct index_node *ino_index_find(const struct ino_index *t, uint64_t ino);
/* Returns the index nodes of all paths (hard links) of an inode, in byte order. The array is valid
 * until the table changes. */
struct index_node *const *ino_index_names(const struct ino_index *t, uint64_t ino, size_t *count);
/* Adds a key's index node to the inode table, as a path of the inode node->ino. The node must not
 * be in the table yet. */
void ino_index_add(struct ino_index *t, struct index_node *node);
/* Removes a key's index node from the inode table, which must contain it. */
void ino_index_remove(struct ino_index *t, const struct index_node *node);
void ino_index_free(struct ino_index *t);

#endif
