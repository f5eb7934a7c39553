/* fresh_reports.h: asks the members for status reports that are newer than the question.
 *
 * A member's periodic report can be most of a second old, and a dead member counts as up for three.
 * All requests go to `endpoint`, which relays them. The functions print nothing. */
#ifndef TALLY_EXT_MIRROR_INVENTORY_FRESH_REPORTS_H
#define TALLY_EXT_MIRROR_INVENTORY_FRESH_REPORTS_H

#include "cmd/tallyctl/ctl.h"
#include "store/health/report.h"

#define FRESH_UNANSWERED (-1)

/* Asks each member of `v` that is up, and waits about a second at most. The node's next overview
 * has the reports. Both arrays have an element for each member. A member that is marked in `holds`
 * answers once its copies have changed, or after a fraction of a second. An answer is the
 * fleet_cursor_of the reported copies, or FRESH_UNANSWERED. */
void fresh_reports_ask(struct ctl *ctl, int endpoint, const struct overview *v, const bool holds[],
		       int64_t answers[]);
/* Updates `v` once each member counts as down, or has answered and has no copy that is only
 * starting. It waits about four seconds at most. If the node stops answering, `v` is unchanged. */
void fresh_reports_await(struct ctl *ctl, int endpoint, struct overview *v);

#endif
