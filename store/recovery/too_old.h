/* too_old.h: recognizes data that another program must open first.
 * store/health/README.md has the rules, under "Versions". Private to store/. */
#ifndef TALLY_STORE_RECOVERY_TOO_OLD_H
#define TALLY_STORE_RECOVERY_TOO_OLD_H

#include "base/error.h"
#include "raft/raft.h"

/* Returns -EPROTONOSUPPORT, with the remedy in `why`, if DATA has an unapplied command of a removed
 * kind (command_decode), or was written by a later tallyfs or with another version of LMDB. Changes
 * no file, so call it before anything else opens DATA. The other errors are those of datadir_lock.
 * Missing or damaged data is not an error here. */
int too_old_check(const char *data, struct error *why);
/* Returns true if the log entry holds a command from before format 6, which a member may be unable
 * to apply. */
bool too_old_to_send(const struct raft_entry *entry);

#endif
