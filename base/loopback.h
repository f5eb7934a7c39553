/* loopback.h: recognizes network addresses that are reachable only from this machine. */
#ifndef TALLY_BASE_LOOPBACK_H
#define TALLY_BASE_LOOPBACK_H

#include <stdbool.h>

/* Returns true if the host in HOST:PORT is 127.x.y.z, [::1] or localhost. Other host names are not
 * resolved, and never count as loopback. */
bool is_loopback(const char *address);

#endif
