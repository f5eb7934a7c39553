/* datadir.c: renames and removes the directories of log and store, safely across crashes. */
#include "store/datadir.h"

#include "base/dir_sync.h"
#include "store/mvcc/dump.h"

#include <dirent.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

void folder_path(const char *data, const char *folder, char path[FOLDER_PATH_BYTES])
{
	snprintf(path, FOLDER_PATH_BYTES, "%s/%s", data, folder);
}

void folder_remove(const char *data, const char *folder)
{
	char path[FOLDER_PATH_BYTES], file[FOLDER_PATH_BYTES + 400];
	folder_path(data, folder, path);
	DIR *d = opendir(path);
	if (!d)
		return;
	for (struct dirent *e; (e = readdir(d));) {
		snprintf(file, sizeof(file), "%s/%s", path, e->d_name);
		if (e->d_name[0] != '.')
			unlink(file);
	}
	closedir(d);
	rmdir(path);
}

static bool folder_exists(const char *data, const char *folder)
{
	char path[FOLDER_PATH_BYTES];
	folder_path(data, folder, path);
	return access(path, F_OK) == 0;
}

static int folder_rename(const char *data, const char *from, const char *to)
{
	char a[FOLDER_PATH_BYTES], b[FOLDER_PATH_BYTES];
	folder_path(data, from, a);
	folder_path(data, to, b);
	return rename(a, b) < 0 ? -errno : 0;
}

int folders_switch(const char *data)
{
	int rc = folders_drop_old(data);
	if (rc == 0)
		rc = folder_rename(data, FOLDER_STORE, FOLDER_OLD);
	if (rc == 0)
		rc = folder_rename(data, FOLDER_NEW, FOLDER_STORE);
	return rc < 0 ? rc : dir_sync_entries(data);
}

int folders_drop_old(const char *data)
{
	char path[FOLDER_PATH_BYTES];
	folder_path(data, FOLDER_OLD, path);
	return mvcc_load_remove(path);
}

void folders_drop_aside(const char *data)
{
	folder_remove(data, FOLDER_STORE_ASIDE);
	folder_remove(data, FOLDER_LOG_ASIDE);
}

int folders_set_aside(const char *data)
{
	int rc = 0;
	folders_drop_aside(data);
	if (folder_exists(data, FOLDER_LOG))
		rc = folder_rename(data, FOLDER_LOG, FOLDER_LOG_ASIDE);
	if (rc == 0 && folder_exists(data, FOLDER_STORE))
		rc = folder_rename(data, FOLDER_STORE, FOLDER_STORE_ASIDE);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc;
}

/* After a crash between the two renames, folders_settle sets the store aside again. */
int folders_put_back(const char *data)
{
	if (!folder_exists(data, FOLDER_STORE_ASIDE))
		return 0;
	folder_remove(data, FOLDER_LOG);
	folder_remove(data, FOLDER_STORE);
	int rc = folder_rename(data, FOLDER_STORE_ASIDE, FOLDER_STORE);
	if (rc == 0 && folder_exists(data, FOLDER_LOG_ASIDE))
		rc = folder_rename(data, FOLDER_LOG_ASIDE, FOLDER_LOG);
	return rc < 0 ? rc : dir_sync_entries(data);
}

int folders_settle(const char *data)
{
	int rc = 0;
	if (folder_exists(data, FOLDER_LOG_ASIDE) && !folder_exists(data, FOLDER_LOG) &&
	    !folder_exists(data, FOLDER_STORE_ASIDE) && folder_exists(data, FOLDER_STORE))
		rc = folder_rename(data, FOLDER_STORE, FOLDER_STORE_ASIDE);
	if (rc < 0)
		return rc;
	if (!folder_exists(data, FOLDER_OLD))
		return 0;
	if (!folder_exists(data, FOLDER_STORE))
		rc = folder_rename(data, folder_exists(data, FOLDER_NEW) ? FOLDER_NEW : FOLDER_OLD,
				   FOLDER_STORE);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc < 0 ? rc : folders_drop_old(data);
}
