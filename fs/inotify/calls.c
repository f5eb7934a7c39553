/* calls.c: makes the system calls on the daemon's own mount that cause the kernel to raise inotify
 * events for a remote change. The FUSE handlers only pretend to carry them out, so each call must
 * be confined to this mount, or it would change real files. For the same reason, a file is
 * truncated only if `is_open` confirms that those handlers have opened it. */
#include "fs/inotify/calls.h"

#include "fs/fuse/connection.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

static int errno_of_call(int rc)
{
	return rc < 0 ? -errno : 0;
}

/* Returns -EXDEV unless the file is on the mount with this device number. Sends no FUSE request. */
static int check_on_mount(int directory, const char *name, dev_t device)
{
	struct statx st;
	int flags = AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT |
		    (*name ? 0 : AT_EMPTY_PATH);

	if (statx(directory, name, flags, STATX_TYPE, &st) != 0)
		return -errno;
	return makedev(st.stx_dev_major, st.stx_dev_minor) == device ? 0 : -EXDEV;
}

int calls_open_root(struct fs *fs)
{
	int fd = open(fs->config.mountpoint, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	int error = check_on_mount(fd, "", fs->device);
	/* Once the connection has ended, the device number may belong to a later mount. */
	if (!error && !connection_is_open(fs))
		error = -EXDEV;
	if (!error)
		return fd;
	close(fd);
	return error;
}

static int open_below(int directory, const char *name, int flags, mode_t mode)
{
	struct open_how how = {.flags = (uint64_t)(unsigned)flags | O_CLOEXEC,
			       .mode = mode,
			       .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV |
					  RESOLVE_NO_MAGICLINKS};
	int fd = (int)syscall(SYS_openat2, directory, name, &how, sizeof(how));

	return fd < 0 ? -errno : fd;
}

/* Opens the target's parent directory, in the writable clone of the mount if there is one. */
static int open_directory(const struct calls_target *s)
{
	if (s->clone >= 0)
		return open_below(s->clone, *s->directory ? s->directory : ".",
				  O_PATH | O_DIRECTORY, 0);
	int root = calls_open_root(s->fs);

	if (root < 0 || !*s->directory)
		return root;
	int fd = open_below(root, s->directory, O_PATH | O_DIRECTORY, 0);
	close(root);
	return fd;
}

/* Raises IN_MODIFY with ftruncate(2), and closes the file. The daemon ignores the truncation, and
 * replies with the real size. `fd` may be the negative errno of a failed open. */
static int change_and_close(int fd, bool (*is_open)(void *ctx), void *ctx)
{
	if (fd < 0)
		return fd;
	int error = is_open(ctx) ? errno_of_call(ftruncate(fd, 0)) : -ECANCELED;
	close(fd);
	return error;
}

/* Creates a file of the given type. Link targets and device numbers are ignored dummies. */
static int make_in(int directory, const struct calls_target *s, uint32_t mode, bool content,
		   bool (*is_open)(void *ctx), void *ctx)
{
	switch (mode & S_IFMT) {
	case S_IFREG: {
		int fd = open_below(directory, s->name, O_CREAT | O_EXCL | O_WRONLY | O_NOFOLLOW,
				    mode & 07777);
		if (fd < 0 || content)
			return change_and_close(fd, is_open, ctx);
		close(fd);
		return 0;
	}
	case S_IFDIR:
		return errno_of_call(mkdirat(directory, s->name, mode & 07777));
	case S_IFLNK:
		return errno_of_call(symlinkat("-", directory, s->name));
	case S_IFCHR:
	case S_IFBLK:
		/* Any device number will do. This is that of /dev/null. */
		return errno_of_call(mknodat(directory, s->name, mode, makedev(1, 3)));
	default:
		return errno_of_call(mknodat(directory, s->name, mode, 0));
	}
}

/* Raises IN_CREATE, and for a regular file with `content` also IN_MODIFY. */
int calls_make(const struct calls_target *s, uint32_t mode, bool content,
	       bool (*is_open)(void *ctx), void *ctx)
{
	int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int error = make_in(directory, s, mode, content, is_open, ctx);
	close(directory);
	return error;
}

int calls_modify(const struct calls_target *s, bool (*is_open)(void *ctx), void *ctx)
{
	int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int fd = open_below(directory, s->name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK, 0);
	close(directory);
	return change_and_close(fd, is_open, ctx);
}

int calls_touch(const struct calls_target *s)
{
	int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int error = check_on_mount(directory, s->name, s->fs->device);
	if (!error)
		error = errno_of_call(utimensat(directory, s->name, NULL, AT_SYMLINK_NOFOLLOW));
	close(directory);
	return error;
}

int calls_remove(const struct calls_target *s, bool is_directory)
{
	int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int error = errno_of_call(unlinkat(directory, s->name, is_directory ? AT_REMOVEDIR : 0));
	close(directory);
	return error;
}

/* The kernel ignores the link count in a LOOKUP's reply if the inode was invalidated meanwhile. It
 * always accepts that of a SETATTR, so the file is touched if the cached count is too high. */
int calls_remove_last(const struct calls_target *s)
{
	struct statx st;
	const int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int error = errno_of_call(statx(
		directory, s->name, AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW, STATX_NLINK, &st));
	if (!error && st.stx_nlink > 1)
		error = errno_of_call(utimensat(directory, s->name, NULL, AT_SYMLINK_NOFOLLOW));
	if (!error)
		error = errno_of_call(unlinkat(directory, s->name, 0));
	close(directory);
	return error;
}

int calls_rename(const struct calls_target *s, const struct calls_target *s2)
{
	int from = open_directory(s);
	int to = from < 0 ? from : open_directory(s2);
	int error = to < 0 ? to : check_on_mount(from, s->name, s->fs->device);

	/* check_on_mount has also looked the name up. That moves a directory's dentry here from an
	 * earlier name, which the kernel can't do during a rename. */
	if (!error)
		error = errno_of_call(renameat(from, s->name, to, s2->name));
	if (to >= 0)
		close(to);
	if (from >= 0)
		close(from);
	return error;
}

/* Makes the kernel look the name up. *ino gets its inode number, or 0 if it is on another mount. */
int calls_look_up(const struct calls_target *s, uint64_t *ino)
{
	struct statx st;
	int directory = open_directory(s);

	if (directory < 0)
		return directory;
	int error = errno_of_call(statx(directory, s->name,
					AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
					STATX_INO, &st));
	close(directory);
	if (!error)
		*ino = makedev(st.stx_dev_major, st.stx_dev_minor) == s->fs->device ? st.stx_ino
										    : 0;
	return error;
}

int calls_statfs(struct fs *fs)
{
	struct statfs st;
	int root = calls_open_root(fs);

	if (root < 0)
		return root;
	int error = errno_of_call(fstatfs(root, &st));
	close(root);
	return error;
}
