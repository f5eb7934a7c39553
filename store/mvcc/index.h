/* index.h: the in-memory index, which maps each retained key to the revisions that changed it.
 *
 * The index is a B+ tree in byte order, whose leaves point to one struct index_node for each key. A
 * node never moves, so a pointer to it is valid until the key's last revision is removed. A million
 * keys of 32 bytes take about 64 MB of nodes, 8 to 12 MB of tree, and 8 to 16 MB of inode table.
 *
 * The caller's lock must separate the single writer from the readers. The process aborts if memory
 * runs out. */
#ifndef TALLY_STORE_MVCC_INDEX_H
#define TALLY_STORE_MVCC_INDEX_H

#include "store/mvcc/cost.h"
#include "store/mvcc/ino_index.h"
#include "store/mvcc/mvcc.h"
#include "store/mvcc/pool.h"
#include "store/mvcc/record.h"

#include <string.h>

#define MARK_TOMBSTONE 0x80000000u
#define MARK_TOUCH 0x40000000u
#define MARK_SUB 0x3fffffffu

/* One entry in a key's list of revisions. The code calls such an entry a mark. */
struct mark {
	uint64_t main;
	/* The sub-revision. Two flag bits in it say whether the record deletes the key
	 * (MARK_TOMBSTONE) or only updates a directory's times or link count (MARK_TOUCH). */
	uint32_t sub;
};

/* The revision list of a key. The `count` valid entries start at items[first], and compaction has
 * removed the earlier ones. */
struct marks {
	uint32_t count;
	uint32_t capacity;
	uint32_t first;
	struct mark items[];
};

/* These bits of index_node.bits hold the file type, as S_IFMT >> 12. */
#define NODE_TYPE 0x0fu
/* This flag says that the key has several revisions, in the list `many`. Otherwise `main` and `sub`
 * hold its only revision. */
#define NODE_MANY 0x10u
/* This flag says that the key has had another file type in an earlier revision. */
#define NODE_RETYPED 0x20u
/* This flag says that the key is, or has been, one of several hard links to a file. */
#define NODE_LINKED 0x40u

struct index_node {
	/* The inode number in the key's last record that is not a tombstone. The cached size, owner
	 * and LMDB space come from that record too. */
	uint64_t ino;
	uint64_t size; /* The size of a regular file, or 0 for other file types. */
	union {
		uint64_t main;
		struct marks *many;
	};
	uint32_t sub;
	uint32_t uid;       /* The owner of the file. */
	uint16_t name_cost; /* The LMDB space for the key's record, in units of COST_UNIT. */
	/* The LMDB space for the blocks of the extended attributes, in units of COST_UNIT. */
	uint16_t xattrs_cost;
	uint16_t key_size;
	uint8_t bits;
	char key[];
};

struct index_leaf;

/* A zeroed index is empty and ready for use. */
struct index {
	struct pool nodes;
	struct ino_index inodes;
	void *root;
	unsigned height; /* The number of branch levels above the leaves of the B+ tree. */
	struct index_leaf *first;
	/* The leaf that received the last new key. The next key often belongs into the same
	 * leaf. */
	struct index_leaf *hint;
	uint64_t live; /* The number of keys whose newest revision is not a tombstone. */
};

void index_free(struct index *x);

/* The attributes of a record that the index caches in the key's node. They are ignored for a
 * tombstone. */
struct index_put {
	uint64_t ino;
	uint64_t size;
	uint32_t mode;
	uint32_t uid;
	uint32_t nlink;
	/* The total size of the key, extended attributes and data that are stored inside the
	 * record. The next field is the size of the extended attributes if they are stored in
	 * blocks instead. */
	uint32_t inline_bytes;
	uint32_t xattr_block_bytes;
};
/* Adds a revision to a key, and inserts the key if it is new. The revision must be later than all
 * others of the key. */
void index_put(struct index *x, struct span key, struct mark mark, const struct index_put *put);
/* Adds the record that is stored at the revision `rev` to the index, unless it is hollow. */
void index_put_record(struct index *x, struct rev rev, const struct record_outline *r);
/* Adds a revision to a key's index node `n`. If `n` is NULL, creates a node that is not in the B+
 * tree yet. Only index.c calls this function. */
struct index_node *index_node_put(struct index *x, struct index_node *n, struct span key,
				  struct mark mark, const struct index_put *put);
/* Removes the oldest revision of a key from the index. If that is the key's only revision, it must
 * be a tombstone, and the key's node is freed. */
void index_remove_oldest(struct index *x, struct index_node *n);
/* Removes `count` revisions of a key, which are given in ascending order. The time that this takes
 * depends on the number of revisions before the last of them. The node is freed if none is left. */
void index_remove_revisions(struct index *x, struct index_node *n, const uint64_t *mains,
			    size_t count);
/* Removes the oldest revision of a key, unless it is the only one. In that case it returns true,
 * and the caller frees the node. Only index.c calls this function and the next two. */
