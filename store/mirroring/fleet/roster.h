/* roster.h: the records in which the cluster remembers its mirrors
 * (store/machine/state/registry.h).
 *
 * There is one record for each label and name. A record with an expiry says that the mirror was
 * forgotten. It hides the mirror's silent row until the tables have dropped that. */
#ifndef TALLY_STORE_MIRRORING_FLEET_ROSTER_H
#define TALLY_STORE_MIRRORING_FLEET_ROSTER_H

#include "store/machine/state/registry.h"
#include "store/mirroring/fleet/fleet.h"

/* Makes the record of a mirror, which borrows from the empty `bytes`. */
struct registry_record roster_record(const struct fleet_row *row, struct writer *bytes);
/* Decodes a record as a row that is older than any in a table. Returns false if it is malformed. */
bool roster_row(const struct registry_record *record, struct fleet_row *out);
/* Returns true if a row comes from a record, so that no member has heard the mirror lately. */
static inline bool roster_is_missing(const struct fleet_row *row)
{
	return row->age_ns > FLEET_FORGET_NS;
}

#endif
