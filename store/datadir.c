/* datadir.c: locks the data directory (DATA), and replaces the log and store directories in it so
 * that a crash at any point is recoverable. Damaged ones are "set aside" under other names. */
#include "store/datadir.h"

#include "base/cow.h"
#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "base/path_trust.h"
#include "store/mvcc/dump.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define RECOVER_LOCK "recover.lock"
#define OVERRULED "overruled"
/* XFS creates no file unless about 256 KiB are free. */
#define SOCKET_RESERVE_BYTES (1 << 20)
#define SOCKET_RESERVE_STEP_BYTES (32 << 10)

void datadir_path(const char *data, const char *folder, char path[DATADIR_PATH_BYTES])
{
	snprintf(path, DATADIR_PATH_BYTES, "%s/%s", data, folder);
}

/* Refuses a DATA of another user, and files that another user has put into DATA. */
static int check_entries(const char *data, struct error *why)
{
	char path[DATADIR_PATH_BYTES];
	DIR *d = opendir(data);
	int error = d ? 0 : error_at_path(why, -errno, data, strerror(errno));

	for (struct dirent *e; !error && (e = readdir(d));) {
		datadir_path(data, e->d_name, path);
		if (strcmp(e->d_name, "..") != 0)
			error = path_trust_name(path, why);
	}
	if (d)
		closedir(d);
	return error;
}

int datadir_protect(const char *data, struct error *why)
{
	struct stat st;
	int error = check_entries(data, why);

	if (error || geteuid() != 0 || stat(data, &st) != 0 || !(st.st_mode & (S_IWGRP | S_IWOTH)))
		return error;
	/* DATA is open to other users, as the top of a new tmpfs is. They can add files until the
	 * chmod(2), so the entries are checked again. */
	if (chmod(data, st.st_mode & 07755) != 0)
		return error_at_path(why, -errno, data, strerror(errno));
	return check_entries(data, why);
}

/* Disables copy-on-write, because log and store must be overwritten in place to work on a full
 * disk. Their directories inherit that from DATA, unless an older release or a copy made them. */
static void disable_cow(const char *data)
{
	static const char *const folders[] = {".", DATADIR_LOG, DATADIR_STORE};
	char path[DATADIR_PATH_BYTES];

	for (size_t i = 0; i < sizeof(folders) / sizeof(*folders); i++) {
		datadir_path(data, folders[i], path);
		cow_disable(path);
	}
}

int datadir_lock(const char *data, int *fd, struct error *why)
{
	char path[4096];
	struct stat st;

	if (mkdir(data, 0700) < 0 && errno != EEXIST) {
		int error = -errno;
		return error_fail(why, error, "%s: cannot create the data directory: %s", data,
				  strerror(-error));
	}
	if (stat(data, &st) < 0)
		return error_at_path(why, -errno, data, strerror(errno));
	if (!S_ISDIR(st.st_mode))
		return error_at_path(
			why, -ENOTDIR, data,
			"is not a directory; DATA is the directory where this node keeps its "
			"store");
	if ((size_t)snprintf(path, sizeof(path), "%s/lock", data) >= sizeof(path))
		return error_at_path(why, -ENAMETOOLONG, data, "the path is too long");
	int refused = datadir_protect(data, why);
	if (refused)
		return refused;
	*fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (*fd < 0) {
		int error = -errno;
		return error_fail(why, error, "%s: cannot write to the data directory: %s", data,
				  strerror(-error));
	}
	if (flock(*fd, LOCK_EX | LOCK_NB) < 0) {
		int error = -errno;
		close(*fd);
		*fd = -1;
		if (error == -EWOULDBLOCK)
			return error_at_path(
				why, -EBUSY, data,
				"is in use by another tallyfs daemon; stop that one, or give "
				"another DATA");
		return error_at_path(why, error, path, strerror(-error));
	}
	disable_cow(data);
	return 0;
}

/* Sets space aside on XFS, which can't even create tallyctl's socket on a full disk. */
void datadir_reserve_sockets(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	struct statfs st;

	if (statfs(data, &st) != 0 || st.f_type != XFS_SUPER_MAGIC)
		return;
	datadir_path(data, DATADIR_SOCKET_RESERVE, path);
	int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return;
	/* A full disk rejects a single large request, although most of it would fit. */
	for (off_t at = 0; at < SOCKET_RESERVE_BYTES; at += SOCKET_RESERVE_STEP_BYTES)
		if (fallocate(fd, 0, at, SOCKET_RESERVE_STEP_BYTES) != 0)
			break;
	close(fd);
}

