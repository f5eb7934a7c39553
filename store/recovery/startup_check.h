/* startup_check.h: checks at startup that the log and the store belong together. Private to
 * store/. */
#ifndef TALLY_STORE_RECOVERY_STARTUP_CHECK_H
#define TALLY_STORE_RECOVERY_STARTUP_CHECK_H

#include "base/error.h"
#include "raft/wal/wal.h"
#include "store/mvcc/mvcc.h"

/* Checks whether a node that has run before still has its log and its store. Returns 0 if the log
 * exists, and -ENODATA if there is no log and the store is empty. Returns -EBADMSG with one line in
 * `why` if only the log is missing. */
int startup_check_data(const struct mvcc *m, const char *data, struct error *why);
/* Checks that the log reaches the store's last applied entry, with the same term. If it does
 * not, and the store is a freshly installed or restored snapshot, the log is reset to begin
 * after the snapshot. Any other mismatch returns an error with one line in `why`. */
int startup_check_log(struct wal *w, struct mvcc *m, const char *data, struct error *why);

#endif
