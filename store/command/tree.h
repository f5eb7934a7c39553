/* tree.h: a key and all that is below it, as a list of entries in the byte order of their keys.
 *
 * A draft holds such a list (draft.h), and an endpoint lists a tree in this form. The format stands
 * in tree.c. */
#ifndef TALLY_STORE_COMMAND_TREE_H
#define TALLY_STORE_COMMAND_TREE_H

#include "store/mvcc/mvcc.h"

#define TREE_DIGEST_BYTES 32u
#define TREE_ENTRY_BYTES_MIN 53u

/* Where the content of a file, or the target of a link, is. */
enum tree_source {
	TREE_INLINE, /* in `data`; also of what has no content */
	TREE_BLOCKS, /* in the blocks of the draft */
	TREE_PAST,   /* under the same key at the revision of the draft */
	/* in listings: `data` is the BLAKE2b of the content, and then that of the extended
	 * attributes */
	TREE_DIGESTS
};

struct tree_entry {
	struct span key;
	uint32_t mode; /* with S_IFMT */
	uint32_t uid;
	uint32_t gid;
	uint8_t source; /* enum tree_source */
	/* entries with the same number, unless 0, are names of one file: the first of them
	 * describes it */
	uint64_t file;
	uint64_t rdev;
	uint64_t size; /* of a regular file, or of a link's target; else 0 */
	int64_t mtime_ns;
	struct span data;
};

void tree_entry_encode(struct writer *w, const struct tree_entry *e);
/* Borrows from the reader's bytes. An entry that is not valid fails the reader. */
void tree_entry_decode(struct reader *r, struct tree_entry *out);
/* A TREE_PAST entry that borrows the record's key. */
struct tree_entry tree_entry_of(const struct record *r);

/* Compares keys as memcmp(3) does. */
int tree_order(struct span a, struct span b);
/* Is `key` the same as `path`, or below it? The empty path is the root. */
bool tree_has(struct span path, struct span key);
/* Calls fn for the records of the tree at a revision (0: the present), as mvcc_range does. A tree
 * that is not there has none. `from`, unless empty, is where to go on: the key of the last record
 * and a NUL. */
int tree_each(struct mvcc *m, struct span path, struct span from, uint64_t revision,
	      int (*fn)(void *ctx, const struct record *r), void *ctx);

#endif
