/* datadir.c: renames and removes the directories of log and store, safely across crashes. */
#include "store/datadir.h"

#include "base/dir_sync.h"
#include "store/mvcc/dump.h"

#include <dirent.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

void datadir_path(const char *data, const char *folder, char path[DATADIR_PATH_BYTES])
{
	snprintf(path, DATADIR_PATH_BYTES, "%s/%s", data, folder);
}

void datadir_remove(const char *data, const char *folder)
{
	char path[DATADIR_PATH_BYTES], file[DATADIR_PATH_BYTES + 400];
	datadir_path(data, folder, path);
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
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, folder, path);
	return access(path, F_OK) == 0;
}

static int folder_rename(const char *data, const char *from, const char *to)
{
	char a[DATADIR_PATH_BYTES], b[DATADIR_PATH_BYTES];
	datadir_path(data, from, a);
	datadir_path(data, to, b);
	return rename(a, b) < 0 ? -errno : 0;
}

int datadir_switch(const char *data)
{
	int rc = datadir_drop_old(data);
	if (rc == 0)
		rc = folder_rename(data, DATADIR_STORE, DATADIR_OLD);
	if (rc == 0)
		rc = folder_rename(data, DATADIR_NEW, DATADIR_STORE);
	return rc < 0 ? rc : dir_sync_entries(data);
}

int datadir_drop_old(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_OLD, path);
	return mvcc_load_remove(path);
}

void datadir_drop_aside(const char *data)
{
	datadir_remove(data, DATADIR_STORE_ASIDE);
	datadir_remove(data, DATADIR_LOG_ASIDE);
}

int datadir_set_aside(const char *data)
{
	int rc = 0;
	datadir_drop_aside(data);
	if (folder_exists(data, DATADIR_LOG))
		rc = folder_rename(data, DATADIR_LOG, DATADIR_LOG_ASIDE);
	if (rc == 0 && folder_exists(data, DATADIR_STORE))
		rc = folder_rename(data, DATADIR_STORE, DATADIR_STORE_ASIDE);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc;
}

/* After a crash between the two renames, datadir_settle sets the store aside again. */
int datadir_put_back(const char *data)
{
	if (!folder_exists(data, DATADIR_STORE_ASIDE))
		return 0;
	datadir_remove(data, DATADIR_LOG);
	datadir_remove(data, DATADIR_STORE);
	int rc = folder_rename(data, DATADIR_STORE_ASIDE, DATADIR_STORE);
	if (rc == 0 && folder_exists(data, DATADIR_LOG_ASIDE))
		rc = folder_rename(data, DATADIR_LOG_ASIDE, DATADIR_LOG);
	return rc < 0 ? rc : dir_sync_entries(data);
}

int datadir_settle(const char *data)
{
	int rc = 0;
	if (folder_exists(data, DATADIR_LOG_ASIDE) && !folder_exists(data, DATADIR_LOG) &&
	    !folder_exists(data, DATADIR_STORE_ASIDE) && folder_exists(data, DATADIR_STORE))
		rc = folder_rename(data, DATADIR_STORE, DATADIR_STORE_ASIDE);
	if (rc < 0)
		return rc;
	if (!folder_exists(data, DATADIR_OLD))
		return 0;
	if (!folder_exists(data, DATADIR_STORE))
		rc = folder_rename(data,
				   folder_exists(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD,
				   DATADIR_STORE);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc < 0 ? rc : datadir_drop_old(data);
}
