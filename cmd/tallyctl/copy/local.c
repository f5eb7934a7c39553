/* Reads the local files of a copy. */
#include "cmd/tallyctl/copy/local.h"

#include "store/machine/command/acl.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define READ_FLAGS (O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)

/* Opens the directory `name` in `dir`, and closes `dir`. */
static int local_descend(int dir, const char *name, int flags)
{
	int fd = openat(dir, name, flags | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

	if (fd < 0)
		fd = errno == ENOTDIR || errno == ELOOP ? -ENOENT : -errno;
	close(dir);
	return fd;
}

int copy_local_parent(const struct copy *c, const char *name, const char **last)
{
	char path[2 * PATH_MAX + 1], *rest = NULL;
	int fd = open("/", O_PATH | O_CLOEXEC);

	*last = strrchr(name[0] ? name : c->local, '/') + 1;
	snprintf(path, sizeof(path), "%s%s", c->local, name);
	*strrchr(path, '/') = '\0';
	for (char *part = path; fd >= 0 && (part = strtok_r(part, "/", &rest)); part = NULL)
		fd = local_descend(fd, part, O_PATH);
	return fd < 0 ? fd : local_descend(fd, ".", O_RDONLY);
}

/* Hashes an open file or link. The function is not inlined, so that its buffer stays out of the
 * recursive stack frames. */
static __attribute__((noinline)) int local_hash(int fd, const struct stat *st, struct copy_file *f,
						struct writer *content)
{
	char block[65536];
	crypto_generichash_state state;
	ssize_t got = 1;

	crypto_generichash_init(&state, NULL, 0, sizeof(f->digest));
	/* No shared file is larger than the bound, so a huge sparse file need not be read. */
	for (off_t at = 0; got > 0 && at < st->st_size && at <= PROTOCOL_VALUE_MAX; at += got) {
		got = S_ISLNK(st->st_mode) ? readlinkat(fd, "", block, sizeof(block))
					   : read(fd, block, sizeof(block));
		if (got < 0)
			return -errno;
		crypto_generichash_update(&state, (const uint8_t *)block, (size_t)got);
		if (content)
			writer_raw(content, block, (size_t)got);
	}
	crypto_generichash_final(&state, f->digest, sizeof(f->digest));
	return content && st->st_size > PROTOCOL_VALUE_MAX ? -EFBIG : 0;
}

/* Fills *f from the entry `last` of `dir`, which is a result of copy_local_parent. */
static int local_get(int dir, const char *last, struct copy_file *f, struct writer *content)
{
	struct stat st;
	int error = 0;

	*f = (struct copy_file){.name = f->name};
	if (dir < 0)
		return dir == -ENOENT ? 0 : dir;
	if (fstatat(dir, last, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : -errno;
	if (copy_has_content(st.st_mode)) {
		int fd = openat(dir, last, READ_FLAGS | (S_ISLNK(st.st_mode) ? O_PATH : 0));
		if (fd < 0)
			return errno == ENOENT ? 0 : -errno;
		if (fstat(fd, &st) < 0)
			error = -errno;
		else if (copy_has_content(st.st_mode))
			error = local_hash(fd, &st, f, content);
		close(fd);
	}
	f->mode = copy_mode(st.st_mode);
	f->uid = st.st_uid;
	f->gid = st.st_gid;
	return error;
}

static int local_refuse(const struct copy *c, const char *name, int error)
{
	ctl_message("%s%s: %s", c->local, name, strerror(-error));
	return CTL_REFUSED;
}

int copy_local_read(const struct copy *c, const struct copy_file *f, struct writer *out)
{
	struct copy_file now = {0};
	const char *last;
	int dir = copy_local_parent(c, f->name, &last);
	int error = local_get(dir, last, &now, out);

	if (dir >= 0)
		close(dir);
	return error || copy_file_same(f, &now) ? error : -ESTALE;
}

static int local_encode_extras(int fd, const struct stat *st, struct writer *out)
{
	char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
	/* A user who can write the file while it is restored must gain no privilege by that. */
	const bool closed = !(st->st_mode & (S_IWGRP | S_IWOTH));
	const bool safe = S_ISDIR(st->st_mode) || (closed && st->st_uid == geteuid());
	const ssize_t end = flistxattr(fd, names, sizeof(names));

	if (end < 0 && errno != ENOTSUP)
		return -errno;
	writer_u32(out, st->st_mode & (safe ? S_ISUID | S_ISGID : closed ? S_ISUID : 0));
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

int copy_local_extras(const struct copy *c, const struct copy_file *f, struct writer *out)
{
	struct copy_file now = {.mode = f->mode};
	struct stat st;
	const char *last;

	if (!S_ISREG(f->mode) && !S_ISDIR(f->mode))
		return 0;
	const int dir = copy_local_parent(c, f->name, &last);
	if (dir < 0)
		return dir == -ENOENT ? 0 : dir;
	const int fd = openat(dir, last, READ_FLAGS);
	int error = fd < 0 ? -errno : 0;
	close(dir);
	if (fd < 0)
		return error == -ENOENT || error == -ELOOP ? 0 : error;
	if (fstat(fd, &st) < 0) {
		error = -errno;
	} else if (copy_mode(st.st_mode) == f->mode && st.st_uid == f->uid && st.st_gid == f->gid) {
		error = S_ISREG(f->mode) ? local_hash(fd, &st, &now, NULL) : 0;
		if (!error && copy_file_same(f, &now))
			error = local_encode_extras(fd, &st, out);
	}
	close(fd);
	return error;
}

uint32_t copy_local_denied(const struct copy *c, const struct copy_file *f)
{
	char path[NAME_MAX + 32], acl[ACL_BYTES_MAX];
	const char *last;
	const int dir = copy_local_parent(c, f->name, &last);

	if (dir < 0)
		return 0;
	snprintf(path, sizeof(path), "/proc/self/fd/%d/%s", dir, last);
	const ssize_t size = lgetxattr(path, ACL_ACCESS, acl, sizeof(acl));
	const bool has_acl = size >= 0 || errno == ERANGE;
	close(dir);
	if (!has_acl)
		return 0;
	return f->mode & ~acl_narrow((struct span){acl, size < 0 ? 0 : (size_t)size}, f->mode);
}

static bool are_siblings(const char *a, const char *b)
{
	const char *slash = strrchr(a, '/');
	const size_t size = slash ? (size_t)(slash - a) + 1 : 0;

	return slash && strncmp(a, b, size) == 0 && !strchr(b + size, '/');
}

int copy_local_look(const struct copy *c, struct copy_files *files)
{
	int dir = -1, status = CTL_DONE;

	for (size_t i = 0; i < files->count && status == CTL_DONE; i++) {
		struct copy_file *f = &files->items[i];
		const char *last;
		if (i > 0 && are_siblings(f[-1].name, f->name)) {
			last = strrchr(f->name, '/') + 1;
		} else {
			if (dir >= 0)
				close(dir);
			dir = copy_local_parent(c, f->name, &last);
		}
		int error = local_get(dir, last, f, NULL);
		if (error)
			status = local_refuse(c, f->name, error);
	}
	if (dir >= 0)
		close(dir);
	return status;
}

/* Adds `name` and all below it. After a failure, `name` is the file that has failed. If
 * `excludes` is NULL, no name at all is left out. */
static int local_scan(const char *const *excludes, int dir, const char *last, char name[PATH_MAX],
		      struct copy_files *out)
{
	struct copy_file f = {0};
	const size_t size = strlen(name);
	int error = local_get(dir, last, &f, NULL);

	if (S_ISDIR(f.mode) || copy_has_content(f.mode))
		copy_files_add(out, name, &f);
	if (error || !S_ISDIR(f.mode))
		return error;
	int fd = openat(dir, last, READ_FLAGS | O_DIRECTORY);
	DIR *entries = fd < 0 ? NULL : fdopendir(fd);
	if (!entries)
		return -errno;
	while (!error) {
		name[size] = '\0';
		errno = 0;
		const struct dirent *d = readdir(entries);
		if (!d) {
			error = -errno;
			break;
		}
		if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0 ||
		    (excludes && copy_excludes(excludes, d->d_name)))
			continue;
		if (size + (size_t)snprintf(name + size, PATH_MAX - size, "/%s", d->d_name) >=
		    PATH_MAX)
			error = -ENAMETOOLONG;
		else
			error = local_scan(excludes, fd, d->d_name, name, out);
	}
	closedir(entries);
	return error;
}

static int local_list(const struct copy *c, const char *top, const char *const *excludes,
		      struct copy_files *out)
{
	char name[PATH_MAX];
	const char *last;

	snprintf(name, sizeof(name), "%s", top);
	int dir = copy_local_parent(c, top, &last);
	int error = local_scan(excludes, dir, last, name, out);

	if (dir >= 0)
		close(dir);
	copy_files_sort(out);
	return error ? local_refuse(c, name, error) : CTL_DONE;
}

int copy_local_scan(const struct copy *c, struct copy_files *out)
{
	return local_list(c, "", c->options.excludes, out);
}

int copy_local_scan_all(const struct copy *c, const char *top, struct copy_files *out)
{
	return local_list(c, top, NULL, out);
}
