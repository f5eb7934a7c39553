/* private_mount.c: clones the daemon's mount with open_tree(2). */
#include "fs/inotify/private_mount.h"

#include "fs/inotify/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* Returns a descriptor of a writable clone of the mount, which no other process can see. */
int private_mount_open(struct fs *fs)
{
	struct mount_attr writable = {.attr_clr = MOUNT_ATTR_RDONLY, .propagation = MS_PRIVATE};
	int root = calls_open_root(fs);

	if (root < 0)
		return root;
	int clone = open_tree(root, "", AT_EMPTY_PATH | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	int error =
		clone < 0 || mount_setattr(clone, "", AT_EMPTY_PATH, &writable, sizeof(writable))
			? -errno
			: 0;
	close(root);
	if (error && clone >= 0)
		close(clone);
	return error ? error : clone;
}

int private_mount_allow_writes(int clone)
{
	struct statvfs st;

	/* Skips the reconfiguration if the superblock is writable already, because a
	 * reconfiguration makes the kernel drop all unused dentries. */
	if (fstatvfs(clone, &st) == 0 && !(st.f_flag & ST_RDONLY))
		return 0;
	int context = fspick(clone, "", FSPICK_EMPTY_PATH | FSPICK_CLOEXEC);
	if (context < 0)
		return -errno;
	bool failed = fsconfig(context, FSCONFIG_SET_FLAG, "rw", NULL, 0) != 0 ||
		      fsconfig(context, FSCONFIG_CMD_RECONFIGURE, NULL, NULL, 0) != 0;
	int error = failed ? -errno : 0;
	close(context);
	return error;
}
