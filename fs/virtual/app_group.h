/* app_group.h: the rights that the option app_group= adds. Its members may use DIR/@now and @watch
 * whatever history= says, and NAME@if@REV and NAME@lease@TTL even if they are servers. Any thread
 * may call these functions. */
#ifndef TALLY_FS_VIRTUAL_APP_GROUP_H
#define TALLY_FS_VIRTUAL_APP_GROUP_H

#include "fs/fuse/request.h"
#include "store/command/acl.h"

/* Returns whether the user's groups, which are this machine's IDs, include the group. */
bool app_group_has(const struct fs *fs, const struct acl_user *user);
/* Returns whether the caller is a member. This may read /proc. */
bool app_group_admits(const struct request *rq);
/* Call this before a caller uses NAME@if@REV or NAME@lease@TTL. `next` gets -EACCES for a server
 * (servers.h) that is no member, because an upload named x.php@if@0 would pass a filter and create
 * x.php. `next` may run on the offload thread. */
void app_group_check_server(struct request *rq, request_step *next);

#endif
