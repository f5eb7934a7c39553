/* missing_names.h: lets the kernel of a mirror cache that a name is missing (a negative dentry).
 *
 * The mirror applies a revision only after the affected negative dentries have expired, so a
 * program that has learnt of a revision can open its files. See README.md. */
#ifndef TALLY_FS_CACHE_MISSING_NAMES_H
#define TALLY_FS_CACHE_MISSING_NAMES_H

#include "fs/fuse/request.h"

/* Starts the thread that expires missing names, if this mount may cache them. Call it before the
 * first request. If no thread can be started, the mount caches none. */
void missing_names_start(struct fs *fs);
/* Stops the thread. It also stops the mirror, because with keep_mount= the negative dentries
 * outlive the daemon, and nothing would expire them. The thread may be blocked in the kernel until
 * the FUSE connection is closed. */
void missing_names_end(struct fs *fs);

/* Answers the LOOKUP of an ordinary name with ENOENT, and ends the request. The kernel may cache
 * the answer if that is safe. */
void missing_names_reply(struct request *rq);

#endif
