/* Keeps file contents in the folder "contents" of a copy's state directory, each named after its
 * digest. Installs, rollbacks and `diff` read from there, so they work without the cluster. */
#include "ext/adopt/copy/content.h"

#include "base/alloc.h"
#include "base/read_whole.h"
#include "ext/adopt/copy/local.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FOLDER "contents/"
#define HEX_BYTES (2 * TREE_DIGEST_BYTES + 1)
/* So many contents get an fsync each. A changed file has an old and a new content. */
#define SINGLE_SYNCS_MAX (2 * COPY_SINGLE_SYNCS_MAX)

int copy_write_all(int fd, const struct writer *bytes)
{
	for (size_t at = 0; at < bytes->size;) {
		ssize_t put = write(fd, bytes->data + at, bytes->size - at);
		if (put < 0)
			return -errno;
		at += (size_t)put;
	}
	return 0;
}

int copy_write_file(int dir, const char *name, const struct writer *bytes, enum copy_sync sync)
{
	int fd = openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);

	if (fd < 0)
		return -errno;
	int error = copy_write_all(fd, bytes);
	if (!error && sync == COPY_SYNC_NOW && fsync(fd) < 0)
		error = -errno;
	close(fd);
	if (error)
		unlinkat(dir, name, 0);
	return error;
}

/* The fsync also reports a failure of the file system's journal, which syncfs may not. */
int copy_sync_file_system(int dir)
{
	return syncfs(dir) < 0 || fsync(dir) < 0 ? -errno : 0;
}

/* Returns any error with which the kernel has failed to write this file to disk. */
int copy_check_written(int dir, const char *name)
{
	const int fd = openat(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

	if (fd < 0)
		return errno == ELOOP ? 0 : -errno; /* A symlink has no data to check. */
	const int error = sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_AFTER) < 0 ? -errno : 0;
	close(fd);
	return error;
}

/* Syncs all contents with one flush of their file system, and then checks each for errors. */
static int content_sync_all(const struct copy *c)
{
	const int fd = openat(c->fd, FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	DIR *dir = fdopendir(fd);
	alloc_check(dir != NULL);
	int error = copy_sync_file_system(fd);
	for (const struct dirent *d; !error && (d = readdir(dir));)
		error = copy_check_written(fd, d->d_name);
	closedir(dir);
	return error;
}

static void content_path(const struct copy_file *f, char out[sizeof(FOLDER) + HEX_BYTES])
{
	sodium_bin2hex(stpcpy(out, FOLDER), HEX_BYTES, f->digest, sizeof(f->digest));
}

/* Returns -EBADMSG unless `bytes` have the digest of `f`. */
static int content_check(const struct copy_file *f, const struct writer *bytes)
{
	uint8_t digest[TREE_DIGEST_BYTES];

	crypto_generichash(digest, sizeof(digest), bytes->data, bytes->size, NULL, 0);
	return memcmp(digest, f->digest, sizeof(digest)) == 0 ? 0 : -EBADMSG;
}

int copy_content_get(const struct copy *c, const struct copy_file *f, struct writer *out)
{
	char path[sizeof(FOLDER) + HEX_BYTES];

	content_path(f, path);
	int error = read_whole(c->fd, path, out);
	if (error)
		return error == -ENOENT ? -EBADMSG : error;
	return content_check(f, out);
}

int copy_sync_path(const struct copy *c, const char *path)
{
	int fd = openat(c->fd, path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	int error = fsync(fd) < 0 ? -errno : 0;
	close(fd);
	return error;
}

/* Stores the content of `f`. Only the first few are synced here. Beyond that, copy_content_sync
 * syncs the whole file system, which takes fewer disk flushes. */
int copy_content_put(struct copy *c, const struct copy_file *f, const struct writer *bytes)
{
	char path[sizeof(FOLDER) + HEX_BYTES];
	struct writer kept = {0};
	int error = content_check(f, bytes);

	content_path(f, path);
	if (!error && mkdirat(c->fd, FOLDER, 0700) < 0 && errno != EEXIST)
		error = -errno;
	if (!error && copy_content_get(c, f, &kept) != 0)
		error = copy_write_file(c->fd, path, bytes, COPY_NO_SYNC);
	writer_free(&kept);
	/* An existing content needs the sync too, because its writer may have been killed. */
	if (!error && ++c->contents_written <= SINGLE_SYNCS_MAX)
		error = copy_sync_path(c, path);
	return error;
}

int copy_content_put_local(struct copy *c, const struct copy_file *f)
{
	struct writer bytes = {0};

	if (!copy_has_content(f->mode))
		return 0;
	int error = copy_local_read(f, &bytes);
	if (!error)
		error = copy_content_put(c, f, &bytes);
	writer_free(&bytes);
	return error;
}

int copy_content_sync(struct copy *c)
{
	const unsigned count = c->contents_written;

	c->contents_written = 0;
	if (count == 0)
		return 0;
	return count > SINGLE_SYNCS_MAX ? content_sync_all(c) : copy_sync_path(c, FOLDER);
}

static int by_digest(const void *a, const void *b)
{
	return memcmp(a, b, TREE_DIGEST_BYTES);
}

/* Deletes the contents that no file list of the copy's state refers to. Errors are ignored. */
void copy_content_prune(const struct copy *c)
{
	const struct copy_files *const lists[] = {&c->good, &c->base, &c->in_doubt, NULL};
	const size_t count = c->good.count + c->base.count + c->in_doubt.count;
	uint8_t digest[TREE_DIGEST_BYTES];
	DIR *dir = fdopendir(openat(c->fd, FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC));

	if (!dir)
		return;
	uint8_t *digests = xcalloc(count + 1, sizeof(digest)), *end = digests;
	for (const struct copy_files *const *l = lists; *l; l++)
		for (size_t i = 0; i < (*l)->count; i++)
			end = mempcpy(end, (*l)->items[i].digest, sizeof(digest));
	qsort(digests, count, sizeof(digest), by_digest);
	for (const struct dirent *d; (d = readdir(dir));)
		if (sodium_hex2bin(digest, sizeof(digest), d->d_name, HEX_BYTES - 1, NULL, NULL,
				   NULL) == 0 &&
		    !bsearch(digest, digests, count, sizeof(digest), by_digest))
			unlinkat(dirfd(dir), d->d_name, 0);
	closedir(dir);
	free(digests);
	if (count == 0)
		unlinkat(c->fd, FOLDER, AT_REMOVEDIR);
}
