/* node_ids.h: allocates the ids by which the kernel refers to inodes and open files.
 *
 * A file handle (name_to_handle_at(2), NFS) consists of a node id and a generation, and can outlive
 * its inode, so a mount never reuses an id. The low half of an id is a table index, and the high
 * half counts the uses of that slot. The random generation distinguishes this daemon from earlier
 * ones.
 *
 * The caller does the locking. The process aborts if memory runs out. */
#ifndef TALLY_FS_INODE_NODE_IDS_H
#define TALLY_FS_INODE_NODE_IDS_H

#include <stdint.h>

struct node_slot {
	void *object; /* The inode or open file that uses this slot, or NULL if the slot is free. */
	uint32_t uses;
	/* The index of the next free slot plus 1, or 0 at the end of the list. */
	uint32_t next_free;
};

struct node_ids {
	/* The FUSE generation of new inodes. It is constant and needs no lock. */
	uint32_t generation;
	struct node_slot *slots;
	uint32_t count;
	uint32_t capacity;
	/* The index of the first free slot plus 1, or 0 if no slot is free. */
	uint32_t first_free;
};

void node_ids_init(struct node_ids *t);
void node_ids_done(struct node_ids *t);
/* Returns a new FUSE node id for the inode. It is never 0 or FUSE_ROOT_ID. */
uint64_t node_ids_add(struct node_ids *t, void *object);
/* Makes the next node_ids_add return `id`, which an earlier daemon gave to the kernel. Its slot
 * must be above all slots that were used so far. */
void node_ids_reserve(struct node_ids *t, uint64_t id);
/* Returns the object that has this id, or NULL. */
void *node_ids_search(const struct node_ids *t, uint64_t id);
/* These two functions require a node id that is in use. */
void *node_ids_find(const struct node_ids *t, uint64_t id);
void node_ids_remove(struct node_ids *t, uint64_t id);

#endif
