/* names.h: converts between the local paths of a copy and the keys of its shared files.
 *
 * A copy with one PATH shares it as NAME. With several, NAME is a directory, in which each PATH is
 * at its default name. So /etc/ssl/key of the copy "site" has the key site/ssl/key.
 *
 * The functions are pure. The options must be valid, and local paths absolute. */
#ifndef TALLY_EXT_ADOPT_COPY_NAMES_H
#define TALLY_EXT_ADOPT_COPY_NAMES_H

#include "ext/adopt/copy/options.h"
#include "cmd/tallyctl/tree/listing.h"

/* KEY##NODE is the variant of KEY for one node. */
#define COPY_VARIANT "##"
/* A key that is made from a path can be too long to be valid, but fits into this size. */
#define COPY_KEY_BYTES (2 * PATH_MAX + 128)

/* Returns `path` without its leading "/etc/" or "/". */
const char *copy_default_name(const char *path);
/* Returns true if one of two paths, or of two keys, is at or below the other. */
bool copy_paths_overlap(const char *a, const char *b);
/* Returns the PATH of the copy that `path` is at or below, or NULL. */
const char *copy_top(const struct copy_options *o, const char *path);
/* Returns true if `path` is one of the copy's PATHs. */
bool copy_is_top(const struct copy_options *o, const char *path);

/* Returns `out` with the key of a path in the copy, or with its variant if `node` is not NULL. */
const char *copy_key(const struct copy_options *o, const char *path, const char *node,
		     char out[COPY_KEY_BYTES]);
/* Finds the local path for a key. Returns false if the key belongs to no PATH. Unless `node` is
 * NULL, it gets the name after "##", which is stored in `out` too, or NULL for a common key. */
bool copy_path_of_key(const struct copy_options *o, struct span key, char out[COPY_KEY_BYTES],
		      const char **node);
/* Returns `out` with the path of a key for messages, in the mount if that is known. */
const char *copy_shown_key(const struct copy_options *o, struct span key, char out[COPY_KEY_BYTES]);

/* Returns true if a file name matches a pattern of the copy, or is one that no copy shares. */
bool copy_excludes_name(const struct copy_options *o, const char *name);
/* Returns true if copy_excludes_name holds for any component of `path` below its PATH. */
bool copy_excludes(const struct copy_options *o, const char *path);

#endif
