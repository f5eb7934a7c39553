/* service.h: names the systemd unit that keeps a copy in sync. */
#ifndef TALLY_EXT_ADOPT_COPY_SERVICE_H
#define TALLY_EXT_ADOPT_COPY_SERVICE_H

#include <limits.h>
#include <stdbool.h>

#define COPY_UNIT_BYTES (4 * PATH_MAX + 32)

/* Returns `out` with the unit of the copy whose first PATH is `local`. */
const char *copy_service_unit(const char *local, char out[COPY_UNIT_BYTES]);
/* Returns true if systemd runs, and its units would see the same copies as this process. */
bool copy_service_is_possible(void);

#endif
