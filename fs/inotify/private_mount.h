/* private_mount.h: a writable clone of a read-only mount, which only the replay thread can reach.
 * Private to fs/inotify.
 *
 * A read-only mount has two flags: one in the superblock, and one in each mount of it. Replays need
 * a writable superblock. Programs still get EROFS from the flag of their own mount, as on a
 * read-only bind mount. The clone belongs to no mount namespace. Both functions need CAP_SYS_ADMIN
 * and Linux 5.12. */
#ifndef TALLY_FS_INOTIFY_PRIVATE_MOUNT_H
#define TALLY_FS_INOTIFY_PRIVATE_MOUNT_H

struct fs;

/* Clones the daemon's mount, and clears the clone's read-only flag. Returns a descriptor of the
 * clone's root, or a negative errno. Close it soon: until then, the file system outlives an
 * unmount. */
int private_mount_open(struct fs *fs);
/* Makes the superblock of the clone writable, unless it is already. The flags of all mounts stay as
 * they are. Returns 0 or a negative errno. */
int private_mount_allow_writes(int clone);

#endif
