/* shorthand.h: operations that tests need and the programs do not, built on the product's code. */
#ifndef TALLY_TESTS_LIB_SHORTHAND_H
#define TALLY_TESTS_LIB_SHORTHAND_H

#include "base/secret.h"
#include "raft/wal/wal.h"
#include "store/mvcc/mvcc.h"

/* Makes a temporary file of mode 600 that lasts until the returned descriptor is closed. */
int key_file_new(struct span content, char path[32]);
/* Loads a secret from a temporary file with this content. Returns 0 or a negative errno. */
int secret_new(struct span content, struct secret **out);

/* Appends a hard state, which may be NULL, and entries, without the WAL writer thread. They are
 * durable when the call returns 0. After an error, all later saves fail. */
int wal_save(struct wal *w, const struct raft_hard_state *hard, const struct raft_entry *entries,
	     uint32_t count);

/* Counts the keys in [start, end) that exist at a revision. Fails like mvcc_range. */
int mvcc_count(struct mvcc *m, struct span start, struct span end, uint64_t rev_main,
	       uint64_t *out);

#endif
