/* inotify.h: raises real inotify events for changes made by other nodes (-o inotify).
 *
 * The kernel raises events only for system calls that go through it. So a thread replays each
 * remote change with system calls on this mount. The FUSE handlers recognise that thread by its id,
 * and change nothing. They answer from the revision before the change, so that the kernel's
 * dentries end up matching the store. The kernel caches none of the names that a replay gives it.
 *
 * Only changes in directories that the kernel knows are replayed, since only those can have
 * watches. Changes made through this mount are skipped.
 *
 * Without the option, the thread reads no events. It only moves the dentries of directories that
 * other machines have moved (dir_mover.h). */
#ifndef TALLY_FS_INOTIFY_INOTIFY_H
#define TALLY_FS_INOTIFY_INOTIFY_H

#include "fs/fuse/mount.h"

/* Starts the thread that replays remote changes. It begins once the mount answers requests. On
 * failure it logs the reason and returns NULL. The events begin after the revision `after`. */
struct inotify *inotify_start(struct fs *fs, uint64_t after);
/* Tells the replay thread to stop, without waiting. A replay in progress ends at the latest with
 * the unmount. `i` may be NULL. */
void inotify_stop(struct inotify *i);
/* Joins the replay thread and frees `i`, which may be NULL. Call it after the FUSE connection is
 * closed, so that the thread cannot be blocked in the kernel. */
void inotify_end(struct inotify *i);

/* Returns the mount's FUSE handlers, wrapped so that the system calls that replay a remote change
 * modify nothing. */
const struct fuse_lowlevel_ops *inotify_operations(struct inotify *i);

#endif
