/* space.h: finds and reads the keys of a key space, which is the files below one directory.
 *
 * Only regular files are keys. Symbolic links are never followed. Errors are those of mvcc.h. */
#ifndef TALLY_EXT_ETCD_KEYS_SPACE_H
#define TALLY_EXT_ETCD_KEYS_SPACE_H

#include "store/command/key_spelling.h"
#include "store/mvcc/view.h"

struct kv_space {
	struct mvcc_view view;
	struct span root; /* The borrowed path of the directory. It is empty for the whole store. */
};
/* Returns the nonzero number (the scope) that marks the leases of clients with this etcd_root=.
 * Clients see only the leases of their own scope. */
uint64_t kv_lease_scope(struct span root);
/* Writes the key of the regular file `path` to `key`, which has MVCC_KEY_MAX bytes. Returns the
 * key's length, or 0 if the path is outside of `root` or spells no key. */
size_t kv_key_below(struct span root, struct span path, char *key);
/* Returns true if the last name of a path is like that of an editor's swap file or lock file. */
bool kv_is_swap_path(struct span path);
/* Returns 1 if the regular file `path`, whose record is at `stored`, is an editor's swap file or
 * the definition of a copy, and therefore no key. Otherwise returns 0, or a negative errno. */
int kv_is_hidden(const struct kv_space *s, struct span path, struct rev stored);

/* A key with its value, as etcd's clients see it. `key` and `value` point into `memory`. */
struct kv_pair {
	struct span key;
	struct span value;
	uint64_t create_revision;
	uint64_t mod_revision;
	uint64_t version;
	uint64_t lease;
	void *memory;
};
#define KV_VALUE_BYTES_MAX (128u << 20)
enum kv_load { KV_WITHOUT_VALUE, KV_WITH_VALUE };
/* Reads the pair whose record is stored at `stored`. Returns -EMSGSIZE for a value above
 * KV_VALUE_BYTES_MAX. */
int kv_pair_load(const struct kv_space *s, struct span key, struct rev stored, enum kv_load load,
		 struct kv_pair *out);
/* Frees a pair, which may be zeroed. */
void kv_pair_done(struct kv_pair *pair);

/* An iterator over the keys of a range at one revision. The order is that of the paths, which
 * differs from etcd's order wherever a key is stored under an escaped name. */
struct kv_scan {
	const struct kv_space *space;
	struct kv_range range;
	struct mvcc_walk walk;
	struct writer path;
	bool over;
	/* The fields below describe the current key, until the next kv_scan_next. */
	struct mvcc_entry entry;
	struct span key;
	bool in_range; /* True if the path spells a key of the range, even if it is no file now. */
	char key_bytes[MVCC_KEY_MAX + 1];
};
enum kv_scan_result {
	KV_SCAN_OVER,
	KV_SCAN_KEY,
	KV_SCAN_SKIPPED /* One entry of the index was visited, which is no key of the range. */
};
/* The scan borrows the space and the bytes of the range. */
void kv_scan_begin(struct kv_scan *scan, const struct kv_space *s, const struct kv_range *range,
		   uint64_t revision);
/* Advances the scan by a bounded amount of work, which may not reach a key. Returns an enum
 * kv_scan_result, or a negative errno. */
int kv_scan_next(struct kv_scan *scan);
void kv_scan_done(struct kv_scan *scan);

/* Writes the path of a key at a revision to the empty `path`. out->type is 0 if the key does not
 * exist. Each segment takes at most two lookups in the index. */
int kv_find(const struct kv_space *s, struct span key, uint64_t revision, struct writer *path,
	    struct mvcc_entry *out);

#endif
