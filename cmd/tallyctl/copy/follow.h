/* follow.h: the passes of `on-change --copy-to`. A function that returns an int returns an enum
 * ctl_exit. */
#ifndef TALLY_CMD_TALLYCTL_COPY_FOLLOW_H
#define TALLY_CMD_TALLYCTL_COPY_FOLLOW_H

#include "cmd/tallyctl/copy/pass.h"

/* Checks the options of `on-change`, and takes back an unfinished install. It needs no node. */
int copy_follow_prepare(const struct ctl_options *o);
/* Makes one pass with the options of the command line, and records them. `c` comes from copy_open,
 * and is NULL if that has failed. */
int copy_follow_pass(struct ctl *ctl, struct span key, struct copy *c, struct copy_pass *p);
/* Returns true once a pass has found that the copy was ended while this process ran. */
bool copy_follow_has_ended(void);

#endif
