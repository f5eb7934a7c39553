/* history_io.h: reports the age of the history, and whether lack of space limits it.
 *
 * Any thread may call these functions. They read from LMDB. */
#ifndef TALLY_STORE_NODE_SERVER_HISTORY_IO_H
#define TALLY_STORE_NODE_SERVER_HISTORY_IO_H

#include "store/store.h"

/* Returns the age of the oldest readable revision, or 0 if the store has no revision. */
int64_t history_age_ns(struct mvcc *m);
/* If lack of space keeps a member's history shorter than retain=, writes a health message that
 * starts with STORE_HISTORY_SHORT, and returns true. */
bool history_describe_shortage(struct store *s, char out[STORE_HEALTH_BYTES]);
/* Appends the lines of STATUS_DISK_USAGE (store/wire/rpc/protocol.h). */
void history_space_text(struct store *s, struct writer *out);

#endif
