/* Backs up the local edits that an update of a copy overwrites, in the copy's state directory. */
#include "cmd/tallyctl/copy/replaced.h"

#include "base/alloc.h"
#include "cmd/tallyctl/copy/content.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REPLACED "replaced"
#define REVERTED "reverted"
#define KEPT_FILES_MAX 100

/* Saves `f` in `folder`. The name includes part of the digest, so a retry adds no second file. */
static int keep_file(const struct copy *c, const struct copy_file *f, const char *folder, bool sync)
{
	char path[PATH_MAX + 256];
	struct writer bytes = {0};
	struct reader digest = reader_over(f->digest, sizeof(f->digest));

	snprintf(path, sizeof(path), "%s/%s/%.200s.%016" PRIx64, c->directory, folder,
		 strrchr(f->path, '/') + 1, reader_u64(&digest));
	mkdirat(c->fd, folder, 0700);
	int error = copy_content_get(c, f, &bytes);
	if (!error)
		error = copy_write_file(AT_FDCWD, path, &bytes, sync);
	if (!error)
		ctl_message("your %.300s is kept as %s", f->path, path);
	writer_free(&bytes);
	return error;
}

int copy_replaced_keep(const struct copy *c, const struct copy_files *files, bool automatic)
{
	const char *folder = automatic ? REVERTED : REPLACED;
	const bool many = files->count > COPY_SINGLE_SYNCS_MAX;
	bool kept = false;

	for (size_t i = 0; i < files->count; i++) {
		if (!copy_has_content(files->items[i].mode))
			continue;
		const int error = keep_file(c, &files->items[i], folder, !many);
		if (error)
			return error;
		kept = true;
	}
	return kept ? copy_sync_folder(c, folder, many) : 0;
}

struct kept_file {
	char name[NAME_MAX + 1];
	int64_t time_ns;
	int64_t size;
};

static int newest_first(const void *x, const void *y)
{
	const struct kept_file *a = x, *b = y;

	return (a->time_ns < b->time_ns) - (a->time_ns > b->time_ns);
}

void copy_replaced_limit(const struct copy *c)
{
	DIR *dir = fdopendir(openat(c->fd, REVERTED, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
	struct kept_file *files = NULL;
	size_t count = 0, capacity = 0;
	int64_t bytes = 0;
	struct stat st;

	if (!dir)
		return;
	for (const struct dirent *d; (d = readdir(dir));) {
		if (fstatat(dirfd(dir), d->d_name, &st, 0) < 0 || !S_ISREG(st.st_mode))
			continue;
		ARRAY_RESERVE(files, capacity, count + 1);
		stpcpy(files[count].name, d->d_name);
		files[count].time_ns = (int64_t)st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec;
		files[count++].size = st.st_size;
	}
	if (count > 0)
		qsort(files, count, sizeof(*files), newest_first);
	for (size_t i = 0; i < count; i++)
		if ((bytes += files[i].size) > COPY_KEPT_BYTES_MAX || i >= KEPT_FILES_MAX)
			unlinkat(dirfd(dir), files[i].name, 0);
	free(files);
	closedir(dir);
}
