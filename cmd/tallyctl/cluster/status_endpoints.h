/* status_endpoints.h: the forms of `tallyctl status` that ask each endpoint about itself. */
#ifndef TALLY_CMD_TALLYCTL_CLUSTER_STATUS_ENDPOINTS_H
#define TALLY_CMD_TALLYCTL_CLUSTER_STATUS_ENDPOINTS_H

#include "cmd/tallyctl/ctl.h"

/* Sends REQUEST_HEALTH, REQUEST_HASH or REQUEST_STATUS to all endpoints in parallel, and prints
 * their answers in order. Returns an exit status, which is CTL_DONE only if all have succeeded. A
 * failed health check is always CTL_REFUSED, because container runtimes expect 0 or 1. */
int status_endpoints(struct ctl *ctl, uint8_t type);

#endif
