/* mirror.c: the FUSE operations of a mirror, which refuse every change.
 *
 * The kernel normally refuses first, because a mirror mounts read-only. But root can remount it,
 * and with -o inotify the superblock is writable (fs/inotify/private_mount.h). */
#include "fs/ops/ops.h"

#include "fs/fuse/request.h"

#include <errno.h>
#include <fcntl.h>

#define REFUSED(name, parameters)                                                                  \
	static void refuse_##name parameters                                                       \
	{                                                                                          \
		request_refuse(req, -EROFS);                                                       \
	}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wunused-parameter"
REFUSED(setattr,
	(fuse_req_t req, fuse_ino_t ino, struct stat *attr, int set, struct fuse_file_info *file))
REFUSED(mknod, (fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev))
REFUSED(mkdir, (fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode))
REFUSED(removal, (fuse_req_t req, fuse_ino_t ino, const char *name))
REFUSED(symlink, (fuse_req_t req, const char *target, fuse_ino_t parent, const char *name))
REFUSED(rename, (fuse_req_t req, fuse_ino_t from, const char *name, fuse_ino_t to,
		 const char *new_name, unsigned flags))
REFUSED(link, (fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent, const char *name))
REFUSED(create, (fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
		 struct fuse_file_info *file))
REFUSED(setxattr, (fuse_req_t req, fuse_ino_t ino, const char *name, const char *value, size_t size,
		   int flags))
#pragma GCC diagnostic pop

/* No descriptor of a mirror is open for writing, so the kernel sends no WRITE or FALLOCATE. */
static void open_for_reading(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	if ((file->flags & O_ACCMODE) != O_RDONLY || (file->flags & O_TRUNC))
		request_refuse(req, -EROFS);
	else
		op_open(req, ino, file);
}

/* No fcntl(2) lock of a mirror can block another (fs/locks/mirror_locks.h). */
static void find_no_lock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file,
			 struct flock *lock)
{
	(void)ino;
	(void)file;
	lock->l_type = F_UNLCK;
	fuse_reply_lock(req, lock);
}

void ops_restrict_to_mirror(struct fuse_lowlevel_ops *ops)
{
	ops->open = open_for_reading;
	ops->setattr = refuse_setattr;
	ops->mknod = refuse_mknod;
	ops->mkdir = refuse_mkdir;
	ops->unlink = ops->rmdir = ops->removexattr = refuse_removal;
	ops->symlink = refuse_symlink;
	ops->rename = refuse_rename;
	ops->link = refuse_link;
	ops->create = refuse_create;
	ops->setxattr = refuse_setxattr;
	ops->getlk = find_no_lock;
}
