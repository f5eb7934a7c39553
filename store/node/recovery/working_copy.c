/* working_copy.c: copies a node's identity, log and store, so that `tallyctl recover` can work on
 * the copy. A failed recovery then leaves the original intact. */
#include "store/node/recovery/working_copy.h"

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

static int copy_folder(const char *data, const char *copy, const char *folder)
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
		rc = copy_file(from, to, e->d_name);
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

int working_copy_make(const char *data, struct error *why)
{
	static const char *const folders[] = {DATADIR_LOG, DATADIR_STORE, DATADIR_LOG_ASIDE,
					      DATADIR_STORE_ASIDE};
	char copy[DATADIR_PATH_BYTES];
	datadir_path(data, DATADIR_RECOVERY, copy);
	int rc = mkdir(copy, 0700) < 0 ? -errno : copy_file(data, copy, "node");
	for (size_t i = 0; rc == 0 && i < sizeof(folders) / sizeof(*folders); i++) {
		if (is_mount_point(data, folders[i]))
			return error_fail(why, -EXDEV,
					  "%s/%s: a mount point can't be replaced: copy the data "
					  "directory to one disk, and recover it there",
					  data, folders[i]);
		rc = copy_folder(data, copy, folders[i]);
	}
	if (rc < 0)
		error_set(why,
			  "%s: cannot copy log and store: %s; free space for a copy, or move the "
			  "directory to another disk",
			  data, strerror(-rc));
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
