/* backup.h: what a backup holds besides the snapshot. Functions that return an int return an enum
 * ctl_exit, and have printed any error. */
#ifndef TALLY_CMD_TALLYCTL_BACKUP_BACKUP_H
#define TALLY_CMD_TALLYCTL_BACKUP_BACKUP_H

#include "cmd/tallyctl/ctl.h"

#define BACKUP_OPTIONS_BYTES 4096

struct backup_file;

/* Encodes the mount options that do not depend on the machine, for a new backup. `begun` is the
 * call that started the snapshot. */
int backup_collect(const struct client_call *begun, struct writer *out);
/* Reads those options from a backup. Pass an empty string, which stays for a plain snapshot. */
int backup_read(const char *path, char options[BACKUP_OPTIONS_BYTES]);
/* Opens a backup or snapshot for reading its chunks. The path "-" is standard input. After
 * backup_read, this returns the file that it has opened. The caller closes the file. */
int backup_open(const char *path, struct backup_file **out);
/* Returns true if `path` is a snapshot of etcd. Those are read only from regular files. */
bool backup_is_of_etcd(const char *path);
/* Returns what messages call the backup that is read from `path`. */
const char *backup_name(const char *path);
/* The `begin` of a command that changes DATA, its first argument. Returns CTL_CONTINUE or a
 * refusal. */
int backup_begin_on_data(struct ctl *ctl);

#endif