bool datadir_release_sockets(const char *data)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_SOCKET_RESERVE, path);
	return truncate(path, 0) == 0;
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

bool datadir_has(const char *data, const char *folder)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, folder, path);
	return access(path, F_OK) == 0;
}

uint64_t datadir_store_bytes(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	struct stat st;
	datadir_path(data, DATADIR_STORE "/data.mdb", path);
	return stat(path, &st) == 0 ? (uint64_t)st.st_blocks * 512 : 0;
}

int datadir_write_file(const char *data, const char *name, struct span content)
{
	char path[DATADIR_PATH_BYTES], temporary[DATADIR_PATH_BYTES];

	datadir_path(data, name, path);
	datadir_path(data, "node.new", temporary);
	int rc = durable_file_replace(AT_FDCWD, temporary, path, 0666, content);
	/* Sync the parent too, because the data directory itself may have just been created. */
	return rc < 0 ? rc : dir_sync_parent(data);
}

static int folder_rename(const char *data, const char *from, const char *to)
{
	char a[DATADIR_PATH_BYTES], b[DATADIR_PATH_BYTES];
	datadir_path(data, from, a);
	datadir_path(data, to, b);
	return rename(a, b) < 0 ? -errno : 0;
}

static void remove_file(const char *data, const char *name)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, name, path);
	unlink(path);
}

