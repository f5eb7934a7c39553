/* mirror_tree.h: describes a tree as text, so that a mirror's tree can be compared with a member's.
 *
 * These functions share no code with the feed. `paths` is a list that ends with NULL. */
#ifndef TALLY_TESTS_LIB_MIRROR_TREE_H
#define TALLY_TESTS_LIB_MIRROR_TREE_H

#include <stdbool.h>

/* Returns true if `name` is one of the paths, or lies below one. */
bool mirror_tree_inside(const char *const *paths, const char *name);
enum tree_entries {
	ALL_ENTRIES,
	ONLY_MIRRORED_ENTRIES, /* Leaves out what a mirror of the paths must not have. */
};

/* Returns one line for each entry below `top`, which the caller frees. Inside the paths, a line has
 * the attributes, the xattrs and a checksum of the content. Elsewhere it has owner, mode and ACL.
 * A failed call gives a line with "failed". */
char *mirror_tree_describe(const char *top, const char *const *paths, enum tree_entries entries);

#endif
