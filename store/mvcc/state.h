/* state.h: the store's global counters, which every LMDB commit writes. state.c describes the
 * format. */
#ifndef TALLY_STORE_MVCC_STATE_H
#define TALLY_STORE_MVCC_STATE_H

#include "base/codec.h"

struct state {
	/* The store's format version, from MVCC_FORMAT to MVCC_FORMAT_LATEST. */
	uint32_t format;
	/* The id of the cluster. It is 0 until the node has learned its cluster. */
	uint64_t cluster_id;
	/* The index of the last applied log entry. `term` is that entry's term. */
	uint64_t applied;
	uint64_t term;
	uint64_t revision;
	uint64_t compact_revision;
	uint64_t next_ino;
	int64_t last_time_ns;
	uint64_t hash; /* The running hash of all changes to the store (hash.h). */
};

void state_encode(const struct state *s, struct writer *w);
/* Decodes the store's global counters. Returns -EBADMSG if they are malformed. For an unknown
 * format version, the call succeeds and sets only `format`. */
int state_decode(struct span bytes, struct state *out);
/* Returns true if this program can decode the state of the store's format version. */
bool state_is_known(const struct state *s);

#endif
