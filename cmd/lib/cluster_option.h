/* cluster_option.h: parses the option cluster=NAME=HOST:PORT/NAME=HOST:PORT... */
#ifndef TALLY_CMD_LIB_CLUSTER_OPTION_H
#define TALLY_CMD_LIB_CLUSTER_OPTION_H

#include "base/error.h"
#include "store/store.h"

/* Fills c->members. Returns -EINVAL and writes one line into `why` if the list is malformed, too
 * long, or repeats a name or an address. */
int cluster_option_parse(const char *text, struct store_config *c, struct error *why);
/* Returns true if `name` is a valid member name. A name has 1 to STORE_NAME_MAX - 1 printable ASCII
 * characters. Blanks and the characters = / , : @ are not allowed. */
bool cluster_option_name(const char *name);
/* Returns true if a new node may have this name, which then needs no quoting anywhere. */
bool cluster_option_new_name(const char *name);
#define CLUSTER_NAME_RULE "'%s' is not a valid node name (up to 63 letters, digits and ._-)"
/* Returns the member with this name, or NULL. */
const struct store_member *cluster_option_find(const struct store_config *c, const char *name);

#endif
