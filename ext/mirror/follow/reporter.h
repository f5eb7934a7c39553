/* reporter.h: reports a mirror's copies and downstream mirrors to its upstream. */
#ifndef TALLY_EXT_MIRROR_FOLLOW_REPORTER_H
#define TALLY_EXT_MIRROR_FOLLOW_REPORTER_H

#include "ext/mirror/fleet/fleet.h"
#include "ext/mirror/follow/mirror.h"

struct fleet_reporter;

/* Starts the thread that reports. Both arguments are borrowed until reporter_stop. Returns NULL if
 * the system has no thread or descriptor left. */
struct fleet_reporter *reporter_start(struct mirror *m, struct fleet *fleet);
/* Makes the thread report now. The caller limits the rate. */
void reporter_wake(struct fleet_reporter *r);
/* Stops the thread, and frees the reporter, which may be NULL. */
void reporter_stop(struct fleet_reporter *r);

#endif
