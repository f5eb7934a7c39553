/* cuts.h: asks a node which paths have lost history (store/mvcc/cut.h).
 *
 * The answer only adds detail to a command's result, so a failure counts as "none", and prints
 * nothing. A mirror has no cuts. */
#ifndef TALLY_CMD_TALLYCTL_TREE_CUTS_H
#define TALLY_CMD_TALLYCTL_TREE_CUTS_H

#include "cmd/tallyctl/ctl.h"

/* Returns the list of cuts in a response to STATUS_CUTS or STATUS_DISK_USAGE, borrowed from it. */
struct span cuts_of_status(const struct response *status);
/* Returns the revision from which no cut hides anything at or below `path`, or 0 if it has none. */
uint64_t cuts_end_below(struct ctl *ctl, struct span path);
/* Returns true if a node confirms that no such cut ends after `revision`. Use this before a change,
 * because cuts_end_below also returns 0 if no node answers. */
bool cuts_all_end_by(struct ctl *ctl, struct span path, uint64_t revision);
/* Appends the encoded cuts at or below `path`. Unlike the others, it prints a failure, and returns
 * an enum ctl_exit. */
int cuts_read(struct ctl *ctl, struct span path, struct writer *out);
/* Says on standard error where the history of `path`, or of names below it, begins after a cut. */
void cuts_note(struct ctl *ctl, struct span path);

#endif
