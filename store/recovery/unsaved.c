/* unsaved.c: reads and writes DATA/unsaved. The file `about` of an entry has these fields:
 *
 *   u8      FORMAT
 *   string  key, reason
 *   u64     time_ns, size, version, revision, applied, floor, kept_mount
 *   u32     writer, uid, gid, local_writer, local_uid, local_gid, mode
 *   u8      is_partial
 *
 * It is valid if it has exactly these. An entry is built under the name TEMPORARY, and renamed. */
#include "store/recovery/unsaved.h"

#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "store/command/tree.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <sys/stat.h>

#define FORMAT 1u
#define TEMPORARY "new"
#define ABOUT_BYTES_MAX (MVCC_KEY_MAX + 256u)

static char *path_of(const char *data, const char *id, const char *file,
		     char path[DATADIR_PATH_BYTES])
{
	snprintf(path, DATADIR_PATH_BYTES, "%s/" DATADIR_UNSAVED "/%s/%s", data, id, file);
	return path;
}

void unsaved_content_path(const char *data, const struct unsaved *u, char path[DATADIR_PATH_BYTES])
{
	path_of(data, u->id, "content", path);
}

static void about_encode(struct writer *w, const struct unsaved *u)
{
	writer_u8(w, FORMAT);
	writer_string(w, u->key);
	writer_string(w, u->reason);
	writer_u64(w, (uint64_t)u->time_ns);
	writer_u64(w, u->size);
	writer_u64(w, u->version);
	writer_u64(w, u->revision);
	writer_u64(w, u->applied);
	writer_u64(w, u->floor);
	writer_u64(w, u->kept_mount);
	writer_u32(w, u->writer);
	writer_u32(w, u->uid);
	writer_u32(w, u->gid);
	writer_u32(w, u->local_writer);
	writer_u32(w, u->local_uid);
	writer_u32(w, u->local_gid);
	writer_u32(w, u->mode);
	writer_u8(w, u->is_partial);
}

static bool about_decode(struct reader *r, struct unsaved *u)
{
	if (reader_u8(r) != FORMAT)
		return false;
	reader_text(r, u->key, sizeof(u->key));
	reader_text(r, u->reason, sizeof(u->reason));
	u->time_ns = (int64_t)reader_u64(r);
	u->size = reader_u64(r);
	u->version = reader_u64(r);
	u->revision = reader_u64(r);
	u->applied = reader_u64(r);
	u->floor = reader_u64(r);
	u->kept_mount = reader_u64(r);
	u->writer = reader_u32(r);
	u->uid = reader_u32(r);
	u->gid = reader_u32(r);
	u->local_writer = reader_u32(r);
	u->local_uid = reader_u32(r);
	u->local_gid = reader_u32(r);
	u->mode = reader_u32(r);
	u->is_partial = reader_u8(r) != 0;
	return reader_done(r);
}

/* A damaged entry is still listed, because its content may be intact. A lack of descriptors or
 * memory is an error instead, since an erasure would skip that entry. */
static int read_entry(const char *data, const char *id, struct unsaved *u)
{
	char path[DATADIR_PATH_BYTES], about[ABOUT_BYTES_MAX];
	const int fd = open(path_of(data, id, "about", path), O_RDONLY | O_CLOEXEC);

	if (fd < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM))
		return -errno;
	const ssize_t size = fd < 0 ? -1 : read(fd, about, sizeof(about));
	struct reader r = reader_over(about, size > 0 ? (size_t)size : 0);

	if (!about_decode(&r, u))
		*u = (struct unsaved){.reason = "damaged", .is_partial = true};
	memcpy(u->id, id, sizeof(u->id));
	if (fd >= 0)
		close(fd);
	return 0;
}

static int remove_in(int dir, const char *name)
{
	if (unlinkat(dir, name, 0) == 0 ||
	    (errno == EISDIR && unlinkat(dir, name, AT_REMOVEDIR) == 0))
		return 0;
	return errno == ENOENT ? 0 : -errno;
}

/* An editor may have left copies of the content, so all files are removed. `about` goes last,
 * because a repeated erasure needs the path in it. */
static int empty_entry(DIR *dir)
{
	int error = 0;

	for (const struct dirent *e; (e = readdir(dir));) {
		const bool stays = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
				   strcmp(e->d_name, "about") == 0;
		const int failure = stays ? 0 : remove_in(dirfd(dir), e->d_name);
		error = failure ? failure : error;
	}
	return error ? error : remove_in(dirfd(dir), "about");
}

