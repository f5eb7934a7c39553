/* stale_dir.h: answers for a directory that another machine has moved or replaced.
 *
 * The kernel caches the names of directories, so a path can lead it into a stale one. The usual
 * answer is ESTALE, after which the kernel walks the path again. It does not do that twice in one
 * call, nor for the last name of mkdir(2) and its like. These functions find what to answer there.
 * Any thread may call them. docs/design/rights.md gives the reasons. */
#ifndef TALLY_FS_CACHE_STALE_DIR_H
#define TALLY_FS_CACHE_STALE_DIR_H

#include "fs/fuse/request.h"

/* Looks up rq->name for the stale directory rq->inode. `rewalked` is what permission_has_rewalked
 * has returned; only then can the result be 0, with the record in *out.
 * -ENOENT, -ENOTDIR: a new walk of the path would end so. -ESTALE: the kernel has to walk again. */
int stale_dir_lookup(const struct request *rq, bool rewalked, struct record *out);
/* Reads the record whose attributes the stale directory rq->inode shows to a caller that has walked
 * its path again. Returns 0 or -ESTALE. */
int stale_dir_record(const struct request *rq, struct record *out);
/* Do only directories that the caller may search lie on the path of the stale directory rq->inode?
 * The path may end early at a missing name. */
bool stale_dir_has_plain_path(const struct request *rq);

#endif