void datadir_forget_mount(const char *data)
{
	remove_file(data, DATADIR_KEPT_MOUNT);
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

bool datadir_has_aside(const char *data)
{
	return datadir_has(data, DATADIR_STORE_ASIDE) || datadir_has(data, DATADIR_LOG_ASIDE);
}

void datadir_drop_aside(const char *data)
{
	datadir_remove(data, DATADIR_STORE_ASIDE);
	datadir_remove(data, DATADIR_LOG_ASIDE);
	remove_file(data, DATADIR_NODE_ASIDE);
}

/* Returns the name of the file that says whose data directory this is. */
static const char *identity_file(const char *data)
{
	return datadir_has(data, DATADIR_MIRROR) ? DATADIR_MIRROR : "node";
}

/* Gives an identity file a second name. It is only ever replaced, so that preserves it. */
static int identity_link(const char *data, const char *name, const char *to_dir, const char *to)
{
	char a[DATADIR_PATH_BYTES], b[DATADIR_PATH_BYTES];
	datadir_path(data, name, a);
	datadir_path(to_dir, to, b);
	return link(a, b) < 0 && errno != EEXIST ? -errno : 0;
}

int datadir_mark_replaceable(const char *data)
{
	int rc = identity_link(data, identity_file(data), data, DATADIR_NODE_ASIDE);
	return rc < 0 ? rc : dir_sync_entries(data);
}

int datadir_mark_overruled(const char *data)
{
	char store[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_STORE_ASIDE, store);
	int rc = identity_link(data, "node", data, DATADIR_STORE_ASIDE "/" OVERRULED);
	return rc < 0 ? rc : dir_sync_entries(store);
}

unsigned datadir_find_overruled(const char *data)
{
	char mark[sizeof(((struct dirent *)NULL)->d_name) + 32];
	unsigned number = 0;
	DIR *d = opendir(data);
	for (struct dirent *e; d && number == 0 && (e = readdir(d));) {
		snprintf(mark, sizeof(mark), "%s/" DATADIR_STORE "/" OVERRULED, e->d_name);
		if (strncmp(e->d_name, DATADIR_KEPT_PREFIX, strlen(DATADIR_KEPT_PREFIX)) == 0 &&
		    datadir_has(data, mark))
			number = (unsigned)strtoul(e->d_name + strlen(DATADIR_KEPT_PREFIX), NULL,
						   10);
	}
	if (d)
		closedir(d);
	return number;
}

/* Durably renames from_dir/from to to_dir/to. */
static int folder_move(const char *from_dir, const char *from, const char *to_dir, const char *to)
{
	char a[DATADIR_PATH_BYTES], b[DATADIR_PATH_BYTES];
	datadir_path(from_dir, from, a);
	datadir_path(to_dir, to, b);
	int rc = rename(a, b) < 0 ? -errno : dir_sync_entries(to_dir);
	return rc < 0 ? rc : dir_sync_entries(from_dir);
}

/* Moves the set-aside log and store, with the node file, to the first unused store.kept.N. */
int datadir_keep_aside(const char *data)
{
	char kept[PATH_MAX + 32];
	const bool has_log = datadir_has(data, DATADIR_LOG_ASIDE),
		   has_store = datadir_has(data, DATADIR_STORE_ASIDE),
		   has_node = datadir_has(data, DATADIR_NODE_ASIDE);
	const char *node = identity_file(data);
	unsigned number = 0;
	int rc = 0;
	if (has_log || has_store) {
		do {
			snprintf(kept, sizeof(kept), "%s/" DATADIR_KEPT_PREFIX "%u", data,
				 ++number);
		} while (datadir_has(kept, DATADIR_STORE) ||
			 (has_log && datadir_has(kept, DATADIR_LOG)));
		rc = mkdir(kept, 0700) < 0 && errno != EEXIST ? -errno : dir_sync_entries(data);
		if (rc == 0)
			rc = identity_link(data, has_node ? DATADIR_NODE_ASIDE : node, kept, node);
	}
	if (rc == 0 && has_log)
		rc = folder_move(data, DATADIR_LOG_ASIDE, kept, DATADIR_LOG);
	if (rc == 0 && has_store)
		rc = folder_move(data, DATADIR_STORE_ASIDE, kept, DATADIR_STORE);
	if (rc < 0 || !has_node)
		return rc;
	remove_file(data, DATADIR_NODE_ASIDE); /* It must not vouch for later data. */
	return dir_sync_entries(data);
}

int datadir_set_aside(const char *data)
{
	/* An earlier call may have failed after its first rename. */
	const bool resumes =
		datadir_has(data, DATADIR_LOG_ASIDE) && !datadir_has(data, DATADIR_LOG) &&
		!(datadir_has(data, DATADIR_STORE_ASIDE) && datadir_has(data, DATADIR_STORE));
	int rc = resumes ? 0 : datadir_keep_aside(data);
	if (rc == 0 && datadir_has(data, DATADIR_LOG))
		rc = folder_rename(data, DATADIR_LOG, DATADIR_LOG_ASIDE);
	if (rc == 0 && datadir_has(data, DATADIR_STORE))
		rc = folder_rename(data, DATADIR_STORE, DATADIR_STORE_ASIDE);
	if (rc == 0 && datadir_has(data, DATADIR_EMPTY))
		rc = folder_rename(data, DATADIR_EMPTY, DATADIR_STORE);
	return rc < 0 ? rc : dir_sync_entries(data);
}

/* After a crash between the two renames, datadir_settle sets the store aside again. */
int datadir_put_back(const char *data)
{
	if (!datadir_has(data, DATADIR_STORE_ASIDE))
		return 0;
	datadir_remove(data, DATADIR_LOG);
	datadir_remove(data, DATADIR_STORE);
	int rc = folder_rename(data, DATADIR_STORE_ASIDE, DATADIR_STORE);
	if (rc == 0 && datadir_has(data, DATADIR_LOG_ASIDE))
		rc = folder_rename(data, DATADIR_LOG_ASIDE, DATADIR_LOG);
	if (rc == 0 && datadir_has(data, DATADIR_NODE_ASIDE))
		rc = folder_rename(data, DATADIR_NODE_ASIDE, "node");
	remove_file(data, DATADIR_NODE_ASIDE); /* rename(2) leaves two names of one file alone. */
	return rc < 0 ? rc : dir_sync_entries(data);
}

int datadir_announce_recovery(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, RECOVER_LOCK, path);
	const int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	/* This waits at most for a daemon's test below, because all recoveries share the lock. */
	flock(fd, LOCK_SH);
	return fd;
}

void datadir_end_recovery(const char *data, int fd)
{
	if (fd < 0)
		return;
	remove_file(data, RECOVER_LOCK);
	close(fd);
}

bool datadir_recovery_is_announced(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, RECOVER_LOCK, path);
	const int fd = datadir_has(data, RECOVER_LOCK) ? open(path, O_RDWR | O_CLOEXEC) : -1;
	if (fd < 0)
		return false;
	const bool locked = flock(fd, LOCK_EX | LOCK_NB) < 0 && errno == EWOULDBLOCK;
	close(fd);
	return locked;
}

int datadir_commit_recovery(const char *data)
{
	int rc = folder_rename(data, DATADIR_RECOVERY, DATADIR_RECOVERED);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc < 0 ? rc : folder_rename(data, DATADIR_RECOVERED "/node", "node");
}

