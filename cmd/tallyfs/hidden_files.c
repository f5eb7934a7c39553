/* Warns if a mount is about to hide local files. */
#include "cmd/tallyfs/hidden_files.h"

#include "base/escape.h"
#include "base/shell_word.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>

void hidden_files_warn(const char *mountpoint)
{
	DIR *dir = opendir(mountpoint);
	const struct dirent *e;
	char name[sizeof(e->d_name)];

	if (!dir)
		return;
	while ((e = readdir(dir)) && (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0))
		continue;
	if (e) {
		snprintf(name, sizeof(name), "%s", e->d_name);
		escape_message(name);
		fprintf(stderr,
			"tallyfs: warning: %s is not empty: the mount hides its files, such as %s; "
			"to share them, unmount, move them away, and use tallyctl publish DIR "
			"--to %s\n",
			mountpoint, name, shell_word(mountpoint).text);
	}
	closedir(dir);
}
