/* in_mount.c: looks a directory up in the mount table, which any account can read. */
#include "cmd/tallyctl/programs/in_mount.h"

#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int in_mount_check(const char *path, char dir[PATH_MAX])
{
	char copy[PATH_MAX];
	struct mount_table table;

	snprintf(copy, sizeof(copy), "%s", path);
	if (!realpath(dirname(copy), dir))
		return ctl_refuse("the directory of %s: %s", path, strerror(errno));
	mount_table_read(&table);
	const struct mount_entry *mount = mount_table_find(&table, dir);
	const bool inside = mount && mount->tallyfs;
	mount_table_free(&table);
	return inside ? CTL_DONE : ctl_misuse("%s is not in a tallyfs mount", path);
}
