/* adopt_check.h: finds what must not be adopted. */
#ifndef TALLY_EXT_ADOPT_ADOPT_CHECK_H
#define TALLY_EXT_ADOPT_ADOPT_CHECK_H

#include "ext/adopt/copy/options.h"

/* Refuses a new copy that overlaps another one or anything that tallyfs needs, or whose PATH is a
 * link or lacks its directory. Asks before a file that identifies the machine is shared. Returns an
 * enum ctl_exit, and has printed any error. */
int adopt_check_new(const struct ctl *ctl, const struct copy_options *o);
/* Prints a line for each unit of the copy whose reload does not do what one would expect. */
void adopt_describe_units(const struct copy_options *o);

#endif
