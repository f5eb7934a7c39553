/* Reads the local files of a copy. It never follows a symlink, because it runs as root in
 * directories that other users may write. A fingerprint is a checksum of the files' attributes. */
#include "ext/adopt/copy/local.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "ext/adopt/copy/names.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/tree/local_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Opens the directory `name` in `dir`, and closes `dir`. A symlink or file gives -ENOENT. */
static int local_descend(int dir, const char *name, int flags)
{
	int fd = openat(dir, name, flags | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (fd < 0)
		fd = errno == ENOTDIR || errno == ELOOP ? -ENOENT : -errno;
	close(dir);
	return fd;
}

/* Returns a descriptor of the directory above `path`, or -errno. *last gets the final name. */
int copy_local_parent(const char *path, const char **last)
{
	char *parent = xstrdup(path), *rest = NULL;
	int fd = open("/", O_PATH | O_CLOEXEC);

	if (last)
		*last = strrchr(path, '/') + 1;
	*strrchr(parent, '/') = '\0';
	for (char *part = parent; fd >= 0 && (part = strtok_r(part, "/", &rest)); part = NULL)
		fd = local_descend(fd, part, O_PATH);
	free(parent);
	return fd < 0 ? fd : local_descend(fd, ".", O_RDONLY);
}

/* Opens `path` and fills *st. A symlink or special file is opened with O_PATH. */
static int local_open(const char *path, struct stat *st)
{
	const char *last;
	const int dir = copy_local_parent(path, &last);

	if (dir < 0)
		return dir;
	const int fd = local_file_open(dir, last, st);
	close(dir);
	return fd;
}

static int local_append(void *content, struct span block)
{
	writer_raw(content, block.data, block.size);
	return 0;
}

/* Fills *f from an open file. Unless `content` is NULL, the content is appended to it. */
static int local_describe(int fd, const struct stat *st, struct copy_file *f,
			  struct writer *content)
{
	*f = (struct copy_file){.path = f->path,
				.mode = copy_mode(st->st_mode),
				.uid = st->st_uid,
				.gid = st->st_gid};
	if (!copy_has_content(f->mode))
		return 0;
	f->size = (uint64_t)st->st_size;
	/* No shared file is this large, so a huge sparse file need not be read. */
	if (f->size > PROTOCOL_VALUE_MAX)
		return content ? -EFBIG : 0;
	const int error = local_file_digest(fd, f->mode, f->size, f->digest,
					    content ? local_append : NULL, content);
	if (error != -ESTALE || content)
		return error;
	/* The file is being written. No shared file has this digest, so it counts as edited. */
	memset(f->digest, 0, sizeof(f->digest));
	return 0;
}

/* Fills *f from the file at f->path. A missing file is no error, and gets mode 0. */
static int local_get(struct copy_file *f, struct writer *content)
{
	struct stat st;
	const int fd = local_open(f->path, &st);

	*f = (struct copy_file){.path = f->path};
	if (fd < 0)
		return fd == -ENOENT ? 0 : fd;
	const int error = local_describe(fd, &st, f, content);
	close(fd);
	return error;
}

static int local_fail(const char *path, int error, struct error *why)
{
	return error_fail(why, error, "%.300s: %s", path,
			  error == -ESTALE ? "it changed while it was being read"
					   : strerror(-error));
}

int copy_local_look(struct copy_file *f, struct error *why)
{
	const int error = local_get(f, NULL);

	return error ? local_fail(f->path, error, why) : 0;
}

int copy_local_read(const struct copy_file *f, struct writer *out)
{
	struct copy_file now = {.path = f->path};
	const int error = local_get(&now, out);

	return error || copy_file_same(f, &now) ? error : -ESTALE;
}

/* Encodes the set-ID bits and xattrs that a rollback must restore. It leaves out integrity xattrs,
 * and privileges that another user could gain by writing to the file. */
static int local_encode_extras(int fd, const struct stat *st, struct writer *out)
{
	char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
	/* A user who can write the file while it is restored must gain no privilege by that. */
	const bool only_owner_writes = !(st->st_mode & (S_IWGRP | S_IWOTH));
	const bool safe = S_ISDIR(st->st_mode) || (only_owner_writes && st->st_uid == geteuid());
	const ssize_t end = flistxattr(fd, names, sizeof(names));

	if (end < 0 && errno != ENOTSUP)
		return -errno;
	writer_u32(out, st->st_mode & (safe ? S_ISUID | S_ISGID : only_owner_writes ? S_ISUID : 0));
	for (const char *name = names; name - names < end; name += strlen(name) + 1) {
		if (strcmp(name, "security.evm") == 0 || strcmp(name, "security.ima") == 0 ||
		    (!safe && strcmp(name, "security.capability") == 0))
			continue;
		const ssize_t size = fgetxattr(fd, name, value, sizeof(value));
		if (size < 0)
			return -errno;
		writer_string(out, name);
		writer_bytes(out, value, (size_t)size);
	}
	return 0;
}

int copy_local_extras(const struct copy_file *f, struct writer *out)
{
	struct copy_file now = {0};
	struct stat st;

	if (!S_ISREG(f->mode) && !S_ISDIR(f->mode))
		return 0;
	const int fd = local_open(f->path, &st);
	if (fd < 0)
		return fd == -ENOENT || fd == -ESTALE ? 0 : fd;
	int error = local_describe(fd, &st, &now, NULL);
	if (!error && copy_file_same(f, &now))
		error = local_encode_extras(fd, &st, out);
	close(fd);
	return error;
}

/* Returns the bits of f->mode that the local file's ACL does not really grant. */
uint32_t copy_local_denied(const struct copy_file *f)
{
	const int fd = local_open(f->path, &(struct stat){0});

	if (fd < 0)
		return 0;
	const uint32_t denied = f->mode & ~local_file_mode_without_acl(fd, f->mode);
	close(fd);
	return denied;
}

/* Closes `fd`, and returns true if its file has a write lock. */
static bool close_and_test_lock(int fd)
{
	struct flock lock = {.l_type = F_RDLCK};

	if (fd < 0)
		return false;
	const bool locked = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
	close(fd);
	return locked;
}

bool copy_local_is_locked(const struct copy_file *f)
{
	return S_ISREG(f->mode) && close_and_test_lock(local_open(f->path, &(struct stat){0}));
}

bool copy_local_certbot_is_running(const struct copy_options *o)
{
	char path[PATH_MAX + 16];
	struct stat st = {0};

	for (const char *const *top = o->paths; *top; top++) {
		snprintf(path, sizeof(path), "%s/.certbot.lock", *top);
		/* Another user's lock must not suspend updates and reverts. */
		if (close_and_test_lock(local_open(path, &st)) && owner_trusted(st.st_uid))
			return true;
	}
	return false;
}

bool copy_local_packages_are_changing(void)
{
	static const char *const locks[] = {"/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock",
					    "/var/lib/rpm/.rpm.lock",
					    "/usr/lib/sysimage/rpm/.rpm.lock"};

	for (size_t i = 0; i < sizeof(locks) / sizeof(*locks); i++)
		if (close_and_test_lock(open(locks[i], O_RDONLY | O_NONBLOCK | O_CLOEXEC)))
			return true;
	return false;
}

/* --- whole trees --- */

struct scan {
	const struct copy_options *options; /* NULL if no name is excluded. */
	struct copy_files *files;           /* NULL if no content is to be read. */
	uint64_t fingerprint;
	char *newest; /* NULL, or a buffer for the path with the latest ctime. */
	uint64_t newest_ns;
	size_t count;
	struct local_walk walk;
};

static bool scan_skips(void *ctx, const char *name)
{
	struct scan *s = ctx;
	/* Skip rather than fail, or any user could block all updates by making a deep tree. */
	const bool too_long = strlen(s->walk.path) + strlen("/") + strlen(name) >= PATH_MAX;

	s->count += too_long; /* Its directory must not look empty. */
	return too_long || (s->options && copy_excludes_name(s->options, name));
}

/* Adds a file to the fingerprint, and to the list if there is one. A directory's times are left
 * out, because they also change with its excluded entries. */
static int scan_visit(void *ctx, const char *path, int fd, const struct stat *st)
{
	struct scan *s = ctx;
	const bool timed = copy_has_content(st->st_mode);
	const uint64_t changed_ns =
		timed ? (uint64_t)st->st_ctim.tv_sec * NS_PER_S + (uint64_t)st->st_ctim.tv_nsec : 0;
	const uint64_t stamp[] = {st->st_ino, st->st_mode, (uint64_t)st->st_uid << 32 | st->st_gid,
				  timed ? (uint64_t)st->st_size : 0, changed_ns};

	if (s->newest && changed_ns >= s->newest_ns) {
		s->newest_ns = changed_ns;
		snprintf(s->newest, PATH_MAX, "%s", path);
	}
	s->count++;
	s->fingerprint += crc32c(crc32c(0, path, strlen(path)), stamp, sizeof(stamp));
	return s->files ? local_describe(fd, st, copy_files_add(s->files, path, NULL), NULL) : 0;
}

/* Visits `top` and all below it. A missing `top` is no error. */
static int scan_tree(struct scan *s, const char *top, struct error *why)
{
	const char *last;
	const int dir = copy_local_parent(top, &last);

	if (dir < 0)
		return dir == -ENOENT ? 0 : local_fail(top, dir, why);
	s->walk = (struct local_walk){
		.skips = scan_skips, .visit = scan_visit, .ctx = s, .only_stat = !s->files};
	snprintf(s->walk.path, sizeof(s->walk.path), "%s", top);
	const int error = local_walk(&s->walk, dir, last);
	close(dir);
	return error ? local_fail(s->walk.path, error, why) : 0;
}

int copy_local_scan_all(const char *top, struct copy_files *out, struct error *why)
{
	const int error = scan_tree(&(struct scan){.files = out}, top, why);

	copy_files_sort(out);
	return error;
}

static bool directory_has_entries(const char *path)
{
	struct scan s = {0};

	scan_tree(&s, path, NULL);
	return s.count > 1; /* The directory itself counts too. */
}

/* Drops special files from the list, unless `expected` has their paths. Also drops a directory that
 * holds only ignored files: no update could remove it, so it would count as an edit forever. */
static void scan_drop_ignored(const struct copy_options *o, const struct copy_files *expected,
			      struct copy_files *files)
{
	bool *has_listed_entry = xcalloc(files->count + 1, sizeof(bool));

	for (size_t i = files->count; i-- > 0;) {
		struct copy_file *f = &files->items[i];
		const struct copy_file *parent = copy_files_parent(files, f->path);
		if (!copy_has_content(f->mode) && !has_listed_entry[i] &&
		    !copy_files_find(expected, f->path) && !copy_is_top(o, f->path) &&
		    (!S_ISDIR(f->mode) || directory_has_entries(f->path)))
			f->mode = 0;
		else if (parent)
			has_listed_entry[parent - files->items] = true;
	}
	free(has_listed_entry);
	copy_files_drop_missing(files);
}

int copy_local_scan(const struct copy_options *o, const struct copy_files *expected,
		    struct copy_files *out, struct error *why)
{
	struct scan s = {.options = o, .files = out};
	int error = 0;

	for (const char *const *top = o->paths; *top && !error; top++)
		error = scan_tree(&s, *top, why);
	copy_files_sort(out);
	if (!error)
		scan_drop_ignored(o, expected, out);
	return error;
}

uint64_t copy_local_fingerprint(const struct copy_options *o, char newest[PATH_MAX])
{
	struct scan s = {.options = o, .newest = newest};

	for (const char *const *top = o->paths; *top; top++)
		scan_tree(&s, *top, NULL);
	return s.fingerprint;
}
