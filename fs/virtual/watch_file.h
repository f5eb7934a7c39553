/* watch_file.h: DIR/@watch and NAME@watch: what their names lead to. What is read from them:
 * watch_stream.h. */
#ifndef TALLY_FS_VIRTUAL_WATCH_FILE_H
#define TALLY_FS_VIRTUAL_WATCH_FILE_H

#include "fs/fuse/request.h"

/* Each replies and ends the request. */
void watch_file_lookup(struct request *rq, int error);
void watch_file_getattr(struct request *rq);
/* What has been done before this is called is not told, and all after it is; below @120/, all after
 * revision 120. */
void watch_file_open(struct request *rq);
/* These two take rq->handle, an open @watch. `poll` may be NULL, and is taken over. */
void watch_file_read(struct request *rq, size_t size);
void watch_file_poll(struct request *rq, struct fuse_pollhandle *poll);

#endif
