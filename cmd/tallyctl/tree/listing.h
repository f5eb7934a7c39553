/* listing.h: the attributes and content digests of all keys in a tree, for comparing trees. A
 * listing comes from the cluster or from a local directory.
 *
 * A function that returns an int returns an enum ctl_exit, and has printed any error. A listing
 * starts zeroed, and always needs listing_free. */
#ifndef TALLY_CMD_TALLYCTL_TREE_LISTING_H
#define TALLY_CMD_TALLYCTL_TREE_LISTING_H

#include "cmd/tallyctl/ctl.h"
#include "store/command/tree.h"

struct listing_item {
	/* The attributes of the file. `entry.data` holds the digests of its content and its
	 * xattrs. */
	struct tree_entry entry;
	/* `first` is the first listing item among all hard links to this file. `next` leads through
	 * the other links. */
	const struct listing_item *first;
	const struct listing_item *next;
	bool left; /* True if a commit leaves the key alone, because it is excluded or leased. */
};

struct listing {
	struct listing_item *items; /* The entries of the tree, sorted by key. */
	size_t count;
	/* The revision of the listing. It is 0 for a local directory, whose xattrs are not read. */
	uint64_t revision;
	/* True if the listed path exists in the cluster, even if the node has omitted all its
	 * entries as unchanged. */
	bool exists;
	/* True if the node can store owners (tree_entry.owner) and definitions. It is false on a
	 * mirror, and on a node that is too old for this program. */
	bool stores_owners;
	/* The borrowed directory of a local listing, or NULL for a listing from the cluster. */
	const struct local_tree *tree;
	struct writer bytes;
	/* The files with a lease and the implicit directories, as keys with a length prefix. */
	struct writer marked;
};

/* Fetches the listing of `path` at `revision`, where 0 means now. `other` is a revision to compare
 * with, or 0. The node may omit keys that are the same at both revisions. */
int listing_fetch(struct ctl *ctl, struct span path, uint64_t revision, uint64_t other,
		  struct listing *out);

static inline int listing_fetch_now(struct ctl *ctl, struct span path, struct listing *out)
{
	return listing_fetch(ctl, path, 0, 0, out);
}

/* Builds the sorted items from the encoded entries in l->bytes, which may be in any order. */
int listing_index(struct listing *l);
/* Adds the keys of a TREE response's pairs to l->marked. */
void listing_note_marked(struct listing *l, const struct response *response);
void listing_free(struct listing *l);
/* Returns the item with this key, or NULL. */
const struct listing_item *listing_find(const struct listing *l, struct span key);
/* Returns the item of the directory above `item`, which may be from another listing, or NULL. */
struct listing_item *listing_parent(struct listing *l, const struct listing_item *item);

/* Returns true if the entry of a listing from the cluster has any xattr, such as an ACL. */
bool listing_has_xattrs(const struct tree_entry *e);
bool listing_same_content(const struct listing_item *a, const struct listing_item *b);
bool listing_same_xattrs(const struct listing_item *a, const struct listing_item *b);
bool listing_same_links(const struct listing_item *a, const struct listing_item *b);

/* --- local directories (listing_local.c) --- */

/* A local directory that `tallyctl publish` copies to `path` in the cluster. */
struct local_tree {
	struct ctl
		*ctl; /* If this is set, the scan refuses a file that is too large for the node. */
	const char *name;
	int fd;
	struct span path;
	/* The fnmatch(3) patterns of the file names to skip. The array ends with NULL. */
	const char *const *excludes;
};
int listing_scan(const struct local_tree *tree, struct listing *out);
/* Adds the excluded keys of `shared` and their directories to the scanned listing `local`, so that
 * a commit keeps them, and sets their `left` in `shared`. Refuses if a local file is in the way. */
int listing_keep_excluded(struct listing *local, struct listing *shared);
/* Reads a local file or symlink again after the directory scan, and calls `fn` for each block of
 * MVCC_BLOCK_BYTES. Fails if `fn` fails, or if the content has changed since the scan. */
int listing_read(const struct local_tree *tree, const struct tree_entry *e,
		 int (*fn)(void *ctx, struct span block), void *ctx);

/* --- dry runs (listing_leases.c) --- */

enum leased_output { LEASED_SILENT, LEASED_REPORT };

/* Sets `left` for the keys that replacing `now` by `wanted` would leave alone because of a lease.
 * LEASED_REPORT also names the files among them on standard error. */
void listing_leave_leased(struct listing *now, struct listing *wanted, enum leased_output output);

/* --- output (diff.c) --- */

enum diff_detail {
	DIFF_NAMES, /* One line for each changed file. */
	DIFF_LINES  /* The changed lines of each file too. */
};

/* Prints the changes that turn `from` into `to`. If one side is local, it prints no line of a file
 * that other users may not read. Unless `list` is NULL, the changes go into that JSON array
 * instead, which needs DIFF_NAMES. */
int listing_print_changes(struct ctl *ctl, const struct listing *from, const struct listing *to,
			  enum diff_detail detail, json_t *list);
/* Does the same for `path` at two revisions or times, given as the user wrote them. */
int ctl_diff_between(struct ctl *ctl, const char *path, const char *from, const char *to,
		     enum diff_detail detail, json_t *list);

#endif
