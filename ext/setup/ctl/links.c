/* Finds symlinks in /etc that point into a mount. fts(3) won't do: it would stat a hung mount. */
#include "ext/setup/ctl/links.h"

#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DEPTH_MAX 16

static bool is_mount_point(const struct mount_table *t, const char *path)
{
	for (size_t i = 0; i < t->count; i++)
		if (strcmp(t->entries[i].target, path) == 0)
			return true;
	return false;
}

static void links_walk(const struct mount_table *mounts, const char *mountpoint,
		       const char *directory, unsigned depth)
{
	DIR *dir = depth < DEPTH_MAX ? opendir(directory) : NULL;

	for (const struct dirent *e; dir && (e = readdir(dir));) {
		char path[PATH_MAX], target[PATH_MAX] = "";

		if (e->d_type == DT_REG || !strcmp(e->d_name, ".") || !strcmp(e->d_name, "..") ||
		    snprintf(path, sizeof(path), "%s/%s", directory, e->d_name) >= PATH_MAX ||
		    is_mount_point(mounts, path))
			continue;
		const bool is_link = readlink(path, target, sizeof(target) - 1) > 0;
		if (!is_link) /* opendir fails harmlessly if it is no directory. */
			links_walk(mounts, mountpoint, path, depth + 1);
		else if (path_below(mountpoint, target))
			ctl_message("warning: %s links into %s, whose files are gone: replace the "
				    "link with a copy from a member",
				    path, mountpoint);
	}
	if (dir)
		closedir(dir);
}

void links_warn(const char *mountpoint)
{
	struct mount_table mounts;

	mount_table_read(&mounts);
	links_walk(&mounts, mountpoint, "/etc", 0);
	mount_table_free(&mounts);
}
