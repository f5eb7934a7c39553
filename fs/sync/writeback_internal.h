/* writeback_internal.h: what the files writeback*.c share. The caller of each function holds
 * n->file.lock. */
#ifndef TALLY_FS_SYNC_WRITEBACK_INTERNAL_H
#define TALLY_FS_SYNC_WRITEBACK_INTERNAL_H

#include "fs/sync/writeback.h"

/* Notes why the pending changes have failed. The timer then retries or skips them. */
void writeback_fail(struct fs *fs, struct inode *n, int error, enum loss_reason reason);
/* Notes why the pending changes have failed, unless an error is known. The state stays. */
void writeback_note_error(struct inode *n, int error, enum loss_reason reason);
/* Returns whether the timer sends the changes again, after the error that is noted for them. */
bool writeback_is_sent_again(struct fs *fs, const struct inode *n);
/* Returns whether the timer retries even after the last close has failed. It does so only for
 * appends that would overwrite nothing. */
bool writeback_may_land_late(struct fs *fs, const struct inode *n);
/* Leaves the changes to the timer, which repeats their writeback. `error` is only logged. */
void writeback_retry_later(struct fs *fs, struct inode *n, int error);
/* Moves an idle file to WRITEBACK_CLEAN if it has no pending changes, and away from there if it has
 * some. Call it at the end of each change of the state, which it also records (fs/keep). */
void writeback_update(struct fs *fs, struct inode *n);
/* Returns whether the cluster has the file or may still get it, by committing a held save of a file
 * that is new on this mount. */
bool writeback_may_be_stored(struct fs *fs, const struct inode *n);
/* Returns whether the history shows that the command in flight was committed, and if so fills in
 * `result`. This is needed when the node caught up by snapshot, and so never applied the
 * command. */
bool writeback_find_result(struct fs *fs, const struct inode *n, struct command_result *result);
/* Writes the current path of a new file, and the inode number of its directory. Returns the length,
 * or a negative errno if the directory was removed. */
int writeback_new_key(struct fs *fs, struct inode *n, char key[INODE_KEY_SIZE], uint64_t *dir);
/* Writes the file's path below the mount point, for the log. */
void writeback_path(struct fs *fs, struct inode *n, char path[INODE_KEY_SIZE]);
/* Logs a failure that loses no data, with the file's path. */
void writeback_warn(struct fs *fs, struct inode *n, const char *what, int error,
		    const char *outcome);

#endif
