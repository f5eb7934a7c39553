/* Copies the LMDB file without its free pages, and puts the copy in its place.
 *
 * The copy is made in the store's directory, and one rename makes it the store. So a crash leaves
 * one whole file or the other. A snapshot may rename that directory at any time, so all names are
 * relative to a descriptor of it. */
#include "store/mvcc/backend/backend.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define COPY_FILE "data.new"
#define COPY_LOCK COPY_FILE "-lock" /* LMDB chooses this name. */
#define COMMIT_BYTES (4u << 20)

struct rewrite {
	struct backend *from, *to;
	MDB_txn *reading; /* The transaction in `from`. */
	enum backend_database which;
	MDB_txn *txn;
	size_t uncommitted;
	bool (*gives_up)(void *ctx);
	void *ctx;
};

void backend_remove_copy(const char *dir)
{
	static const char *const files[] = {COPY_FILE, COPY_LOCK};
	char path[PATH_MAX];
	for (unsigned i = 0; i < 2; i++) {
		snprintf(path, sizeof path, "%s/%s", dir, files[i]);
		unlink(path);
	}
}

/* Opens the directory that currently holds the backend's file, or returns a negative errno. The
 * inode comparison detects a rename between reading the path and opening it. */
static int rewrite_open_directory(const struct backend *b)
{
	char link[32], path[PATH_MAX];
	struct stat own, named;
	snprintf(link, sizeof link, "/proc/self/fd/%d", b->fd);
	ssize_t size = readlink(link, path, sizeof path);
	char *slash = size > 0 ? memrchr(path, '/', (size_t)size) : NULL;
	if (!slash)
		return -ENOENT;
	*slash = '\0';
	int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (dir < 0)
		return -errno;
	if (fstat(b->fd, &own) == 0 && fstatat(dir, "data.mdb", &named, 0) == 0 &&
	    own.st_dev == named.st_dev && own.st_ino == named.st_ino)
		return dir;
	close(dir);
	return -ENOENT;
}

static int rewrite_commit(struct rewrite *w)
{
	int error = w->txn ? backend_fill_commit(w->txn) : 0;
	w->txn = NULL;
	w->uncommitted = 0;
	backend_release_pages(w->from, w->reading); /* Otherwise the whole file becomes resident. */
	return error ? error : w->gives_up(w->ctx) ? -EINTR : 0;
}

/* Appends an entry to the copy. Commits every COMMIT_BYTES, to bound LMDB's memory use. */
static int rewrite_entry(void *ctx, struct span key, struct span value)
{
	struct rewrite *w = ctx;
	int error = w->txn ? 0 : backend_fill_begin(w->to, &w->txn);
	if (!error)
		error = backend_fill_append(w->to, w->txn, w->which, key, value);
	w->uncommitted += key.size + value.size;
	return !error && w->uncommitted >= COMMIT_BYTES ? rewrite_commit(w) : error;
}

/* Copies all four databases from one read transaction, and syncs the copy. */
static int rewrite_all(struct backend *from, struct rewrite *w)
{
	MDB_txn *txn;
	int error = backend_begin(from, &txn);
	if (error)
		return error;
	w->reading = txn;
	for (w->which = BACKEND_RECORDS; w->which <= BACKEND_DATABASES && !error; w->which++)
		error = backend_walk(from, txn, w->which, (struct span){0}, rewrite_entry, w);
	if (!error)
		error = rewrite_commit(w);
	if (w->txn)
		backend_fill_abort(w->txn);
	backend_end(from, txn);
	return error ? error : backend_sync(w->to);
}

/* Opens the copy in `to`, or returns -EINTR once gives_up() is true. The rename can't be
 * undone, so a failed sync of the directory is reported separately, in *sync_error. */
int backend_rewrite(struct backend *from, struct backend *to, bool (*gives_up)(void *ctx),
		    void *ctx, int *sync_error)
{
	struct rewrite w = {.from = from, .to = to, .gives_up = gives_up, .ctx = ctx};
	char path[32];
	MDB_envinfo info;
	int dir = rewrite_open_directory(from);
	if (dir < 0)
		return dir;
	snprintf(path, sizeof path, "/proc/self/fd/%d", dir);
	mdb_env_info(from->env, &info);
	const struct backend_config config = {.dir = path,
					      .file = COPY_FILE,
					      .map_bytes = info.me_mapsize,
					      .no_sync = from->no_sync};
	int error = backend_open_filling(to, &config, NULL);
	if (!error)
		error = rewrite_all(from, &w);
	/* LMDB keeps the page buffers of its largest transaction until it is closed. */
	if (!error) {
		backend_close(to);
		error = backend_open_filling(to, &config, NULL);
	}
	if (!error && renameat(dir, COPY_FILE, dir, "data.mdb"))
		error = -errno;
	/* No other process uses the store, so the lock file needs no name once it is open. */
	backend_remove_copy(path);
	if (error)
		backend_close(to);
	else
		*sync_error = from->no_sync || fsync(dir) == 0 ? 0 : -errno;
	close(dir);
	return error;
}
