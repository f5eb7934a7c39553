/* tree.h: a directory tree as a list of entries, sorted bytewise by key. Drafts (draft.h) and
 * tree listings for clients use this form. tree.c describes the encoding. */
#ifndef TALLY_STORE_COMMAND_TREE_H
#define TALLY_STORE_COMMAND_TREE_H

#include "store/mvcc/mvcc.h"

#define TREE_DIGEST_BYTES 32u
#define TREE_ENTRY_BYTES_MIN 53u

/* Says where a file's content or a symlink's target is stored. */
enum tree_source {
	TREE_INLINE, /* The content is in `data`. Entries without content use this value too. */
	TREE_BLOCKS, /* The content is in blocks that were uploaded to the draft. */
	/* The content is not included. It is taken from the same path at an earlier revision, such
	 * as the one that a rollback restores. */
	TREE_PAST,
	/* Used in listings: `data` holds the BLAKE2b digests of the content and of the xattrs. */
	TREE_DIGESTS
};

struct tree_entry {
	struct span key;
	uint32_t mode; /* The file type and the permission bits. */
	uint32_t uid;
	uint32_t gid;
	uint8_t source; /* enum tree_source */
	/* Entries with the same nonzero number are hard links to one file. The first of them
	 * describes the file. */
	uint64_t file;
	uint64_t rdev;
	/* The size of a regular file or of a symlink's target. It is 0 for other types. */
	uint64_t size;
	int64_t mtime_ns;
	struct span data;
	/* The value of TREE_OWNER, from format 10 on. If empty, a publish keeps the old one. */
	struct span owner;
};

/* The extended attribute with "USER:GROUP", which copies give their local files. A mount neither
 * shows nor sets it. */
#define TREE_OWNER "trusted.tallyfs.owner"
#define TREE_OWNER_BYTES 128u
/* Its value for a file without an owner, whose name has had one. A line for that name in
 * COPY_OWNERS would be outdated, and this keeps it from counting. */
#define TREE_OWNER_NONE "-"
/* The file in a copy's shared directory in which 0.8.0 records the owners (tallyctl's
 * copy/owners.h). The tilde keeps machines of version 0.6.0 from installing or publishing it. */
#define COPY_OWNERS ".tallyfs-owners~"

/* Returns the value of TREE_OWNER, which is borrowed, or an empty span. */
struct span tree_owner(struct span xattrs);
static inline bool tree_owner_is_name(struct span owner)
{
	return owner.size > 0 && !span_is(owner, TREE_OWNER_NONE);
}
/* Sets TREE_OWNER in `xattrs`, or removes it if `owner` is empty. Returns 0 or -ENOSPC. */
int tree_set_owner(struct writer *xattrs, struct span owner);
/* Returns true if the key is COPY_OWNERS in some directory. */
bool tree_is_owners_record(struct span key);
/* Returns `xattrs` without TREE_OWNER. The result may live in the empty `buffer`. */
struct span tree_other_xattrs(struct span xattrs, struct writer *buffer);

void tree_entry_encode(struct writer *w, const struct tree_entry *e);
/* Decodes a tree entry, which borrows from the reader's buffer. Invalid input marks the reader
 * as failed. */
void tree_entry_decode(struct reader *r, struct tree_entry *out);
/* Returns a TREE_PAST entry that describes a record, and borrows the record's key. */
struct tree_entry tree_entry_of(const struct record *r);

/* Returns true if `key` equals `path` or is below it. The empty path is the root. */
bool tree_has(struct span path, struct span key);
/* Calls fn for each record in the tree `path` at a revision (0 for the current one), like
 * mvcc_range. A missing tree has no records. To resume, pass the last key plus a NUL as `from`.
 * The tree of the root lacks the definitions of copies (definitions_hide). */
int tree_each(struct mvcc *m, struct span path, struct span from, uint64_t revision,
	      int (*fn)(void *ctx, const struct record *r), void *ctx);
/* Works like tree_each, but leaves out keys below `path` as mvcc_range_changed does. */
int tree_each_changed(struct mvcc *m, struct span path, struct span from, uint64_t revision,
		      uint64_t other, int (*fn)(void *ctx, const struct record *r), void *ctx);

/* Returns 1 if the newest version of e->key with the same content as the file `e` had a lease, so
 * that `e` is only a copy of a leased key. Otherwise returns 0 or an error of mvcc.h. Large files
 * are compared by their size alone. *versions_read starts at 0, and bounds a request's work. */
int tree_is_leased_copy(struct mvcc *m, const struct tree_entry *e, uint64_t *versions_read);

#endif
