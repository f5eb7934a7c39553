/* ids.h: gives tallyctl the map of IDs (store/owners/id_map.h). Listings and changes have this
 * machine's IDs from the moment that they are fetched, until they are uploaded. */
#ifndef TALLY_CMD_TALLYCTL_TREE_IDS_H
#define TALLY_CMD_TALLYCTL_TREE_IDS_H

#include "cmd/tallyctl/tree/listing.h"
#include "store/owners/id_map.h"

/* Installs the map for the node's table, unless that was just done. Returns an exit status. */
int ids_fetch(struct ctl *ctl);
/* Gives an entry from the node this machine's IDs. Root's entries need no request. */
int ids_localize(struct ctl *ctl, struct tree_entry *e);
/* Makes sure that the owners and groups in `l` have cluster IDs, before it is uploaded. */
int ids_bind(struct ctl *ctl, const struct listing *l);
/* Refuses the upload of `l` if its IDs may have been fetched as numbers, and mean other accounts
 * now. Call it once its draft exists, which keeps the cluster from switching to names. */
int ids_confirm(struct ctl *ctl, const struct listing *l);

#endif
