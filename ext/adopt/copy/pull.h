/* pull.h: makes passes of a copy, once or as its service. The functions take the ID of a copy that
 * is not locked. They return an enum ctl_exit, and have printed any error. */
#ifndef TALLY_EXT_ADOPT_COPY_PULL_H
#define TALLY_EXT_ADOPT_COPY_PULL_H

#include "ext/adopt/copy/pass.h"

/* Makes one pass. With --rolling, it first waits for this machine's turn if anything is new. The
 * caller zeroes `pass`, and may set pass->force, and with it PASS_REVERT. */
int copy_pull(struct ctl *ctl, const char *id, struct copy_pass *pass);
/* Keeps the copy in sync, until a signal arrives or the copy is unadopted. */
int copy_follow(struct ctl *ctl, const char *id);
/* Prints the line of --json for a pass. */
void copy_print_pass(const struct copy_pass *p);

#endif
