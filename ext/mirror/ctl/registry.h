/* registry.h: changes the cluster's records of tokens and mirrors. */
#ifndef TALLY_EXT_MIRROR_CTL_REGISTRY_H
#define TALLY_EXT_MIRROR_CTL_REGISTRY_H

#include "cmd/tallyctl/ctl.h"
#include "ext/mirror/tables/registry.h"

/* Stores or deletes a record. Returns an enum ctl_exit, and has printed any error. `missing` is the
 * message if there is no record to delete. */
int ctl_register(struct ctl *ctl, const struct registry_record *change, const char *missing);

#endif
