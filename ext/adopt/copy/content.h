/* content.h: the contents that a copy keeps in its state directory, each under its digest. They are
 * those of the last good files and of what this machine has published since, and during a pass also
 * those of the files that change.
 *
 * The functions print nothing, and return 0 or a negative errno. */
#ifndef TALLY_EXT_ADOPT_COPY_CONTENT_H
#define TALLY_EXT_ADOPT_COPY_CONTENT_H

#include "ext/adopt/copy/state.h"

/* More files than this are synced with their whole file system. That takes fewer disk flushes, but
 * also waits for the data of other programs. */
#define COPY_SINGLE_SYNCS_MAX 2

enum copy_sync { COPY_NO_SYNC, COPY_SYNC_NOW };

/* Reads the content of `f` into the empty `out`. A damaged content gives -EBADMSG. */
int copy_content_get(const struct copy *c, const struct copy_file *f, struct writer *out);
/* Stores the content of `f`, durable after copy_content_sync. A wrong digest gives -EBADMSG. */
int copy_content_put(struct copy *c, const struct copy_file *f, const struct writer *bytes);
/* Keeps the content of `f` from the local file, if it has any. See copy_local_read. */
int copy_content_put_local(struct copy *c, const struct copy_file *f);
int copy_content_sync(struct copy *c);
/* Removes the contents that neither file list of the state (c->good, c->base) refers to. */
void copy_content_prune(const struct copy *c);

/* Creates or overwrites a private file. After a failure, the file does not exist. */
int copy_write_file(int dir, const char *name, const struct writer *bytes, enum copy_sync sync);
int copy_write_all(int fd, const struct writer *bytes);
/* Syncs a file or folder of the state directory. */
int copy_sync_path(const struct copy *c, const char *path);
/* Syncs all files on the file system of the open directory `dir`. */
int copy_sync_file_system(int dir);
/* Returns the error with which the kernel has failed to write a file's data, and flushes no disk.
 * Call it after a sync of the file system, which reports no such error before Linux 5.8. */
int copy_check_written(int dir, const char *name);

#endif
