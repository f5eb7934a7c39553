/* history_io.h: tells how far back the history reaches, and whether lack of room limits it.
 *
 * Any thread may call these functions. They read from LMDB. */
#ifndef TALLY_STORE_NODE_SERVER_HISTORY_IO_H
#define TALLY_STORE_NODE_SERVER_HISTORY_IO_H

#include "store/store.h"

/* Returns the age of the oldest readable revision, or 0 if the store has no revision. */
int64_t history_age_ns(struct mvcc *m);
/* Writes a health text that starts with STORE_HISTORY_SHORT and returns true, if lack of room keeps
 * a member's history shorter than retain=. */
bool history_describe_shortage(struct store *s, char out[STORE_HEALTH_BYTES]);
/* Appends the lines of PROTOCOL_WANTS_SPACE (store/wire/rpc/protocol.h). */
void history_space_text(struct store *s, struct writer *out);

#endif
