/* watch_file.h: the FUSE operations on DIR/@watch and NAME@watch. watch_stream.h produces their
 * content. */
#ifndef TALLY_FS_VIRTUAL_WATCH_FILE_H
#define TALLY_FS_VIRTUAL_WATCH_FILE_H

#include "fs/fuse/request.h"

/* Creates the inode of a @watch file. In the current tree, rq->lookup.checked_revision is the
 * store's revision from before the permission check of the parent directory. Each function here
 * replies and ends the request. */
void watch_file_lookup(struct request *rq, int error);
void watch_file_getattr(struct request *rq);
/* Opens a stream of all changes after this call. Below a revision path such as @120/, the stream
 * starts after that revision. */
void watch_file_open(struct request *rq);
/* These two need an open @watch in rq->handle. watch_file_poll takes ownership of `poll`, which may
 * be NULL. */
void watch_file_read(struct request *rq);
void watch_file_poll(struct request *rq, struct fuse_pollhandle *poll);

#endif
