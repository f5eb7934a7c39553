/* dump_chunk.h: encodes and validates the chunks of a snapshot stream. This header is private to
 * store/mvcc. dump_chunk.c describes the format. */
#ifndef TALLY_STORE_MVCC_DUMP_CHUNK_H
#define TALLY_STORE_MVCC_DUMP_CHUNK_H

#include "store/mvcc/dump.h"
#include "store/mvcc/state.h"

#define CHUNK_ENTRY_HEAD 7u
#define CHUNK_VALUE_MAX (DUMP_CHUNK_BYTES_MAX - CHUNK_ENTRY_HEAD - DUMP_KEY_MAX)

void dump_chunk_add(struct writer *w, uint8_t database, struct span key, struct span value);
/* Calls `fn` for each entry of a snapshot chunk. Stops at the first nonzero result of `fn`, and
 * returns that result. Returns -EBADMSG if the chunk is malformed. */
int dump_chunk_each(struct span chunk,
		    int (*fn)(void *ctx, uint8_t database, struct span key, struct span value),
		    void *ctx);

/* Returns true if the entry (database, key) sorts after the stream position `at`. */
bool dump_entry_follows(const struct dump_position *at, uint8_t database, struct span key);
/* Returns true if a snapshot entry is well formed, passes its checksum, and is consistent with the
 * store's global counters `s`, such as its revision. */
bool dump_entry_is_valid(const struct state *s, uint8_t database, struct span key,
			 struct span value);

void dump_manifest_encode(const struct dump_manifest *m, struct writer *w);

#endif
