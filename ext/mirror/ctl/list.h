/* list.h: shows the fleet of mirrors, for `tallyctl mirror list` and `tallyctl status`. */
#ifndef TALLY_EXT_MIRROR_CTL_LIST_H
#define TALLY_EXT_MIRROR_CTL_LIST_H

#include "ext/mirror/inventory/inventory.h"

/* Runs `tallyctl mirror list`, and returns its exit status. */
int ctl_mirror_list(struct ctl *ctl);
/* Prints an empty line and a line that sums up the mirrors, or nothing if there are none. */
void mirror_summary_print(const struct inventory *c);
/* Sets the field "mirrors" of a JSON object to the counts of current, behind and silent mirrors.
 * Does nothing if there are no mirrors. */
void mirror_summary_set(json_t *object, const struct inventory *c);
/* Prints the whole of `tallyctl status` for the mirror at call->endpoint, and returns the exit
 * status. `below` has the mirrors that it feeds. The caller must call client_call_done.
 * With --json, it prints nothing, and adds its fields to `object`. */
int mirror_status_print(struct ctl *ctl, struct client_call *call, const struct inventory *below,
			json_t *object);

#endif
