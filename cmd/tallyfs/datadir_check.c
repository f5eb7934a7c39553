/* Checks that a new data directory holds no unrelated files. One with a member's `node` file or a
 * mirror's journal is not new. A directory on the way to the mount point is allowed. */
#include "cmd/tallyfs/datadir_check.h"

#include "cmd/lib/etcd_root.h"
#include "cmd/tallyfs/default_key.h"
#include "store/datadir.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Returns true for the file names that may be in a data directory that no node has used yet. A new
 * disk or an interrupted first start leaves them. The log and the database pass here too, because
 * the store itself rejects them if the identity file DATA/node is missing. */
static bool is_datadir_entry(const char *name)
{
	static const char *const names[] = {
		".",
		"..",
		"lost+found",
		"lock",
		"node.new",
		"ctl",
		"mirror",
		"wal",
		"store",
		"keeper",
		DATADIR_KEPT_MOUNT,
		DATADIR_UNSAVED,
		DATADIR_SOCKET_RESERVE,
		DATADIR_COPY_REPORTS,
		DATADIR_CONFIG,
		DATADIR_CONFIG_PATH,
		DEFAULT_KEY_IN_HOME, /* If DATA is the home directory. */
		NULL};

	for (size_t i = 0; names[i]; i++) {
		if (strcmp(name, names[i]) == 0)
			return true;
	}
	return strncmp(name, "store.", strlen("store.")) == 0;
}

int datadir_check_unused(const char *data, const char *mountpoint, struct error *why)
{
	char path[PATH_MAX + NAME_MAX + 2];
	int error = 0;

	snprintf(path, sizeof(path), "%s/node", data);
	DIR *folder = access(path, F_OK) == 0 || datadir_has(data, DATADIR_JOURNAL) ? NULL
										    : opendir(data);
	if (!folder)
		return 0;
	for (struct dirent *e; !error && (e = readdir(folder));) {
		snprintf(path, sizeof(path), "%s/%s", data, e->d_name);
		if (is_datadir_entry(e->d_name) || path_after(mountpoint, path))
			continue;
		error_set(why,
			  "DATA %s holds other files, such as %s: give an empty or a new directory",
			  data, e->d_name);
		error = -ENOTEMPTY;
	}
	closedir(folder);
	return error;
}
