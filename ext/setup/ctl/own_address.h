/* own_address.h: keeps a member from taking an address that will expire, or that a failover will
 * move to another machine. */
#ifndef TALLY_EXT_SETUP_CTL_OWN_ADDRESS_H
#define TALLY_EXT_SETUP_CTL_OWN_ADDRESS_H

#include "base/host_port.h"

/* Checks a local, numeric `address` with the port HOST_PORT_MEMBER. If it is temporary or
 * deprecated, a stable address of the same interface replaces it. Returns CTL_DONE, or prints a
 * request for --address and returns CTL_REFUSED if the result may be a floating address. */
int own_address_choose(char address[HOST_PORT_NUMERIC_BYTES]);

#endif
