/* cow.c: detects and disables copy-on-write, under which overwriting a file needs free space. */
#include "base/cow.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>
#include <unistd.h>

#define ZFS_SUPER_MAGIC 0x2fc12fc1
#define EXTENTS_PER_CALL 128u

static unsigned long file_system_of(int fd)
{
	struct statfs st;

	return fstatfs(fd, &st) == 0 ? (unsigned long)st.f_type : 0;
}

/* Returns true if the file shares an extent with another file, such as a snapshot or a reflink. */
static bool shares_blocks(int fd)
{
	union {
		struct fiemap map;
		char bytes[sizeof(struct fiemap) + EXTENTS_PER_CALL * sizeof(struct fiemap_extent)];
	} request = {.map = {.fm_extent_count = EXTENTS_PER_CALL}};
	struct fiemap *map = &request.map;

	do {
		map->fm_length = FIEMAP_MAX_OFFSET - map->fm_start;
		if (ioctl(fd, FS_IOC_FIEMAP, map) != 0)
			return false;
		for (unsigned i = 0; i < map->fm_mapped_extents; i++) {
			const struct fiemap_extent *e = &map->fm_extents[i];
			if (e->fe_flags & FIEMAP_EXTENT_SHARED)
				return true;
			map->fm_start = e->fe_logical + e->fe_length;
		}
	} while (map->fm_mapped_extents == EXTENTS_PER_CALL);
	return false;
}

enum cow_reason cow_reason_of(int fd)
{
	const unsigned long type = file_system_of(fd);
	int flags;

	if (type == ZFS_SUPER_MAGIC)
		return COW_ALWAYS;
	if (type != BTRFS_SUPER_MAGIC && type != XFS_SUPER_MAGIC)
		return COW_NONE;
	if (type == BTRFS_SUPER_MAGIC && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
	    !(flags & FS_NOCOW_FL))
		return COW_FLAG;
	return shares_blocks(fd) ? COW_SHARED : COW_NONE;
}

void cow_disable(const char *dir)
{
	const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int flags;

	if (fd < 0)
		return;
	if (file_system_of(fd) == BTRFS_SUPER_MAGIC && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 &&
	    !(flags & FS_NOCOW_FL)) {
		/* btrfs rejects the flag while a flag for compression is set. */
		flags &= ~(FS_COMPR_FL | FS_NOCOMP_FL);
		ioctl(fd, FS_IOC_SETFLAGS, &flags);
		flags |= FS_NOCOW_FL;
		ioctl(fd, FS_IOC_SETFLAGS, &flags);
	}
	close(fd);
}

void cow_show_freed_space(int fd)
{
	if (file_system_of(fd) == BTRFS_SUPER_MAGIC)
		ioctl(fd, BTRFS_IOC_START_SYNC, NULL);
}
