/* probe.h: tries TCP connections from this machine. It sends no data. */
#ifndef TALLY_EXT_DOCTOR_PROBE_H
#define TALLY_EXT_DOCTOR_PROBE_H

#include "store/config.h"

#define PROBES_MAX (2 * STORE_MEMBERS_MAX)

/* Connects to the addresses of up to PROBES_MAX members in parallel, and waits 2 seconds plus the
 * time for DNS. errors[i] becomes 0 or a negative errno, which is -ENOENT for an unknown host
 * name. */
void probe_connect(const struct store_member *members, unsigned count, int *errors);
/* Tries to bind HOST:PORT, and releases it immediately. Returns errors as probe_connect does. */
int probe_bind(const char *address);

#endif
