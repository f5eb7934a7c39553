/* control.h: the control files: hidden in the root, answered locally, never waiting for the
 * cluster. */
#ifndef TALLY_FS_VIRTUAL_CONTROL_H
#define TALLY_FS_VIRTUAL_CONTROL_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Each replies and ends the request, but for control_stat. */
void control_lookup(struct request *rq, enum path_shape shape);
void control_stat(const struct inode *n, struct stat *st);
/* Takes the text as it is now; a reader sees one picture. */
void control_open(struct request *rq);
void control_read(struct request *rq, const struct handle *h, size_t size, off_t offset);

#endif
