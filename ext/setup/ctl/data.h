/* data.h: fills and empties DATA, which may be a volume, and may hold the configuration too. */
#ifndef TALLY_EXT_SETUP_CTL_DATA_H
#define TALLY_EXT_SETUP_CTL_DATA_H

#include "cmd/tallyctl/service/service_conf.h"

#include <limits.h>

#define DATA_ASIDE_BYTES (PATH_MAX + 32)

/* Returns 1 if DATA holds a node's files or any other files, 0 if not, or -errno. The
 * configuration, a keeper's socket, lost+found and data that was set aside do not count. */
int data_is_used(const char *data);
/* Deletes everything in DATA except the configuration and what else data_is_used ignores. */
void data_delete(const char *data);
/* Moves the node's files to a new directory, and writes its name into `old`. It is next to DATA, or
 * inside DATA if that is a volume or holds the configuration. Returns 0 or -errno. */
int data_set_aside(const char *data, char old[DATA_ASIDE_BYTES]);
/* Fills DATA from a backup, unless it has a node. Completes an earlier call that was killed.
 * Returns an enum ctl_exit, and has printed any error. */
int data_restore(const char *backup, const struct service_conf *c);
/* Records the configuration directory in DATA. This is only a hint, so failures are ignored. */
void data_note_config(const struct service_conf *c);
/* Reads the directory that data_note_config recorded into c->dir. Returns false without one. */
bool data_noted_config(const char *data, struct service_conf *c);

#endif
