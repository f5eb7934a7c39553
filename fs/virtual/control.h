/* control.h: the control files @status, @members and @metrics. They are in the root directory, but
 * are not listed there. Reading them never waits for the cluster. */
#ifndef TALLY_FS_VIRTUAL_CONTROL_H
#define TALLY_FS_VIRTUAL_CONTROL_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Adds a size to the attributes, also for @watch. `size` is 0 if it is unknown. The file never
 * shows 0, or sendfile(2) would report its end without asking the daemon. */
void control_show_size(size_t size, struct stat *st);

/* Each function below replies and ends the request. */
void control_lookup(struct request *rq, enum path_shape shape);
/* Shows each reader the size of its own text. `h` is NULL if the kernel names no handle. */
void control_getattr(struct request *rq, const struct handle *h);
/* Generates the file's text once, so that all reads of this handle see one consistent snapshot. */
void control_open(struct request *rq);
void control_read(struct request *rq, const struct handle *h, size_t size, off_t offset);

#endif
