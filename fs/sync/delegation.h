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

/* Creates the mount's table of delegations, and registers the callback by which the store asks for
 * them back. */
void delegations_start(struct fs *fs);
/* Gives all of this mount's delegations back to the cluster in the background, and stops requesting
 * new ones. */
void delegations_stop(struct fs *fs);
/* Frees fs->delegations. No request may be in flight. */
void delegations_free(struct fs *fs);
/* Gives back the delegations whose time is over. Returns the milliseconds until the next call, or
 * -1 if the mount has no delegation. */
int delegations_run_timer(struct fs *fs);

/* Call this for each O_EXCL create of rq->name in the directory rq->inode. If the cluster has
 * delegated that name to this mount and user, it returns the delegation's id. Otherwise it returns
 * 0, and may request a delegation in the background, for later creates. */
uint64_t delegation_find(const struct request *rq);
/* Records that the new file `n` was created with O_EXCL under the delegation `id`. The caller must
 * have seen the name free after it got `id` from delegation_find. Returns false if the delegation
 * has ended or covers too many files. The create is then not exclusive, and the caller must discard
 * the file. */
bool delegation_add_file(struct fs *fs, uint64_t id, struct inode *n);

#endif
