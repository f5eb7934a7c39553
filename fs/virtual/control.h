/* control.h: the control files @status, @members and @metrics. They are in the root directory, but
 * are not listed there. Reading them never waits for the cluster. */
#ifndef TALLY_FS_VIRTUAL_CONTROL_H
#define TALLY_FS_VIRTUAL_CONTROL_H

#include "fs/fuse/handle.h"
#include "fs/fuse/request.h"

/* Gives the file of a new or restored handle the size of its text. */
void control_opened(struct fs *fs, const struct handle *h);
/* Adds the size to the attributes, also for @watch. It is never 0, or sendfile(2) would report the
 * end of the file without asking the daemon. */
void control_show_size(const struct inode *n, struct stat *st);

/* Each function below except control_stat replies and ends the request. */
void control_lookup(struct request *rq, enum path_shape shape);
void control_stat(const struct inode *n, struct stat *st);
/* Generates the file's text once, so that all reads of this handle see one consistent snapshot. */
void control_open(struct request *rq);
void control_read(struct request *rq, const struct handle *h, size_t size, off_t offset);

#endif
