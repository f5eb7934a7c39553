/* writeback_internal.h: what the files writeback*.c share. The caller of each function holds
 * n->file.lock. */
#ifndef TALLY_FS_WRITEBACK_WRITEBACK_INTERNAL_H
#define TALLY_FS_WRITEBACK_WRITEBACK_INTERNAL_H

#include "fs/writeback/writeback.h"

/* Records why the pending changes failed. The idle timer retries them if safe, or skips them. */
void writeback_fail(struct fs *fs, struct inode *n, int error, enum loss_reason reason);
/* Notes why the pending changes have failed, unless an error is known. The state stays. */
void writeback_note_error(struct inode *n, int error, enum loss_reason reason);
/* Returns whether the idle timer may retry the changes, given the error recorded for them. */
bool writeback_is_sent_again(struct fs *fs, const struct inode *n);
/* Returns whether the changes may be retried even after their last close has failed: the error must
 * be transient, and they must be appends that would overwrite nothing. */
bool writeback_may_retry_closed(struct fs *fs, const struct inode *n);
/* Schedules a retry by the idle timer, with a backoff. Only the first failure is logged. */
void writeback_retry_later(struct fs *fs, struct inode *n, int error);
/* Call this after each state change. It makes a file with pending changes dirty, resets one with
 * nothing pending or in flight to clean, and records the state for the next daemon
 * (ext/keep_mount). */
void writeback_update(struct fs *fs, struct inode *n);
/* Returns whether the cluster has the file or may still get it, by committing a held save of a file
 * that is new on this mount. */
bool writeback_may_be_stored(struct fs *fs, const struct inode *n);
/* Returns whether the history shows that the command in flight was committed, and if so fills in
 * `result`. This is needed when the node caught up by snapshot, and so never applied the
 * command. */
bool writeback_find_result(struct fs *fs, struct inode *n, struct command_result *result);

/* What has become of the changes of a command that has ended. */
enum verdict {
	VERDICT_AS_REPORTED,   /* The result is right. After an error, they may be sent again. */
	VERDICT_COMMITTED,     /* Their data is committed, whatever the result says. */
	VERDICT_NOT_COMMITTED, /* They have not taken effect, and are sent again immediately. */
	VERDICT_STILL_HELD,    /* The command has failed, but the held save has their data. */
	VERDICT_REMOVED, /* They continue a new file that was committed, and has been deleted. */
	VERDICT_UNKNOWN  /* They may have been committed, and must never be sent again. */
};
/* Judges the command in flight, for which `rq` has got the result `error`. With VERDICT_COMMITTED,
 * `version` has the data. The caller passes it zeroed, and must release it in any case. If
 * the cluster has published an earlier part of a new file, the inode may switch to that file. */
enum verdict writeback_judge(struct request *rq, int error, struct record *version);
/* Returns the result of a command that has made `version`. It refers to none of its memory. */
struct command_result writeback_result_of(const struct record *version);
/* Writes the current path of a new file, and the inode number of its directory. Returns the length,
 * or a negative errno if the directory was removed. */
int writeback_new_key(struct fs *fs, struct inode *n, char key[INODE_KEY_SIZE], uint64_t *dir);
/* Writes the file's path below the mount point, for the log. A deleted file gets its last path. */
void writeback_path(struct fs *fs, struct inode *n, char path[INODE_KEY_SIZE]);
/* Logs a failure that loses no data, with the file's path. */
void writeback_warn(struct fs *fs, struct inode *n, const char *what, int error,
		    const char *outcome);

#endif