bool index_node_remove_oldest(struct index_node *n);
/* Moves the other revisions of a key up, so that the first `count` entries can be removed. */
void index_node_move_to_front(struct index_node *n, const uint64_t *mains, size_t count);
void index_node_free(struct index *x, struct index_node *n);
/* Returns the node of a key, even of a deleted one, or NULL if the key has no retained revision. */
struct index_node *index_find(const struct index *x, struct span key);
/* Gives the same result as index_find. If `ino` is the key's current inode number, the inode table
 * usually saves the search of the tree. 0 means no hint. */
struct index_node *index_find_hinted(const struct index *x, struct span key, uint64_t ino);

static inline struct span index_node_key(const struct index_node *n)
{
	return (struct span){n->key, n->key_size};
}

/* Returns the file type of the key's last record that is not a tombstone, as S_IFMT bits. */
static inline uint32_t index_node_type(const struct index_node *n)
{
	return (uint32_t)(n->bits & NODE_TYPE) << 12;
}

/* These functions return the bytes that the current version of a key counts towards the quota
 * (struct cost_live). */
static inline uint64_t index_name_cost(const struct index_node *n)
{
	uint64_t cost = (uint64_t)n->name_cost * COST_UNIT;
	return cost > MVCC_KEY_COST ? cost : MVCC_KEY_COST;
}

static inline uint64_t index_xattrs_cost(const struct index_node *n)
{
	return (uint64_t)n->xattrs_cost * COST_UNIT;
}

static inline uint64_t index_content_cost(const struct index_node *n)
{
	return n->size > MVCC_INLINE_MAX ? cost_of_blocks(n->size) : 0;
}

/* Returns the revision list of a key, oldest first. The caller provides `one` as storage for a list
 * with a single entry. */
const struct mark *index_marks(const struct index_node *n, struct mark *one, size_t *count);
/* Returns the number of entries in a key's revision list whose main revision is at most `bound`. */
size_t index_marks_until(const struct mark *marks, size_t count, uint64_t bound);
struct mark index_last_mark(const struct index_node *n);
bool index_node_live(const struct index_node *n);

/* What the index knows about a key at one revision. */
struct index_view {
	struct mark mark;
	/* True if the index knows the key's inode number and file type at this revision. Otherwise
	 * the caller must read them from the record. */
	bool known;
	uint32_t type; /* The file type, as S_IFMT bits. */
	uint64_t ino;
};
/* Finds the key's newest revision at or below `bound`. Returns false if there is none, or if it is
 * a tombstone. */
bool index_view_at(const struct index_node *n, uint64_t bound, struct index_view *out);

/* Finds the key's newest revision at or below `bound`, skipping versions that only update a
 * directory's times (RECORD_TOUCH). Versions at or below `floor` are never skipped. Returns false
 * if there is none. */
bool index_version_at(const struct index_node *n, uint64_t bound, uint64_t floor, struct mark *out);

/* An iterator over the keys of the index. It is valid until the index changes. */
struct index_cursor {
	struct index_leaf *leaf;
	unsigned slot;
};
/* Returns a cursor at the first key that is not less than `key`. */
struct index_cursor index_seek(const struct index *x, struct span key);
/* Advances a cursor to the first key that is not less than `key`. This is cheap if the key is in
 * the same leaf. */
void index_seek_forward(const struct index *x, struct index_cursor *c, struct span key);
/* Returns the node at the cursor, or NULL after the last key. */
struct index_node *index_at(struct index_cursor *c);
void index_next(struct index_cursor *c);
/* Works like index_at, but first moves the cursor past keys that were deleted at or before
 * `revision`, in a time that does not depend on their number. INDEX_NOW skips all deleted keys.
 *
 * At an older revision, the cursor may still stop at a deleted key. At which ones depends on the
 * shape of the tree, which differs between members, so apply must not count the stops. */
struct index_node *index_skip_deleted(const struct index *x, struct index_cursor *c,
				      uint64_t revision);
#define INDEX_NOW ((uint64_t)INT64_MAX)

/* Calls `fn` for the direct children of a directory whose names sort after `after`. It skips
 * deleted ones as index_skip_deleted does. `fn` returns true to stop. */
void index_children(const struct index *x, struct span dir, struct span after, uint64_t revision,
		    bool (*fn)(void *ctx, const struct index_node *n, struct span name), void *ctx);

static inline int key_compare(struct span a, struct span b)
{
	size_t shared = a.size < b.size ? a.size : b.size;
	int order = shared > 0 ? memcmp(a.data, b.data, shared) : 0;
	return order ? order : (a.size > b.size) - (a.size < b.size);
}

/* Returns the length of the common prefix of two keys. */
static inline size_t key_shared_bytes(struct span a, struct span b)
{
	const char *x = a.data, *y = b.data;
	size_t size = 0;
	while (size < a.size && size < b.size && x[size] == y[size])
		size++;
	return size;
}

#endif
