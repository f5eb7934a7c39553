/* links.h: finds the symlinks below /etc that lead into a mount. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_LINKS_H
#define TALLY_CMD_TALLYCTL_SETUP_LINKS_H

#include "store/datadir.h"

#define LINKS_TOP "/etc"
#define LINKS_RECORD_BYTES (DATADIR_PATH_BYTES + 32)

/* Calls `fn` for each link whose target is at or below `mountpoint`. The search touches no mount
 * below /etc, because a mount may hang. */
void links_each(const char *mountpoint, void (*fn)(void *ctx, const char *link, const char *target),
		void *ctx);
/* Calls `fn` for each link that the adopt of version 0.5.0 has recorded in `data`. The link may be
 * gone. */
void links_each_recorded(const char *data,
			 void (*fn)(void *ctx, const char *link, const char *target), void *ctx);
/* Returns `out` with the path that such a record of `link` would have. */
const char *links_record(const char *data, const char *link, char out[LINKS_RECORD_BYTES]);

#endif
