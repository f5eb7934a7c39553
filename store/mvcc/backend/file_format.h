/* file_format.h: version 1 of LMDB's file format, in the machine's byte order. Private to this
 * folder.
 *
 * The file begins with two meta pages, which describe the last two transactions. Each points to a
 * tree of free pages, and to a tree whose values are the trees of the named databases. */
#ifndef TALLY_STORE_MVCC_BACKEND_FILE_FORMAT_H
#define TALLY_STORE_MVCC_BACKEND_FILE_FORMAT_H

#include <lmdb.h>
#include <stdint.h>

#define LMDB_MAGIC 0xbeefc0deu
#define LMDB_FORMAT 1u
#define META_PAGES 2u
#define PAGE_IS_BRANCH 1u
#define PAGE_IS_LEAF 2u
#define PAGE_IS_META 8u
#define NODE_HAS_OVERFLOW 1u /* The node holds the number of its value's first page. */
#define NODE_HAS_TREE 2u     /* The node's value is a struct lmdb_tree. */
#define NO_PAGE UINT64_MAX

struct lmdb_tree {
	uint32_t page_bytes; /* Only the tree of free pages has this value. */
	uint16_t flags;
	uint16_t depth;
	uint64_t counts[4]; /* The numbers of branch, leaf and overflow pages, and of entries. */
	uint64_t root;
};

/* The u16 offsets of the page's nodes follow this header, up to the offset `lower`. */
struct lmdb_page {
	uint64_t number;
	uint16_t unused;
	uint16_t flags;
	uint16_t lower;
	uint16_t upper;
};

/* The key and the value follow. In a branch, `size` and `flags` form the child's page number. */
struct lmdb_node {
	uint32_t size;
	uint16_t flags;
	uint16_t key_size;
};

struct lmdb_meta_page {
	uint64_t number;
	uint16_t unused;
	uint16_t flags;
	uint32_t bounds;
	uint32_t magic;
	uint32_t format;
	uint64_t map_address;
	uint64_t map_bytes;
	struct lmdb_tree free_pages;
	struct lmdb_tree databases;
	uint64_t last_page;
	uint64_t transaction;
};

_Static_assert(MDB_VERSION_MAJOR == 0 && MDB_VERSION_MINOR == 9, "tallyfs needs LMDB 0.9");
_Static_assert(sizeof(struct lmdb_meta_page) == 152, "a meta page has no padding");

#endif
