/* client_address.h: chooses the address at which a node listens for clients and mirrors. */
#ifndef TALLY_CMD_TALLYFS_CLIENT_ADDRESS_H
#define TALLY_CMD_TALLYFS_CLIENT_ADDRESS_H

#include "store/config.h"

/* Returns the address to bind for the value of client=, or NULL for none. The result is `option`
 * itself, or points into `buffer`. Call it once the store is open. It may block on DNS.
 *
 * client=:PORT takes its host from the node's member address. `tallyctl init` and `join` write this
 * form, so it must survive a change of address. A port that can't be bound is then only logged. */
const char *client_address_choose(const struct store_config *config, const char *option,
				  char buffer[STORE_ADDRESS_MAX]);
/* Writes the address to bind for `port`, which is ":PORT", on the host of the node's address `own`.
 * Returns 0, or a negative errno if that can't be bound. It may block on DNS. */
int client_address_complete(const char *own, const char *port, char buffer[STORE_ADDRESS_MAX]);

#endif
