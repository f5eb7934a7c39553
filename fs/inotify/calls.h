/* calls.h: the system calls that replay a remote change on the daemon's own mount. Private to
 * fs/inotify.
 *
 * No descriptor stays open between calls, because that would block an unmount. The calls touch only
 * this mount: paths cross no symbolic link and no mount point. A file is truncated only after
 * `is_open` confirms that the daemon opened it for the replay. All functions return 0 or a negative
 * errno. */
#ifndef TALLY_FS_INOTIFY_CALLS_H
#define TALLY_FS_INOTIFY_CALLS_H

#include <stdbool.h>
#include <stdint.h>

struct fs;

struct calls_target {
	struct fs *fs;
	/* The root of a writable clone (private_mount.h) to use instead of the mount, or -1. */
	int clone;
	/* The parent directory of the changed file, relative to the mount point. "" is the root. */
	const char *directory;
	const char *name; /* The name of the file within `directory`. */
};

/* Returns an O_PATH descriptor of the root of the mount, or -EXDEV if another file system is at the
 * mount point. */
int calls_open_root(struct fs *fs);
/* Raises IN_CREATE. A regular file also gets IN_OPEN, IN_MODIFY if `content` is set, and
 * IN_CLOSE_WRITE. */
int calls_make(const struct calls_target *s, uint32_t mode, bool content,
	       bool (*is_open)(void *ctx), void *ctx);
/* Raises IN_OPEN, IN_MODIFY and IN_CLOSE_WRITE. */
int calls_modify(const struct calls_target *s, bool (*is_open)(void *ctx), void *ctx);
/* Raises IN_ATTRIB. */
int calls_touch(const struct calls_target *s);
/* Raises IN_DELETE. */
int calls_remove(const struct calls_target *s, bool directory);
/* Removes the last name of a file, which also raises IN_DELETE_SELF. The name must be in the
 * scratch directory, where nothing can be mounted on it. */
int calls_remove_last(const struct calls_target *s);
/* Raises IN_MOVED_FROM and IN_MOVED_TO. */
int calls_rename(const struct calls_target *s, const struct calls_target *s2);
/* Looks the name up, and raises no event. *ino gets the file's inode number, or 0 if another file
 * system is mounted there. */
int calls_look_up(const struct calls_target *s, uint64_t *ino);
/* Calls statfs(2) on the mount. No kernel cache answers this call, so it always reaches the
 * daemon. */
int calls_statfs(struct fs *fs);

#endif
