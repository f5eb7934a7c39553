/* listing.h: a tree as tallyctl compares it: the attributes and digests of its keys, from the cluster or from a local directory.
 *
 * Functions that return an int return an enum ctl_exit, and have said what is wrong. A listing begins zeroed, and needs listing_free in any case. */
#ifndef TALLY_CMD_LISTING_H
#define TALLY_CMD_LISTING_H

#include "cmd/ctl.h"
#include "store/tree.h"

struct listed {
	struct tree_entry entry;    /* with TREE_DIGESTS */
	const struct listed *first; /* of the names of its file */
	const struct listed *next;
};

struct listing {
	struct listed *items; /* in the order of their keys */
	size_t count;
	uint64_t revision; /* 0: it is local, and has no extended attributes */
	bool exists;       /* the cluster has the tree, even if all items were left out */
	struct writer bytes;
};

/* The tree at a revision (0: the present). Unless `other` is 0, keys that are the same at that revision may be left out. */
int listing_fetch(struct ctl *ctl, struct span path, uint64_t revision, uint64_t other,
		  struct listing *out);
/* Makes the items from the entries in l->bytes, which may have any order. */
int listing_index(struct listing *l);
void listing_free(struct listing *l);
/* NULL if there is no such key. */
const struct listed *listing_find(const struct listing *l, struct span key);

bool listed_same_content(const struct listed *a, const struct listed *b);
bool listed_same_xattrs(const struct listed *a, const struct listed *b);
bool listed_same_names(const struct listed *a, const struct listed *b);

/* --- listing_local.c --- */

/* A local directory that is to become `path`. */
struct local_tree {
	const char *name;
	int fd;
	struct span path;
	const char *const *excludes; /* patterns of fnmatch(3) for names; NULL-terminated */
};
int listing_scan(const struct local_tree *tree, struct listing *out);
/* Reads a scanned file or link again, and calls fn for each MVCC_BLOCK_BYTES until it fails. Fails if the content has changed since. */
int listing_read(const struct local_tree *tree, const struct tree_entry *e,
		 int (*fn)(void *ctx, struct span block), void *ctx);

/* --- ctl_diff.c --- */

/* Prints what turns `from` into `to`. With `content`, both are from the cluster, and the changed lines are printed too. */
int listing_print_changes(struct ctl *ctl, const struct listing *from, const struct listing *to,
			  bool content);

#endif
