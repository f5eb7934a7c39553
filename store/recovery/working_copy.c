/* working_copy.c: copies a node's identity, log and store, so that `tallyctl recover` can work on
 * the copy. A failed recovery then leaves the original intact. */
#include "store/recovery/working_copy.h"

#include "base/dir_sync.h"
#include "store/datadir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define STEP_BYTES (1u << 30)

/* copy_file_range(2) shares blocks where it can, but not all file systems have it. */
static int copy_content(int from, int to)
{
	ssize_t n;
	do {
		n = copy_file_range(from, NULL, to, NULL, STEP_BYTES, 0);
		if (n < 0)
			n = sendfile(to, from, NULL, STEP_BYTES);
	} while (n > 0);
	return n < 0 || fsync(to) < 0 ? -errno : 0;
}

/* Copies a regular file durably. Other kinds of file are skipped. */
static int copy_file(const char *from_dir, const char *to_dir, const char *name)
{
	char path[DATADIR_PATH_BYTES];
	struct stat st;
	datadir_path(from_dir, name, path);
	if (stat(path, &st) == 0 && !S_ISREG(st.st_mode))
		return 0;
	int from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
		return -errno;
	datadir_path(to_dir, name, path);
	int to = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	int rc = to < 0 ? -errno : copy_content(from, to);
	if (to >= 0)
		close(to);
	close(from);
	return rc;
}

/* Gives a regular file a second name. */
static int link_file(const char *from_dir, const char *to_dir, const char *name)
{
	char from[DATADIR_PATH_BYTES], to[DATADIR_PATH_BYTES];
	struct stat st;
	datadir_path(from_dir, name, from);
	datadir_path(to_dir, name, to);
	if (stat(from, &st) == 0 && !S_ISREG(st.st_mode))
		return 0;
	/* The log may be on another disk, behind a symlink. */
	return link(from, to) == 0 ? 0 : copy_file(from_dir, to_dir, name);
}

typedef int copy_fn(const char *from_dir, const char *to_dir, const char *name);

static int copy_folder(const char *data, const char *copy, const char *folder, copy_fn *fn)
{
	char from[DATADIR_PATH_BYTES], to[DATADIR_PATH_BYTES];
	datadir_path(data, folder, from);
	datadir_path(copy, folder, to);
	DIR *d = opendir(from);
	if (!d)
		return errno == ENOENT ? 0 : -errno;
	int rc = mkdir(to, 0700) < 0 ? -errno : 0;
	for (struct dirent *e; rc == 0;) {
		errno = 0;
		if (!(e = readdir(d))) {
			rc = -errno;
			break;
		}
		rc = fn(from, to, e->d_name);
	}
	closedir(d);
	return rc < 0 ? rc : dir_sync_entries(to);
}

static bool is_mount_point(const char *data, const char *folder)
{
	char path[DATADIR_PATH_BYTES];
	struct statx st;
	datadir_path(data, folder, path);
	return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, 0, &st) == 0 &&
	       st.stx_attributes & STATX_ATTR_MOUNT_ROOT;
}

static const char *const folders[] = {DATADIR_LOG, DATADIR_STORE, DATADIR_LOG_ASIDE,
				      DATADIR_STORE_ASIDE};

/* Makes the data directory DATA/`name`, and fills it with the results of `fn`. */
static int copy_data(const char *data, const char *name, copy_fn *fn, struct error *why)
{
	char copy[DATADIR_PATH_BYTES];
	datadir_path(data, name, copy);
	int rc = mkdir(copy, 0700) < 0 ? -errno : fn(data, copy, "node");
	if (rc == 0 && datadir_has(data, DATADIR_NODE_ASIDE))
		rc = fn(data, copy, DATADIR_NODE_ASIDE);
	for (size_t i = 0; rc == 0 && i < sizeof(folders) / sizeof(*folders); i++)
		rc = copy_folder(data, copy, folders[i], fn);
	if (rc == 0)
		rc = dir_sync_entries(copy);
	if (rc < 0)
		error_set(why,
			  "%s: cannot copy log and store: %s; free space for a copy, or move the "
			  "directory to another disk",
			  data, strerror(-rc));
	return rc;
}

int working_copy_make(const char *data, struct error *why)
{
	for (size_t i = 0; i < sizeof(folders) / sizeof(*folders); i++)
		if (is_mount_point(data, folders[i]))
			return error_fail(why, -EXDEV,
					  "%s/%s: a mount point can't be replaced: copy the data "
					  "directory to one disk, and recover it there",
					  data, folders[i]);
	return copy_data(data, DATADIR_RECOVERY, copy_file, why);
}

int working_copy_keep_original(const char *data, struct error *why)
{
	char copy[DATADIR_PATH_BYTES];
	int rc = copy_data(data, DATADIR_RECOVERY "/" DATADIR_ORIGINAL, link_file, why);
	datadir_path(data, DATADIR_RECOVERY, copy);
	if (rc == 0 && (rc = dir_sync_entries(copy)) < 0)
		error_set(why, "%s: %s", data, strerror(-rc));
	return rc;
}

/* Rewrites the paths in an error message, so that they name DATA and not its copy. */
void working_copy_name_originals(const char *data, struct error *why)
{
	char copy[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_RECOVERY, copy);
	for (char *at = why->text; (at = strstr(at, copy)); at += strlen(data))
		memmove(at + strlen(data), at + strlen(copy), strlen(at + strlen(copy)) + 1);
}