/* Renames `folder` to `old`, and `with` to `folder`, as far as that has not happened yet. */
static int folder_replace(const char *data, const char *folder, const char *with, const char *old)
{
	if (!datadir_has(data, with))
		return 0;
	int rc = datadir_has(data, folder) ? folder_rename(data, folder, old) : 0;
	if (rc == 0)
		rc = folder_rename(data, with, folder);
	return rc < 0 ? rc : dir_sync_entries(data);
}

void datadir_unused_kept(const char *data, char name[DATADIR_KEPT_BYTES])
{
	unsigned number = 0;
	do {
		snprintf(name, DATADIR_KEPT_BYTES, DATADIR_KEPT_PREFIX "%u", ++number);
	} while (datadir_has(data, name));
}

/* Makes the data that a recovery has replaced the first unused store.kept.N, if it was saved. */
static int keep_original(const char *data)
{
	char kept[DATADIR_KEPT_BYTES];
	if (!datadir_has(data, DATADIR_RECOVERED "/" DATADIR_ORIGINAL))
		return 0;
	datadir_unused_kept(data, kept);
	int rc = folder_rename(data, DATADIR_RECOVERED "/" DATADIR_ORIGINAL, kept);
	return rc < 0 ? rc : dir_sync_entries(data);
}

/* Moves the log and store that `tallyctl recover` built in DATA/recovered into place, if its `node`
 * file has been moved out, which commits the recovery. Safe to repeat after a crash. */
static int install_recovered(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_RECOVERED "/node", path);
	if (access(path, F_OK) == 0)
		return 0; /* The recovery was not committed. */
	int rc = errno == ENOENT ? dir_sync_entries(data) : -errno;
	if (rc == 0)
		rc = dir_sync_parent(path);
	if (rc == 0)
		rc = keep_original(data);
	if (rc == 0)
		rc = folder_replace(data, DATADIR_LOG, DATADIR_RECOVERED "/" DATADIR_LOG,
				    DATADIR_RECOVERED "/wal.old");
	if (rc == 0)
		rc = folder_replace(data, DATADIR_STORE, DATADIR_RECOVERED "/" DATADIR_STORE,
				    DATADIR_RECOVERED "/" DATADIR_OLD);
	if (rc < 0)
		return rc;
	datadir_remove(data, DATADIR_NEW);
	/* Damaged data stays unless the recovery has used it. */
	if (!datadir_has(data, DATADIR_RECOVERED "/" DATADIR_STORE_ASIDE))
		datadir_drop_aside(data);
	return 0;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	(void)st, (void)type, (void)walk;
	return remove(path);
}

/* Installs the result of `tallyctl recover` if it was committed, and removes its work directory. */
static int settle_recovery(const char *data)
{
	char path[DATADIR_PATH_BYTES];
	int rc = 0;
	/* Rename the directory first, because a half-removed one could look committed. */
	if (datadir_has(data, DATADIR_RECOVERED) && (rc = install_recovered(data)) == 0)
		rc = folder_rename(data, DATADIR_RECOVERED, DATADIR_RECOVERY);
	datadir_path(data, DATADIR_RECOVERY, path);
	if (rc == 0 && datadir_has(data, DATADIR_RECOVERY) && (rc = dir_sync_entries(data)) == 0)
		nftw(path, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
	return rc;
}

/* Finishes at startup a recovery, setting aside or snapshot switch that a crash interrupted. */
int datadir_settle(const char *data)
{
	int rc = settle_recovery(data);
	/* The log was set aside, but the store was not yet. */
	if (rc == 0 && datadir_has(data, DATADIR_LOG_ASIDE) && !datadir_has(data, DATADIR_LOG) &&
	    !datadir_has(data, DATADIR_STORE_ASIDE) && datadir_has(data, DATADIR_STORE))
		rc = folder_rename(data, DATADIR_STORE, DATADIR_STORE_ASIDE);
	if (rc < 0)
		return rc;
	if (datadir_has(data, DATADIR_EMPTY))
		datadir_remove(data, DATADIR_EMPTY);
	if (!datadir_has(data, DATADIR_OLD)) /* No snapshot installation was interrupted. */
		return 0;
	if (!datadir_has(data, DATADIR_STORE))
		rc = folder_rename(data, datadir_has(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD,
				   DATADIR_STORE);
	if (rc == 0)
		rc = dir_sync_entries(data);
	return rc < 0 ? rc : datadir_drop_old(data);
}
