/* delegation.h: lets a mount decide O_EXCL creates in a new tree without a command for each name.
 *
 * A delegation reserves all free names below a directory for one user of this mount
 * (store/apply/delegation.c). The mount asks for one only in a directory that it has just made, and
 * is filling with files. It gives the delegation back after a second, or when the cluster recalls
 * it. Before that, it reserves singly the names of the files that are not in the store yet.
 *
 * Any thread may call these functions. The caller must not hold the lock of a file. */
#ifndef TALLY_FS_SYNC_DELEGATION_H
#define TALLY_FS_SYNC_DELEGATION_H

#include "fs/fuse/request.h"

/* Creates fs->delegations, and subscribes to the store's recalls. */
void delegations_start(struct fs *fs);
/* Gives all delegations back in the background, and asks for no more. */
void delegations_stop(struct fs *fs);
/* Frees fs->delegations. No request may be in flight. */
void delegations_free(struct fs *fs);
/* Gives back the delegations whose time is over. Returns the milliseconds until the next call, or
 * -1 if the mount has no delegation. */
int delegations_run_timer(struct fs *fs);

/* Call this for each O_EXCL create of rq->name in the directory rq->inode. Returns the id of the
 * caller's delegation for that name, or 0. Without a delegation, the function may ask for one in
 * the background, for later creates. */
uint64_t delegation_find(const struct request *rq);
/* Puts the new file `n` under the delegation `id`. The file's name must have been free after
 * delegation_find returned `id`. Returns false if the delegation has ended or has no room. The
 * caller has then not won the name, and must drop the file. */
bool delegation_add_file(struct fs *fs, uint64_t id, struct inode *n);

#endif
