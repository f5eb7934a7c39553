/* renumber.h: ensures that one inode number never stands for two contents on this mount.
 *
 * An open file keeps its content when another machine rewrites the file. But programs assume that a
 * descriptor is current as long as its name shows the same st_ino: nginx with open_file_cache would
 * send the old bytes with the new length for ever. So the name then shows another number (an alias,
 * see fs/inode/aliases.h), as if the file had been replaced by a rename.
 *
 * The number does not change while the file is open for writing or locked on this mount, because
 * SQLite would take its database for a different file. It changes afterwards, unless the file is a
 * database (RECORD_DATABASE), whose readers get the newest content with each lock. An append needs
 * no new number, because open files follow it.
 *
 * A lock moves a descriptor to the newest content, which does not fit what its program has cached.
 * Postfix asks fstat(2) whether to reopen a table, so an old version that was ever locked also
 * shows a link count of 0. Others keep theirs, since the kernel ends inotify watches at 0. */
#ifndef TALLY_FS_WRITEBACK_RENUMBER_H
#define TALLY_FS_WRITEBACK_RENUMBER_H

#include "fs/fuse/mount.h"

/* Gives the file of `n` a new number if the rule above demands it, and makes the inodes of its
 * newest content show the current number. Call it when `n` has become outdated or was closed, and
 * before a LOOKUP returns it. It ignores all but the regular files of the current tree. Any thread
 * may call it, without a file's lock. It never waits. */
void renumber_if_needed(struct fs *fs, struct inode *n);

#endif
