/* app_group.c: decides whether a caller is in app_group=. The map of IDs is one-to-one, so
 * comparing cluster IDs compares this machine's. */
#include "fs/virtual/app_group.h"

#include "fs/fuse/caller.h"
#include "fs/fuse/offload.h"
#include "fs/virtual/servers.h"
#include "store/owners/id_map.h"

#include <errno.h>

bool app_group_has(const struct fs *fs, const struct acl_user *user)
{
	const uint32_t gid = fs->app_gid;

	for (size_t i = 0; gid && i < user->groups_count; i++)
		if (user->groups[i] == gid)
			return true;
	return false;
}

bool app_group_admits(const struct request *rq)
{
	const uint32_t gid = rq->fs->app_gid;

	return gid && (gid_to_local(rq->gid) == gid ||
		       caller_has_group(rq->uid, rq->pid, gid_to_cluster(gid)));
}

static void judge_caller(struct request *rq, int error)
{
	if (!error && !servers_admit_writer(rq->fs->servers, rq->pid))
		error = -EACCES;
	request_resume(rq, error);
}

void app_group_check_server(struct request *rq, request_step *next)
{
	if (app_group_admits(rq)) {
		next(rq, 0);
		return;
	}
	request_push(rq, next);
	offload_always(rq, judge_caller);
}
