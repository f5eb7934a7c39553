/* retain_longest.h: chooses the retention of a cluster whose members differ in retain=.
 *
 * The leader deletes history for all members. If it followed its own option, one election could
 * delete what the others were told to keep. */
#ifndef TALLY_STORE_RETENTION_RETAIN_LONGEST_H
#define TALLY_STORE_RETENTION_RETAIN_LONGEST_H

#include "store/health/report.h"

/* Returns the retention that keeps all that `own` and each other member's last report ask for.
 * `agreed_ns` is the cluster's time. Only the loop thread may call it.
 *
 * Reports are not stored. So if a member has sent none in the `uptime_ns` since this node started,
 * the result has no limit at first. Later that member is ignored, so that retain= works while it
 * is off. Deletion for lack of space does not depend on the result. */
struct retain_option retain_longest(struct retain_option own, struct report_monitor *reports,
				    struct mvcc *m, int64_t agreed_ns, int64_t uptime_ns);

#endif
