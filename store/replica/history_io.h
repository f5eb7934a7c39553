/* history_io.h: reports the age of the history, and whether lack of space limits it.
 *
 * Any thread may call these functions. They read from LMDB. */
#ifndef TALLY_STORE_REPLICA_HISTORY_IO_H
#define TALLY_STORE_REPLICA_HISTORY_IO_H

#include "store/store.h"

/* Returns the age of the oldest readable revision, or 0 if the store has no revision. */
int64_t history_age_ns(struct mvcc *m);
/* Writes a health text, and returns its code. That is a warning if lack of space keeps a member's
 * history shorter than retain=, and otherwise HEALTH_OK. */
enum health_code history_health(struct store *s, char out[STORE_HEALTH_BYTES]);
/* Notices an erasure that does not finish. The loop thread calls it regularly. */
void history_watch_erasure(struct store *s, int64_t now_ns);
/* Replaces the health "ok" by a warning if history_watch_erasure has found such an erasure. */
void history_describe_erasure(struct store *s, struct store_status *out);
/* Appends the lines of STATUS_DISK_USAGE (store/protocol/protocol.h). */
void history_space_text(struct store *s, struct writer *out);
/* Appends the lines of STATUS_ROLLBACKS. */
void history_rollbacks_text(struct store *s, struct writer *out);

#endif
