/* dir_sync.h: makes directory entries survive a power cut.
 *
 * A sync of a file makes only its content durable. After a file is created, renamed or removed, its
 * directory needs a sync too (fsync(2)). Any thread may call these functions. They wait for the
 * disk. */
#ifndef TALLY_BASE_DIR_SYNC_H
#define TALLY_BASE_DIR_SYNC_H

/* Syncs a directory, waiting out a shortage of descriptors. Returns 0 or a negative errno. */
int dir_sync_entries(const char *folder);
/* Syncs the parent directory of `path`. Returns 0 or a negative errno. */
int dir_sync_parent(const char *path);

#endif