/* Root may call this for another user's DATA, so it empties no target of a symbolic link. */
static int remove_entry(const char *data, const char *id)
{
	char path[DATADIR_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/" DATADIR_UNSAVED "/%s", data, id);
	const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	DIR *dir = fdopendir(fd);
	if (!dir) {
		close(fd);
		return -ENOMEM;
	}
	const int error = empty_entry(dir);
	closedir(dir);
	return error ? error : remove_in(AT_FDCWD, path);
}

int unsaved_remove(const char *data, const struct unsaved *u)
{
	char path[DATADIR_PATH_BYTES];
	const int error = remove_entry(data, u->id);

	return error ? error : dir_sync_entries(path_of(data, "", "", path));
}

static int build_temporary(const char *data, const struct unsaved *u, struct span content)
{
	char path[DATADIR_PATH_BYTES];
	struct writer about = {0};

	if (mkdir(path_of(data, "", "", path), 0700) != 0 && errno != EEXIST)
		return -errno;
	if (mkdir(path_of(data, TEMPORARY, "", path), 0700) != 0)
		return -errno;
	about_encode(&about, u);
	int error = durable_file_create(path_of(data, TEMPORARY, "content", path), 0600, content);
	if (!error)
		error = durable_file_create(path_of(data, TEMPORARY, "about", path), 0600,
					    span_of_writer(&about));
	writer_free(&about);
	return error ? error : dir_sync_entries(data);
}

int unsaved_write(const char *data, const struct unsaved *u, struct span content)
{
	char from[DATADIR_PATH_BYTES], to[DATADIR_PATH_BYTES];

	remove_entry(data, TEMPORARY); /* A crash may have left it. */
	int error = build_temporary(data, u, content);
	if (!error)
		error = remove_entry(data, u->id);
	if (!error && rename(path_of(data, TEMPORARY, "", from), path_of(data, u->id, "", to)) != 0)
		error = -errno;
	if (error)
		remove_entry(data, TEMPORARY);
	return error ? error : dir_sync_entries(path_of(data, "", "", to));
}

static bool is_id(const char *name)
{
	return strspn(name, "0123456789abcdef") == UNSAVED_ID_BYTES - 1 &&
	       !name[UNSAVED_ID_BYTES - 1];
}

/* Counts the entries, and appends them to `entries` unless that is NULL. */
static int scan(const char *data, struct writer *entries)
{
	char path[DATADIR_PATH_BYTES];
	DIR *dir = opendir(path_of(data, "", "", path));
	int count = 0, error = 0;

	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	for (const struct dirent *e; !error && (e = readdir(dir));) {
		count += is_id(e->d_name);
		if (entries && is_id(e->d_name))
			error = read_entry(data, e->d_name,
					   writer_reserve(entries, sizeof(struct unsaved)));
	}
	closedir(dir);
	return error ? error : count;
}

int unsaved_count(const char *data)
{
	return scan(data, NULL);
}

static int compare_times(const void *a, const void *b)
{
	const struct unsaved *x = a, *y = b;

	return (x->time_ns > y->time_ns) - (x->time_ns < y->time_ns);
}

int unsaved_list(const char *data, struct unsaved **out)
{
	struct writer entries = {0};
	const int count = scan(data, &entries);

	if (count > 0 && entries.data)
		qsort(entries.data, (size_t)count, sizeof(**out), compare_times);
	if (count >= 0)
		*out = (void *)entries.data;
	else
		writer_free(&entries);
	return count;
}

/* A cut without revisions names the erased path itself. Any other covers a range of keys, which
 * may span unrelated names that the store has never had. So a new file must be named. */
static bool is_in_cut(const struct unsaved *u, const struct cut *c)
{
	const struct span key = span_of_string(u->key);

	if (c->until == 0)
		return cut_names_path_of(c, key, u->revision);
	if (c->until < u->revision)
		return false;
	if (!u->version)
		return span_equal(c->start, key);
	return span_compare(c->start, key) <= 0 && span_compare(key, c->end) < 0;
}

bool unsaved_is_erased_by(const struct unsaved *u, struct span cuts, uint64_t until_min)
{
	struct reader r = reader_over(cuts.data, cuts.size);

	for (struct cut c; cut_next(&r, &c);)
		if (c.reason == CUT_ERASE && c.until >= until_min && is_in_cut(u, &c))
			return true;
	return false;
}
