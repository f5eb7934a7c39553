/* known_names.h: reconstructs change events that were lost, because history was compacted or the
 * store was replaced by a snapshot. */
#ifndef TALLY_FS_CACHE_KNOWN_NAMES_H
#define TALLY_FS_CACHE_KNOWN_NAMES_H

#include "fs/fuse/mount.h"

/* Calls `fn` with a put event for each key that has changed after the revision `since`, and is in a
 * directory that the kernel knows. The event has the key's newest record. Deleted keys give no
 * event. The event is valid only during the call, and `fn` runs without any lock. */
void known_names_changed(struct fs *fs, uint64_t since,
			 void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);
/* Makes the kernel drop those dentries of the file `n` whose names no longer exist. It needs
 * inodes.lists_names, and waits for the kernel's locks of the directories. */
void known_names_drop_deleted(struct fs *fs, const struct inode *n);

#endif
