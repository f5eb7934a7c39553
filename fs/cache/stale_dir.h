/* stale_dir.h: answers requests on a "stale" directory, which another machine has moved or
 * replaced.
 *
 * The kernel caches the names of directories, so a path can lead it into a stale one. The usual
 * answer is ESTALE, after which the kernel walks the path again. The kernel does not do that twice
 * in one system call, nor for the last path component of calls such as mkdir(2). These functions
 * find the answer for those cases. Any thread may call them. docs/design/rights.md gives the
 * reasons. */
#ifndef TALLY_FS_CACHE_STALE_DIR_H
#define TALLY_FS_CACHE_STALE_DIR_H

#include "fs/fuse/request.h"

/* Looks up rq->name in rq->inode, a directory that another machine has moved or replaced.
 * `rewalked` says whether the kernel has already repeated its path walk (permission_has_rewalked).
 * Only then can the result be 0, with the record in *out. Returns -ENOENT or -ENOTDIR if a new path
 * walk would fail with that error, and -ESTALE if the kernel must walk the path again. In a second
 * walk, or while this mount renames it, a directory that still exists gives the answer itself. The
 * record is never one of another directory. */
int stale_dir_lookup(const struct request *rq, bool rewalked, struct record *out);
/* Reads the record to report for rq->inode, a directory that another machine has moved or replaced.
 * The kernel checks calls by that record, so it is the directory's own. Only a removed directory
 * shows its successor, because a second ESTALE in one path walk would reach the program. Returns 0
 * or -ESTALE. */
int stale_dir_record(const struct request *rq, struct record *out);

#endif
