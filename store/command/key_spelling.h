/* key_spelling.h: the spelling of etcd's keys as paths. ext/etcd/README.md has the rules. All
 * functions are pure.
 *
 * A key is any nonempty string of bytes. Its slashes divide it into segments, which may be empty.
 * etcd orders keys as span_compare does.
 * Paths here are relative to the directory that holds the keys. */
#ifndef TALLY_STORE_COMMAND_KEY_SPELLING_H
#define TALLY_STORE_COMMAND_KEY_SPELLING_H

#include "store/mvcc/mvcc.h"

/* A range of keys, as in etcd. An empty `end` means only `key`. A single NUL means no end. */
struct kv_range {
	struct span key;
	struct span end;
};
bool kv_range_is_open(const struct kv_range *r);
bool kv_range_has(const struct kv_range *r, struct span key);

/* Returns true if a file with the name `segment` stands for that segment. */
bool kv_segment_is_plain(struct span segment);
/* Returns true if the mount takes the name for a revision or a control file, as in NAME@3. A new
 * key is then stored under an escaped name. */
bool kv_segment_is_reserved(struct span segment);
/* Appends the escaped file name for one slash-separated segment of a key. A long segment becomes
 * several path components. `type` is S_IFDIR if more segments follow, and otherwise S_IFREG. */
void kv_segment_escape(struct span segment, uint32_t type, struct writer *path);

enum kv_spelling {
	KV_SPELLING_INVALID, /* The name begins with %, but kv_segment_escape never writes it. */
	KV_SPELLING_PLAIN,
	KV_SPELLING_DIRECTORY,
	KV_SPELLING_FILE
};
/* Decodes the first segment of a nonempty path, and appends it to `key`, which has room for
 * path.size more bytes. *used gets the length of the spelling, without a slash after it. */
enum kv_spelling kv_segment_decode(struct span path, size_t *used, char *key, size_t *key_size);
/* Writes the key of the regular file `path` to `key`, which has MVCC_KEY_MAX bytes. Returns the
 * key's length, or 0 if the path spells no key. */
size_t kv_key_of(struct span path, char *key);

/* Returns true if the name is a directory's that holds the continuation of a long segment. */
bool kv_name_continues(struct span name);
/* Appends `path` to `out`, with its last key segment changed from the plain to the escaped name, or
 * the reverse. `type` is the path's file type. Returns false if the segment has only one form. */
bool kv_other_spelling(struct span path, uint32_t type, struct writer *out);

#endif
