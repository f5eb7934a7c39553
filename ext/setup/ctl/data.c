/* Fills, empties and moves the data directory (DATA). It works entry by entry where needed, because
 * DATA may be a mounted volume, which rename(2) can't move or replace. */
#include "ext/setup/ctl/data.h"

#include "base/dir_sync.h"
#include "cmd/tallyctl/ctl.h"
#include "ext/etcd/ctl/etcd_snapshot.h"
#include "cmd/tallyctl/backup/backup.h"
#include "ext/keep_mount/keeper.h"
#include "store/datadir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The daemon accepts a new DATA with names that begin with "store.". */
#define EARLIER "store.earlier."
#define RESTORED "store.restored"
#define WALK_FDS 16

/* Returns the next name that counts as data, or NULL. The skipped names may stay in a new DATA. */
static const char *next_entry(DIR *dir)
{
	for (const struct dirent *e; (e = readdir(dir));) {
		const char *name = e->d_name;
		if (strcmp(name, ".") && strcmp(name, "..") && strcmp(name, "lost+found") &&
		    strcmp(name, DATADIR_CONFIG) && strcmp(name, KEEPER_SOCKET) &&
		    strncmp(name, EARLIER, strlen(EARLIER)))
			return name;
	}
	return NULL;
}

int data_is_used(const char *data)
{
	DIR *dir = opendir(data);

	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	const bool used = next_entry(dir) != NULL;
	closedir(dir);
	return used;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	(void)st;
	(void)type;
	(void)walk;
	remove(path); /* Best effort: the walk continues after a failure. */
	return 0;
}

void data_delete(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	DIR *dir = opendir(data);

	if (!dir)
		return;
	for (const char *name; (name = next_entry(dir));) {
		datadir_path(data, name, path);
		nftw(path, remove_entry, WALK_FDS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
	}
	closedir(dir);
}

/* Moves the entries of a directory. The file `node` goes last, so it marks an unfinished move. */
static int move_entries(const char *from, const char *to)
{
	char path[DATADIR_PATH_BYTES];
	DIR *dir = opendir(from);
	int error = 0;

	if (!dir)
		return -errno;
	for (const char *name; !error && (name = next_entry(dir));) {
		datadir_path(to, name, path);
		if (strcmp(name, "node") != 0 && renameat(dirfd(dir), name, AT_FDCWD, path) != 0)
			error = -errno;
	}
	datadir_path(to, "node", path);
	if (!error)
		error = dir_sync_entries(to);
	if (!error && renameat(dirfd(dir), "node", AT_FDCWD, path) != 0 && errno != ENOENT)
		error = -errno;
	closedir(dir);
	if (!error)
		error = dir_sync_entries(to);
	return error ? error : dir_sync_entries(from);
}

/* Renames DATA to DATA.old.XXXXXX. mkdtemp reserves the name, and rename replaces it. */
static int rename_aside(const char *data, char old[DATA_ASIDE_BYTES])
{
	snprintf(old, DATA_ASIDE_BYTES, "%s.old.XXXXXX", data);
	if (!mkdtemp(old))
		return -errno;
	int error = rename(data, old) != 0 ? -errno : dir_sync_parent(data);
	if (error)
		rmdir(old);
	return error;
}

int data_set_aside(const char *data, char old[DATA_ASIDE_BYTES])
{
	const int error = datadir_has(data, DATADIR_CONFIG) ? -EBUSY : rename_aside(data, old);

	if (error != -EBUSY && error != -EROFS)
		return error;
	snprintf(old, DATA_ASIDE_BYTES, "%s/" EARLIER "XXXXXX", data);
	return mkdtemp(old) ? move_entries(data, old) : -errno;
}

/* Makes the data directory `dir` from a backup of tallyfs, or from a snapshot of etcd. */
static int restore_into(const char *backup, const struct service_conf *c, const char *dir)
{
	return backup_is_of_etcd(backup)
		       ? etcd_snapshot_restore_for(backup, dir, c->options, c->mountpoint)
		       : ctl_restore(backup, dir, &(struct restored){0});
}

int data_restore(const char *backup, const struct service_conf *c)
{
	const char *data = c->data;
	char restored[DATADIR_PATH_BYTES];

	if (datadir_has(data, "node"))
		return CTL_DONE;
	datadir_path(data, RESTORED, restored);
	const int status =
		datadir_has(restored, "node") ? CTL_DONE : restore_into(backup, c, restored);
	if (status != CTL_DONE)
		return status;
	const int error = move_entries(restored, data);
	rmdir(restored);
	if (error)
		ctl_message("cannot move the files of %s: %s", restored, strerror(-error));
	return error ? CTL_REFUSED : CTL_DONE;
}

void data_note_config(const struct service_conf *c)
{
	char path[DATADIR_PATH_BYTES];

	if (!datadir_has(c->data, "node"))
		return;
	datadir_path(c->data, DATADIR_CONFIG_PATH, path);
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	dprintf(fd, "%s", c->dir);
	close(fd);
}

bool data_noted_config(const char *data, struct service_conf *c)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_CONFIG_PATH, path);
	FILE *f = fopen(path, "re");
	const bool found = f && fgets(c->dir, sizeof(c->dir), f);
	if (f)
		fclose(f);
	return found;
}
