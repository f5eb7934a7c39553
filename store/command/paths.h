/* paths.h: the parts of the tree that a mirror may read, as `--only PATH` gives them.
 *
 * A path is a key of the store. It stands for that key and for all keys below it. The functions are
 * pure, so any thread may call them. */
#ifndef TALLY_STORE_COMMAND_PATHS_H
#define TALLY_STORE_COMMAND_PATHS_H

#include "store/mvcc/mvcc.h"

#define MIRROR_PATHS_BYTES 1024u

/* A set of paths. They are sorted, each ends in a NUL, and none is below another, so equal sets
 * have equal bytes. The empty set, which a zeroed struct holds, stands for the whole tree. */
struct mirror_paths {
	size_t size;
	char bytes[MIRROR_PATHS_BYTES];
};

/* Adds a path to a sorted set, and drops the paths below it. Returns -EINVAL if `path` is not a
 * valid key, and -E2BIG if the set is full. */
int paths_add(struct mirror_paths *p, struct span path);
/* Returns the path at byte offset *at, and advances *at. Start with 0. Returns NULL at the end. */
const char *paths_next(const struct mirror_paths *p, size_t *at);
bool paths_equal(const struct mirror_paths *a, const struct mirror_paths *b);
/* Returns true if every key inside `inner` is also inside `outer`. */
bool paths_cover(const struct mirror_paths *outer, const struct mirror_paths *inner);

enum path_place {
	PATH_OUTSIDE, /* A mirror learns nothing about the key. */
	PATH_ABOVE,   /* The key is the root, or another ancestor of one of the paths. */
	PATH_INSIDE   /* The key is one of the paths, or is below one. */
};
enum path_place paths_place(const struct mirror_paths *p, struct span key);

/* The keys from `start` up to, but not including, `end`. An empty `end` means no upper bound. */
struct key_range {
	size_t start_size;
	size_t end_size;
	char start[MVCC_KEY_MAX + 1];
	char end[MIRROR_PATHS_BYTES + 1];
};
/* Finds the first range of keys at or after `from` that holds no outside key. Returns false if only
 * outside keys follow. `from` has at most MVCC_KEY_MAX + 1 bytes, and must not point into *out. */
bool paths_range(const struct mirror_paths *p, struct span from, struct key_range *out);

/* Appends the paths as text: escaped, with spaces between them, or "/" for all files. The
 * definitions of copies are omitted, because the user did not ask for them. */
void paths_print(const struct mirror_paths *p, struct writer *out);

void paths_encode(struct writer *w, const struct mirror_paths *p);
/* Decodes a set by rebuilding it. Fails the reader unless that gives the same bytes. */
void paths_decode(struct reader *r, struct mirror_paths *out);

#endif
