/* roster.h: the records in which the cluster remembers its mirrors
 * (ext/mirror/tables/registry.h).
 *
 * There is one record for each label and name. A record with an expiry marks a forgotten mirror,
 * and hides its stale row until the in-memory tables have dropped that row. */
#ifndef TALLY_EXT_MIRROR_FLEET_ROSTER_H
#define TALLY_EXT_MIRROR_FLEET_ROSTER_H

#include "ext/mirror/tables/registry.h"
#include "ext/mirror/fleet/fleet.h"

/* Makes the record of a mirror, which points into `bytes`. Pass an empty writer. */
struct registry_record roster_record(const struct fleet_row *row, struct writer *bytes);
/* Decodes a record as a row that is older than any in a table. Returns false if it is malformed. */
bool roster_row(const struct registry_record *record, struct fleet_row *out);
bool roster_runs_0_9_0(const struct registry_record *record);
/* Returns true if a row comes from a record, which means that no member has heard from the mirror
 * recently. */
static inline bool roster_is_missing(const struct fleet_row *row)
{
	return row->age_ns > FLEET_FORGET_NS;
}

#endif
