/* history.h: resolves revision paths, such as NAME@120, NAME@-2 and NAME@, and names below them. */
#ifndef TALLY_FS_VIRTUAL_HISTORY_H
#define TALLY_FS_VIRTUAL_HISTORY_H

#include "fs/fuse/request.h"
#include "fs/inode/path.h"

/* Looks up a name such as NAME@120 or NAME@ in a directory of the current tree. Like the next two
 * functions, it replies and ends the request. A nonzero `error` comes from the preceding step. */
void history_lookup(struct request *rq, int error);
/* Works like offload_read, for the LOOKUP of a name such as NAME@120 or of a name below it. It
 * skips the barrier for a directory, as the kernel's cache does in the current tree: the call's
 * last name or its OPENDIR checks the whole path after a barrier. Only stat(2) of an old directory
 * can miss a chmod elsewhere, for at most a second. */
void history_lookup_read(struct request *rq, request_step *next);
/* Looks up rq->name in a directory of an old revision. `error` is the result of past_admit. */
void history_lookup_below(struct request *rq, int error);
/* Looks up a revision number in a version list (NAME@). */
void history_lookup_version(struct request *rq, int error);
/* Call this when an old version is opened to be replaced. If the thread has found it by a name such
 * as app@2026-11-22T11:00:00+01:00, that name becomes free for the thread, and the result is true.
 * After ESTALE, the kernel then looks the name up again, and the thread can create the file. */
bool history_give_way(const struct request *rq);
/* Writes the key of `name` in `n`, a directory of an old revision, or of `n` itself if `name` is
 * NULL. Returns the key's length, or -ENAMETOOLONG. */
int revision_key(const struct inode *n, const char *name, char key[INODE_KEY_SIZE]);
/* Returns whether this node has already applied the revision, or passed the time, that a name such
 * as NAME@120 selects. The lookup of that name then needs no read barrier. */
bool history_reached(struct fs *fs, const struct path_name *p);
/* Lists the retained versions for the NAME@ directory `n`, oldest first and without deletions. The
 * caller frees *out. */
int history_list(struct fs *fs, const struct inode *n, struct mvcc_version **out, size_t *count);

#endif
