/* control.h: the control files @status, @members and @metrics. They are in the root directory, but
 * are not listed there. They also open without a quorum. */
#ifndef TALLY_FS_VIRTUAL_CONTROL_H
#define TALLY_FS_VIRTUAL_CONTROL_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Sets the size in `st` for a control file or @watch. Pass 0 if it is unknown. The size shown is
 * never 0, because sendfile(2) would then report end of file without asking the daemon. */
void control_show_size(size_t size, struct stat *st);

/* Creates a control file's inode. Like all functions below, it replies and ends the request. */
void control_lookup(struct request *rq, enum path_shape shape);
/* Reports the size of the text that was generated for `h`. `h` is NULL if the kernel names no
 * handle. */
void control_getattr(struct request *rq, const struct handle *h);
/* Generates the file's text once, so that all reads of this handle see one consistent snapshot. */
void control_open(struct request *rq);
/* Replies with a part of the text that control_open generated. */
void control_read(struct request *rq, const struct handle *h, size_t size, off_t offset);

#endif
