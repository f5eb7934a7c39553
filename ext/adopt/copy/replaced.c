/* Backs up the local edits that an update of a copy overwrites, in the copy's state directory.
 * Each update gets a directory, in which the files have their full paths and their modes. */
#include "ext/adopt/copy/replaced.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "ext/adopt/copy/content.h"
#include "cmd/tallyctl/tree/local_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REPLACED "replaced"
#define REVERTED "reverted"
#define KEPT_FILES_MAX 100
/* A longer path loses its directories, or a user's deep tree could make the backup fail. */
#define KEPT_PATH_MAX 512

/* Creates the directories above `name`. Its end, `local`, is the path that gives their modes. */
static int make_parents(const struct copy *c, const struct copy_files *have, char *name,
			const char *local)
{
	for (char *slash = name; (slash = strchr(slash, '/')); *slash++ = '/') {
		*slash = '\0';
		const struct copy_file *like = slash > local ? copy_files_find(have, local) : NULL;
		if (mkdirat(c->fd, name, 0700) == 0 && like &&
		    fchmodat(c->fd, name, (like->mode & ALLPERMS) | S_IRWXU, 0) < 0)
			return -errno;
	}
	return 0;
}

/* Saves `f` below `folder`, and adds it to `kept`. A link becomes a file that holds its target. */
static int keep_file(const struct copy *c, const struct copy_plan *p, const struct copy_file *f,
		     const char *folder, struct copy_files *kept)
{
	char name[PATH_MAX];
	struct writer bytes = {0};

	if (strlen(f->path) <= KEPT_PATH_MAX)
		snprintf(name, sizeof(name), "%s%s", folder, f->path);
	else
		snprintf(name, sizeof(name), "%s%.200s.%zu", folder, strrchr(f->path, '/'),
			 kept->count);
	int error = make_parents(c, &p->have, name, name + strlen(folder));
	/* A retry may find the file read-only. */
	if (!error && fchmodat(c->fd, name, 0600, 0) < 0 && errno != ENOENT)
		error = -errno;
	if (!error)
		error = copy_content_get(c, f, &bytes);
	if (!error)
		error = copy_write_file(c->fd, name, &bytes,
					p->replaced.count <= COPY_SINGLE_SYNCS_MAX ? COPY_SYNC_NOW
										   : COPY_NO_SYNC);
	if (!error && S_ISREG(f->mode) && fchmodat(c->fd, name, f->mode & ACCESSPERMS, 0) < 0)
		error = -errno;
	if (!error)
		ctl_note("your %.300s is kept as %s/%s", f->path, c->directory, name);
	copy_files_add(kept, name, NULL);
	writer_free(&bytes);
	return error;
}

/* Removes the last name of a relative path. Returns false if it has only one. */
static bool go_up(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash)
		*slash = '\0';
	return slash;
}

struct kept_file {
	char *name;
	int64_t time_ns;
	int64_t size;
};

static int newest_first(const void *x, const void *y)
{
	const struct kept_file *a = x, *b = y;

	return (a->time_ns < b->time_ns) - (a->time_ns > b->time_ns);
}

/* Appends a struct kept_file to the struct writer `list`, for local_walk. */
static int list_kept_file(void *list, const char *path, int fd, const struct stat *st)
{
	(void)fd;
	if (S_ISREG(st->st_mode)) {
		const struct kept_file f = {xstrdup(path),
					    st->st_mtim.tv_sec * NS_PER_S + st->st_mtim.tv_nsec,
					    st->st_size};
		writer_raw(list, &f, sizeof(f));
	}
	return 0;
}

/* Deletes all but the newest files in "reverted". Without a limit, a user who can write a directory
 * of the copy could fill the disk of the state. */
static void limit_reverted(const struct copy *c)
{
	struct writer list = {0};
	struct local_walk walk = {
		.visit = list_kept_file, .ctx = &list, .only_stat = true, .path = REVERTED};
	int64_t bytes = 0;

	local_walk(&walk, c->fd, REVERTED);
	struct kept_file *files = (void *)list.data;
	const size_t count = list.size / sizeof(*files);
	if (count > 0)
		qsort(files, count, sizeof(*files), newest_first);
	for (size_t i = 0; i < count; i++) {
		if ((bytes += files[i].size) > COPY_KEPT_BYTES_MAX || i >= KEPT_FILES_MAX) {
			unlinkat(c->fd, files[i].name, 0);
			while (go_up(files[i].name))
				unlinkat(c->fd, files[i].name, AT_REMOVEDIR);
		}
		free(files[i].name);
	}
	writer_free(&list);
}

/* Durably saves the files in p->replaced. `automatic` means `--edits revert` and not --force. */
int copy_replaced_keep(const struct copy *c, const struct copy_plan *p, bool automatic)
{
	const bool many = p->replaced.count > COPY_SINGLE_SYNCS_MAX;
	struct copy_files kept = {0};
	struct writer list = {0};
	uint64_t hash[2];
	char folder[32];
	int error = 0;

	if (automatic)
		limit_reverted(c);
	/* The name depends only on the files, so a retry adds no second directory. */
	copy_files_encode(&list, &p->replaced);
	crypto_generichash((uint8_t *)hash, sizeof(hash), list.data, list.size, NULL, 0);
	writer_free(&list);
	snprintf(folder, sizeof(folder), "%s/%016" PRIx64, automatic ? REVERTED : REPLACED,
		 hash[0]);
	for (size_t i = 0; i < p->replaced.count && !error; i++)
		if (copy_has_content(p->replaced.items[i].mode))
			error = keep_file(c, p, &p->replaced.items[i], folder, &kept);
	if (!error && many && kept.count > 0)
		error = copy_sync_file_system(c->fd);
	for (size_t i = 0; i < kept.count && !error; i++) {
		error = copy_check_written(c->fd, kept.items[i].path);
		while (!error && !many && go_up(kept.items[i].path))
			error = copy_sync_path(c, kept.items[i].path);
	}
	copy_files_free(&kept);
	return error;
}
