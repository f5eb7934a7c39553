/* inodes.h: which index nodes live under an inode number, and how many bytes their files have: an open-addressing table, eight to sixteen bytes a live
 * key. Most numbers have one name, and their slot is the pointer to its node. The slot of a file with hard links points to a list of them. */
#ifndef TALLY_STORE_MVCC_INODES_H
#define TALLY_STORE_MVCC_INODES_H

#include "store/mvcc/usage.h"

#include <stddef.h>
#include <stdint.h>

struct index_node;

/* Sums over all nodes of the table, in bytes. */
struct inodes_totals {
	uint64_t sizes;      /* of their files, each counted once */
	uint64_t cost;       /* of their records, and once for each file of its blocks (cost.h) */
	uint64_t tombstones; /* the cost of a tombstone for each */
};

/* A zeroed table is empty and ready. A node's ino, size, costs and uid must not change while it is
 * in the table. */
struct inodes {
	uintptr_t *slots;
	unsigned bits; /* the table has 1 << bits slots, or none */
	size_t count;  /* of numbers */
	struct inodes_totals totals;
	struct usage usage; /* totals.cost by owner */
};

/* The node with the first key, in byte order; NULL if there is none. */
struct index_node *inodes_find(const struct inodes *t, uint64_t ino);
/* All of them in byte order of their keys, good until the table changes. */
struct index_node *const *inodes_names(const struct inodes *t, uint64_t ino, size_t *count);
/* Enters a node that is not in the table under node->ino, beside others that are there. */
void inodes_add(struct inodes *t, struct index_node *node);
/* Takes a node out that is in the table. */
void inodes_remove(struct inodes *t, const struct index_node *node);
void inodes_free(struct inodes *t);

#endif
