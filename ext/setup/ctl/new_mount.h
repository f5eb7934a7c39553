/* new_mount.h: warns before a restart that cannot keep the mount. */
#ifndef TALLY_EXT_SETUP_CTL_NEW_MOUNT_H
#define TALLY_EXT_SETUP_CTL_NEW_MOUNT_H

#include "cmd/tallyctl/ctl.h"

/* `before` and `after` are all options of the running daemon and of the next one. If they need a
 * new mount, says why, and asks at a terminal. Returns an enum ctl_exit. */
int new_mount_confirm(const struct ctl *ctl, const char *mountpoint, const char *before,
		      const char *after);

#endif
