/* Warns if a mount is about to hide local files. */
#include "cmd/tallyfs/hidden_files.h"

#include "base/log.h"

#include <dirent.h>
#include <string.h>

void hidden_files_warn(const char *mountpoint)
{
	DIR *dir = opendir(mountpoint);
	const struct dirent *e;

	if (!dir)
		return;
	while ((e = readdir(dir)) && (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0))
		continue;
	if (e)
		log_warn("%s is not empty: the mount hides its files, such as %s; to share them, "
			 "unmount, move them away, and use tallyctl publish",
			 mountpoint, e->d_name);
	closedir(dir);
}
