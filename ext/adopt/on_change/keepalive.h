/* keepalive.h: a lease that a background thread renews until the process releases it. */
#ifndef TALLY_EXT_ADOPT_ON_CHANGE_KEEPALIVE_H
#define TALLY_EXT_ADOPT_ON_CHANGE_KEEPALIVE_H

#include "cmd/tallyctl/ctl.h"

struct keepalive;

/* Grants the lease `id`, and starts to renew it. Returns CTL_DONE, or prints the error and returns
 * an exit status. */
int keepalive_start(struct ctl *ctl, uint64_t id, uint64_t ttl_s, struct keepalive **out);
uint64_t keepalive_lease(const struct keepalive *k);
/* Returns true if the lease has ended, or may have expired because no renewal succeeded in time.
 * The caller must then treat every lock under this lease as lost. */
bool keepalive_lost(struct keepalive *k);
/* Stops the renewals, and tries to revoke the lease, which deletes its keys. Frees `k`. */
void keepalive_stop(struct keepalive *k);

#endif
