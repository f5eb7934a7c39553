/* etcd_snapshot.h: what `snapshot status`, `snapshot restore` and `init --from` do with a snapshot
 * of etcd. Functions return an enum ctl_exit, and have printed any error but an interruption. */
#ifndef TALLY_EXT_ETCD_CTL_ETCD_SNAPSHOT_H
#define TALLY_EXT_ETCD_CTL_ETCD_SNAPSHOT_H

#include "cmd/tallyctl/ext.h"

/* Imports the snapshot into `data` for `init --from`, with etcd_root= and quota= of the options. */
int etcd_snapshot_restore_for(const char *path, const char *data, const char *mount_options,
			      const char *mountpoint);

#endif
